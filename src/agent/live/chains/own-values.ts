/**
 * The retained values of a topic that this node publishes. They are in memory, and follow each write. The log is their record until a part
 * is sealed; then they are saved to a file, so the part can go. A start reads that file and the log behind it.
 */
import type { Batch } from '../../../core/live/batch.ts'
import { clearedBelow, type Clear } from '../../../core/live/clears.ts'
import { LastValues, VALUES_SHARE } from '../../../core/live/last-values.ts'
import { lifetimesAfter, UNKNOWN_LIFETIMES, type TopicAge } from '../../../core/live/retention.ts'
import type { Chain } from './chain.ts'
import { keyOf } from './chain-directory.ts'
import type { ChainRecord, OwnHost } from './own-parts.ts'

/** Methods that return a promise must be called one at a time, and not during a write of the chain. */
export class OwnValues {
  readonly table: LastValues
  readonly #host: OwnHost
  readonly #record: ChainRecord
  #isLoaded: boolean
  #isUnsaved = false
  #hasWarned = false

  constructor(host: OwnHost, record: ChainRecord) {
    this.#host = host
    this.#record = record
    this.table = new LastValues(VALUES_SHARE * host.keepBytes)
    this.#isLoaded = record.kind !== 'topic' || (record.tip.number === 0 && record.before === undefined)
  }

  get isLoaded(): boolean {
    return this.#isLoaded
  }

  /** Whether a sealed part has values that the file lacks. */
  get isSaveDue(): boolean {
    const { parts, savedBatches = 0 } = this.#record
    const sealed = this.#isUnsaved ? parts.findLast(({ isOpen, count }) => !isOpen && count > 0) : undefined
    return sealed !== undefined && sealed.firstBatch + sealed.count > savedBatches
  }

  /** The topic counts as lasting until its values are loaded. */
  get age(): TopicAge {
    const { tip, keepMs, lifetimes = UNKNOWN_LIFETIMES, clearedBelow: below = 0 } = this.#record
    return { tip, keepMs, lifetimes, clearedBelow: below, hasLastingValues: !this.#isLoaded || this.table.hasLasting }
  }

  /** Reads the values of an earlier run, unless that is done. Errors: data-dir-unusable. */
  async load(chain: Chain): Promise<void> {
    if (this.#isLoaded) return
    const record = this.#record
    const about = await this.#host.valueFiles.load(record.epoch, this.table)
    // The file may be ahead of the log, after a power loss or in a backup.
    const sharedBelow = about?.bornAt === record.bornAt ? record.tip.seq : 1
    const isAhead = this.table.upTo > sharedBelow
    this.table.cutBack(sharedBelow)
    const isLost = about === undefined && record.hasValues === true
    if (isLost) this.table.lostBelow = record.tip.seq
    await chain.replay(isLost ? 0 : (record.savedBatches ?? 0), (batch) => this.take([batch], true))
    if (record.clearedBelow !== undefined) record.clearedBelow = Math.min(record.clearedBelow, record.tip.seq)
    this.#isLoaded = true
    this.#isUnsaved ||= isAhead
    if (isAhead) await this.save()
  }

  /** Takes batches that were written. Those without keys are not looked into. */
  take(batches: readonly Batch[], hasKeys: boolean): void {
    const { table } = this
    const record = this.#record
    const { lostBelow } = table
    for (const batch of batches) {
      record.lifetimes = lifetimesAfter(record.lifetimes ?? UNKNOWN_LIFETIMES, batch)
      if (hasKeys) table.add(batch)
    }
    this.#isUnsaved ||= hasKeys && table.size + table.lostBelow > 0
    if (!this.#isUnsaved) record.savedBatches = batches.at(-1)!.number + 1
    if (table.lostBelow === lostBelow || this.#hasWarned) return
    this.#hasWarned = true
    this.#host.log.warn(
      { logCode: 'values-dropped', topic: record.name, keys: table.size, bytes: table.bytes },
      'a topic has too many keys; the values of the quietest ones are dropped',
    )
  }

  /** Applies clears, and saves the result. Errors: no-space, data-dir-unusable. */
  async clear(clears: readonly Clear[]): Promise<void> {
    const { generation } = this.table
    const record = this.#record
    for (const clear of clears) this.table.clear(clear)
    record.clearedBelow = Math.min(record.tip.seq, Math.max(record.clearedBelow ?? 0, clearedBelow(clears)))
    this.#isUnsaved ||= this.table.generation !== generation
    await this.save()
    await this.#host.records.set(keyOf(record), record)
    await this.#host.records.sync()
  }

  /** Writes the file if it lacks anything. Errors: no-space, data-dir-unusable. */
  async save(): Promise<void> {
    if (!this.#isUnsaved || !this.#isLoaded) return
    const record = this.#record
    await this.#host.valueFiles.save(record.epoch, { bornAt: record.bornAt }, this.table)
    this.#isUnsaved = false
    Object.assign(record, { savedBatches: record.tip.number, hasValues: true })
    await this.#host.records.set(keyOf(record), record)
  }
}
