/**
 * This node's copy of another node's chain. Batches come by swarm, notice or push, in any order and perhaps twice.
 * If a reader needs a batch that does not come, it is requested from the publisher, or from other holders while the publisher is down
 * (docs/specs/16-chains.md §5).
 */
import type { Batch, Tip } from '../../../core/live/batch.ts'
import { MAX_PART_BATCHES } from '../../../core/live/retention.ts'
import { pause } from '../../../system/waiting.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import { Chain, type ChainHost, type Stored, type Way } from './chain.ts'
import {
  batchesOf,
  batchesOfTexts,
  CHAIN_READ,
  type Head,
  type Place,
  type Progress,
  type ReadParams,
  type ReadResult,
  type SharedPart,
  type Where,
} from './chain-messages.ts'
import { FollowedParts } from './followed-parts.ts'
import type { Notice } from './notices.ts'
import { unpacked, type Proofs } from './signing/proofs.ts'
import { Silence } from './silence.ts'
import type { Backoff } from '../../../core/lib/backoff.ts'
import { retryDelayMs } from '../../../system/retry.ts'

/** An answer, with its batches taken in. */
interface Answer extends ReadResult {
  readonly first: Batch | undefined
}

/** Before it is requested, a missing batch is awaited for `SWARM_MS` from a moving swarm, or `REORDER_MS` from the broadcast trees. */
const SWARM_MS = 1000
const REORDER_MS = 50
const SLOW_ANSWER_MS = 2000
const CALL_TIMEOUT_MS = 30_000
/** Pauses between tries while nobody answers, ms; they double. */
const RETRY: Backoff = { firstMs: 200, maxMs: 10_000 }
/** A publisher that restarts is back within this time, ms. After it, batches that nobody else has count as gone. */
export const RESTART_MS = 30_000
/** The interval for polling a busy chain whose swarm has ended here. */
const POLL_MS = 200
/** After this many tries, about one listener of a late swarm asks the publisher each second. */
const SPARING_TRIES = 4
const LISTENERS_ASKED = 3
/** Swarms are left after this time without a reader. */
const LINGER_MS = 5000

export class Replica extends Chain {
  readonly #parts: FollowedParts = new FollowedParts(this.host, this, (batch) => this.take([batch], 'swarm'))
  readonly #silence: Silence = new Silence(this.publisher, this.host.time)
  /** Readers that need the same batch, and wait equally long for it, share one load. */
  readonly #loads: Map<number, Map<number, Promise<Batch | Tip>>> = new Map()
  /** Pauses that end early: when their batch comes, or with any news of the publisher. */
  readonly #pauses: Map<AbortController, number | undefined> = new Map()
  readonly #createdAt: number = this.host.time.now()
  /** The publisher's time minus this node's. */
  #offsetMs = -Infinity
  /** Whether this node has been getting all new batches since the publisher last told a reader its place. */
  #isCurrent = false
  #isPolling = false
  #readAt = 0
  #noticeAt = -Infinity
  #isClosed = false
  readonly #heldCopy: () => Progress | undefined

  /** `heldCopy` gives the last batch, if this node is a holder of the chain. */
  constructor(host: ChainHost, publisher: string, head: Head, heldCopy: () => Progress | undefined = () => undefined) {
    super(host, publisher, head)
    this.#heldCopy = heldCopy
    void this.hearCopy()
  }

