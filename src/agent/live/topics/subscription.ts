/** One subscriber on this node. It finds the chains that match its patterns, also later ones, and keeps its position in all of them. */
import { UNKNOWN_LOSS, type Loss } from '../../../core/live/losses.ts'
import { covers } from '../../../core/live/topic-names.ts'
import type { Position } from '../../../core/live/position.ts'
import type { ShortPosition } from '../../../core/live/trails.ts'
import type { Records } from '../../../core/live/message-records.ts'
import type { Where } from '../chains/chain-messages.ts'
import type { Chains } from '../chains/chains.ts'
import type { Listed } from '../chains/chain-directory.ts'
import { asPolycastError, fail, serialiseError, type PolycastError } from '../../../system/errors.ts'
import { EndingWatch, QUIET_MS, type Watcher } from './ending-watch.ts'
import type { Endings } from './endings.ts'
import { LastStart, type Candidate } from './last-start.ts'
import type { Chain } from '../chains/chain.ts'
import { KeyedStart } from './keyed-start.ts'
import type { Missed, SlowPolicy, Source } from './topic-api.ts'
import { TopicReader, type ReaderOwner } from './topic-reader.ts'
import type { Notice } from './topic-schemas.ts'

/** The position of a subscriber, as an outlet writes it. */
export interface Progress {
  readonly size: number
  /** The caller may leave out one epoch, to append an entry of its own. */
  text(without?: string): string
}

/** The connection to a subscriber. */
export interface Outlet {
  readonly isFull: boolean
  /** The most entries beside a bookmark. Infinity if the client knows no bookmarks. */
  readonly maxEntries: number
  /** The position is the one behind the records, or behind the notice. */
  records(source: Source, records: Records, position: Progress, ageMs: number): void
  notice(notice: Notice, position: Progress): void
  /** Shows proxies and the client that the connection lives. */
  beat(): void
  /** All that is written in this turn of the event loop goes out together. */
  gather(): void
  end(): void
  listen(events: { readonly drained: () => void; readonly closed: () => void }): void
}

export interface Wish {
  readonly patterns: readonly string[]
  /** The position so far. Its `since` is always set. */
  readonly position: ShortPosition
  /** The token of a named subscription's holder. */
  readonly worker: string | undefined
  /** The position lies earlier than the one that the client gave. */
  readonly mayRepeat: boolean
  /** How long a publisher may be down before its messages count as gone. */
  readonly patienceMs?: number
  /** Whether `since` is that of an earlier connection. */
  readonly isResumed: boolean
  /** For chains that the position does not name. `from` 0 is the oldest message that is kept. */
  readonly last?: number
  readonly from?: number
  /** Begin with the last value of each key. */
  readonly isLastPerKey?: boolean
  readonly slow: SlowPolicy
}

/** Counted over all subscriptions of a node. */
export interface TopicCounters {
  delivered: number
  missed: number
}

/** How long the start waits for publishers that do not answer. Their messages come once they do. */
const PLACING_MS = 2000
/**
 * A chain that was not known at the start is read from this long before the start. The request takes time to reach the publisher, and a
 * message from just before the start does less harm than a lost one.
 */
const SLACK_MS = 5000
/** The interval between looks at chains that are in doubt, or whose publisher is down. */
const REVIEW_MS = 500

/** A node may have thousands, so each has few closures, and makes a table only when it needs one (bench/messages). */
export class Subscription implements ReaderOwner, Watcher {
  readonly slow: SlowPolicy
  readonly position: Position
  readonly patienceMs: number | undefined
  readonly #progress: Progress
  readonly #watch: EndingWatch
  readonly #lastStart: LastStart | undefined
  /** The epochs whose publishers are down: since when they are waited for, or Infinity once the subscriber is told. */
  #awaited: Map<string, number> | undefined
  #cancelReview: (() => void) | undefined
  readonly #chains: Chains
  readonly #wish: Wish
  readonly #counters: TopicCounters
  /** `since` by this node's steady time. */
  readonly #since: number
  /** By epoch. */
  readonly #readers: Map<string, TopicReader> = new Map()
  /** Readers that wait for room take turns in this order. */
  #waiting: Set<TopicReader> | undefined
  readonly #cleanups: (() => void)[]
  /** Work from before the connection was there. The first position must not pass a loss that is still to be told. */
  readonly #early: (() => void)[] = []
  #keyedStart: KeyedStart | undefined
  #outlet: Outlet | undefined
  #isEnded = false

