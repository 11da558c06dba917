/**
 * Brings each subject back to three equal copies: after a write that a replica has missed, and after replicas have come or gone.
 * docs/specs/17-records.md §5.
 *
 * A node sends each replica the subjects that the replica should have, but lacks or has in another state. Two replicas first compare one
 * sum, so a round without differences is one small call, however many records there are. A node that is no replica of a subject drops it
 * once its replicas have it. A node without records does nothing, and has no timer.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../../../system/time/clock.ts'
import { isLive } from '../calls/member-calls.ts'
import type { Calls, ServiceLog } from '../calls/member-calls.ts'
import type { SteadyTime } from '../../../system/time/steady-time.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { Member } from '../membership/member.ts'
import type { ReplicaCalls } from './replica-calls.ts'
import type { Replicas } from './replicas.ts'
import { ownerFirst } from './record-kinds.ts'
import { RECORDS_COMPARE, RECORDS_COPY, RECORDS_SUMS } from './record-messages.ts'
import type { CompareParams, CompareResult } from './record-messages.ts'
import { pagesOf } from './record-pages.ts'
import { addSums, bucketOf, BUCKETS } from './record-store.ts'
import type { RecordStore } from './record-store.ts'
import type { HeldRecord } from './record.ts'
import type { Backoff } from '../../../core/lib/backoff.ts'
import { retryDelayMs } from '../../../system/retry.ts'

interface Parts {
  readonly calls: Calls
  readonly clock: Clock
  readonly time: SteadyTime
  readonly log: ServiceLog
  readonly store: RecordStore
  readonly replicas: Replicas
  readonly replicaCalls: ReplicaCalls
  readonly take: (subject: string, records: readonly HeldRecord[]) => Promise<void>
  readonly closing: AbortSignal
}

/** A subject that lies here and that other nodes keep. */
interface Foreign {
  readonly subject: string
  /** The subject's sum at the beginning of the round. */
  readonly sum: number
  /** The replicas that have all of it. */
  readonly holders: Set<string>
}

/** The delay of a round after a new replica appears, or after a write that a replica has missed. */
const SOON_MS = 1_000
/** Copies of a replica that is gone are replaced after this time: a restart takes less, and should not move all records. */
const SETTLED_MS = 15_000
/** The delay of a round after any change. The writer may have died before all replicas had it. */
const AFTER_CHANGE_MS = 30_000
/** Each known cause of a difference has an earlier round. This one is for all others. */
const ROUND_EVERY_MS = 30 * 60_000
const RETRY: Backoff = { firstMs: 2 * SOON_MS, maxMs: 60_000 }
/** The most subjects in one request for sums. This many of the longest names fit into a call. */
const MAX_SUMS = 160

export class RecordRepair {
  readonly #parts: Parts
  /** The names of the replicas at the last round. */
  #pool: readonly string[] = []
  #due: { readonly at: number; readonly cancel: () => void } | undefined
  #endSettling: (() => void) | undefined
  #running: Promise<void> | undefined
  #isWantedAgain = false
  /** After a start this node may lack records, and asks the other replicas for theirs. */
  #isAsking = true
  /** Rounds in a row in which a replica did not answer. */
  #failures = 0
  /** After the last round, the replicas had everything that lies here. */
  #isLevel = false

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Runs a round now, or after the one that runs. Never rejects. */
  run(): Promise<void> {
    this.#isWantedAgain = true
    this.#running ??= this.#runAll()
    return this.#running
  }

  /** Runs a round, and returns whether the replicas now have all subjects that lie here. */
  async level(): Promise<boolean> {
    await this.run()
    return this.#isLevel
  }

  async idle(): Promise<void> {
    await this.#running
  }

  /** A replica may lack something. */
  soon(): void {
    this.#plan(SOON_MS)
  }

  /** A record has changed here. */
  later(): void {
    this.#plan(AFTER_CHANGE_MS)
  }

  memberChanged(member: Member): void {
    const { calls, store, clock } = this.#parts
    if (store.isEmpty && !(this.#isAsking && calls.self.isSeed)) return
    // A replica that has restarted may have lost its disk.
    if (isLive(member) && (member.isSeed || this.#pool.includes(member.name))) this.soon()
    // Thousands of members may change at once: the pool is looked at once for all of them.
    this.#endSettling ??= clock.schedule(isLive(member) ? SOON_MS : SETTLED_MS, () => {
      this.#runIfPoolChanged()
      this.#endSettling = clock.schedule(SETTLED_MS, () => {
        this.#endSettling = undefined
        this.#runIfPoolChanged()
      })
    })
  }

