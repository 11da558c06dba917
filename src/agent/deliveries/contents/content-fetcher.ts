/**
 * Brings a content into this node's store. A content that is already here needs no call. Any other is fetched from its provider. If the
 * provider dies during the transfer, the next one is asked.
 */
import type { Allowing } from '../../../core/lib/hazards/hazard-table.ts'
import type { Priority } from '../../../core/lib/priority.ts'
import { isFault } from '../../../core/delivery/fault.ts'
import { onAbort, pause, unlessAborted } from '../../../system/waiting.ts'
import type { Ticket, TransferProgress } from '../../transfer/data-plane/data-plane.ts'
import type { ContentInfo } from '../../transfer/store/content-info.ts'
import { asPolycastError, damageIn, fail, isPolycastError, withDamage } from '../../../system/errors.ts'
import type { Node } from '../../cluster/node/node.ts'
import type { Opened, SignUrl } from './content-locator.ts'
import { ProviderFollower, type Provider } from './provider-follower.ts'
import { findProvider, type ProviderParts } from './providers.ts'
import type { Publication, Sealed } from './content-publisher.ts'
import type { SourceName } from './source-name.ts'
import { loggable } from './source-name.ts'
import type { Transfers } from './transfers.ts'
import type { UrlResolver } from './urls/url-resolver.ts'
import { noteRights, type KnownRights } from './source-rights.ts'

/** A content that is complete here now. */
export interface Acquired {
  readonly info: ContentInfo
  readonly receivedBytes: number
  /** The part of `receivedBytes` that compression has kept off the links. */
  readonly savedBytes?: number
  readonly reusedBytes: number
  readonly from: 'store' | 'source' | 'cluster'
  /** Warnings for the user, one sentence each. */
  readonly warnings?: readonly string[]
}

/** The options of one fetch. */
export interface AcquireOptions extends Allowing {
  /** Called when a provider has the content or has begun to read it, which may be long before the first progress. */
  readonly onFound?: (swarmId: string) => void
  /** Read the whole source of a URL, even if it says that nothing has changed. */
  readonly isFresh: boolean
  /** Accept the last known content of a URL if its source cannot be reached. */
  readonly mayBeStale?: boolean
  /** The time of the order, by this node's steady time. Default: now. */
  readonly since?: number
  readonly priority?: Priority
  /** Given if the order has a token. */
  readonly signUrl?: SignUrl
  readonly signal: AbortSignal
  /** The store keeps the content until this aborts. */
  readonly keptUntil?: AbortSignal
  /** `swarmId` is the id by which the arriving content can be read here. */
  readonly onProgress: (progress: TransferProgress, swarmId: string) => void
}

/** How many readings of a URL may be refused or cancelled before the fetch fails. */
const MAX_BROKEN = 3
/** A publication of this node reports no progress, so the store is polled at this interval. */
const OWN_PROGRESS_MS = 250
/** The first poll comes sooner, because a client starts copying the content at the first progress report. */
const FIRST_PROGRESS_MS = 25