  constructor(chains: Chains, endings: Endings, wish: Wish, counters: TopicCounters, onEnd: () => void) {
    const { time, clock, directory } = chains.host
    this.#chains = chains
    this.#wish = wish
    this.#counters = counters
    this.slow = wish.slow
    this.position = wish.position.whole
    this.patienceMs = wish.patienceMs
    this.#progress = new WorkerProgress(wish.position, wish.worker)
    this.#since = time.now() - Math.max(0, clock.now() - this.position.since!)
    this.#lastStart = wish.last ? new LastStart(chains.host, wish.last, this.#since, () => this.#resume()) : undefined
    this.#watch = new EndingWatch(chains.host, endings, this)
    this.#cleanups = [onEnd].concat(wish.patterns.map((pattern) => directory.listen('topic', pattern)))
  }

  /** Finds its places in the chains that are known. */
  async place(): Promise<void> {
    const { directory, clock } = this.#chains.host
    const listed = this.#wish.patterns.flatMap((pattern) => directory.find('topic', pattern))
    const byTopic = new Map<string, Map<string, Listed>>()
    for (const one of listed) byTopic.set(one.head.name, (byTopic.get(one.head.name) ?? new Map<string, Listed>()).set(one.head.epoch, one))
    const placing = Promise.all([...byTopic.values()].map((group) => this.#attachAll([...group.values()], this.#wish.isResumed)))
    await new Promise<void>((resolve) => void placing.finally(clock.schedule(PLACING_MS, resolve)).then(() => resolve()))
  }

  /** Says that it is ready, and begins to hand out messages. */
  start(outlet: Outlet): void {
    this.#outlet = outlet
    const { position, worker, mayRepeat } = this.#wish
    position.limit(outlet.maxEntries)
    outlet.notice(
      { type: 'ready', position: position.text(), worker: worker || undefined, mayRepeat: mayRepeat || undefined },
      this.#progress,
    )
    for (const work of this.#early.splice(0)) work()
    // Topics may have ended that the position or this node no longer names. A name has its saved position for those.
    if ((mayRepeat || this.#watch.isOutdated) && worker === undefined) this.lost({ topic: '', publisher: '' }, [UNKNOWN_LOSS])
    if (this.#isEnded) return outlet.end()
    outlet.listen({ drained: () => this.#resume(), closed: () => this.end() })
    this.#review()
    if (this.#lastStart !== undefined) this.#cleanups.push(this.#chains.host.clock.schedule(QUIET_MS, () => this.#tellUnpublished()))
    this.#resume()
  }

  beat(): void {
    if (this.#outlet?.isFull === false) this.#outlet.beat()
  }

  hasRoom(reader: TopicReader): boolean {
    const { topic, epoch } = reader.source
    if (this.#outlet?.isFull === false && this.#lastStart?.hasTurn(topic, epoch, this.position) !== false) return true
    this.#waiting ??= new Set()
    this.#waiting.add(reader)
    return false
  }

  placed({ epoch }: Source, seq: number): void {
    if (this.position.of(epoch) === undefined && this.#early.length === 0) this.#move(epoch, seq - 1)
    else this.#whenStarted(() => this.#move(epoch, seq - 1))
  }

  records(source: Source, records: Records, now: number, hasMore: boolean): void {
    if (hasMore) this.#outlet!.gather()
    this.#move(source.epoch, records.firstSeq + records.count - 1)
    if (!this.#wish.isResumed && this.#lastStart?.admits(source.topic, source.epoch, now - records.time) === false) return
    this.#counters.delivered += records.count
    this.#outlet!.records(source, records, this.#progress, now - records.time)
  }

  missed(missed: Missed): void {
    this.#whenStarted(() => {
      const { epoch, from, to } = missed
      if (to === undefined) {
        this.#makeRoom(epoch)
        this.#wish.position.close(epoch)
      } else {
        this.#move(epoch, to)
        this.#counters.missed += to - from + 1
      }
      this.#tell(missed)
    })
  }

  waiting(source: Source, error: PolycastError): void {
    this.#lastStart?.release(source.topic)
    this.#tell({ type: 'waiting', ...source, error: serialiseError(error) })
  }

  end(error?: PolycastError): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#cancelReview?.()
    for (const { cursor } of this.#readers.values()) cursor.stop()
    this.#watch.stop()
    for (const clean of this.#cleanups) clean()
    if (error !== undefined) this.#tell({ type: 'error', error: serialiseError(error) })
    this.#outlet?.end()
  }

  headChanged({ isGone, ...listed }: Listed & { readonly isGone: boolean }): void {
    const { kind, name, epoch } = listed.head
    const reader = this.#readers.get(epoch)
    if (isGone && reader !== undefined) {
      reader.cursor.stop()
      this.#readers.delete(epoch)
      this.#waiting?.delete(reader)
      this.#awaited?.delete(epoch)
      this.#lastStart?.release(name)
    }
    if (!isGone && kind === 'topic' && !this.#readers.has(epoch) && this.wants(name)) void this.#attachAll([listed], true)
  }

  wants(topic: string): boolean {
    return this.#wish.patterns.some((pattern) => covers(pattern, topic))
  }

  lost({ topic, publisher }: Omit<Source, 'epoch'>, losses: readonly Loss[]): void {
    for (const loss of losses) this.missed({ type: 'missed', topic: topic || this.#wish.patterns[0]!, publisher, ...loss })
  }

  down(source: Source): void {
    this.#awaited ??= new Map()
    if (this.#awaited.get(source.epoch) === Infinity) return
    this.#awaited.set(source.epoch, Infinity)
    this.waiting(source, fail('publisher-down', { publisher: source.publisher }))
  }

  reviewSoon(): void {
    if (this.#isEnded || this.#outlet === undefined) return
    this.#cancelReview ??= this.#chains.host.clock.schedule(REVIEW_MS, () => this.#review())
  }

  #move(epoch: string, seq: number): void {
    this.#makeRoom(epoch)
    this.#wish.position.set(epoch, seq)
  }

  #makeRoom(epoch: string): void {
    if (this.#wish.position.makeRoom(epoch)) this.#tell({ type: 'position', position: this.#wish.position.text() })
  }

  /** Names the topics that have no publisher, and so no retained value. */
  #tellUnpublished(): void {
    const topics = [...this.#readers.values()].map(({ source }) => source.topic)
    for (const topic of this.#wish.patterns.filter((pattern) => !topics.some((one) => covers(pattern, one))))
      this.waiting({ topic, publisher: '', epoch: '' }, fail('no-retained-value', { topic }))
  }

  /** Tells of chains that have ended, and of publishers that are waited for. */
  #review(): void {
    this.#cancelReview = undefined
    const { directory, time } = this.#chains.host
    let isOpen = this.#watch.review()
    // A client that knows no bookmarks knows no line `position` either.
    if (this.#wish.worker === undefined && this.#outlet!.maxEntries < Infinity && this.#watch.advance())
      this.#tell({ type: 'position', position: this.#wish.position.text() })
    const wantsOld = this.#wish.isResumed || Boolean(this.#wish.last) || this.#wish.from !== undefined
    for (const { source, cursor } of this.#readers.values()) {
      const { epoch, publisher } = source
      if (directory.isUp(publisher)) this.#awaited?.delete(epoch)
      else if (this.#awaited?.get(epoch) !== Infinity) {
        // A reader that is behind may come to a gap later.
        isOpen ||= (this.#waiting?.size ?? 0) > 0
        if (!cursor.isWaiting || !(wantsOld || this.position.of(epoch) !== undefined)) continue
        this.#awaited ??= new Map()
        const since = this.#awaited.get(epoch) ?? time.now()
        this.#awaited.set(epoch, since)
        if (time.now() - since >= QUIET_MS) this.down(source)
        else isOpen = true
      }
    }
    if (isOpen) this.reviewSoon()
  }

  #whenStarted(work: () => void): void {
    if (this.#outlet === undefined) this.#early.push(work)
    else work()
  }

  #tell(notice: Notice): void {
    this.#whenStarted(() => this.#outlet!.notice(notice, this.#progress))
  }

  #resume(): void {
    for (const reader of [...(this.#waiting ?? [])]) {
      if (this.#isEnded || this.#outlet?.isFull !== false) return
      this.#waiting?.delete(reader)
      reader.resume()
    }
    if (this.#waiting?.size === 0) this.#waiting = undefined
  }

  /** Begins to read some chains of one topic. Where the last messages are wanted and the topic has several publishers, they are ranked. */
  async #attachAll(group: readonly Listed[], isLate: boolean): Promise<void> {
    const chains = this.#chains
    const all = this.#lastStart === undefined ? [] : chains.host.directory.find('topic', group[0]!.head.name)
    const isRanked = ({ head }: Listed): boolean => all.length > 1 && !this.#readers.has(head.epoch) && !this.position.of(head.epoch)
    const ranked = this.#isEnded ? [] : group.filter(isRanked)
    const placing = group.filter((one) => !ranked.includes(one)).map((one) => this.#attach(one, isLate))
    const candidateOf = (one: Listed): Candidate[] => {
      const reader = this.#readers.get(one.head.epoch)
      return reader === undefined ? [] : [{ chain: chains.copyOf(one), stopped: reader.cursor.stopped }]
    }
    const others = all.flatMap(candidateOf)
    const readers = ranked.map((one) => new TopicReader(chains.copyOf(one), this))
    for (const reader of readers) this.#readers.set(reader.source.epoch, reader)
    const choices = ranked.length === 0 ? [] : this.#lastStart!.choose(ranked.flatMap(candidateOf), others)
    const seeking = readers.map(({ cursor }, index) =>
      choices[index]!.then(
        (seq) => (cursor.stopped.aborted ? undefined : cursor.seek(() => ({ seq }))),
        (error: unknown) => (cursor.stopped.aborted ? undefined : this.end(asPolycastError(error))),
      ),
    )
    this.reviewSoon()
    await Promise.all([...placing, ...seeking])
  }

  async #attach(listed: Listed, isLate: boolean): Promise<void> {
    if (this.#isEnded || this.#readers.has(listed.head.epoch)) return
    const chain = this.#chains.copyOf(listed)
    const reader = new TopicReader(chain, this)
    this.#readers.set(listed.head.epoch, reader)
    const { from, last = from === 0 ? Number.MAX_SAFE_INTEGER : 0 } = this.#wish
    const seq = this.#watch.begin(reader.source, listed.head) ?? (from || undefined)
    // The last messages are counted, and so need no slack.
    const slackMs = isLate && (last === 0 || this.#wish.isResumed) ? SLACK_MS : 0
    const where = (): Where => (seq === undefined ? { last, ageMs: this.#chains.host.time.now() - this.#since + slackMs } : { seq })
    const wantsKeys = this.#wish.isLastPerKey === true || (from === 0 && this.slow === 'keys' && !isLate)
    await (seq === undefined && wantsKeys ? this.#beginWithKeys(chain, reader, where, isLate) : reader.cursor.seek(where))
  }

  /** Begins with the last value of each key. A reader of the whole log gets only those that are older than the log. */
  async #beginWithKeys(chain: Chain, reader: TopicReader, where: () => Where, isLate: boolean): Promise<void> {
    const { cursor, source } = reader
    const start = (this.#keyedStart ??= new KeyedStart(this.#chains))
    try {
      if (this.#wish.isLastPerKey !== true) {
        const older = await start.beforeLog(chain, cursor.stopped)
        return cursor.stopped.aborted
          ? undefined
          : reader.beginWith(
              older,
              () => chain.now(),
              () => void cursor.seek(where),
            )
      }
      const found = await start.newest(chain, cursor.stopped, (error) => this.waiting(source, error))
      if (found === undefined || cursor.stopped.aborted) return
      // Messages from after the subscriber's start all come, so a topic that is younger is read whole.
      if (isLate && chain.head.bornAt - found.offsetMs > this.#since) return await cursor.seek(() => ({ seq: 1 }))
      if (found.lostBelow > 1) this.missed({ type: 'missed', ...source, from: 1, to: found.lostBelow - 1, reason: 'gone' })
      const now = (): number => this.#chains.host.time.now() + found.offsetMs
      reader.beginWith(found.values, now, () => void cursor.seek(() => ({ seq: found.nextSeq })))
    } catch (error) {
      if (!cursor.stopped.aborted) this.end(asPolycastError(error))
    }
  }
}

/** A short position with the token of its name's holder, if it has a name. */
class WorkerProgress implements Progress {
  readonly #position: ShortPosition
  readonly #worker: string | undefined

  constructor(position: ShortPosition, worker: string | undefined) {
    this.#position = position
    this.#worker = worker
  }

  get size(): number {
    return this.#position.size
  }

  text(without?: string): string {
    return this.#position.text({ worker: this.#worker, without })
  }
}
