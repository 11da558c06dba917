/** The parts of a chain that this node publishes: begins them, rolls them over, forgets old ones, and finds them again after a crash. */
import { randomBytes } from 'node:crypto'
import { EMPTY_TIP, encodeBatch, laterTip, tipAfter, type Batch, type Tip } from '../../../core/live/batch.ts'
import { isFull, partsToForget, type Lifetimes, type Retention } from '../../../core/live/retention.ts'
import { chainId } from '../../credentials/rights/member-limits.ts'
import type { ChainHost, Stored } from './chain.ts'
import { batchesOf, type Head, type SharedPart } from './chain-messages.ts'
import { keyOf, type Named } from './chain-directory.ts'
import type { KeptTable } from './kept-table.ts'
import type { ValueFiles } from './value-files.ts'

interface Part {
  readonly id: string
  firstBatch: number
  count: number
  bytes: number
  /** Steady times of its first and last batch. */
  begunAt: number
  endedAt: number
  /** It may have more batches than the record says. */
  isOpen: boolean
}

/** A chain as the data directory has it. */
export interface ChainRecord extends Named {
  epoch: string
  before?: NonNullable<Head['before']>
  segments?: Head['segments']
  readonly bornAt: number
  keepMs: number
  tip: Tip
  parts: Part[]
  /** `lifetimes` and the file of values reflect the batches below this number. `hasValues` is set once there is such a file. */
  savedBatches?: number
  lifetimes?: Lifetimes
  hasValues?: boolean
  /** The steady time of the newest batch that was removed for its age or for room. */
  goneAt?: number
  /** See `Head`. */
  clearedBelow?: number
  /** See `OwnHost`. */
  boot: string
  home: string
}

export interface OwnHost extends ChainHost {
  readonly records: KeptTable<ChainRecord>
  /**
   * The number of batches that each chain has written, by epoch. It is never synced or awaited. After a crash of the agent, it reveals a
   * part that the disk has shortened or changed.
   */
  readonly written: KeptTable<number>
  readonly valueFiles: ValueFiles<Pick<ChainRecord, 'bornAt'>>
  /** Differs after each boot of the machine; empty where that is not known. */
  readonly boot: string
  /** Differs in a copy of the data directory. */
  readonly home: string
}

/** Listeners get this time to join the swarm of the next part before it is written to. */
const LEAD_MS = 1500
/** A reader that lacks at least this much of a sealed part is sent to its swarm. */
const MIN_SHARED_BYTES = 2 * 1024 * 1024

export function newRecord(host: OwnHost, { kind, name }: Named, keepMs: number): ChainRecord {
  const { boot, home } = host
  return { kind, name, epoch: newEpoch(host, { kind, name }), bornAt: host.time.now(), keepMs, tip: EMPTY_TIP, parts: [], boot, home }
}

/**
 * Updates a record from the store's parts. A chain that may have lost its last batches gets a new epoch: subscribers may have read them,
 * and their numbers are about to be used again.
 */
export async function recover(host: OwnHost, record: ChainRecord, isCopy: boolean): Promise<void> {
  let isWhole = !isCopy && record.home === host.home
  for (const part of record.parts.filter(({ isOpen }) => isOpen)) {
    const measured = await host.live.measure(part.id)
    const { chunks = 0, bytes = 0 } = measured ?? {}
    const [last] = batchesOf(await host.live.read(part.id, chunks - 1, 0))
    isWhole &&= measured !== undefined && host.boot !== '' && record.boot === host.boot
    Object.assign(part, { isOpen: false, count: 0 })
    if (last === undefined) continue
    Object.assign(part, { firstBatch: last.number + 1 - chunks, count: chunks, bytes, endedAt: last.time })
    record.tip = laterTip(record.tip, tipAfter(last))
  }
  record.parts = record.parts.filter(({ count }) => count > 0)
  isWhole &&= record.tip.number >= (host.written.values.get(record.epoch) ?? 0)
  if (!isWhole) Object.assign(record, { before: { epoch: record.epoch, seq: record.tip.seq }, epoch: newEpoch(host, record) })
  if (record.savedBatches !== undefined) record.savedBatches = Math.min(record.savedBatches, record.tip.number)
  Object.assign(record, { boot: host.boot, home: host.home })
}

