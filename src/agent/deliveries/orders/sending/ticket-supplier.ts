/**
 * The supply of a delivery is the ticket that its receivers get. It comes from this node or from the owner of the source, and is replaced
 * when its tracker is gone. docs/specs/03-deliveries.md §8.
 */
import type { Ticket } from '../../../transfer/data-plane/data-plane.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { isLive } from '../../../cluster/calls/member-calls.ts'
import { isOwn } from '../../../../core/delivery/lead.ts'
import type { Provider } from '../../contents/provider-follower.ts'
import { findProvider, type ProviderOptions, type ProviderParts } from '../../contents/providers.ts'
import type { ReadingAgain, Sealed } from '../../contents/content-publisher.ts'
import { allowingWriters } from '../../../transfer/sources/open-sources.ts'
import { loggable } from '../../contents/source-name.ts'
import type { SourceName } from '../../contents/source-name.ts'
import { NO_TICKET } from '../delivery-messages.ts'
import type { OpenedTerms, OrderRecord } from '../ledger/ledger-records.ts'
import type { SourceRights } from '../../contents/source-rights.ts'

/** A ticket, and what is known of its content. */
export interface Supply {
  readonly ticket: Ticket
  /** Whether this node is the swarm's tracker, and so sees the progress. */
  readonly isTracker: boolean
  /** The source was read again, and may have had another content by then than the one that was offered before. */
  readonly isAnew?: true
  /** One sentence for each part of the source that was left out, with the reason. */
  readonly warnings?: readonly string[]
  /** The rules of the ignore file of a prefix. */
  readonly rules?: readonly string[]
  /** See `Opened`. */
  readonly rights?: SourceRights
  /** Set for the first supply of an order. */
  readonly terms?: OpenedTerms
  /** Resolves with undefined if no reachable node knows the content's id; the receipts will then tell it. Rejects if the source fails. */
  readonly sealed: Promise<Sealed | undefined>
  /** The member that gives a URL's content. See `ContentLocator.providerOf`. */
  readonly provider?: (isProbed: () => boolean) => Provider | undefined
}

/** The supply of an order that has nothing to fetch. */
export const NO_SUPPLY: Supply = { ticket: NO_TICKET, isTracker: false, sealed: Promise.resolve(undefined) }

interface Parts extends ProviderParts {
  readonly calls: Calls
}

/** Opens and renews the supplies of deliveries. */
export class TicketSupplier {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Errors: path-…, source-…, content-not-found, content-incomplete, cancelled. */
  async open(source: SourceName, options: ProviderOptions): Promise<Supply> {
    const { locator } = this.#parts
    const { signal } = options
    const opened = await findProvider(this.#parts, source, options)
    const { ticket, warnings, rules, rights, publication } = opened
    const sealed = publication?.sealed ?? locator.sealed(opened, signal)
    sealed.catch(() => undefined) // The source may fail before the supply is used, and some supplies never are.
    const supply = { ticket, warnings, rules, rights, isTracker: publication !== undefined, sealed }
    if (supply.isTracker || source.kind !== 'url') return supply
    return { ...supply, provider: (isProbed) => locator.providerOf(opened, sealed, isProbed) }
  }

  /** Whether this node itself still reads the order's URL. A path does not count, because no retries limit the pauses of a disk. */
  isReadingHere({ source }: OrderRecord, { ticket }: Supply): boolean {
    return source.kind === 'url' && this.#parts.publisher.running(ticket.swarmId) !== undefined
  }

  /**
   * Reopens a supply after a restart of this node, with the same ticket if that still works. `source` as for `renew`, errors as for `open`.
   */
  async reopen(order: OrderRecord, signal: AbortSignal, source?: SourceName): Promise<Supply> {
    const sealed = order.contentId === undefined ? undefined : { contentId: order.contentId, totalBytes: order.totalBytes ?? 0 }
    if (!order.isTracker) return { ticket: order.ticket, isTracker: false, sealed: Promise.resolve(sealed) }
    const { publisher, locator } = this.#parts
    const here = await publisher.complete(order.contentId ?? order.ticket.swarmId)
    if (here === undefined) return this.#openElsewhere(order, signal, source)
    const own = publisher.ofContent({ ...here, name: order.ticket.name })
    if (!locator.mayGiveFor(order.broughtBy, own)) return this.#openElsewhere(order, signal, source)
    // The receivers know the swarm by the id in their ticket, so that id is kept if possible. It is gone if the bytes are now here only as
    // another content.
    const isKnown = (await publisher.complete(order.ticket.swarmId))?.id === here.id
    return { ticket: isKnown ? publisher.ticket(order.ticket) : own.ticket, isTracker: true, sealed: own.sealed }
  }

  /** Opens the source again. If that is gone, it uses a receiver that has the content. */
  async #openElsewhere(order: OrderRecord, signal: AbortSignal, source?: SourceName): Promise<Supply> {
    try {
      return await this.#openAgain(order, source ?? sourceOf(order), { signal })
    } catch (error) {
      if (order.contentId !== undefined) throw error
      return (await this.#openAtHolder(order, signal)) ?? Promise.reject(error)
    }
  }

  /** The supply of a member that has the whole content. Undefined if there is none. */
  async #openAtHolder({ contentId, ticket, broughtBy: forMember }: OrderRecord, signal: AbortSignal): Promise<Supply | undefined> {
    const opened = await this.#parts.locator.id(contentId ?? ticket.swarmId, { avoid: new Set(), signal, isWhole: true, forMember })
    return opened?.known && { ticket: opened.ticket, isTracker: false, sealed: Promise.resolve(opened.known) }
  }

