/**
 * The records that lie on this node: in memory, and in a log on the disk. It knows nothing of other nodes.
 *
 * Subjects are spread over 256 buckets. Each subject and each bucket has a sum of its records' hashes, so two nodes find where they differ
 * without listing their records. A kind that outgrows its room gets a floor: subjects that were last written before it are dropped. Nodes
 * tell each other their floors, or each would keep sending what the other has dropped. docs/specs/17-records.md §2.
 */
import { hash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { Packed } from '../../../system/memory/packed.ts'
import { RecordLog } from '../../../system/files/record-log.ts'
import { isRecord } from '../../../core/lib/unknown-values.ts'
import { unlessNoSpace } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { kindNamed, kindNameOf } from './record-kinds.ts'
import { highestStamp, isNewer, sizeOf, stampAfter, valueOf } from './record.ts'
import type { HeldRecord, Subject } from './record.ts'

export const BUCKETS = 256

/** Sums wrap around here, so that they stay exact as numbers. */
const SUM_RANGE = 2 ** 48
/** A kind that is over its limit is cut to this share of it, so that the next cut is far away. */
const CUT_TO = 0.9
/** A line of the log ends after records of this size, so that the longest record still fits behind them. */
const LINE_BYTES = 1024 * 1024
/** A subject without a pin is packed from this many records on. These are the ended deliveries with their receipts. */
const MIN_PACKED_RECORDS = 8

type ByKey = Map<string, HeldRecord>

const RECORDS_AS_JSON = {
  toJson: (records: ByKey) => [...records.values()],
  fromJson: (records: HeldRecord[]): ByKey => new Map(records.map((record) => [record.key, record])),
}

/** One line of the log. */
export type RecordLine =
  | { t: 'put'; subject: string; records: HeldRecord[] }
  | { t: 'drop'; subject: string }
  | { t: 'floor'; kind: string; stamp: number }

interface Held {
  records: ByKey | Packed<ByKey, HeldRecord[]>
  sum: number
  bytes: number
  /** The highest of its records' stamps. */
  stamp: number
  pins: number
}

interface Shelf {
  readonly subjects: Map<string, Held>
  bytes: number
  floor: number
  /** Pinned subjects may fill the room; then the next cut waits until this much is held. */
  nextCutBytes: number
  /** Subjects with a pin. */
  pinned: number
}

export class RecordStore {
  readonly #shelves = new Map<string, Shelf>()
  readonly #sums = new Float64Array(BUCKETS)
  readonly #maxBytes: (kind: string) => number
  /** Subjects that are in memory and that the disk has refused. */
  readonly #unwritten = new Set<string>()
  #log!: RecordLog

  private constructor(maxBytes: (kind: string) => number) {
    this.#maxBytes = maxBytes
  }

  /** Opens or creates the log at a path. Errors: data-dir-unusable, no-space. */
  static async open(path: string, maxBytes: (kind: string) => number = (kind) => kindNamed(kind).maxBytes): Promise<RecordStore> {
    const store = new RecordStore(maxBytes)
    store.#log = await RecordLog.open(path, (line) => store.#replay(line as RecordLine), { isMarked: true })
    store.#log.keepShort(() => store.#lines(), store.#bytes)
    if (store.#log.flaw === 'damaged') await Promise.all([store.dropOpen(), store.sync()]).catch(unlessNoSpace)
    return store
  }

  /** See `RecordLog.skipSyncs`. */
  skipSyncs(): void {
    this.#log.skipSyncs()
  }

  get isEmpty(): boolean {
    return this.#bytes === 0
  }

  get(subject: string): Subject | undefined {
    const records = this.#held(subject)?.records
    return records instanceof Packed ? records.read() : records
  }

  /** The subjects of one kind, or of all. */
  *subjects(kind?: string): Generator<string> {
    for (const [name, shelf] of this.#shelves) if (kind === undefined || name === kind) yield* shelf.subjects.keys()
  }

  isPinned(subject: string): boolean {
    return (this.#held(subject)?.pins ?? 0) > 0
  }

  /** 0 for a subject that is not here. */
  sumOf(subject: string): number {
    return this.#held(subject)?.sum ?? 0
  }

  sumOfBucket(bucket: number): number {
    return this.#sums[bucket] ?? 0
  }

  get floors(): Record<string, number> {
    return Object.fromEntries([...this.#shelves].filter(([, { floor }]) => floor > 0).map(([kind, { floor }]) => [kind, floor]))
  }

  /** Records of a new subject need this stamp at least. Pinned ones don't, unless their kind has `hasPinsThatEnd`. */
  floorOf(subject: string): number {
    return this.#shelves.get(kindNameOf(subject))?.floor ?? 0
  }

  /** Drops the subjects of a kind that are not pinned and were last written before a stamp. */
  async raiseFloor(kind: string, stamp: number): Promise<void> {
    if (kindNameOf(`${kind}/`) !== kind || stamp <= this.#shelf(kind).floor) return
    await this.#write({ t: 'floor', kind, stamp })
  }

  /**
   * Takes the records that are newer than those here, at once. Resolves when they are written, with whether there were any.
   * Errors: overloaded, no-space, data-dir-unusable.
   */
  async put(subject: string, records: readonly HeldRecord[]): Promise<boolean> {
    const kind = kindNameOf(subject)
    const shelf = this.#shelf(kind)
    const known = this.get(subject)
    const newer = records.filter((record) => !known?.has(record.key) || isNewer(record, known.get(record.key)!))
    if (newer.length === 0) return false
    const mayEnter = ({ stamp, isPinned }: HeldRecord): boolean =>
      stamp >= shelf.floor || (isPinned === true && kindNamed(kind).hasPinsThatEnd !== true)
    if (known === undefined && !newer.some(mayEnter)) return false
    const growth = newer.reduce((sum, record) => sum + sizeOf(record) - (known?.has(record.key) ? sizeOf(known.get(record.key)!) : 0), 0)
    if (growth > 0 && shelf.bytes > (known === undefined ? 2 : 3) * this.#maxBytes(kind))
      throw fail('overloaded', { reason: `it keeps ${shelf.subjects.size} subjects of records like ${subject.slice(0, 100)} already` })
    const written = [...linesOf(subject, newer)].map((line) => this.#write(line))
    const { pins, stamp } = shelf.subjects.get(subject)!
    // Only its pin has kept it above the floor. Other replicas would refuse it in every round.
    if (pins === 0 && stamp < shelf.floor) written.push(this.drop(subject))
    await Promise.all([...written, this.#cut(kind, shelf)])
    return true
  }

  /** Forgets a subject that other nodes keep. */
  async drop(subject: string): Promise<void> {
    if (this.#held(subject) !== undefined) await this.#write({ t: 'drop', subject })
  }

  /**
   * Drops the copies of open orders, and the tokens for joining, from a store that lacks later records. Other replicas give back those that
   * still count. Returns the subjects of the orders.
   */
  async dropOpen(): Promise<string[]> {
    const orders = [...this.subjects('delivery')].filter((subject) => this.isPinned(subject))
    const tokens = [...this.subjects('token')].filter((subject) => mayAdmit(this.get(subject)!))
    await Promise.all([...orders, ...tokens].map((subject) => this.drop(subject)))
    return orders
  }

  /** Resolves when all records are on the disk. Retries the writes that a full disk has refused. Errors: no-space, data-dir-unusable. */
  async sync(): Promise<void> {
    await this.#log.sync()
    if (this.#unwritten.size === 0) return
    const writeAgain = async (subject: string): Promise<void> => {
      await Promise.all([...linesOf(subject, this.get(subject)?.values() ?? [])].map((line) => this.#log.append(line)))
      this.#unwritten.delete(subject)
    }
    await Promise.all([...this.#unwritten].map(writeAgain))
    await this.#log.sync()
  }

  close(): Promise<void> {
    return this.#log.close()
  }

  get #bytes(): number {
    let bytes = 0
    for (const shelf of this.#shelves.values()) bytes += shelf.bytes
    return bytes
  }

  #held(subject: string): Held | undefined {
    return this.#shelves.get(kindNameOf(subject))?.subjects.get(subject)
  }

  #shelf(kind: string): Shelf {
    const shelf = this.#shelves.get(kind) ?? { subjects: new Map(), bytes: 0, floor: 0, nextCutBytes: this.#maxBytes(kind), pinned: 0 }
    this.#shelves.set(kind, shelf)
    return shelf
  }

  async #cut(kind: string, shelf: Shelf): Promise<void> {
    const { maxUnpinned = Infinity } = kindNamed(kind)
    const isFull = shelf.bytes > shelf.nextCutBytes
    if (!isFull && CUT_TO * (shelf.subjects.size - shelf.pinned) <= maxUnpinned) return
    const maxBytes = this.#maxBytes(kind)
    const oldestFirst = [...shelf.subjects.values()].filter(({ pins }) => pins === 0).toSorted((a, b) => a.stamp - b.stamp)
    let [bytes, floor] = [shelf.bytes, 0]
    for (const [index, held] of oldestFirst.entries()) {
      if ((!isFull || bytes <= CUT_TO * maxBytes) && oldestFirst.length - index <= maxUnpinned) break
      bytes -= held.bytes
      floor = stampAfter(held.stamp)
    }
    shelf.nextCutBytes = Math.max(maxBytes, bytes + (1 - CUT_TO) * maxBytes)
    if (floor > 0) await this.#write({ t: 'floor', kind, stamp: floor })
  }

  #write(line: RecordLine): Promise<void> {
    this.#replay(line)
    return this.#log.append(line).catch((error: unknown) => {
      if (line.t === 'put') this.#unwritten.add(line.subject)
      throw error
    })
  }

  #replay(line: RecordLine): void {
    if (line.t === 'put') this.#setAll(line.subject, line.records)
    else if (line.t === 'drop') this.#delete(line.subject)
    else if (line.t === 'floor') {
      const shelf = this.#shelf(line.kind)
      shelf.floor = Math.max(shelf.floor, line.stamp)
      for (const [subject, { pins, stamp }] of shelf.subjects) if (pins === 0 && stamp < shelf.floor) this.#delete(subject)
    }
  }

  #setAll(subject: string, added: readonly HeldRecord[]): void {
    const shelf = this.#shelf(kindNameOf(subject))
    let held = shelf.subjects.get(subject)
    if (held === undefined) shelf.subjects.set(subject, (held = { records: new Map(), sum: 0, bytes: 0, stamp: 0, pins: 0 }))
    const records = held.records instanceof Packed ? held.records.edit() : held.records
    for (const record of added) this.#set(subject, shelf, held, records, record)
    if (held.records instanceof Packed) held.records.discard()
    held.records = held.pins === 0 && records.size >= MIN_PACKED_RECORDS ? new Packed(records, RECORDS_AS_JSON) : records
  }

  #set(subject: string, shelf: Shelf, held: Held, records: ByKey, record: HeldRecord): void {
    const before = records.get(record.key)
    // A log that was rewritten while records came has some of them twice.
    if (before !== undefined && !isNewer(record, before)) return
    const sum = hashOf(subject, record) - (before === undefined ? 0 : hashOf(subject, before))
    const bytes = sizeOf(record) - (before === undefined ? -subject.length : sizeOf(before))
    records.set(record.key, record)
    held.sum = addSums(held.sum, sum)
    held.bytes += bytes
    held.stamp = Math.max(held.stamp, record.stamp)
    // A higher term may bring a lower stamp. All replicas have to drop the subject at the same floor, whichever record came first.
    if (before !== undefined && before.stamp > record.stamp) held.stamp = highestStamp(records.values())
    const wasPinned = held.pins > 0
    held.pins += Number(record.isPinned === true) - Number(before?.isPinned === true)
    shelf.pinned += Number(held.pins > 0) - Number(wasPinned)
    this.#count(subject, shelf, sum, bytes)
  }

  #delete(subject: string): void {
    const shelf = this.#shelf(kindNameOf(subject))
    const held = shelf.subjects.get(subject)
    if (held === undefined) return
    if (held.records instanceof Packed) held.records.discard()
    shelf.subjects.delete(subject)
    shelf.pinned -= Number(held.pins > 0)
    this.#count(subject, shelf, -held.sum, -held.bytes)
  }

  #count(subject: string, shelf: Shelf, sum: number, bytes: number): void {
    const bucket = bucketOf(subject)
    this.#sums[bucket] = addSums(this.#sums[bucket]!, sum)
    shelf.bytes += bytes
  }

  *#lines(): Generator<RecordLine> {
    for (const [kind, { floor, subjects }] of this.#shelves) {
      if (floor > 0) yield { t: 'floor', kind, stamp: floor }
      for (const [subject, { records }] of subjects)
        yield* linesOf(subject, [...(records instanceof Packed ? records.peek() : records).values()])
    }
  }
}

export function bucketOf(subject: string): number {
  return crc32(subject) % BUCKETS
}

export function addSums(a: number, b: number): number {
  return (a + b + SUM_RANGE) % SUM_RANGE
}

/** A token for joining may have been removed or used up since. A token for orders has a serial number, which revocations name. */
function mayAdmit(token: Subject): boolean {
  const made = valueOf(token.get('made'))
  return !token.has('removed') && !(isRecord(made) && 'serial' in made)
}

function* linesOf(subject: string, all: Iterable<HeldRecord>): Generator<RecordLine> {
  let records: HeldRecord[] = []
  let bytes = 0
  for (const record of all) {
    records.push(record)
    bytes += sizeOf(record)
    if (bytes < LINE_BYTES) continue
    yield { t: 'put', subject, records }
    records = []
    bytes = 0
  }
  if (records.length > 0) yield { t: 'put', subject, records }
}

function hashOf(subject: string, { key, term, by, stamp, value }: HeldRecord): number {
  return parseInt(hash('sha256', `${subject}\n${key}\n${term}\n${by}\n${stamp}\n${value}`).slice(0, 12), 16)
}
