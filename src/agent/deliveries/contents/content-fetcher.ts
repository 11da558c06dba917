/**
 * Brings a content into this node's store. A content that is already here needs no call. Any other is fetched from its provider. If the
 * provider dies during the transfer, the next one is asked.
 */
import { onAbort, pause, unlessAborted } from '../../base/waiting.ts'
import type { Ticket, TransferProgress } from '../../transfer/data-plane/data-plane.ts'
import type { ContentInfo } from '../../transfer/store/content-info.ts'
import { asPolycastError, fail, isPolycastError, type PolycastError } from '../../base/errors.ts'
import type { Node } from '../../cluster/node/node.ts'
import type { Opened } from './content-locator.ts'
import { findProvider, type ProviderParts } from './providers.ts'
import type { Publication, Sealed } from './content-publisher.ts'
import type { SourceName } from './source-name.ts'
import { kindOf } from '../../transfer/sources/kinds/source-kinds.ts'
import { loggable } from './source-name.ts'
import type { Transfers } from './transfers.ts'
import { isRefusal } from './urls/url-resolver.ts'
import type { UrlResolver } from './urls/url-resolver.ts'

/** A content that is complete here now. */
export interface Acquired {
  readonly info: ContentInfo
  readonly receivedBytes: number
  readonly reusedBytes: number
  readonly from: 'store' | 'source' | 'cluster'
  /** Warnings for the user, one sentence each. */
  readonly warnings?: readonly string[]
}

/** The options of one fetch. */
export interface AcquireOptions {
  /** Read the whole source of a URL, even if it says that nothing has changed. */
  readonly isFresh: boolean
  /** Accept the last known content of a URL if its source cannot be reached. */
  readonly mayBeStale?: boolean
  /** The time of the order, by this node's steady time. Default: now. */
  readonly since?: number
  readonly signal: AbortSignal
  /** The store keeps the content until this aborts. */
  readonly keptUntil?: AbortSignal
  /** `swarmId` is the id by which the arriving content can be read here. */
  readonly onProgress: (progress: TransferProgress, swarmId: string) => void
}

/** Providers that may fail before the fetch does. */
const MAX_ATTEMPTS = 8
/** Readings of a URL that may end with a refusal or a cancel before the fetch fails. */
const MAX_BROKEN = 3
/** A publication of this node reports no progress, so the store is polled at this interval. */
const OWN_PROGRESS_MS = 250
/** The first look comes sooner, because a client begins its copy of the content at the first progress. */
const FIRST_PROGRESS_MS = 25

interface Parts extends ProviderParts, Pick<Node, 'dataPlane' | 'clock' | 'log'> {
  readonly urlResolver: UrlResolver
  readonly transfers: Transfers
}

