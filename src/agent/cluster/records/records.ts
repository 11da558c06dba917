/**
 * Records with copies: the front door of this room. docs/specs/17-records.md.
 *
 * A write goes to this node's own log and to the subject's three replicas, and is answered when two nodes have it on their disks. A read
 * asks the replicas and takes the newest of each record. There is no leader and no log of operations: the newer record wins. A subject that
 * needs one writer at a time is written in terms, as in Paxos (Lamport, "Paxos Made Simple", 2001): a replica that has seen a higher term
 * refuses lower ones.
 */
import { setMaxListeners } from 'node:events'
import { compareBallots } from '../../../core/lib/ballot.ts'
import type { Ballot } from '../../../core/lib/ballot.ts'
import type { Clock } from '../../../system/time/clock.ts'
import type { TokenShown } from '../calls/call-fields.ts'
import type { Calls, ServiceLog } from '../calls/member-calls.ts'
import type { SteadyTime } from '../../../system/time/steady-time.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import { remember } from '../../../core/lib/remember.ts'
import { ReplicaCalls } from './replica-calls.ts'
import { Replicas } from './replicas.ts'
import { OWNER_KEY, ownerFirst } from './record-kinds.ts'
import type { KindName } from './record-kinds.ts'
import { RecordRepair } from './record-repair.ts'
import { MAX_NAME_CHARACTERS, MAX_RECORD_BYTES, RECORDS_WRITE } from './record-messages.ts'
import { bytesInCall, pagesOf } from './record-pages.ts'
import { serveRecords, type Narrowing } from './record-server.ts'
import { RecordStore } from './record-store.ts'
import { ballotOf, highestStamp, isNewer, stampAfter, valueOf } from './record.ts'
import type { HeldRecord, Subject } from './record.ts'
import { Listeners } from '../../../system/listeners.ts'

export interface RecordsParts {
  readonly calls: Calls
  readonly clock: Clock
  readonly time: SteadyTime
  readonly log: ServiceLog
  readonly isSecured: boolean
  /** The records end with this process, so they are not synced. */
  readonly isTemporary?: boolean
}

/** One record to write. */
export interface Change {
  readonly key: string
  /** Anything that JSON can hold; undefined removes the record. */
  readonly value: unknown
  readonly isPinned?: boolean
}

/** The members that a read or write goes to, and the condition on which it has enough answers. */
export interface Reach {
  /** Members that get it beside the replicas. */
  readonly also?: readonly string[]
  /** Called with the nodes that have answered so far, this one among them. */
  readonly isEnough?: (names: readonly string[]) => boolean
  /** After this time those that have answered are enough. By default each call has its own limit. */
  readonly withinMs?: number
}

export interface WriteOptions extends Reach {
  /** 0 by default. */
  readonly term?: number
}

export interface Written {
  /** The nodes that have it on their disks by now, this one first. */
  readonly by: readonly string[]
  /** Another node writes the subject now, and this write has lost. */
  readonly overruledBy?: Ballot
}

export interface Read {
  readonly records: Subject
  /** The nodes that have answered, this one first. */
  readonly from: readonly string[]
  /**
   * A replica lacks the subject, and has dropped newer ones than any copy that was found. It may have dropped a later state of this one.
   */
  readonly mayBeOutdated: boolean
}

/** Subjects whose last stamp is remembered. */
const MAX_SEEN = 10_000

export class Records {
  readonly replicas: Replicas
  readonly #parts: RecordsParts
  readonly #store: RecordStore
  readonly #replicaCalls: ReplicaCalls
  readonly #repair: RecordRepair
  readonly #listeners: Listeners<string> = new Listeners()
  /**
   * The highest stamp that this node has read or written, by subject. It may hold no copy, and its next write has to be newer all the same.
   */
  readonly #seenStamps = new Map<string, number>()
  readonly #closing = new AbortController()
  readonly #unwatch: () => void
  #narrowing: Narrowing = () => (_subject, records) => records

