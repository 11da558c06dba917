/**
 * A seed's side of its standing links (docs/specs/22-outbound.md §3, §4). It vouches for each linked member by writing that member's
 * record and keys into the cluster's state, feeds it the view, and passes events, queries and their replies on in both directions.
 *
 * Each link begins a new generation of the member's state, so the newest link wins at every node, whichever seed has it.
 */
import { outboundSiteOf } from '../../lib/site.ts'
import { hashText } from '../../lib/text-hash.ts'
import { remember } from '../../lib/remember.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { DEFAULT_BROADCAST_SETTINGS } from '../broadcast/broadcast-types.ts'
import { decodeSerfMessage, encodeSerfMessage } from '../codec/serf-codec.ts'
import type { Query, QueryResponse } from '../codec/serf-messages.ts'
import { CONFLICT_QUERY, isKeyQuery, KEY_QUERIES } from '../serf/internal-queries.ts'
import type { SerfMember } from '../serf/serf-types.ts'
import { formatEndpoint } from '../serf/snapshot.ts'
import type { ForeignEntry } from '../state/state-types.ts'
import type { Row } from './cluster-view.ts'
import { hasGivenTags, hearingOf, maySpread } from './limited-links.ts'
import { decodeListing, decodeVouched, encodeVouched, isUp, VOUCHED_KEY, type Listing } from './listing.ts'
import { decodeOutboundMessage, encodeOutboundMessage, type OutboundMessage, type RefusalCause } from './outbound-messages.ts'
import { EXTENSION, GRACE_MS, type LinkRights, type OutboundHost, type StandingInput } from './outbound-types.ts'
import { RecentPayloads } from './recent-payloads.ts'
import type { Roster } from './outbound-roster.ts'
import { ViewFeed } from './view-feed.ts'

/** The most open queries of linked members. Replies to the oldest are dropped. */
const MAX_ASKED = 4096
/**
 * A link that has sent no hello does not count towards the limit of links, so it is closed after this time. The time is long because a
 * hello may be a megabyte in size, and the line may be slow.
 */
const HELLO_WITHIN_MS = 45_000
/**
 * Each node writes only generations that have its own remainder modulo this number. So when two nodes write the same record, they rarely
 * choose the same generation.
 */
const GENERATION_STEP = 1024

interface Held {
  readonly link: number
  readonly name: string
  readonly seenAddress: string
  /** Set for a limited member. */
  readonly rights: LinkRights | undefined
  /** `place` and `generation` are set when the hello arrives. */
  place?: NonNullable<SerfMember['outbound']>
  generation?: number
  /** The `start` in the record that this link's hello has replaced. */
  replacedStart?: number | undefined
}

export class Vouching {
  readonly #host: OutboundHost
  readonly #roster: Roster
  readonly #maxLinks: number
  readonly #links: Map<number, Held> = new Map()
  /** The links that have not sent their hello yet, each with its deadline, earliest first. */
  readonly #ungreeted: Map<Held, number> = new Map()
  /** The links whose hello was accepted. */
  readonly #byName: Map<string, Held> = new Map()
  /** The members that this seed still vouches for although they have no link, each with the end of its grace period, earliest first. */
  readonly #unlinked: Map<string, number> = new Map()
  /** By the name of a live member that gossips: the start of an agent that was refused for it, and the time of its first refusal. */
  readonly #rivals: Map<string, { readonly start: number; readonly since: number }> = new Map()
  /** The askers of queries whose replies come here, by the query's time and id. */
  readonly #askers: Map<string, string> = new Map()
  readonly #recent: RecentPayloads = new RecentPayloads()
  /** The feed is created with the first link, since most nodes never have one. */
  #feed: ViewFeed | undefined
  /** The link whose notice is being passed on. It is skipped, because the sender would not recognise its own notice as a duplicate. */
  #noticeLink: number | undefined

  constructor(host: OutboundHost, roster: Roster, maxLinks: number) {
    this.#host = host
    this.#roster = roster
    this.#maxLinks = maxLinks
  }

  get linkCount(): number {
    return this.#byName.size
  }

