/**
 * A chain that this node publishes. Drafts that come while a write runs go out together in the next one. A batch is written before anybody
 * hears of it, and no listener can hold a write up.
 *
 * A quiet chain reaches its listeners through `Audience`. A busy one names its open parts in its head, and their swarms carry it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Batch, Draft, Tip } from '../../../core/live/batch.ts'
import { carriedOver, clearOf, type Clear } from '../../../core/live/clears.ts'
import type { LastValues } from '../../../core/live/last-values.ts'
import { emptyAt, removedAt } from '../../../core/live/retention.ts'
import { joinDrafts } from '../../../core/live/message-records.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { Audience } from './audience.ts'
import { Chain, type Stored } from './chain.ts'
import type { Head, Place, SharedPart, Where } from './chain-messages.ts'
import { OwnParts, type ChainRecord, type OwnHost } from './own-parts.ts'
import { OwnValues } from './own-values.ts'
import type { Proofs } from './signing/proofs.ts'
import { Queues } from '../../../system/queues.ts'

/** Drafts that wait for the next write. */
interface Waiting {
  readonly drafts: Draft[]
  count: number
  bytes: number
  /** Called with the tip before them, and awaited before they are written. */
  readonly placing: ((before: Tip) => Promise<void>)[]
  /** Resolves with the tip before them. */
  readonly written: Promise<Tip>
}

/** A topic is busy with more batches or bytes than these in a second, and quiet after a minute without such a second. */
const BUSY_BATCHES = 100
const BUSY_BYTES = 512 * 1024
const QUIET_MS = 60_000
/** The shortest gap between small writes of a busy chain. Each write costs every listener a signature check. */
const BUSY_GAP_MS = 4
const SMALL_BYTES = 64 * 1024
/** The head announces the tip after a pause of `PAUSE_MS`, and every `TIP_MS` while there is no pause. */
const PAUSE_MS = 1000
const TIP_MS = 10_000
/** Appends are refused while more bytes than this wait for the disk. */
const MAX_WAITING_BYTES = 128 * 1024 * 1024
const SAVE_RETRY_MS = 60_000

export class OwnChain extends Chain {
  readonly audience: Audience
  /** When a publisher last asked for the chain, by the node's steady time. */
  usedAt: number = this.host.time.now()
  readonly #parts: OwnParts
  readonly #values: OwnValues
  /** Changes of the parts run one after the other. */
  readonly #queues = new Queues()
  #waiting: Waiting | undefined
  #second = { begunAt: 0, batches: 0, bytes: 0 }
  #busyUntil = 0
  #announcedAt = 0
  #isTipDue = false
  /** Whether calls alone have carried the new batches since the head last announced the tip. */
  #wereAllCalled = true
  /** The time before which a failed save of the values is not repeated. */
  #saveAt = 0
  #isWriting = false
  #isClosed = false

