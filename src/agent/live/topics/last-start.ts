/** Begins one subscription with the last messages of each topic, over all its publishers and the oldest first (core/live/retained.ts). */
import type { Batch } from '../../../core/live/batch.ts'
import type { Position } from '../../../core/live/position.ts'
import { newestOf, stampOf, type Stamped } from '../../../core/live/retained.ts'
import { remember } from '../../../core/lib/remember.ts'
import { within } from '../../../system/waiting.ts'
import type { Chain, ChainHost } from '../chains/chain.ts'
import type { Where } from '../chains/chain-messages.ts'
import { offsetOf } from '../chains/publisher-time.ts'

/** A chain whose last messages are wanted. The signal aborts when its reader stops. */
export interface Candidate {
  readonly chain: Chain
  readonly stopped: AbortSignal
}

interface End {
  readonly runs: readonly Stamped[]
  readonly nextSeq: number
}

/** How long the publishers that have answered wait for the others. A later one adds only the messages that are newer. */
const DOWN_MS = 3000
const UP_MS = 10_000
/** The most topics whose first new message is remembered. The oldest is forgotten. */
const MAX_TOPICS = 10_000

export class LastStart {
  readonly #host: ChainHost
  readonly #count: number
  readonly #since: number
  readonly #onTurn: () => void
  /** By topic: the chosen messages that are still to be handed out, the next one last. */
  readonly #turns: Map<string, Stamped[]> = new Map()
  /** By topic: the epoch that has first handed out a message from after the subscriber's start. */
  readonly #firstNew: Map<string, string> = new Map()

  /** `since` is the subscriber's start by steady time. `onTurn` is called when a reader that had to wait may go on. */
  constructor(host: ChainHost, count: number, since: number, onTurn: () => void) {
    this.#host = host
    this.#count = count
    this.#since = since
    this.#onTurn = onTurn
  }

  /** The first sequence number for each of some chains of one topic. `others` are the chains of that topic that are being read already. */
  choose(group: readonly Candidate[], others: readonly Candidate[]): Promise<number>[] {
    const { clock, directory } = this.#host
    const ends = new Map<Candidate, End>()
    const all = [...group, ...others]
    const reading = all.map(async (one) => void ends.set(one, await this.#endOf(one, others.includes(one) ? 1 : this.#count)))
    const runsOf = (some: readonly Candidate[]): (readonly Stamped[])[] => some.map((one) => ends.get(one)?.runs ?? [])
    const newestIn = (some: readonly Candidate[]): number => Math.max(...runsOf(some).map((runs) => runs.at(-1)?.stamp ?? -Infinity))
    const choosing = (async () => {
      await within(clock, DOWN_MS, Promise.allSettled(reading))
      await within(clock, UP_MS, Promise.allSettled(reading.filter((_, index) => directory.isUp(all[index]!.chain.publisher))))
      const chosen = newestOf(runsOf(group), this.#count, newestIn(others))
      this.#takeTurns(group[0]!.chain.head.name, chosen)
      return { chosen, answered: new Set(ends.keys()) }
    })()
    return group.map(async (one, index) => {
      const [{ chosen, answered }] = await Promise.all([choosing, reading[index]])
      const runs = answered.has(one) ? chosen : newestOf(runsOf([one]), this.#count, newestIn(all.filter((other) => other !== one)))
      return runs.find(({ epoch }) => epoch === one.chain.head.epoch)?.firstSeq ?? ends.get(one)!.nextSeq
    })
  }

  /** Whether a chain may hand out its next batch. */
  hasTurn(topic: string, epoch: string, position: Position): boolean {
    const turns = this.#turns.get(topic)
    if (turns === undefined) return true
    const isDone = (run: Stamped): boolean => (position.of(run.epoch)?.seq ?? 0) >= run.firstSeq + run.count - 1
    const before = turns.at(-1)?.epoch
    while (turns.length > 0 && isDone(turns.at(-1)!)) turns.pop()
    if (turns.length === 0) this.#turns.delete(topic)
    if (turns.at(-1)?.epoch !== before) queueMicrotask(this.#onTurn)
    return (turns.at(-1)?.epoch ?? epoch) === epoch
  }

  /**
   * Whether records of this age are to be handed out. One from before the subscriber's start is left out once another publisher has
   * handed out a new one, so that a slow publisher cannot put an older value last.
   */
  admits(topic: string, epoch: string, ageMs: number): boolean {
    const first = this.#firstNew.get(topic)
    if (ageMs > this.#host.time.now() - this.#since) return first === undefined || first === epoch
    if (first === undefined) remember(this.#firstNew, topic, epoch, MAX_TOPICS)
    return true
  }

  /** Lets the chains of a topic go on in any order, because one of them has gone or must wait. */
  release(topic: string): void {
    if (this.#turns.delete(topic)) queueMicrotask(this.#onTurn)
  }

  #isNew(stamp: number): boolean {
    return this.#host.clock.now() - stamp < this.#host.time.now() - this.#since
  }

  #takeTurns(topic: string, chosen: readonly Stamped[]): void {
    if (chosen.some(({ epoch }) => epoch !== chosen[0]!.epoch)) this.#turns.set(topic, chosen.toReversed())
  }

  async #endOf({ chain, stopped }: Candidate, last: number): Promise<End> {
    const { clock, time } = this.#host
    const askedAt = time.now()
    const place = await chain.locate((): Where => ({ last, ageMs: time.now() - this.#since }), stopped)
    const { offsetMs, slackMs } = offsetOf(this.#host, chain.now(), askedAt)
    const runs: Stamped[] = []
    let nextSeq = Math.max(1, place.seq)
    await chain.replay(place.number, (batch: Batch) => {
      const firstSeq = Math.max(nextSeq, batch.firstSeq)
      const count = batch.firstSeq + batch.count - firstSeq
      if (count <= 0) return
      const stamp = stampOf(batch.at, time.now() + offsetMs - batch.time, clock.now(), slackMs)
      // After a slow answer an old message seems younger than it is, and only its stamp shows that.
      const isNew = batch.time - offsetMs > this.#since && (batch.time - offsetMs - slackMs > this.#since || this.#isNew(stamp))
      runs.push({ epoch: chain.head.epoch, firstSeq, count, stamp, isNew })
      nextSeq = firstSeq + count
    })
    return { runs, nextSeq }
  }
}