interface Parts extends ProviderParts, Pick<Node, 'dataPlane' | 'calls' | 'clock' | 'log'> {
  readonly known: KnownRights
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
      const missing = here.totalBytes === undefined ? 'unknown' : here.totalBytes - here.haveBytes
      throw withDamage(fail('transfer-stalled', { id: here.id, missing }), damageIn(error))
    })
  }

  /**
   * Fetches a content from the member that offered it, or else from any member that has it. With `isWatched` the others are asked as soon
   * as gossip declares that member dead, before the transfer stalls. Errors: as `acquire`.
   */
  async opened(opened: Opened & { readonly known: Sealed }, options: AcquireOptions, isWatched = false): Promise<Acquired> {
    if (options.signal.aborted) throw cancelled()
    const { contentId } = opened.known
    try {
      return await this.#fetch(new ProviderFollower(this.#parts), opened, options, isWatched)
    } catch (error) {
      if (options.signal.aborted || opened.provider === undefined || !isProviderFault(error)) throw error
      this.#parts.log.debug(
        { member: opened.provider.name, content: contentId, reason: asPolycastError(error).message },
        'a content did not come from the member that named it; asking others',
      )
      return this.acquire({ kind: 'id', id: contentId }, options)
    }
  }

  /** Tries one provider after the other, as long as the provider is at fault. */
  #fromProviders(source: SourceName, options: AcquireOptions): Promise<Acquired> {
    const { mayBeStale = false, since = this.#parts.time.now(), signal, signUrl } = options
    const freshness = { isFresh: options.isFresh && source.kind === 'url', mayBeStale, since }
    const [follower, avoid, emptied] = [new ProviderFollower(this.#parts), new Set<string>(), new Set<string>()]
    let broken = 0
    let letGo = (): void => undefined
    return follower.follow(signal, {
      // A reading that is shared with others may wait long for its source's first answer, so a cancel does not wait for it. The reading
      // ends by itself if nobody wants it by then.
      find: () => orCancelled(findProvider(this.#parts, source, { freshness, allow: options.allow, avoid, signal, signUrl }), signal),
      take: async (opened, attempt) => {
        const { publication, source: url, warnings = [] } = opened
        options.onFound?.(opened.ticket.swarmId)
        letGo = this.#keep(opened.ticket.swarmId, options)
        if (options.priority !== undefined) onAbort(attempt, this.#parts.dataPlane.prioritise(opened.ticket.swarmId, options.priority))
        const acquired = await (publication === undefined
          ? this.#fetch(follower, opened, options, url !== undefined)
          : this.#ownPublication(publication, { ...options, signal: attempt }))
        if (source.kind !== 'url') return acquired
        await this.#parts.urlResolver.name(url!, acquired.info.id, opened.rules)
        // The store may know the same bytes by the name of another URL.
        const info = { ...acquired.info, name: opened.ticket.name }
        return { ...acquired, info, ...(warnings.length === 0 ? {} : { warnings }) }
      },
      noteFailure: (raw, { ticket, provider }) => {
        const error = asPolycastError(raw)
        letGo()
        if (source.kind === 'url' && isFault(error, 'refusal', 'cancelled') && ++broken < MAX_BROKEN) return
        if (provider === undefined || !isProviderFault(error)) throw error
        // A provider that has lost the content is asked once more. It may be the only node that can read the source again.
        if (!isFault(error, 'provider-empty') || emptied.has(provider.name)) avoid.add(provider.name)
        emptied.add(provider.name)
        const what = source.kind === 'url' ? loggable(source.url) : ticket.swarmId
        this.#parts.log.warn(
          { logCode: 'giver-lost', member: provider.name, source: what, reason: error.message },
          'a transfer stopped because its provider is gone or has lost the content; asking again',
        )
      },
    })
  }

  /** Fetches through the swarm. Ends early if the provider reports that the source failed, and with `isWatched` also if it is lost. */
  async #fetch(follower: ProviderFollower, opened: Opened, options: AcquireOptions, isWatched: boolean): Promise<Acquired> {
    const { publisher, urlResolver, locator, transfers } = this.#parts
    const { ticket, known } = opened
    noteRights(this.#parts.known, known?.contentId ?? ticket.swarmId, opened.rights)
    const here = known && (await publisher.complete(known.contentId))
    if (here !== undefined) return fromStore(here)
    if (opened.isPrivate === true) await urlResolver.keepPrivate(ticket.swarmId)
    const ended = new AbortController()
    const signal = AbortSignal.any([ended.signal, options.signal])
    const onProgress = (progress: TransferProgress): void => options.onProgress(progress, ticket.swarmId)
    const hold = follower.hold((listener) => transfers.join(ticket, listener), signal, onProgress)
    const sealed = locator.sealed(opened, signal)
    const lost = async (provider: Provider): Promise<never> => {
      await follower.untilLost(provider, signal)
      throw fail('member-unreachable', { address: provider.name, reason: 'it was lost while it gave the content' })
    }
    try {
      const provider = isWatched ? locator.providerOf(opened, sealed) : undefined
      const watched = provider === undefined ? sealed : Promise.all([sealed, lost(provider)])
      const result = await orCancelled(Promise.race([hold.done, watched.then(() => hold.done)]), options.signal)
      if (known !== undefined && result.contentId !== known.contentId)
        throw fail('content-damaged', { id: known.contentId, reason: `the member that has it gave ${result.contentId} instead` })
      if (opened.isPrivate === true) await urlResolver.keepPrivate(result.contentId)
      noteRights(this.#parts.known, result.contentId, opened.rights)
      const info = await this.#mustHave(result.contentId)
      return { info, receivedBytes: result.receivedBytes, savedBytes: result.savedBytes, reusedBytes: result.reusedBytes, from: 'cluster' }
    } catch (error) {
      // An owner drops a content as soon as its source fails. The owner's own error gives the reason.
      if (isPolycastError(error, 'content-not-found')) await orCancelled(sealed, options.signal)
      throw error
    } finally {
      hold.release()
      ended.abort()
    }
  }

  /** Waits for a content that this node reads from a source. Cancelling does not stop the reading while other nodes fetch it. */
  async #ownPublication(publication: Publication, options: AcquireOptions): Promise<Acquired> {
    if (publication.known !== undefined) return fromStore(await this.#mustHave(publication.known.contentId))
    this.#reportOwn(publication.ticket, options).catch((error: unknown) => {
      this.#parts.log.debug({ reason: asPolycastError(error).message }, 'the progress of a publication is not known')
    })
    onAbort(options.signal, this.#parts.publisher.want(publication.ticket.swarmId))
    const sealed = await orCancelled(publication.sealed, options.signal)
    return { info: await this.#mustHave(sealed.contentId), receivedBytes: sealed.totalBytes, reusedBytes: 0, from: 'source' }
  }

  async #reportOwn({ swarmId }: Ticket, { onProgress, signal }: AcquireOptions): Promise<void> {
    const { dataPlane, clock } = this.#parts
    for (await pause(clock, FIRST_PROGRESS_MS, signal); !signal.aborted; await pause(clock, OWN_PROGRESS_MS, signal)) {
      const info = await dataPlane.content(swarmId)
      if (info === undefined || signal.aborted) continue
      const { haveBytes, totalBytes } = info
      onProgress({ haveBytes, totalBytes, receivedBytes: haveBytes, savedBytes: 0, multicastBytes: 0, reusedBytes: 0, peers: 0 }, swarmId)
    }
  }

  /** Keeps the content in the store until `keptUntil` aborts. The returned function releases it earlier. */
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

/** Whether another member might succeed where this provider failed. */
function isProviderFault(error: unknown): boolean {
  return isFault(error, 'provider-gone', 'provider-empty', 'damaged')
}

function fromStore(info: ContentInfo): Acquired {
  return { info, receivedBytes: 0, reusedBytes: 0, from: 'store' }
}

/** The result of the promise. Rejects with `cancelled` if the signal aborts first. */
export function orCancelled<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return unlessAborted(promise, signal, cancelled)
}

function cancelled(): Error {
  return fail('cancelled', { reason: 'the caller cancelled it' })
}