  private constructor(parts: RecordsParts, store: RecordStore) {
    const { calls, isSecured } = parts
    const closing = this.#closing.signal
    // Every running call listens to this signal.
    setMaxListeners(0, closing)
    const replicas = new Replicas(calls, !isSecured)
    const take = (subject: string, records: readonly HeldRecord[]): Promise<void> => this.#take(subject, records)
    this.replicas = replicas
    this.#parts = parts
    this.#store = store
    this.#replicaCalls = new ReplicaCalls({ ...parts, replicas, closing })
    this.#repair = new RecordRepair({ ...parts, store, replicas, replicaCalls: this.#replicaCalls, take, closing })
    serveRecords({ ...parts, store, replicas, repair: this.#repair, take, narrowing: (from, shown) => this.#narrowing(from, shown) })
    this.#unwatch = calls.onChange((member) => {
      replicas.changed(member.name)
      this.#repair.memberChanged(member)
    })
  }

  /** Opens the log at a path, and declares the calls. Errors: data-dir-unusable, no-space. */
  static async open(path: string, parts: RecordsParts): Promise<Records> {
    const store = await RecordStore.open(path)
    if (parts.isTemporary === true) store.skipSyncs()
    return new Records(parts, store)
  }

  /** Sets what other nodes get of the records that they read. It must be called before the node answers calls. */
  narrowBy(narrowing: Narrowing): void {
    this.#narrowing = narrowing
  }

  /** Levels this node with the other replicas; to be called once the members are known. Resolves after that round, and never rejects. */
  repair(): Promise<void> {
    return this.#repair.run()
  }

