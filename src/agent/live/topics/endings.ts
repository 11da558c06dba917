/**
 * Remembers the topics that have ended, so that a subscriber that was away learns what it has missed (docs/specs/16-chains.md §7).
 *
 * A head also leaves the node state while its publisher restarts. So an epoch is over only once its publisher has said so, or is forgotten.
 * A publisher tells all nodes of its last removals, and answers about earlier ones when it is asked.
 */
import { hash, randomInt } from 'node:crypto'
import { earlierOf, endingsOf, type Ending } from '../../../core/live/losses.ts'
import { CHAIN_DIGITS, chainOf } from '../../../core/live/position.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { ChainState } from '../../cluster/gossip/chain-gossip.ts'
import type { Chain, ChainHost } from '../chains/chain.ts'
import { parse, type Listed } from '../chains/chain-directory.ts'
import { RemovalGaps } from './removal-gaps.ts'
import type { Source } from './topic-api.ts'
import { toldRemoval, TOPIC_FATE, type Fate, type Removal, type RemovalPage } from './topic-calls.ts'
import { saveLater, type Sighting, type Table, type TopicTables } from './topic-tables.ts'

/** Beyond this many endings the oldest is dropped. Those that are on the disk count apart from the others. */
const MAX_ENDINGS = 8192
/** After this many notes, connected subscribers move the time up to which they have heard. That keeps it well ahead of the drops. */
const MILESTONE_NOTES = MAX_ENDINGS / 8
/** The node state has this many keys for removals. They are used in turn. */
const REMOVAL_KEYS = 128
const REMOVAL_PREFIX = 'removed/'
/** After a restart, removals that are younger than this are told again. */
const RETELL_MS = 7 * 86_400_000
/** This many removals fit into one answer. */
const PAGE_REMOVALS = 1000
const CALL_TIMEOUT_MS = 10_000
const MAX_CALLS = 32

/** Hears of endings. It is one object instead of a listener for each event, because a node may have thousands. */
export interface EndingObserver {
  /** An epoch has left the directory, or more is known about its end. */
  changed(ending: Sighting): void
  /** This ending is no longer remembered. */
  dropped(ending: Sighting): void
  /** An ending has become known only after a later epoch of its chain. */
  cameLate?(ending: Sighting): void
  /** Removals of a publisher have not been heard; `catchUp` fetches them. */
  missedRemovals?(): void
}

export class Endings {
  readonly observers: Set<EndingObserver> = new Set()
  /** By steady time. */
  readonly startedAt: number
  readonly #host: ChainHost
  readonly #table: Table<Sighting>
  readonly #dropped: Table<number>
  readonly #isWatched: (topic: string) => boolean
  /** By chain. */
  readonly #listed: Map<string, Source> = new Map()
  /** The newest ending of each chain, the oldest first. */
  readonly #saved: Map<string, Sighting> = new Map()
  readonly #unsaved: Map<string, Sighting> = new Map()
  /** The epochs that their publishers are being asked about. */
  readonly #asking: Set<string> = new Set()
  readonly #gaps: RemovalGaps
  #removals = 0
  #notes = 0
  #milestoneAt = 0