  /**
   * Finds a supply for receivers whose transfer stalled. This node supplies the content while it has it, and otherwise the next owner does.
   * `source` is given if its headers are still known. Errors: as `open`.
   */
  async renew(order: OrderRecord, current: Supply, source: SourceName | undefined, signal: AbortSignal): Promise<Supply> {
    const { calls, publisher } = this.#parts
    if (current.isTracker) {
      if (publisher.running(current.ticket.swarmId) !== undefined) return current
      return this.reopen(order, signal, source)
    }
    const tracker = current.ticket.trackers[0]
    const gone = calls.others().filter((member) => !isLive(member) || calls.addressOf(member) === tracker)
    const avoid = new Set(gone.map((member) => member.name))
    return this.#openAgain(order, source ?? sourceOf(order), { avoid, signal })
  }

  /**
   * All receivers must get the same content, but the source may have changed. So the source is read again only if no member has the
   * content. If some receivers are done already, it must still give the same content. Errors: as `open`, path-changed, source-changed.
   */
  async #openAgain(order: OrderRecord, source: SourceName, how: Pick<ProviderOptions, 'avoid' | 'signal'>): Promise<Supply> {
    const { contentId, name, placing, choice, priority } = order
    // The first reading has dealt with writers. This one takes a changed source only if it is finished, or gives the same content.
    const options = { ...how, ...allowingWriters(placing), name, placing, choice, priority }
    const isStandby = !isOwn(order, this.#parts.calls.selfName)
    // The holders know a standby neither as a receiver nor as the origin, so it has to ask with `isForSource`.
    const byId = {
      ...options,
      forMember: order.broughtBy,
      isForSource: (isStandby || order.returnsTo !== undefined) && contentId !== undefined,
    }
    if (source.kind === 'id') return this.open({ kind: 'id', id: contentId ?? source.id }, byId)
    // A tracker elsewhere may have died after the end of its reading, and before it told this node.
    const id = contentId ?? (order.isTracker ? undefined : order.ticket.swarmId)
    // A standby cannot read a path source, because the same path on its machine is a different file.
    const isOutOfReach = source.kind === 'path' && isStandby
    if (id !== undefined || isOutOfReach) {
      try {
        return await this.open({ kind: 'id', id: id ?? order.ticket.swarmId }, { ...byId, isWhole: true })
      } catch (error) {
        if (isOutOfReach || !isPolycastError(error, 'content-not-found')) throw error
      }
    }
    const isSomewhere = Object.values(order.members).some((receipt) => receipt?.status === 'done')
    if (!isSomewhere) return { ...(await this.open(source, { ...options, again: readingAgain(order) })), isAnew: true }
    const supply = await this.open(source, options)
    if ((await supply.sealed)?.contentId === contentId) return supply
    if (source.kind === 'path') throw fail('path-changed', { path: source.path })
    throw fail('source-changed', { url: loggable(source.url), reason: 'some members got an earlier version, which no node has any more' })
  }
}

/** The terms on which the path of an order is read again. */
export function readingAgain(order: OrderRecord): ReadingAgain {
  return { orderedAt: order.createdAt, deadline: order.givenAt + (order.timeoutMs || Infinity) }
}

/** The source of an order that this process did not take. Errors: cancelled, if the source needs headers or a query. */
export function sourceOf({ source, contentId }: OrderRecord): SourceName {
  if (source.kind !== 'url') return source
  if (!source.hasHeaders) return { ...source, headers: {} }
  if (contentId !== undefined) return { kind: 'id', id: contentId }
  throw fail('cancelled', { reason: 'the agent was restarted, and the headers and the query of the source are never written to its disk' })
}