  now(): number {
    return Math.max(this.tip.time, this.host.time.now() + this.#offsetMs)
  }

  async locate(where: () => Where, signal: AbortSignal, patienceMs?: number): Promise<Place> {
    for (let tries = 0; !signal.aborted && !this.#isClosed; tries++) {
      const wanted = where()
      if (this.#canFind(wanted)) return this.find(wanted)
      const { place, open = [] } = (await this.#locateAtPublisher(wanted)) ?? {}
      if (place !== undefined) {
        this.#isCurrent = true
        await this.#follow([...open, ...this.head.parts], place.number)
        if ('isNewestStart' in wanted) this.#parts.skipTo(place.number)
        return this.uncleared(wanted, place)
      }
      const other = await this.#locateAtHolders(where(), patienceMs)
      if (other !== undefined) return other
      await this.#pause(retryDelayMs(RETRY, tries + 1))
    }
    throw unwanted()
  }

  load(number: number, patienceMs: number = RESTART_MS): Promise<Batch | Tip> {
    const loads = this.#loads.get(number) ?? new Map<number, Promise<Batch | Tip>>()
    const running =
      loads.get(patienceMs) ??
      this.#load(number, patienceMs).finally(() => {
        loads.delete(patienceMs)
        if (loads.size === 0) this.#loads.delete(number)
      })
    this.#loads.set(number, loads.set(patienceMs, running))
    return running
  }

  /** Resolves once this node has had each batch of a range. */
  async confirm(from: number, to: number): Promise<void> {
    for (let number = from; number < to; number++) {
      const isHere = this.peek(number) !== undefined || this.stored(number)?.number === number
      if (!isHere && (await this.load(number)).number !== number) throw fail('content-not-found', { id: this.head.name, where: 'any more' })
    }
  }

  /** Takes a new head from the publisher. */
  headChanged(head: Head): void {
    this.head = head
    this.followNew(head.parts)
    this.grow([], head.tip)
    this.publisherChanged()
  }

  /** Joins the swarms of the publisher's open parts, for the batches that readers wait for and all later ones. */
  followNew(parts: readonly SharedPart[]): void {
    if (this.#isCurrent) void this.#follow(parts, Math.min(this.tip.number, ...this.#loads.keys()))
  }

  /** Runs the waiting retries now, because the publisher may be back. */
  publisherChanged(): void {
    for (const [waiting, number] of this.#pauses) if (number === undefined) waiting.abort()
  }

  /** Takes the tip and batches of a call, and returns the first batch. They must be proven, or be from the publisher. */
  hear(progress: Progress, way: Way): Batch | undefined {
    const { tip, now, batches } = progress
    const offsetMs = now - this.host.time.now()
    // Messages take time, so the greatest offset is the most accurate. An answer without batches resets it, because clocks drift.
    this.#offsetMs = batches.length === 0 ? offsetMs : Math.max(this.#offsetMs, offsetMs)
    const taken = batchesOfTexts(batches)
    this.take(taken, way, tip)
    if (progress.proofs !== undefined && taken.length === batches.length)
      for (const [index, proof] of unpacked(progress).entries()) this.host.proofs?.keep(this.peek(taken[index]!.number), proof)
    return taken[0]
  }

  /** Takes the batch of a notice. Gossip does not tell who has sent it. Never rejects. */
  async hearNotice({ proof, batch }: Notice): Promise<void> {
    const { proofs } = this.host
    const [taken] = batchesOf([batch])
    if (taken === undefined) return
    if (proofs !== undefined && !(await proofs.proven(this, { batches: [Buffer.from(batch).toString('base64')], proofs: [proof] }))) return
    proofs?.keep(taken, proof)
    this.take([taken], 'broadcast')
  }

  /** Takes the last batch from this node's held copy. An agent of 0.6.0 may have stored that unchecked. Never rejects. */
  async hearCopy(): Promise<void> {
    const { proofs } = this.host
    const copy = this.#heldCopy()
    const last = copy && this.peek(copy.tip.number - 1)
    if (copy === undefined || (last !== undefined && (copy.proofs === undefined || proofs?.of(last) !== undefined))) return
    const proven = proofs === undefined ? copy : await proofs.proven(this, copy)
    if (proven !== undefined) this.hear({ ...proven, now: (this.#heldCopy() ?? copy).now }, 'request')
  }

  take(batches: readonly Batch[], way: Way, tip?: Tip): void {
    if (this.#isClosed) return
    const now = this.host.time.now()
    if (way === 'broadcast') this.#noticeAt = now
    for (const { number, time, body } of batches) {
      this.#offsetMs = Math.max(this.#offsetMs, time - now)
      if (number >= this.tip.number && way !== 'request') this.delayMs = Math.round(now + this.#offsetMs - time)
      this.host.received[way] += body.length
    }
    this.grow(batches, tip)
    for (const [waiting, number] of this.#pauses) if (number !== undefined && this.peek(number) !== undefined) waiting.abort()
  }

  override watch(reader: () => void): () => void {
    const unwatch = super.watch(reader)
    return () => {
      unwatch()
      this.#readAt = this.host.time.now()
      // Without readers, the publisher soon stops telling this node of new batches.
      if (this.readers === 0) this.#isCurrent = false
    }
  }

  override sweep(passedMs: number): void {
    super.sweep(passedMs)
    this.#lookAtSilence()
    if (this.readers === 0 && this.host.time.now() - this.#readAt > LINGER_MS) return this.#parts.clear()
    this.#parts.sweep()
    this.followNew(this.head.parts)
    void this.#poll()
  }

  close(): void {
    this.#isClosed = true
    for (const waiting of this.#pauses.keys()) waiting.abort()
    this.#parts.clear()
    this.window.clear()
  }

  protected stored(number: number): Stored | undefined {
    return this.#parts.stored(number)
  }

  protected prove(batches: readonly Batch[], proofs: Proofs): Promise<void> {
    return this.#parts.prove(batches, proofs)
  }

  /** Whether a place can be found locally. It spares the publisher a call from each of a thousand readers that begin now. */
  #canFind(where: Where): boolean {
    if (!this.#isCurrent || 'seq' in where) return false
    if ('last' in where) return where.last === 0 && this.now() - where.ageMs >= this.tip.time && where.ageMs < SWARM_MS
    return this.peek(this.tip.start) !== undefined && this.#loads.size === 0 && this.now() - this.tip.time < SWARM_MS
  }

  /** Most tickets come by gossip, so a secured cluster checks their signatures. Never rejects. */
  async #follow(parts: readonly SharedPart[], from: number): Promise<void> {
    const { directory, proofs } = this.host
    const isWanted = (): boolean => this.readers > 0 && !this.#isClosed && directory.isUp(this.publisher)
    for (const part of parts) {
      const isAdmitted = isWanted() && (proofs === undefined || this.#parts.has(part) || (await proofs.admitsPart(this, part)))
      if (isAdmitted && isWanted()) this.#parts.follow(part, from)
    }
  }

  /**
   * Asks the publisher for a place. An age counts from the request's arrival, so after a slow answer it is asked again with a greater age.
   */
  async #locateAtPublisher(where: Where): Promise<Answer | undefined> {
    const askedAt = this.host.time.now()
    const answer = await this.#ask(this.publisher, where)
    const tookMs = this.host.time.now() - askedAt
    if (answer === undefined || !('ageMs' in where) || tookMs < SLOW_ANSWER_MS) return answer
    return this.#ask(this.publisher, { ...where, ageMs: where.ageMs + 2 * tookMs })
  }

  async #locateAtHolders(where: Where, patienceMs: number | undefined): Promise<Place | undefined> {
    const answers = await this.#askHolders(where)
    const own = (await this.held(0, 0)) === undefined ? [] : [await this.serve(where)]
    const newest = [...answers, ...own].filter(({ tip }) => tip.number === this.tip.number)
    // Of two places in one batch the later one counts, because its node knows of a clear.
    const [place] = newest.flatMap((answer) => answer.place ?? []).toSorted((a, b) => a.number - b.number || b.seq - a.seq)
    const isGone = this.#isPublisherGone(patienceMs ?? RESTART_MS)
    if (place === undefined) return 'seq' in where && isGone ? { number: this.tip.number, seq: where.seq } : undefined
    // The publisher may be back in a moment, with batches that the holders lack.
    const isShort = 'last' in where && (where.last > 1 || place.number === this.tip.number)
    if (isShort && this.host.directory.isUp(this.publisher)) return undefined
    // A reader that has chosen how long it waits does not pass over messages that only the publisher has.
    const mayPass = place.number > 0 && patienceMs !== undefined && 'last' in where && where.last !== 1 && place.number < this.tip.number
    if (!isGone && (mayPass || ('seq' in where && !(await this.#isHeld(place))))) return undefined
    this.#isCurrent = true
    return this.uncleared(where, place)
  }

  /** Whether a holder has the very message that a place names. */
  async #isHeld({ number, seq }: Place): Promise<boolean> {
    if (number === this.tip.number) return seq >= this.tip.seq
    if (this.peek(number) === undefined) await this.#askHolders({ number, count: 1 })
    const batch = this.peek(number)
    return batch !== undefined && batch.isStart && batch.firstSeq <= seq
  }

  async #load(number: number, patienceMs: number): Promise<Batch | Tip> {
    if (this.#parts.swarmOf(number) === 'moving') await this.#pause(SWARM_MS, number)
    else if (this.host.time.now() - this.#noticeAt < REORDER_MS) await this.#pause(REORDER_MS, number)
    for (let tries = 0; !this.#isClosed && (tries === 0 || this.readers > 0); tries++) {
      const here = this.stored(number)?.number === number ? await this.held(number) : this.peek(number)
      if (here?.number === number) return here
      const next = Math.min(this.stored(number + 1)?.number ?? Infinity, this.window.next(number + 1))
      const where = { number, count: Math.min(MAX_PART_BATCHES, next - number) }
      const fellows = this.#parts.swarmOf(number) === undefined ? [] : this.#listeners()
      const nearby = fellows[0] === undefined ? undefined : await this.#ask(fellows[0], where, SWARM_MS)
      const came = nearby?.first?.number === number ? nearby.first : this.peek(number)
      if (came !== undefined) return came
      // A late swarm is late for many, and all need the publisher's link. So few of them ask the publisher at first, and more each second.
      if (Math.random() * fellows.length * SPARING_TRIES > tries) {
        await this.#pause(SWARM_MS, number)
        continue
      }
      const found = (await this.#loadFromPublisher(where)) ?? (await this.#loadFromHolders(where, patienceMs))
      if (found !== undefined) return found
      await this.#pause(retryDelayMs(RETRY, tries + 1))
    }
    throw unwanted()
  }

  async #loadFromPublisher(where: { number: number; count: number }): Promise<Batch | Tip | undefined> {
    const answer = await this.#ask(this.publisher, where)
    if (answer === undefined || answer.tip.number <= where.number) return undefined
    const { part, first, batches, tip } = answer
    if (part !== undefined && first !== undefined && this.readers > 0) this.#parts.follow(part, first.number + batches.length)
    return first ?? tip
  }

  async #loadFromHolders(where: { number: number; count: number }, patienceMs: number): Promise<Batch | Tip | undefined> {
    const answers = await this.#askHolders(where)
    const { tip } = this
    const found = answers.find(({ first }) => first?.number === where.number)?.first ?? (await this.held(where.number))
    return found?.number === where.number || this.#isPublisherGone(patienceMs) ? (found ?? tip) : undefined
  }

  /** An agent that has just started may not know the publisher yet, so an unknown one is waited for too. */
  #isPublisherGone(patienceMs: number): boolean {
    const { calls, directory, time } = this.host
    const goneForMs = calls.goneForMs(this.publisher)
    return !directory.isUp(this.publisher) && (goneForMs === Infinity ? time.now() - this.#createdAt : goneForMs) > patienceMs
  }

  /** Tells readers and the log once that the publisher does not answer. */
  #lookAtSilence(): void {
    const { head, publisher } = this
    if (this.readers === 0 || !this.host.directory.isUp(publisher)) this.#silence.end()
    if (this.#silence.needsQuestion) void this.#ask(publisher, { number: this.tip.number, count: 0 })
    const { cause } = this.#silence
    if (cause === undefined) this.trouble = undefined
    else if (this.trouble === undefined) {
      this.trouble = cause
      this.host.log.warn(
        { logCode: 'publisher-silent', [head.kind]: head.name, publisher, reason: cause.message },
        'a publisher is up and does not answer; readers wait',
      )
      this.wake()
    }
  }

  async #poll(): Promise<void> {
    if (this.#isPolling) return
    this.#isPolling = true
    while (this.#parts.isBroken && this.readers > 0 && this.host.directory.isUp(this.publisher)) {
      await this.#ask(this.publisher, { number: this.tip.number, count: MAX_PART_BATCHES })
      await this.#pause(POLL_MS)
    }
    this.#isPolling = false
  }

  /** The other listeners that are up, from a random one on. */
  #listeners(): string[] {
    const { directory } = this.host
    const all = directory.witnesses(this.head).filter((node) => node !== this.publisher)
    const first = Math.floor(Math.random() * all.length)
    return [...all.slice(first), ...all.slice(0, first)]
  }

  /** Asks the replicas and some listeners. More members are asked than keep, because newcomers may now rank before the real replicas. */
  async #askHolders(where: ReadParams['where']): Promise<Answer[]> {
    const holders = new Set([...this.host.directory.replicas(this.publisher, this.head), ...this.#listeners().slice(0, LISTENERS_ASKED)])
    holders.delete(this.host.calls.selfName)
    const [answers] = await Promise.all([Promise.all([...holders].map((node) => this.#ask(node, where))), this.hearCopy()])
    return answers.filter((answer) => answer !== undefined)
  }

  /** Undefined where the node does not answer, has nothing of the chain, or cannot prove its batches. */
  async #ask(name: string, where: ReadParams['where'], timeoutMs: number = CALL_TIMEOUT_MS): Promise<Answer | undefined> {
    const { calls, directory, log, proofs, time } = this.host
    if (!directory.isUp(name)) return undefined
    try {
      const call = calls.call({ name }, CHAIN_READ, { epoch: this.head.epoch, where }, { timeoutMs })
      const result = await (name === this.publisher ? this.#silence.watch(call) : call)
      if (name === this.publisher) this.trouble = undefined
      if (result === null) return undefined
      if (name === this.publisher) return { ...result, first: this.hear(result, 'request') }
      const cameAt = time.now()
      const proven = proofs === undefined ? result : await proofs.proven(this, result)
      // Another holder's idea of the publisher's time may be worse than this node's.
      const now = Math.max(result.now + time.now() - cameAt, this.now())
      return proven && { ...proven, first: this.hear({ ...proven, now }, 'request') }
    } catch (error) {
      log.debug({ member: name, chain: this.head.name, reason: asPolycastError(error).message }, 'a member did not answer about a chain')
      return undefined
    }
  }

  async #pause(ms: number, number?: number): Promise<void> {
    const waiting = new AbortController()
    this.#pauses.set(waiting, number)
    await pause(this.host.clock, ms, waiting.signal)
    this.#pauses.delete(waiting)
  }
}

function unwanted(): Error {
  return fail('cancelled', { reason: 'nobody here reads the chain any more' })
}