  /** `isWatched` says whether a saved subscription wants a topic. Only those topics, and this node's own, are noted on the disk. */
  constructor(
    host: ChainHost,
    { sightings: table, drops }: Pick<TopicTables, 'sightings' | 'drops'>,
    isWatched: (topic: string) => boolean,
  ) {
    this.#host = host
    this.startedAt = host.time.now()
    this.#table = table
    this.#dropped = drops
    this.#isWatched = isWatched
    const { directory, gossip, calls, clock } = host
    // An epoch that was still listed is the newest of its chain, whatever the publisher's clock says.
    const saved = [...table.values.values()].toSorted(
      (a, b) => Number(a.state === 'listed') - Number(b.state === 'listed') || (a.notedAt ?? a.at) - (b.notedAt ?? b.at),
    )
    this.#gaps = new RemovalGaps(
      host,
      { learn: (publisher, one) => this.#learn(publisher, one), giveUp: (publisher, at) => this.#giveUp(publisher, at) },
      saved.reduce((newest, { at }) => Math.max(newest, at), 0),
    )
    for (const one of saved) this.#note(one.state === 'listed' ? { ...one, state: 'unlisted' } : one, one.notedAt)
    for (const listed of directory.find('topic', '**')) this.#headChanged({ ...listed, isGone: false })
    directory.isRemoved = (epoch) => this.#find(epoch)?.lastSeq !== undefined
    directory.heads.add((listed) => this.#headChanged(listed))
    directory.nodes.add((node) => (calls.isForgotten(node) ? this.#forgotten(node) : undefined))
    gossip.follow((state) => this.#stateChanged(state))
    const own = this.#own()
    const told = own.filter(({ at }, index) => clock.now() - at < RETELL_MS || index === own.length - 1).slice(-REMOVAL_KEYS)
    // The other nodes see a gap before a number that they do not expect, and ask for the rest.
    if (told.length < own.length) this.#removals = randomInt(2 ** 32, 2 ** 40)
    for (const one of told) this.#announce(one)
  }

  /** The endings that were noted before this time may have been dropped; 0 if none was. */
  get forgottenBefore(): number {
    const notedAt = this.#dropped.values.get('noted')
    // The clock may have been set back since.
    return notedAt === undefined ? 0 : Math.min(notedAt + 1, Math.floor(this.#host.clock.now()))
  }

  /** A time for the `heardAt` of positions. It moves rarely, and is never before `forgottenBefore`. */
  get milestoneAt(): number {
    if (this.#milestoneAt < this.forgottenBefore) this.#milestoneAt = Math.floor(this.#host.clock.now())
    return this.#milestoneAt
  }

  /** The listed epoch of the same publisher and topic. */
  listed(epoch: string): Source | undefined {
    return this.#listed.get(chainOf(epoch))
  }

  /** The newest ending of the same publisher and topic. */
  of(epoch: string): Sighting | undefined {
    return this.#saved.get(chainOf(epoch)) ?? this.#unsaved.get(chainOf(epoch))
  }

  all(): Sighting[] {
    return [...this.#saved.values(), ...this.#unsaved.values()]
  }

  /** Notes the listed topics on the disk. Call it when saved subscriptions want further topics. */
  watchListed(): void {
    for (const source of this.#listed.values()) this.#watch(source)
  }

  /** Notes that this node has removed a topic, and tells the others. */
  removed(chain: Pick<Chain, 'head' | 'tip' | 'now' | 'publisher'>): void {
    const { head, tip, publisher } = chain
    const ageMs = chain.now() - tip.time
    const at = Math.max(0, Math.ceil(this.#host.clock.now() - ageMs))
    const one = { topic: head.name, epoch: head.epoch, at, lastSeq: tip.seq - 1, isExpired: ageMs >= head.keepMs }
    this.#note({ ...one, publisher, state: 'over' })
    this.#announce(one)
  }

  /** The fate of one of this node's epochs. */
  fateOf(epoch: string): Fate {
    if (this.listed(epoch)?.epoch === epoch) return 'kept'
    const ending = this.#find(epoch)
    return ending?.lastSeq === undefined ? 'unknown' : removalOf(this.of(epoch)!.topic, ending)
  }

  /** Answers `topic.removals`. */
  removalsSince(since: number): RemovalPage {
    const own = this.#own().filter(({ at }) => at >= since)
    const next = own[PAGE_REMOVALS]?.at
    const droppedAt = this.#dropped.values.get('own')
    return { removals: own.slice(0, PAGE_REMOVALS), next, droppedAt }
  }

  /** See `RemovalGaps.fill`. */
  catchUp(since: number): boolean {
    return this.#gaps.fill(since)
  }

  /** Asks the publisher of an unlisted epoch whether it is over. The answer comes as a change; without one, ask again later. */
  ask(ending: Sighting): void {
    const { epoch, publisher } = ending
    if (this.#asking.has(epoch) || this.#asking.size >= MAX_CALLS) return
    this.#asking.add(epoch)
    const { calls, log } = this.#host
    void (publisher === calls.selfName ? Promise.resolve(this.fateOf(epoch)) : this.#fateAt(publisher, epoch))
      .catch((error: unknown): Fate => {
        log.debug({ member: publisher, reason: asPolycastError(error).message }, 'a member did not answer about a topic')
        return 'kept'
      })
      .then((fate) => {
        this.#asking.delete(epoch)
        if (fate !== 'kept' && this.of(epoch) === ending) this.#note({ ...ending, ...(fate !== 'unknown' && fate), state: 'over' })
      })
  }

  async #fateAt(name: string, epoch: string): Promise<Fate> {
    const { calls } = this.#host
    const options = { timeoutMs: CALL_TIMEOUT_MS }
    return calls.call({ name }, TOPIC_FATE, { epoch }, options).then(({ fate }) => fate)
  }

  #headChanged({ publisher, head: { kind, name: topic, epoch }, isGone }: Listed & { readonly isGone: boolean }): void {
    if (kind !== 'topic' || (!isGone && this.listed(epoch)?.epoch === epoch)) return
    const source = { topic, publisher, epoch }
    const ending = this.#find(epoch)
    const isRemoved = ending?.lastSeq !== undefined
    if (isGone) {
      this.#listed.delete(chainOf(epoch))
      return this.#note(isRemoved ? { ...ending, ...source, state: 'over' } : { ...source, at: this.#host.clock.now(), state: 'unlisted' })
    }
    this.#listed.set(chainOf(epoch), source)
    if (this.of(epoch)?.epoch === epoch && !isRemoved) this.#revive(this.of(epoch)!)
    this.#watch(source)
  }

  #stateChanged({ node, key, value }: ChainState): void {
    const told = key.startsWith(REMOVAL_PREFIX) && node !== this.#host.calls.selfName ? parse(toldRemoval, value) : undefined
    if (told === undefined) return
    const { number, ...one } = told
    if (this.#gaps.heard(node, number)) for (const observer of [...this.observers]) observer.missedRemovals?.()
    this.#learn(node, one)
  }

  /** Takes a publisher's word of a removal. The removals of a chain may come in any order. */
  #learn(publisher: string, one: Removal): void {
    const newest = this.of(one.epoch)
    const known = this.#find(one.epoch)
    if ((newest !== undefined && newest.publisher !== publisher) || known?.lastSeq !== undefined) return
    const ending = { ...one, publisher, state: 'over' as const }
    const isNewest = newest === undefined || newest.epoch === one.epoch || (known === undefined && newest.at <= one.at)
    if (isNewest) this.#note(ending)
    // The first of the earlier endings keeps its open range, which may stand for others.
    else if (known === undefined || known !== newest.earlier![0]) {
      const others = newest.earlier?.filter((other) => other !== known) ?? []
      this.#note({ ...newest, earlier: earlierOf([...others, one].toSorted((a, b) => a.at - b.at)) })
    }
    const listed = this.#host.directory.listed(publisher, { kind: 'topic', name: one.topic })
    // A late call may have listed the epoch again after its head had left the node state.
    if (listed?.head.epoch === one.epoch) this.#host.directory.doubt(listed)
    if (known === undefined && (!isNewest || (this.listed(one.epoch)?.epoch ?? one.epoch) !== one.epoch))
      for (const observer of [...this.observers]) observer.cameLate?.(ending)
  }

  /** Notes an ending without a topic, which concerns every subscriber that began before `at`. */
  #giveUp(publisher: string, at: number): void {
    const epoch = hash('sha256', publisher).slice(0, CHAIN_DIGITS) + hash('sha256', String(at)).slice(0, 20 - CHAIN_DIGITS)
    if (this.#find(epoch) === undefined) this.#note({ topic: '', publisher, epoch, at, state: 'over', earlier: [] })
  }

  #find(epoch: string): Ending | undefined {
    return endingsOf(this.of(epoch)).find((one) => one.epoch === epoch)
  }

  /** The epochs of this node that are over, ordered by `at`. */
  #own(): Removal[] {
    const own = [...this.#saved.values()].filter(({ publisher }) => publisher === this.#host.calls.selfName)
    const overOf = (one: Sighting): readonly Ending[] => (one.state === 'over' ? endingsOf(one) : (one.earlier ?? []))
    return own.flatMap((one) => overOf(one).map((ending) => removalOf(one.topic, ending))).toSorted((a, b) => a.at - b.at)
  }

  /** Takes back the ending of an epoch that is listed again. The endings before it stay. */
  #revive(ending: Sighting): void {
    const { topic, publisher, earlier = [] } = ending
    this.#drop(ending)
    if (earlier.length > 0) this.#note({ ...earlier.at(-1)!, topic, publisher, state: 'over', earlier: earlier.slice(0, -1) })
  }

  #forgotten(node: string): void {
    this.#gaps.forgotten(node)
    for (const one of this.all()) if (one.publisher === node && one.state === 'unlisted') this.#note({ ...one, state: 'over' })
  }

  #watch(source: Source): void {
    if (this.#table.values.has(source.epoch) || !this.#isWatched(source.topic)) return
    this.#save(source.epoch, { ...source, at: this.#host.clock.now(), state: 'listed' })
  }

  /** Makes an ending the newest of its chain. Unless it brings its own `earlier`, it gets the endings that are known. */
  #note(given: Sighting, notedAt: number = Math.floor(this.#host.clock.now())): void {
    const { epoch, topic, publisher } = given
    const { selfName } = this.#host.calls
    const isSaved = publisher === selfName || topic === '' || this.#isWatched(topic)
    const endings = isSaved ? this.#saved : this.#unsaved
    const before = this.of(epoch)
    const earlier = given.earlier ?? earlierOf(endingsOf(before).filter((one) => one.epoch !== epoch))
    const whole = earlier === given.earlier || earlier.length === 0 ? given : { ...given, earlier }
    const ending = whole.notedAt === notedAt ? whole : { ...whole, notedAt }
    if (++this.#notes % MILESTONE_NOTES === 0) this.#milestoneAt = notedAt
    if (before !== undefined && before.epoch !== epoch) this.#save(before.epoch, undefined)
    for (const one of [this.#saved, this.#unsaved]) one.delete(chainOf(epoch))
    endings.set(chainOf(epoch), ending)
    this.#save(epoch, isSaved ? ending : undefined)
    for (const oldest of endings.values()) {
      if (endings.size <= MAX_ENDINGS) break
      this.#drop(oldest)
      this.#noteDrop('noted', oldest.notedAt!)
      if (oldest.publisher === selfName) this.#noteDrop('own', oldest.at)
      for (const observer of [...this.observers]) observer.dropped(oldest)
    }
    for (const observer of [...this.observers]) observer.changed(ending)
  }

  #drop({ epoch }: Sighting): void {
    for (const one of [this.#saved, this.#unsaved]) one.delete(chainOf(epoch))
    this.#save(epoch, undefined)
  }

  #noteDrop(key: 'noted' | 'own', at: number): void {
    if (at > (this.#dropped.values.get(key) ?? -1)) saveLater(this.#dropped.set(key, at))
  }

  #save(epoch: string, sighting: Sighting | undefined): void {
    if (this.#table.values.get(epoch) !== sighting) saveLater(this.#table.set(epoch, sighting))
  }

  #announce(one: Removal): void {
    const number = this.#removals++
    this.#host.directory.tell(`${REMOVAL_PREFIX}${number % REMOVAL_KEYS}`, { ...one, number })
  }
}

function removalOf(topic: string, { epoch, at, lastSeq, isExpired = false }: Ending): Removal {
  return { topic, epoch, at, ...(lastSeq !== undefined && { lastSeq, isExpired }) }
}