/** The values of a topic's keys, which share its quota. */
export interface PartsOwner {
  valueBytes(): number
  /** Called before parts are removed. Never rejects. */
  saveValues(): Promise<void>
  /** Is given the work that nobody waits for. */
  note(work: Promise<unknown>): void
}

/** The parts of one chain. Methods that change something must be called one at a time. */
export class OwnParts {
  readonly record: ChainRecord
  readonly #host: OwnHost
  readonly #owner: PartsOwner
  #current: Part | undefined
  #next: Part | undefined
  #sealing: Promise<unknown> = Promise.resolve()
  /** The parts with batches that no sync has covered. */
  readonly #unsynced: Set<Part> = new Set()
  #lastSync: Promise<void> = Promise.resolve()
  #nextSync: Promise<void> | undefined

  constructor(host: OwnHost, record: ChainRecord, owner: PartsOwner) {
    this.#host = host
    this.record = record
    // An agent that was killed may have written batches that it has not synced, and their publishers may ask again.
    if (record.kind === 'topic') for (const part of record.parts.slice(-2)) this.#unsynced.add(part)
    this.#owner = owner
  }

  stored(number: number): Stored | undefined {
    const part = this.record.parts.find(({ firstBatch, count }) => count > 0 && number < firstBatch + count)
    if (part === undefined) return undefined
    const chunk = Math.max(0, number - part.firstBatch)
    return { number: part.firstBatch + chunk, part: part.id, chunk }
  }