  nextDeadline(): number {
    const [unlinkedAt = Infinity] = this.#unlinked.values()
    const [ungreetedAt = Infinity] = this.#ungreeted.values()
    return Math.min(unlinkedAt, ungreetedAt, this.#feed?.nextDeadline() ?? Infinity)
  }

  handleTimeout(now: number): void {
    for (const [name, failsAt] of this.#unlinked) {
      if (failsAt > now) break
      this.#unlinked.delete(name)
      this.rewrite(name, { status: 'failed', changedAt: now }, now)
    }
    for (const [held, endsAt] of this.#ungreeted) {
      if (endsAt > now) break
      this.#close(held, 'it has sent no hello', now)
    }
    this.#feed?.flush(now)
  }

  handle(input: StandingInput, now: number): void {
    if (input.type === 'standing-opened') {
      const held = { link: input.link, name: input.name, seenAddress: input.mark, rights: input.limited }
      this.#links.set(held.link, held)
      return void this.#ungreeted.set(held, now + HELLO_WITHIN_MS)
    }
    const links = input.link === undefined ? [...this.#links.values()] : [this.#links.get(input.link) ?? []].flat()
    for (const held of links) {
      if (input.type === 'standing-closed') this.#drop(held, now)
      else this.#receive(held, input.bytes, now)
    }
  }

  // ---- records ----

  /**
   * Restores the records of an earlier run. Those that this node had vouched for are written to the state again, in a generation so low
   * that any other write replaces them.
   */
  recall(saved: readonly (readonly [string, Uint8Array])[], now: number): void {
    const { name: self, state, wallOffsetMs } = this.#host
    for (const [name, value] of saved) {
      if (decodeVouched(name, value, wallOffsetMs, now)?.outbound!.seed !== self) this.#roster.note(name, value, now, true)
      else state.writeFor(name, this.#generationAfter(0), [{ key: VOUCHED_KEY, value, ttlMs: undefined }], now)
    }
  }

  /** Changes the record of a member that has no link to this node. The member's keys are kept, and its next link overwrites the change. */
  rewrite(name: string, change: Partial<Listing>, now: number): void {
    const { state } = this.#host
    const written = this.#roster.written(name)
    if (written === undefined) return
    const kept = state.foreignEntries(name, now).filter(({ key }) => key !== VOUCHED_KEY)
    state.writeFor(name, this.#generationAfter(state.generationOf(name)), [this.#entryOf({ ...written, ...change }), ...kept], now)
  }

  /** The record of an outbound member has been written, here or elsewhere. */
  recordChanged(name: string, now: number): void {
    const [held, written] = [this.#byName.get(name), this.#roster.written(name)]
    if (held === undefined) return this.#awaitLink(name, now)
    if (this.#host.state.generationOf(name) === held.generation) return
    // Another node has written the record of a member that is linked here. That points to a second machine only if the record comes from
    // the agent that the hello had replaced. Any other record may just be an old one that arrives late.
    if (written !== undefined && isUp(written) && written.outbound!.start === held.replacedStart)
      this.#replace(held, written.outbound!, now)
    else this.#close(held, 'the cluster has another record of this member', now)
  }

  /** Passes a member's change on to the view. `member` is undefined if it has been forgotten. */
  memberChanged(name: string, member: SerfMember | undefined): void {
    if (member === undefined || !isUp(member)) this.#rivals.delete(name)
    this.#feed?.memberChanged(name, member)
  }

  stateChanged(change: Row): void {
    this.#feed?.stateChanged(change)
  }

  // ---- events, queries and notices ----

  /** Passes a payload of the trees to all linked members. With `lastsMs` it is repeated for members that come back within that time. */
  spread(payload: () => Uint8Array, lastsMs: number, now: number): void {
    if (this.#roster.size === 0) return
    const bytes = payload()
    if (lastsMs > 0) this.#recent.add(bytes, now, lastsMs)
    this.#spreadTo(this.#feed?.links.filter((link) => link !== this.#noticeLink) ?? [], bytes)
  }

  #spreadTo(all: readonly number[], bytes: Uint8Array): void {
    let hears: ReturnType<typeof hearingOf> | undefined
    const links = all.filter((link) => {
      const { name, rights } = this.#links.get(link)!
      const member = rights && this.#roster.member(name)
      return rights === undefined || (member !== undefined && (hears ??= hearingOf(bytes))(member, rights))
    })
    if (links.length > 0) this.#send(links, { type: 'spread', bytes })
  }

  /** Passes a query on to the linked members. A vote on a name conflict is left out, since they gossip with neither claimant. */
  queried(query: Query, now: number): void {
    if (query.name !== CONFLICT_QUERY) this.spread(() => encodeSerfMessage(query), query.timeoutNs / 1e6, now)
  }

  /** If a reply belongs to the query of a linked member, passes it on to that member and returns true. */
  responded(response: QueryResponse): boolean {
    const asker = this.#askers.get(`${response.time} ${response.id}`)
    const held = asker === undefined ? undefined : this.#byName.get(asker)
    if (held !== undefined) this.#send([held.link], { type: 'response', asker: held.name, bytes: encodeSerfMessage(response) })
    return asker !== undefined
  }

  // ---- messages ----

  #receive(held: Held, bytes: Uint8Array, now: number): void {
    const message = decodeOutboundMessage(bytes)
    if (message === undefined) return
    if (isWireError(message)) return this.#close(held, `it sent ${message.message}`, now)
    if ((message.type === 'hello') !== (held.place === undefined)) return this.#close(held, 'its hello must come first, and once', now)
    switch (message.type) {
      case 'hello':
        return this.#greet(held, message, now)
      case 'update': {
        const member = this.#listingIn(held, message.listing, now)
        return member && this.#write(held, [this.#entryOf({ ...member, changedAt: now, outbound: held.place! })], now)
      }
      case 'put':
        return this.#write(held, allowedEntries(held, [message.entry]), now)
      case 'more':
        return this.#feed!.sendPage(held.link)
      case 'spread':
        return this.#spreadFor(held, message.bytes, now)
      case 'response':
        return this.#respondFor(held, message.asker, message.bytes, now)
      default:
        return this.#close(held, `it sent a ${message.type}, as only seeds do`, now)
    }
  }

  #greet(held: Held, { listing, lan, missedMs, hashes, entries }: Extract<OutboundMessage, { type: 'hello' }>, now: number): void {
    const { name: seed, serf, state, wallOffsetMs } = this.#host
    const { link, name, seenAddress, rights } = held
    const [member, gossiping, earlier] = [this.#listingIn(held, listing, now), serf.member(name), this.#byName.get(name)]
    if (member === undefined) return
    if (gossiping !== undefined && isUp(gossiping)) return this.#refuseRival(held, member.outbound!.start, gossiping, now)
    if (earlier === undefined && this.#byName.size >= this.#maxLinks) return this.#refuse(held, 'full', String(this.#maxLinks), now)
    const { start, site: claimed } = member.outbound!
    const site = outboundSiteOf({ claimed, lan, seenAddress, givenTags: rights?.tags })
    const place = { seed, seenAddress, start, site, ...(rights && { isLimited: true as const }) }
    if (earlier !== undefined) this.#replace(earlier, place, now)
    held.place = place
    held.generation = this.#generationAfter(Math.max(Math.floor(now + wallOffsetMs), state.generationOf(name)))
    held.replacedStart = this.#roster.written(name)?.outbound!.start
    this.#ungreeted.delete(held)
    this.#byName.set(name, held)
    this.#unlinked.delete(name)
    this.#write(held, [this.#entryOf({ ...member, outbound: place }), ...allowedEntries(held, entries)], now)
    if (!this.#links.has(link)) return
    this.#send([link], { type: 'welcome', ...place, ...serf.clocks() })
    // The roster comes last, so that an outbound member's record replaces any record from a time when it gossiped.
    this.#feed ??= new ViewFeed(this.#host, [...serf.members(), ...this.#roster.members()], now)
    this.#feed.add(link, hashes, rights && { site, sees: (key) => rights.sees(key) })
    for (const bytes of missedMs === 0 ? [] : this.#recent.since(now - missedMs, now)) this.#spreadTo([link], bytes)
  }

  /**
   * Spreads a member's event, query or notice. Events and queries get the member's name. A query also gets this seed's endpoint,
   * so that its replies come here. A payload that other nodes
   * would refuse is dropped, and so is a change of keys, which Serf agents would carry out.
   */
  #spreadFor({ link, name, rights }: Held, payload: Uint8Array, now: number): void {
    if (payload.length > DEFAULT_BROADCAST_SETTINGS.maxPayloadBytes || (rights !== undefined && !maySpread(payload, rights))) return
    if (payload[0] === EXTENSION) {
      this.#noticeLink = link
      this.#host.deliver(payload, true, now)
      this.#noticeLink = undefined
      return
    }
    const message = decodeSerfMessage(payload)
    if (isWireError(message)) return
    if (message.type === 'user-event') {
      const named = encodeSerfMessage({ ...message, sender: name })
      if (named.length <= DEFAULT_BROADCAST_SETTINGS.maxPayloadBytes) this.#host.deliver(named, true, now)
    }
    if (message.type !== 'query' || (message.name !== KEY_QUERIES.list && isKeyQuery(message))) return
    const { address, port } = this.#host.serf.self()
    remember(this.#askers, `${message.time} ${message.id}`, name, MAX_ASKED)
    this.#host.deliver(encodeSerfMessage({ ...message, address, port, sourceNode: name }), true, now)
  }

  /**
   * Forwards a member's reply to a query. The member gives only the asker's name and no address, so it cannot make this seed send a packet
   * anywhere else.
   */
  #respondFor(held: Held, asker: string, bytes: Uint8Array, now: number): void {
    const { serf } = this.#host
    const response = decodeSerfMessage(bytes)
    const to = serf.member(this.#roster.member(asker)?.outbound?.seed ?? asker)
    if (to === undefined || isWireError(response) || response.type !== 'query-response' || response.from !== held.name) return
    serf.handle({ type: 'pass-response', to: to.name, response }, now)
  }

  /** Decodes a listing that a member has sent. If it cannot be read or has forbidden tags, closes the link and returns undefined. */
  #listingIn(held: Held, bytes: Uint8Array, now: number): Listing | undefined {
    const member = decodeListing(held.name, bytes, this.#host.name, this.#host.wallOffsetMs, now)
    if (member?.outbound === undefined) this.#close(held, 'its record is not understood', now)
    else if (held.rights !== undefined && !hasGivenTags(member, held.rights)) this.#refuse(held, 'tags', '', now)
    else return member
    return undefined
  }

  #generationAfter(known: number): number {
    const generation = known - (known % GENERATION_STEP) + (hashText(this.#host.name) % GENERATION_STEP)
    return generation > known ? generation : generation + GENERATION_STEP
  }

  #entryOf(member: Listing): ForeignEntry {
    return { key: VOUCHED_KEY, value: encodeVouched(member, this.#host.wallOffsetMs), ttlMs: undefined }
  }

  /**
   * Writes entries to a member's state. If there is no room, the link is closed: the next link begins a new generation, which is free of
   * this one's tombstones.
   */
  #write(held: Held, entries: readonly ForeignEntry[], now: number): void {
    if (!this.#host.state.writeFor(held.name, held.generation!, entries, now)) this.#close(held, 'there is no room for its state', now)
  }

  // ---- links ----

  /**
   * Ends a link because a newer link has the same name. If the agent on the newer link started earlier, it is evidently still alive, so the
   * agent on this link is a second machine with that name.
   */
  #replace(held: Held, { start, seenAddress }: NonNullable<Held['place']>, now: number): void {
    if (start < held.place!.start) this.#refuse(held, 'name-conflict', seenAddress, now, seenAddress)
    else this.#close(held, 'the member has a newer link', now)
  }

  /**
   * Refuses a link under the name of a member that gossips. That member may be the machine's own earlier run, which has crashed or whose
   * leave was lost. Gossip finds that out within the grace period, so only a member that outlives it is a second machine.
   */
  #refuseRival(held: Held, start: number, gossiping: SerfMember, now: number): void {
    const known = this.#rivals.get(held.name)
    const since = known?.start === start ? known.since : now
    this.#rivals.set(held.name, { start, since })
    const isClone = now - since >= GRACE_MS && !gossiping.isSuspect
    this.#refuse(held, 'gossiping', '', now, isClone ? formatEndpoint(gossiping) : undefined)
  }

  /** `otherAddress` is given if a second machine with the link's name is live. */
  #refuse(held: Held, cause: RefusalCause, detail: string, now: number, otherAddress?: string): void {
    this.#send([held.link], { type: 'refusal', cause, detail })
    const clone = otherAddress !== undefined && { clone: { name: held.name, address: held.seenAddress, otherAddress } }
    this.#host.emit({ type: 'standing-close', link: held.link, reason: `it was refused (${cause})`, ...clone })
    this.#drop(held, now)
  }

  #close(held: Held, reason: string, now: number): void {
    this.#host.emit({ type: 'standing-close', link: held.link, reason })
    this.#drop(held, now)
  }

  #drop(held: Held, now: number): void {
    this.#links.delete(held.link)
    this.#ungreeted.delete(held)
    this.#feed?.remove(held.link)
    if (this.#byName.get(held.name) !== held) return
    this.#byName.delete(held.name)
    this.#awaitLink(held.name, now)
  }

  #awaitLink(name: string, now: number): void {
    const written = this.#roster.written(name)
    if (written === undefined || !isUp(written) || written.outbound!.seed !== this.#host.name) this.#unlinked.delete(name)
    else if (!this.#unlinked.has(name)) this.#unlinked.set(name, now + GRACE_MS)
  }

  #send(links: readonly number[], message: OutboundMessage): void {
    this.#host.emit({ type: 'standing-send', links, bytes: encodeOutboundMessage(message) })
  }
}

/** The entries that a member may put into its own state. Only seeds write its record. */
function allowedEntries({ rights }: Held, entries: readonly ForeignEntry[]): ForeignEntry[] {
  return entries.flatMap((entry) => (entry.key === VOUCHED_KEY ? [] : rights === undefined ? entry : (rights.allowed(entry) ?? [])))
}