/** Fetches contents into this node's store. */
export class ContentFetcher {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Brings the content of a source. Errors: source-…, path-…, content-not-found, transfer-stalled, no-space, quota-exceeded, cancelled. */
  async acquire(source: SourceName, options: AcquireOptions): Promise<Acquired> {
    if (options.signal.aborted) throw cancelled()
    const here = source.kind === 'id' ? await this.#parts.dataPlane.content(source.id) : undefined
    if (here === undefined) return this.#fromProviders(source, options)
    this.#keep(here.id, options)
    if (here.state === 'complete') return fromStore(here)
    return this.#fromProviders({ kind: 'id', id: here.id }, options).catch((error: unknown) => {
      if (!isPolycastError(error, 'content-not-found')) throw error
      throw fail('transfer-stalled', { id: here.id, missing: here.totalBytes === undefined ? 'unknown' : here.totalBytes - here.haveBytes })
    })
  }

  /** Fetches a content from the member that offered it, or else from any member that has it. Errors: as `acquire`. */
  async opened(opened: Opened & { readonly known: Sealed }, options: AcquireOptions): Promise<Acquired> {
    if (options.signal.aborted) throw cancelled()
    const { contentId } = opened.known
    try {
      return await this.#fetch(opened, options)
    } catch (error) {
      if (options.signal.aborted || !(error instanceof ProviderFailed)) throw error
      this.#parts.log.debug(
        { member: error.provider, content: contentId, reason: asPolycastError(error.cause).message },
        'a content did not come from the member that named it; asking others',
      )
      return this.acquire({ kind: 'id', id: contentId }, options)
    }
  }

  /** Tries one provider after the other, as long as the provider is at fault. */
  async #fromProviders(source: SourceName, options: AcquireOptions): Promise<Acquired> {
    const { mayBeStale = false, since = this.#parts.time.now(), signal } = options
    const isFresh = options.isFresh && source.kind === 'url'
    const [avoid, emptied] = [new Set<string>(), new Set<string>()]
    for (let failed = 0, refused = 0; ;) {
      // A reading that others share may wait long for its source's first answer. It ends by itself if nobody wants it then.
      const found = findProvider(this.#parts, source, { freshness: { isFresh, mayBeStale, since }, avoid, signal })
      const opened = await orCancelled(found, signal)
      const { publication, source: url, warnings = [] } = opened
      const letGo = this.#keep(opened.ticket.swarmId, options)
      try {
        const acquired = await (publication === undefined
          ? this.#fetch(opened, options, url !== undefined)
          : this.#ownPublication(publication, options))
        if (source.kind !== 'url') return acquired
        await this.#parts.urlResolver.name(url!, acquired.info.id, opened.rules)
        // The store may know the same bytes by the name of another object.
        const info = kindOf(source.url).lister !== undefined ? { ...acquired.info, name: opened.ticket.name } : acquired.info
        return { ...acquired, info, ...(warnings.length === 0 ? {} : { warnings }) }
      } catch (error) {
        letGo()
        if (signal.aborted) throw cancelled(error)
        // The reading used another order's URL, whose signature expired on the way. This order's signature may still be valid.
        // Or its reader has cancelled it, because it heard of no node that wanted it.
        if (source.kind === 'url' && (isRefusal(error) || isPolycastError(error, 'cancelled')) && ++refused < MAX_BROKEN) continue
        if (!(error instanceof ProviderFailed)) throw asPolycastError(error)
        const reason = asPolycastError(error.cause)
        if (++failed === MAX_ATTEMPTS) throw reason
        // A provider that has lost the content is asked once more. It may be the only node that can read the source again.
        if (!isLoss(reason) || emptied.has(error.provider)) avoid.add(error.provider)
        emptied.add(error.provider)
        const what = source.kind === 'url' ? loggable(source.url) : opened.ticket.swarmId
        this.#parts.log.warn(
          { logCode: 'giver-lost', member: error.provider, source: what, reason: reason.message },
          'a transfer stopped because its provider is gone or has lost the content; asking again',
        )
      }
    }
  }

  /** Fetches through the swarm. Ends early if the provider reports that the source failed, and with `isWatched` also if it is lost. */
  async #fetch(opened: Opened, options: AcquireOptions, isWatched = false): Promise<Acquired> {
    const { publisher, urlResolver, transfers, locator } = this.#parts
    const here = opened.known && (await publisher.complete(opened.known.contentId))
    if (here !== undefined) return fromStore(here)
    if (opened.isPrivate === true) await urlResolver.keepPrivate(opened.ticket.swarmId)
    const ended = new AbortController()
    const signal = AbortSignal.any([ended.signal, options.signal])
    const hold = transfers.join(opened.ticket, (progress) => options.onProgress(progress, opened.ticket.swarmId))
    const sealed = locator.sealed(opened, signal)
    const lost = async (): Promise<never> => {
      await locator.lost(opened, sealed, signal)
      throw fail('member-unreachable', { address: opened.provider?.name ?? '', reason: 'it was lost while it gave the content' })
    }
    try {
      const watched = isWatched ? Promise.all([sealed, lost()]) : sealed
      const result = await orCancelled(Promise.race([hold.done, watched.then(() => hold.done)]), options.signal)
      if (opened.known !== undefined && result.contentId !== opened.known.contentId) {
        throw fail('content-damaged', { id: opened.known.contentId, reason: `the member that has it gave ${result.contentId} instead` })
      }
      if (opened.isPrivate === true) await urlResolver.keepPrivate(result.contentId)
      const info = await this.#mustHave(result.contentId)
      return { info, receivedBytes: result.receivedBytes, reusedBytes: result.reusedBytes, from: 'cluster' }
    } catch (error) {
      // An owner drops a content as soon as its source fails. The owner's own error gives the reason.
      if (isPolycastError(error, 'content-not-found')) await orCancelled(sealed, options.signal)
      if (opened.provider !== undefined && isProviderFault(error)) throw new ProviderFailed(opened.provider.name, error)
      throw error
    } finally {
      hold.release()
      ended.abort()
    }
  }

  /** Waits for a content that this node reads from a source. Cancelling does not stop the reading while other nodes fetch it. */
  async #ownPublication(publication: Publication, options: AcquireOptions): Promise<Acquired> {
    if (publication.known !== undefined) return fromStore(await this.#mustHave(publication.known.contentId))
    const ended = new AbortController()
    this.#reportOwn(publication.ticket, options, ended.signal).catch((error: unknown) => {
      this.#parts.log.debug({ reason: asPolycastError(error).message }, 'the progress of a publication is not known')
    })
    const release = this.#parts.publisher.want(publication.ticket.swarmId)
    try {
      const sealed = await orCancelled(publication.sealed, options.signal)
      return { info: await this.#mustHave(sealed.contentId), receivedBytes: sealed.totalBytes, reusedBytes: 0, from: 'source' }
    } finally {
      ended.abort()
      release()
    }
  }

  async #reportOwn({ swarmId }: Ticket, { onProgress }: AcquireOptions, signal: AbortSignal): Promise<void> {
    const { dataPlane, clock } = this.#parts
    for (await pause(clock, FIRST_PROGRESS_MS, signal); !signal.aborted; await pause(clock, OWN_PROGRESS_MS, signal)) {
      const info = await dataPlane.content(swarmId)
      if (info === undefined || signal.aborted) continue
      const { haveBytes, totalBytes } = info
      onProgress({ haveBytes, totalBytes, receivedBytes: haveBytes, multicastBytes: 0, reusedBytes: 0, peers: 0 }, swarmId)
    }
  }

  /** The returned function lets the content go early. */
  #keep(id: string, { keptUntil }: AcquireOptions): () => void {
    if (keptUntil === undefined) return () => undefined
    const letGo = this.#parts.publisher.want(id)
    onAbort(keptUntil, letGo)
    return letGo
  }

  async #mustHave(contentId: string): Promise<ContentInfo> {
    const info = await this.#parts.dataPlane.content(contentId)
    if (info === undefined) throw fail('content-not-found', { id: contentId, where: 'here' })
    return info
  }
}

/** The failure of a transfer, with the name of the member at fault. */
class ProviderFailed extends Error {
  readonly provider: string

  constructor(provider: string, cause: unknown) {
    super(`${provider} failed`, { cause })
    this.provider = provider
  }
}

/** Whether another member might succeed where this provider failed. */
function isProviderFault(error: unknown): boolean {
  return isPolycastError(error) && (isLoss(error) || ['transfer-stalled', 'member-unreachable', 'content-damaged'].includes(error.code))
}

/** Whether a provider says that the content was collected there, or that the file with its bytes has changed. */
function isLoss({ code }: PolycastError): boolean {
  return code === 'content-not-found' || code === 'path-changed'
}

function fromStore(info: ContentInfo): Acquired {
  return { info, receivedBytes: 0, reusedBytes: 0, from: 'store' }
}

/** The result of the promise. Rejects with `cancelled` if the signal aborts first. */
export function orCancelled<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return unlessAborted(promise, signal, cancelled)
}

function cancelled(cause?: unknown): Error {
  return isPolycastError(cause, 'cancelled') ? cause : fail('cancelled', { reason: 'the caller cancelled it' }, cause)
}