  constructor(host: OwnHost, record: ChainRecord) {
    const { kind, name, epoch, before, bornAt, keepMs, tip } = record
    super(host, host.calls.selfName, { kind, name, epoch, before, bornAt, keepMs, tip, parts: [], isLive: false })
    if (record.segments !== undefined) this.head = { ...this.head, segments: record.segments }
    if (record.clearedBelow !== undefined) this.head = { ...this.head, clearedBelow: Math.min(record.clearedBelow, tip.seq) }
    const values = (this.#values = new OwnValues(host, record))
    this.#parts = new OwnParts(host, record, {
      valueBytes: () => values.table.bytes,
      saveValues: () => this.#saveValues(),
      note: (work) => this.note(work, 'chain-not-written', 'a part was not sealed'),
    })
    this.audience = new Audience(host, this, () => (values.isLoaded ? values.table : undefined))
    if (!values.isLoaded)
      this.note(
        this.values().then(() => this.audience.keep()),
        'chain-not-written',
        'the values of keys were not read',
      )
  }

  /** The time after which a topic has nothing for any subscriber. Infinity while it has a retained value, or is about to be written. */
  get emptyAt(): number {
    const isInUse = this.#waiting !== undefined || this.#isWriting || this.now() - this.usedAt < PAUSE_MS
    return this.head.kind === 'topic' && !isInUse ? emptyAt(this.#values.age) : Infinity
  }

  /** Whether the chain is an ended stream or an empty topic, and its time to be kept is over. */
  get isSpent(): boolean {
    const { kind, isLive, waiting, keepMs } = this.head
    if (kind === 'stream') return !isLive && waiting === undefined && this.now() - this.tip.time > keepMs
    return this.now() > Math.max(this.emptyAt, removedAt(this.#values.age))
  }

  now(): number {
    return Math.max(this.tip.time, Math.floor(this.host.time.now()))
  }

  locate(where: () => Where): Promise<Place> {
    return this.find(where())
  }

  async load(number: number): Promise<Batch | Tip> {
    const { tip } = this
    return (await this.held(number)) ?? tip
  }

  /** See `OwnParts`. */
  async shareSealed(number: number): Promise<SharedPart | undefined> {
    const part = await this.#parts.shareSealed(number)
    return part && this.#signed(part)
  }

  /**
   * Resolves with the place of the first draft once all are written. `onPlaced` gets that place before anything is written.
   * Errors: no-space, quota-exceeded, overloaded, shutting-down.
   */
  async append(drafts: readonly Draft[], onPlaced?: (place: Place) => Promise<void>): Promise<Place> {
    if (this.#isClosed) throw fail('shutting-down', {})
    const waiting = (this.#waiting ??= {
      drafts: [],
      count: 0,
      bytes: 0,
      placing: [],
      written: this.#inTurn(() => this.#write().finally(() => (this.#isWriting = false))),
    })
    if (waiting.bytes > MAX_WAITING_BYTES)
      throw fail('overloaded', { reason: `${waiting.bytes} bytes of ${this.head.name} wait for the disk` })
    const before = waiting.count
    if (onPlaced !== undefined) waiting.placing.push(({ number, seq }) => onPlaced({ number, seq: seq + before }))
    for (const draft of drafts) {
      waiting.drafts.push(draft)
      waiting.count += draft.count
      waiting.bytes += draft.body.length
    }
    const { number, seq } = await waiting.written
    return { number, seq: seq + before }
  }

  /** See `OwnParts`. */
  sync(): Promise<void> {
    return this.#parts.sync()
  }

  /** The values of the keys. Errors: data-dir-unusable. */
  async values(): Promise<LastValues> {
    if (!this.#values.isLoaded) await this.#inTurn(() => this.#values.load(this))
    return this.#values.table
  }

  /** Clears the value of a key, or all values. Errors: no-space, data-dir-unusable. */
  clearNow(key: string | undefined): Promise<void> {
    return this.#clear(() => [clearOf(key, this.tip.seq, key === undefined ? undefined : this.#values.table.get(key)?.seq)])
  }

  /** Applies the clears that other nodes have carried. Those of an epoch that shares nothing with this one are left out. */
  async applyClears(epoch: string, clears: readonly Clear[]): Promise<void> {
    const { before } = this.head
    if (epoch === this.head.epoch) await this.#clear(() => clears)
    else if (epoch === before?.epoch) await this.#clear(() => carriedOver(clears, before.seq))
  }

  /** Tells all nodes of the chain as it is now. */
  announce(change: Partial<Pick<Head, 'parts' | 'isLive' | 'waiting' | 'isAwaited' | 'keepMs' | 'clearedBelow'>> = {}): void {
    if (this.#isClosed) return
    this.head = { ...this.head, ...change, tip: this.tip }
    this.#parts.record.keepMs = this.head.keepMs
    if (this.head.segments !== undefined) this.#parts.record.segments = this.head.segments
    this.#announcedAt = this.now()
    this.#wereAllCalled = true
    this.host.directory.announce(this.head)
  }

  /** Seals the open parts, which ends their swarms. Never rejects. */
  rest(): Promise<void> {
    return this.#inTurn(async () => {
      await this.#parts.close()
      this.announce({ parts: [] })
    })
  }

  /** Handles a node that has come, gone or changed its patterns. */
  nodeChanged(node: string): void {
    if (this.audience.changed(node) && !this.audience.isCalled) this.#tellTipSoon(false)
  }

  override sweep(passedMs: number): void {
    super.sweep(passedMs)
    if (this.head.kind === 'topic' && this.head.parts.length > 0 && this.now() > this.#busyUntil) void this.rest()
    const forgotten = this.#inTurn(async () => {
      if (!this.#values.isLoaded) return
      await this.#saveValues()
      await this.#parts.forgetOld()
    })
    this.note(forgotten, 'chain-not-cleaned', 'old parts were not removed')
  }

  /** Writes the waiting drafts, and takes no more. With `isRemoved` all batches are removed. */
  async close(isRemoved: boolean): Promise<void> {
    if (isRemoved) this.host.directory.withdraw(this.head)
    this.#isClosed = true
    await this.#inTurn(() => (isRemoved ? this.#parts.remove() : this.#parts.close())).finally(async () => {
      if (!isRemoved) await Promise.all([this.#saveValues(), this.audience.keep()])
      this.audience.close()
      this.window.clear()
    })
  }

  protected override get wholeFrom(): number {
    return Math.max(this.#parts.record.goneAt ?? 0, this.head.bornAt)
  }

  protected stored(number: number): Stored | undefined {
    return this.#parts.stored(number)
  }

  /** Batches of forgotten parts are gone, though some may still be in memory. */
  protected override held(number: number, aheadBytes?: number): Promise<Batch | undefined> {
    return super.held(this.stored(number)?.number ?? number, aheadBytes)
  }

  protected prove(batches: readonly Batch[], proofs: Proofs): void {
    proofs.signBatches(this, batches)
  }

  #signed(part: SharedPart): SharedPart {
    return this.host.proofs?.signPart(this, part) ?? part
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    return this.#queues.run('parts', work)
  }

  async #clear(clears: () => readonly Clear[]): Promise<void> {
    await this.#inTurn(async () => {
      if (this.#isClosed) throw fail('shutting-down', {})
      await this.#values.load(this)
      await this.#values.clear(clears())
      this.announce({ clearedBelow: this.#values.age.clearedBelow })
    })
    await this.audience.keep()
  }

  /** Never rejects: on a full disk old parts must go all the same, and the values are still in memory. */
  async #saveValues(): Promise<void> {
    if (!this.#values.isSaveDue || (this.now() < this.#saveAt && !this.#isClosed)) return
    const saving = this.#values.save()
    this.note(saving, 'chain-not-written', 'the values of keys were not saved')
    await saving.catch(() => (this.#saveAt = this.now() + SAVE_RETRY_MS))
  }

  async #write(): Promise<Tip> {
    this.#isWriting = true
    const wasBusy = this.head.parts.length > 0
    const gapMs = this.tip.time + BUSY_GAP_MS - this.now()
    if (wasBusy && gapMs > 0 && this.#waiting!.bytes < SMALL_BYTES) await sleep(gapMs)
    const { drafts, placing } = this.#waiting!
    this.#waiting = undefined
    const before = this.tip
    if (drafts.length === 0) return before
    if (!this.#values.isLoaded) await this.#values.load(this)
    const batches = this.#number(this.head.kind === 'topic' ? joinDrafts(drafts) : drafts)
    const isBusy = this.#makesBusy(batches) || wasBusy
    const roll = async (): Promise<void> => {
      const hasRolled = await this.#parts.roll(wasBusy)
      if (isBusy && (hasRolled || !wasBusy)) this.announce({ parts: (await this.#parts.shareOpen()).map((part) => this.#signed(part)) })
    }
    await roll()
    if (placing.length > 0) await Promise.all(placing.map((onPlaced) => onPlaced(before)))
    await this.#parts.append(batches).catch(async (error: unknown) => {
      // The open part was lost with a stuck thread, and nothing was written.
      if (!isPolycastError(error, 'content-not-found')) throw error
      await roll()
      await this.#parts.append(batches)
    })
    if (this.head.kind === 'topic')
      this.#values.take(
        batches,
        drafts.some(({ hasKeys }) => hasKeys),
      )
    this.grow(batches)
    this.audience.tell(batches, isBusy)
    this.#tellTipSoon(!isBusy && this.audience.isCalled)
    return before
  }

  #number(drafts: readonly Draft[]): Batch[] {
    const time = this.now()
    const at = Math.max(0, Math.floor(this.host.clock.now()))
    let { number, seq } = this.tip
    return drafts.map(({ isStart, count, ttlMs, body }) => {
      seq += count
      return { isStart, number: number++, firstSeq: seq - count, count, time, at, ttlMs, body }
    })
  }

  #makesBusy(batches: readonly Batch[]): boolean {
    if (this.head.kind === 'stream') return true
    const now = this.now()
    if (now - this.#second.begunAt >= 1000) this.#second = { begunAt: now, batches: 0, bytes: 0 }
    this.#second.batches += batches.length
    for (const { body } of batches) this.#second.bytes += body.length
    const isMuch = this.#second.batches > BUSY_BATCHES || this.#second.bytes > BUSY_BYTES || !this.audience.canTell(batches)
    if (!isMuch || this.audience.size === 0) return false
    this.#busyUntil = now + QUIET_MS
    return true
  }

  /** Announces the tip soon. A listener notices a lost batch by the next one, so only the head or a call can reveal a lost last batch. */
  #tellTipSoon(isCalled: boolean): void {
    this.#wereAllCalled &&= isCalled
    if (this.#isTipDue || this.#isClosed || this.head.tip.number === this.tip.number) return
    this.#isTipDue = true
    this.host.clock.schedule(PAUSE_MS, () => {
      this.#isTipDue = false
      if (this.#wereAllCalled && this.audience.hasToldAll) return
      if (this.now() - this.tip.time >= PAUSE_MS || this.now() - this.#announcedAt >= TIP_MS) this.announce()
      else this.#tellTipSoon(true)
    })
  }
}