  /** Answers `records.compare`. */
  async compared(name: string, { sum, floors, isAsking }: CompareParams): Promise<CompareResult> {
    const { store } = this.#parts
    for (const [kind, stamp] of Object.entries(floors)) await store.raiseFloor(kind, stamp)
    if (isAsking && !store.isEmpty) this.soon()
    if (sum === this.#sumWith(name)) return {}
    return { sums: Array.from({ length: BUCKETS }, (_, bucket) => store.sumOfBucket(bucket)) }
  }

  async close(): Promise<void> {
    this.#due?.cancel()
    this.#endSettling?.()
    await this.#running
  }

  #plan(delayMs: number): void {
    const { clock, time, closing } = this.#parts
    const at = time.now() + delayMs
    if (closing.aborted || (this.#due !== undefined && this.#due.at <= at)) return
    this.#due?.cancel()
    const cancel = clock.schedule(delayMs, () => {
      this.#due = undefined
      void this.run()
    })
    this.#due = { at, cancel }
  }

  #runIfPoolChanged(): void {
    if (!isDeepStrictEqual(this.#pool, namesOf(this.#parts.replicas.all()))) void this.run()
  }

  async #runAll(): Promise<void> {
    const { store, closing } = this.#parts
    while (this.#isWantedAgain && !closing.aborted) {
      this.#isWantedAgain = false
      const isWhole = await this.#round()
      this.#failures = isWhole ? 0 : this.#failures + 1
      if (!store.isEmpty || !isWhole) this.#plan(isWhole ? ROUND_EVERY_MS : retryDelayMs(RETRY, this.#failures))
    }
    this.#running = undefined
  }

  /** Runs one round. Returns whether every replica has answered. */
  async #round(): Promise<boolean> {
    const { calls, store, replicas, log } = this.#parts
    const pool = replicas.all()
    this.#pool = namesOf(pool)
    const others = pool.filter(({ name }) => name !== calls.selfName)
    // Without records only seeds ask each other. So the start of a cluster opens no links between its other members.
    const asked = store.isEmpty ? others.filter(({ isSeed }) => isSeed && calls.self.isSeed) : others
    const foreign = [...store.subjects()]
      .filter((subject) => !replicas.isReplica(calls.selfName, subject))
      .map((subject): Foreign => ({ subject, sum: store.sumOf(subject), holders: new Set() }))
    let isWhole = true
    for (const { name } of asked) {
      try {
        if (others.length < pool.length) await this.#levelWith(name)
        await this.#handOver(name, foreign)
      } catch (error) {
        isWhole = false
        log.debug({ member: name, reason: asPolycastError(error).message }, 'a replica of records did not answer; trying again later')
      }
    }
    if (isWhole && asked.length > 0) this.#isAsking = false
    const isKept = ({ subject, holders }: Foreign): boolean =>
      holders.size > 0 && replicas.of(subject).every(({ name }) => holders.has(name))
    this.#isLevel = isWhole && foreign.every(isKept)
    const handedOver = foreign.filter(
      ({ subject, sum, holders }) => replicas.areAll(holders, subject) && store.sumOf(subject) === sum && !store.isPinned(subject),
    )
    // On a full disk they stay in the log, and are dropped again after the next start.
    await Promise.allSettled(handedOver.map(({ subject }) => store.drop(subject)))
    return isWhole
  }

  /** Sends another replica the differing subjects of the buckets that both keep. */
  async #levelWith(name: string): Promise<void> {
    const { calls, store, replicaCalls } = this.#parts
    const params: CompareParams = { sum: this.#sumWith(name), floors: store.floors, isAsking: this.#isAsking }
    const { sums } = await replicaCalls.call(name, RECORDS_COMPARE, params)
    if (sums === undefined) return
    const differs = sums.map(
      (sum, bucket) => sum !== store.sumOfBucket(bucket) && this.#keeps(name, bucket) && this.#keeps(calls.selfName, bucket),
    )
    await this.#send(
      name,
      [...store.subjects()].filter((subject) => differs[bucketOf(subject)]),
    )
  }

  /** Sends a replica those of its subjects that this node holds without being their replica, and notes which of them it has now. */
  async #handOver(name: string, foreign: readonly Foreign[]): Promise<void> {
    const { store, replicas, replicaCalls, take } = this.#parts
    const its = foreign.filter(({ subject }) => replicas.isReplica(name, subject))
    const { sent, refused } = await this.#send(
      name,
      its.map(({ subject }) => subject),
    )
    for (const { subject, holders } of its) if (!refused.has(subject)) holders.add(name)
    // A pinned subject stays here, so this node has to hear that the pin is gone.
    for (const subject of sent.filter((one) => store.isPinned(one) && !refused.has(one)))
      await take(subject, (await replicaCalls.read(name, { subject })).found.get(subject) ?? [])
  }

  /** Sends the subjects whose sums differ at the replica. */
  async #send(name: string, subjects: readonly string[]): Promise<{ sent: string[]; refused: Set<string> }> {
    const { store, replicaCalls, time } = this.#parts
    const sent: string[] = []
    const refused = new Set<string>()
    for (let start = 0; start < subjects.length; start += MAX_SUMS) {
      const asked = subjects.slice(start, start + MAX_SUMS)
      const sums = await replicaCalls.call(name, RECORDS_SUMS, { subjects: asked })
      const different = asked.filter((subject, index) => sums[index] !== store.sumOf(subject))
      const held = different.map((subject) => [subject, ownerFirst(store.get(subject)?.values() ?? [])] as const)
      for (const page of pagesOf(held, time.now())) {
        const answer = await replicaCalls.call(name, RECORDS_COPY, { subjects: page })
        for (const subject of answer.refused ?? []) refused.add(subject)
      }
      sent.push(...different)
    }
    return { sent, refused }
  }

  #sumWith(name: string): number {
    const { calls, store } = this.#parts
    let sum = 0
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      const own = store.sumOfBucket(bucket)
      if (own !== 0 && this.#keeps(name, bucket) && this.#keeps(calls.selfName, bucket)) sum = addSums(sum, own)
    }
    return sum
  }

  #keeps(name: string, bucket: number): boolean {
    return this.#parts.replicas.ofBucket(bucket).some((replica) => replica.name === name)
  }
}

function namesOf(members: readonly Member[]): string[] {
  return members.map(({ name }) => name).toSorted()
}