  /** Makes sure that there is a part to write to. True if the set of open parts has changed. Errors: no-space, quota-exceeded. */
  async roll(hasLead: boolean): Promise<boolean> {
    if (this.#current !== undefined && !isFull(this.#current, this.#retention, this.#host.time.now())) return false
    const isNew = this.#next === undefined
    this.#next ??= await this.#open()
    const now = this.#host.time.now()
    if (this.#current !== undefined && hasLead && now - this.#next.begunAt < LEAD_MS) return isNew
    this.#seal(this.#current)
    this.#current = Object.assign(this.#next, { firstBatch: this.record.tip.number, begunAt: now })
    this.#next = undefined
    return true
  }

  /**
   * Writes batches; call `roll` first. Errors: no-space, quota-exceeded. After an error none of the batches counts, and no part is open.
   */
  async append(batches: readonly Batch[]): Promise<void> {
    const part = this.#current!
    try {
      await this.#host.live.append(part.id, batches.map(encodeBatch))
    } catch (error) {
      await this.close()
      throw error
    }
    if (this.record.kind === 'topic') this.#unsynced.add(part)
    for (const batch of batches) {
      part.count++
      part.bytes += batch.body.length
      part.endedAt = batch.time
      this.record.tip = laterTip(this.record.tip, tipAfter(batch))
    }
    noteWritten(this.#host, this.record.epoch, this.record.tip.number)
  }

  /**
   * Resolves once a topic's batches so far survive a power cut. It is a group commit: all who call during one sync share the next one.
   * It may be called at any time, and writes go on meanwhile. Errors: no-space, data-dir-unusable.
   */
  sync(): Promise<void> {
    const syncAll = async (): Promise<void> => {
      this.#nextSync = undefined
      const parts = [...this.#unsynced]
      this.#unsynced.clear()
      try {
        await Promise.all(parts.map(({ id }) => this.#host.live.sync(id)))
      } catch (error) {
        for (const part of parts) this.#unsynced.add(part)
        throw error
      }
    }
    return (this.#nextSync ??= this.#lastSync = this.#lastSync.then(syncAll, syncAll))
  }

  /** Begins the swarms of the open parts. */
  async shareOpen(): Promise<SharedPart[]> {
    const shared: SharedPart[] = []
    for (const part of [this.#current, this.#next]) {
      const ticket = part && (await this.#host.live.share(part.id))
      if (ticket !== undefined) shared.push(part === this.#current ? { ticket, firstBatch: part!.firstBatch } : { ticket })
    }
    return shared
  }

  /** Begins the swarm of the sealed part that has a batch, where much of the part lies behind that batch. */
  async shareSealed(number: number): Promise<SharedPart | undefined> {
    const stored = this.stored(number)
    const part = this.record.parts.find(({ id }) => id === stored?.part)
    if (part === undefined || part.isOpen || part.bytes * (1 - stored!.chunk / part.count) < MIN_SHARED_BYTES) return undefined
    const ticket = await this.#host.live.share(part.id)
    return ticket && { ticket, firstBatch: part.firstBatch }
  }

  /** Removes the parts that are too old or exceed the limits. The last one with batches stays, because it has the retained message. */
  async forgetOld(): Promise<void> {
    const old = new Set(partsToForget(this.record.parts, this.#retention, this.#host.time.now()))
    if (old.size === 0) return
    await this.#owner.saveValues()
    this.record.parts = this.record.parts.filter((part) => !old.has(part))
    for (const { endedAt } of old) this.record.goneAt = Math.max(this.record.goneAt ?? 0, endedAt)
    for (const { id } of old) await this.#host.live.remove(id)
    await this.#save()
  }

  /** Seals the open parts; the next batch begins a new one. Never rejects. */
  async close(): Promise<void> {
    for (const part of [this.#current, this.#next]) this.#seal(part)
    this.#current = this.#next = undefined
    await this.#sealing
  }

  /** Removes all parts, and the record. */
  async remove(): Promise<void> {
    await this.close()
    for (const { id } of this.record.parts.splice(0)) await this.#host.live.remove(id)
    if (this.record.kind === 'topic') await this.#host.valueFiles.remove(this.record.epoch)
    await this.#host.records.set(keyOf(this.record), undefined)
    noteWritten(this.#host, this.record.epoch, undefined)
  }

  get #retention(): Retention {
    return { keepMs: this.record.keepMs, keepBytes: this.#host.keepBytes - this.#owner.valueBytes() }
  }

  /** Opens a part. The record is synced before the first batch, so a start after a power loss knows that batches may be lost. */
  async #open(): Promise<Part> {
    const { live, records, time } = this.#host
    await this.forgetOld()
    const id = await live.open(`${this.record.kind} ${this.record.name}`)
    const part = { id, firstBatch: 0, count: 0, bytes: 0, begunAt: time.now(), endedAt: 0, isOpen: true }
    this.record.parts.push(part)
    try {
      await this.#save()
      await records.sync()
    } catch (error) {
      this.#seal(part)
      throw error
    }
    return part
  }

  /** Seals a part in the background, because syncing takes time and the chain goes on meanwhile. */
  #seal(part: Part | undefined): void {
    if (part === undefined) return
    const sealing = this.#host.live.close(part.id).finally(() => {
      part.isOpen = false
      return this.#save()
    })
    this.#owner.note(sealing)
    this.#sealing = Promise.allSettled([this.#sealing, sealing]).then(() => undefined)
  }

  #save(): Promise<void> {
    return this.#host.records.set(keyOf(this.record), this.record)
  }
}

/** Sets or removes an entry of `written`. */
export function noteWritten({ written }: OwnHost, epoch: string, batches: number | undefined): void {
  // A missing entry only weakens a check. The write of a part or a record reports the same trouble with the disk.
  written.set(epoch, batches).catch(() => undefined)
}

function newEpoch({ calls }: OwnHost, named: Named): string {
  return chainId(calls.selfName, keyOf(named)) + randomBytes(4).toString('hex')
}