  /** Copies the records to the replicas as they are now. Returns whether those have all subjects that lie here. Never rejects. */
  level(): Promise<boolean> {
    this.replicas.changed(this.#parts.calls.selfName)
    return this.#repair.level()
  }

  /** Drops the subjects that this node does not own. A former seed may not read them at the replicas, so its copies would go stale. */
  async dropForeign(): Promise<void> {
    const foreign = [...this.#store.subjects()].filter((subject) => !this.#isOwn(subject))
    await Promise.all(foreign.map((subject) => this.#store.drop(subject)))
    for (const subject of foreign) this.#listeners.call(subject)
    await this.#store.sync()
  }

  /** The ids of the pinned subjects of a kind that belong to another node, and that this one writes in its place. */
  takenOver(kind: KindName): string[] {
    return [...this.#store.subjects(kind)].flatMap((subject) => {
      const { term, by } = ballotOf(this.#store.get(subject))
      const isTaken = term > 0 && by === this.#parts.calls.selfName && this.#store.isPinned(subject) && !this.#isOwn(subject)
      return isTaken ? subject.slice(kind.length + 1) : []
    })
  }

  #isOwn(subject: string): boolean {
    return valueOf(this.#store.get(subject)?.get(OWNER_KEY)) === this.#parts.calls.selfName
  }

  /** Resolves when no round of repair runs. */
  idle(): Promise<void> {
    return this.#repair.idle()
  }

  /** The copy of a subject that lies here. */
  held(subject: string): Subject | undefined {
    return this.#store.get(subject)
  }

  /** The subjects of a kind that lie here. */
  subjects(kind: KindName): Iterable<string> {
    return this.#store.subjects(kind)
  }

  isPinned(subject: string): boolean {
    return this.#store.isPinned(subject)
  }

  /** Whether the copy here was last written before the floor of its kind, so that only its pin keeps it. */
  isBelowFloor(subject: string): boolean {
    return highestStamp(this.#store.get(subject)?.values() ?? []) < this.#store.floorOf(subject)
  }

  /** Calls back when a subject changes here. The returned function unsubscribes. */
  onChange(listener: (subject: string) => void): () => void {
    return this.#listeners.add(listener)
  }

  /**
   * Writes records of one subject. Resolves when two nodes have them, or as many as `isEnough` asks for, or when nobody else answers.
   * Replicas that have missed them get them later. Errors: those of this node's disk, overloaded, bad-request for a record that is too
   * long.
   */
  async write(subject: string, changes: readonly Change[], options: WriteOptions = {}): Promise<Written> {
    const { floor, ...written } = await this.#write(subject, changes, options)
    if (floor === 0) return written
    // This node's clock is behind the floor of the replicas.
    this.#saw(subject, floor)
    const { floor: _floor, ...again } = await this.#write(subject, changes, options)
    return again
  }

  /**
   * The newest of each record of a subject. Resolves when all replicas have answered or failed, or earlier by `isEnough`. Never rejects.
   */
  async read(subject: string, reach: Reach = {}, shown: TokenShown = {}): Promise<Read> {
    const records = new Map(this.#store.get(subject))
    let floor = 0
    const from = await this.#askReplicas(subject, reach, async (name, owner) => {
      const answer = await this.#replicaCalls.read(name, { subject, ...shown }, owner)
      const found = answer.found.get(subject) ?? []
      floor = Math.max(floor, answer.floor)
      merge(records, found)
      if (found.length > 0) this.#saw(subject, highestStamp(found))
      // On a full disk the copy here stays behind; the answer is right all the same.
      if (this.#store.get(subject) !== undefined) await this.#take(subject, found).catch(() => undefined)
    }).enough
    return { records: new Map(records), from, mayBeOutdated: records.size > 0 && highestStamp(records.values()) < floor }
  }

  /** All subjects of a kind, from every replica that answers. Never rejects. */
  async list(
    kind: KindName,
    shown: TokenShown = {},
  ): Promise<{ readonly subjects: ReadonlyMap<string, Subject>; readonly from: readonly string[] }> {
    const { selfName } = this.#parts.calls
    const subjects = new Map([...this.#store.subjects(kind)].map((subject) => [subject, new Map(this.#store.get(subject))]))
    const from = [selfName]
    const others = this.replicas.all().filter(({ name }) => name !== selfName)
    await Promise.allSettled(
      others.map(async ({ name }) => {
        for (const [subject, found] of (await this.#replicaCalls.read(name, { kind, ...shown })).found) {
          if (!subjects.has(subject)) subjects.set(subject, new Map())
          merge(subjects.get(subject)!, found)
        }
        from.push(name)
      }),
    )
    return { subjects, from }
  }

  /**
   * Takes records that were written elsewhere, and passes them on to their replicas. Resolves when they are on this disk. Errors: as
   * `write`.
   */
  async adopt(subject: string, records: readonly HeldRecord[]): Promise<void> {
    mustFit(subject, records)
    await this.#take(subject, records)
    this.#repair.soon()
    await this.#store.sync()
  }

  async close(): Promise<void> {
    this.#unwatch()
    this.#closing.abort()
    await this.#repair.close()
    await this.#store.close()
  }

  /** `floor` is above 0 where too few have taken the records because of their stamps. */
  async #write(subject: string, changes: readonly Change[], options: WriteOptions): Promise<Written & { floor: number }> {
    const { calls, time } = this.#parts
    const { term = 0, isEnough = (names) => names.length >= 2 } = options
    const highest = ballotOf(this.#store.get(subject))
    if (compareBallots({ term, by: calls.selfName }, highest) < 0) return { by: [], overruledBy: highest, floor: 0 }
    const records = this.#stamped(subject, changes, term)
    const here = this.#take(subject, records).then(() => this.#store.sync())
    const sum = this.#store.sumOf(subject)
    let overruledBy: Ballot | undefined
    let floor = 0
    const equal = new Set<string>()
    const { enough, all } = this.#askReplicas(
      subject,
      { ...options, isEnough: (names) => overruledBy !== undefined || isEnough(names) },
      async (name, owner) => {
        for (const [page] of pagesOf([[subject, records]], time.now())) {
          const answer = await this.#replicaCalls.call(name, RECORDS_WRITE, page!, owner)
          if ('overruledBy' in answer) overruledBy = answer.overruledBy
          else if ('floor' in answer) {
            floor = Math.max(floor, answer.floor)
            throw fail('overloaded', { reason: 'it has dropped records that are as old as these' })
          } else if (answer.sum === sum) equal.add(name)
        }
      },
    )
    void all.then((isWhole) => this.#written(subject, isWhole, sum === this.#store.sumOf(subject) ? equal : new Set()))
    const [by] = await Promise.all([enough, here])
    return overruledBy === undefined ? { by, floor: isEnough(by) ? 0 : floor } : { by: [], overruledBy, floor: 0 }
  }

  /** The changes as records that are newer than all that this node knows of their keys. Of two changes of one key the last counts. */
  #stamped(subject: string, changes: readonly Change[], term: number): HeldRecord[] {
    const { calls, clock, time } = this.#parts
    const held = this.#store.get(subject)
    const least = Math.max(Math.floor(clock.now()), this.#store.floorOf(subject), stampAfter(this.#seenStamps.get(subject) ?? 0))
    const records = ownerFirst(new Map(changes.map((change) => [change.key, change])).values()).map(({ key, value, isPinned }) => {
      const stamp = Math.max(least, stampAfter(held?.get(key)?.stamp ?? 0))
      const text = value === undefined ? '' : JSON.stringify(value)
      return { key, value: text, by: calls.selfName, term, stamp, at: time.now(), isPinned: isPinned || undefined }
    })
    mustFit(subject, records)
    this.#saw(subject, highestStamp(records))
    return records
  }

  #saw(subject: string, stamp: number): void {
    remember(this.#seenStamps, subject, Math.max(stamp, this.#seenStamps.get(subject) ?? 0), MAX_SEEN)
  }

  async #take(subject: string, records: readonly HeldRecord[]): Promise<void> {
    const before = this.#store.sumOf(subject)
    const written = this.#store.put(subject, records)
    if (this.#store.sumOf(subject) !== before) {
      this.#repair.later()
      this.#listeners.call(subject)
    }
    await written
  }

  /** Follows up on a write. A node that is no replica drops the subject once all replicas have it. */
  #written(subject: string, isWhole: boolean, holders: ReadonlySet<string>): void {
    if (this.#closing.signal.aborted) return
    if (!isWhole) this.#repair.soon()
    // On a full disk the subject stays, and a later round drops it.
    else if (this.replicas.areAll(holders, subject) && !this.#store.isPinned(subject)) this.#store.drop(subject).catch(() => undefined)
  }

  /**
   * Asks the replicas of a subject at once. A member that turns out to keep no records is replaced by the next one. `enough` gives those
   * that have answered by then; `all` gives whether everybody has.
   */
  #askReplicas(
    subject: string,
    { also = [], isEnough = () => false, withinMs }: Reach,
    ask: (name: string, owner: string | undefined) => Promise<void>,
  ): { enough: Promise<string[]>; all: Promise<boolean> } {
    const { calls, clock, log } = this.#parts
    const owner = valueOf(this.#store.get(subject)?.get(OWNER_KEY))
    const asked = new Set([calls.selfName])
    const answered = [calls.selfName]
    let isWhole = true
    const { promise: enough, resolve: end } = Promise.withResolvers<string[]>()
    const askNew = async (): Promise<void> => {
      const names = [...new Set([...this.replicas.of(subject).map(({ name }) => name), ...also])].filter((name) => !asked.has(name))
      for (const name of names) asked.add(name)
      await Promise.all(names.map(askOne))
    }
    const askOne = async (name: string): Promise<void> => {
      try {
        await ask(name, typeof owner === 'string' ? owner : undefined)
        answered.push(name)
        if (isEnough(answered)) end([...answered])
      } catch (error) {
        if (this.#closing.signal.aborted) return
        log.debug({ member: name, subject, reason: asPolycastError(error).message }, 'a replica of records did not answer')
        if (this.replicas.isReplica(name, subject)) isWhole = false
        else await askNew()
      }
    }
    if (isEnough(answered)) end([...answered])
    const cancel = withinMs === undefined ? undefined : clock.schedule(withinMs, () => end([...answered]))
    const all = askNew().then(() => {
      cancel?.()
      end(answered)
      return isWhole
    })
    return { enough, all }
  }
}

function merge(into: Map<string, HeldRecord>, records: readonly HeldRecord[]): void {
  for (const record of records) if (!into.has(record.key) || isNewer(record, into.get(record.key)!)) into.set(record.key, record)
}

function mustFit(subject: string, records: readonly HeldRecord[]): void {
  const isTooLong = (record: HeldRecord): boolean => record.key.length > MAX_NAME_CHARACTERS || bytesInCall(record) > MAX_RECORD_BYTES
  if (subject === '') throw fail('bad-request', { reason: 'a record needs a subject' })
  if (subject.length > MAX_NAME_CHARACTERS || records.some(isTooLong))
    throw fail('bad-request', { reason: `a record of ${subject.slice(0, 100)} is too long to be copied` })
}
