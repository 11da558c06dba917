/**
 * The copies of retained values that this node holds for other publishers: the last batch of a topic, and the values of its keys
 * (docs/specs/16-chains.md §11). They are on the disk. While a publisher is down, its holders renew each other.
 */
import type { Tip } from '../../../core/live/batch.ts'
import { clearedBelow, hits } from '../../../core/live/clears.ts'
import { fateOfCopy, SETTLE_MS } from '../../../core/live/holders.ts'
import { LastValues, VALUES_SHARE } from '../../../core/live/last-values.ts'
import { isExpired } from '../../../core/live/message-records.ts'
import { chainOf } from '../../../core/live/position.ts'
import { asPolycastError, fail, isPolycastError, type PolycastError } from '../../../system/errors.ts'
import { Queues } from '../../../system/queues.ts'
import type { ChainHost } from './chain.ts'
import type { Listed } from './chain-directory.ts'
import { batchesOfTexts, CHAIN_READ, type KeepParams, type Progress } from './chain-messages.ts'
import { fitsSeal, isUnused } from './signing/proofs.ts'
import { EXACT_MS, narrowed } from './publisher-time.ts'
import { Replicator } from './replicator.ts'
import type { ValueFiles } from './value-files.ts'
import { pullValues } from './value-pages.ts'

/** A copy as the disk has it, beside its values. */
interface Saved extends Listed {
  readonly tip: Tip
  readonly batches: readonly string[]
  readonly proofs?: Progress['proofs']
  /** The publisher's steady time minus this node's. */
  readonly offsetMs: number
  /** Whether the publisher's gossip state has named the chain, and since when it has not. */
  wasStated: boolean
  orphanedAt?: number
}

export type HeldFiles = ValueFiles<Saved>

interface Copy {
  saved: Saved
  values: LastValues
  /** Set while the publisher is down. */
  replicator?: Replicator
  isAnnounced: boolean
  isWithdrawn: boolean
  isUnsaved: boolean
  /** The error of the last write, if that has failed. No offer is confirmed while it is set. */
  failure?: PolycastError
  /**
   * `statedAt` is when the publisher's state last named the chain, and `unstatedAt` is when it last did not. The file is not written again
   * before `saveAt`.
   */
  statedAt: number
  unstatedAt: number
  saveAt: number
}

/** A large table is written less often, so that it takes no more of the disk's time than this. */
const SAVED_BYTES_PER_MS = 256
const SMALL_TABLE_BYTES = 256 * 1024
/** An offer is answered after this time, even if its values are still coming. */
const ANSWER_MS = 2000
const TIMEOUT_MS = 3000
/** An offer is taken to be on its way for at most this long. */
const MAX_OFFER_WAY_MS = 60_000
/** The heads of this many chains fit into a node's state beside its own. At this limit, a copy that has long been an orphan goes. */
const MAX_ANNOUNCED = 500
/** The shortest interval between warnings of refused copies. A publisher without other holders repeats its offer each second. */
const WARN_MS = 600_000
/** Without a new offer, a failed write is repeated after this time. */
const SAVE_RETRY_MS = 60_000

export class HeldCopies {
  readonly #host: ChainHost
  readonly #files: HeldFiles
  /** The copies, keyed by `chainOf`, so that a new epoch replaces the one before. */
  readonly #copies: Map<string, Copy> = new Map()
  readonly #queues = new Queues()
  /** The chains for which an offer is being taken. */
  readonly #taking: Map<string, Promise<void>> = new Map()
  #announced = 0
  #warnAt = 0
  #isClosed = false

  constructor(host: ChainHost, files: HeldFiles) {
    this.#host = host
    this.#files = files
    host.directory.heads.add(({ publisher, head, isGone }) => {
      const copy = this.#find(head.epoch)
      // A chain also leaves the list when the cluster forgets its publisher. Its values stay then.
      if (copy !== undefined) copy.isWithdrawn = isGone && host.directory.isUp(publisher)
    })
    host.directory.nodes.add((node) => {
      for (const copy of this.#copies.values())
        if (node === copy.saved.publisher) this.#lookAtPublisher(copy)
        else copy.replicator?.changed(node)
    })
  }

  get size(): number {
    return this.#copies.size
  }

  /** Reads the copies of an earlier run. Errors: data-dir-unusable. */
  async load(): Promise<void> {
    for (const name of await this.#files.open()) {
      const values = new LastValues()
      const saved = await this.#files.load(name, values)
      // If the data directory was copied from another node, it may hold copies of this node's own chains. They are removed.
      if (saved === undefined || saved.publisher === this.#host.calls.selfName) await this.#files.remove(name)
      else this.#begin(saved, values)
    }
  }

  /** The copy of a chain. `now` is the publisher's time. */
  get(epoch: string): (Listed & Progress & { readonly values: LastValues }) | undefined {
    const copy = this.#find(epoch)
    return copy && { ...this.#offerOf(copy), values: copy.values }
  }

  /**
   * Takes an offer from the node `from`. False if the copy is not complete yet.
   * Errors: quota-exceeded, no-space, data-dir-unusable, and those of a call.
   */
  async take(offer: KeepParams, from: string): Promise<boolean> {
    const chain = chainOf(offer.head.epoch)
    const offsetMs = offer.now - this.#host.time.now()
    const { promise: late, cancel } = this.#after(ANSWER_MS)
    try {
      const earlier = this.#taking.get(chain)
      // Wait for an earlier offer of the same chain. Its failure is ignored here, because its own sender has got it.
      if (earlier !== undefined && !(await Promise.race([Promise.allSettled([earlier]), late]))) return false
      const taking = this.#queues.run(chain, () => this.#take(offer, offsetMs, from)).finally(() => this.#taking.delete(chain))
      void taking.catch((error: unknown) => this.#warn(offer, asPolycastError(error)))
      this.#taking.set(chain, taking)
      return await Promise.race([taking.then(() => true), late])
    } finally {
      cancel()
    }
  }

  /** Called periodically. */
  sweep(): void {
    for (const copy of this.#copies.values()) {
      this.#decide(copy)
      const dueAt = copy.saveAt + (copy.failure === undefined ? 0 : SAVE_RETRY_MS)
      if (copy.isUnsaved && this.#host.time.now() >= dueAt) void this.#note(copy, this.#save(copy))
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const copy of this.#copies.values()) {
      copy.replicator?.close()
      if (copy.isUnsaved) void this.#note(copy, this.#save(copy))
    }
    await this.#files.ended()
  }

  async #take(offer: KeepParams, roughMs: number, from: string): Promise<void> {
    const { publisher, head, tip, batches, proofs, values: state } = offer
    const known = this.#find(head.epoch)
    const isOlder = known !== undefined && (tip.number < known.saved.tip.number || state.generation < known.values.generation)
    // A copy without proofs may have been planted at an agent of 0.6.0, so it does not keep a signed one out.
    if (isOlder && (proofs === undefined || known.saved.proofs !== undefined)) return
    const offsetMs = await this.#offsetOf(offer, roughMs, from, known)
    let values = known?.values ?? new LastValues()
    try {
      await this.#reserve(offer)
      const hasChanged = state.upTo > values.upTo || state.generation !== values.generation
      // The publisher may have joined again with a new key. Readers would then refuse the earlier seal, although it fits the values.
      const needsSeal = proofs !== undefined && !isUnused(values) && (from === publisher || !fitsSeal(values))
      if (hasChanged || needsSeal) values = (await pullValues(this.#host, from, offer, known?.values, true))?.table ?? values
    } catch (error) {
      // When the quota refuses an offer, the earlier copy is dropped too, because it would hand out values that have been replaced or
      // cleared. The publisher turns to the next node.
      const earlier = this.#copies.get(chainOf(head.epoch))
      if (earlier !== undefined && isPolycastError(error, 'quota-exceeded')) this.#end(earlier)
      if (!this.#copies.has(chainOf(head.epoch))) await this.#files.remove(head.epoch)
      throw error
    }
    if (this.#isClosed) return
    // The publisher drops expired values when its table is full, and only a seal reports that. So this node drops them as well.
    const mostBytes = values.upTo === state.upTo ? offer.valueBytes : VALUES_SHARE * this.#host.keepBytes
    if (values.seal === undefined && values.bytes > mostBytes) values.dropExpired(offer.now)
    const wasStated = known?.saved.wasStated === true || this.#host.directory.isStated({ publisher, head })
    const saved = {
      publisher,
      head: { ...head, tip, parts: [] },
      tip,
      batches,
      proofs,
      offsetMs,
      wasStated,
      orphanedAt: known?.saved.orphanedAt,
    }
    const isCleared = known !== undefined && values.generation !== known.values.generation
    const copy = Object.assign(this.#find(head.epoch) ?? this.#begin(saved, values), { saved, values, isUnsaved: true })
    copy.replicator?.poke()
    if (isCleared || this.#host.time.now() >= copy.saveAt) await this.#save(copy)
    if (copy.failure !== undefined) throw copy.failure
  }

  /** The time in an offer is too early by its time on the way. Readers would take the values for younger than they are. */
  async #offsetOf({ head }: KeepParams, offsetMs: number, from: string, known: Copy | undefined): Promise<number> {
    // Steady times begin at the wall clocks, so they mostly agree.
    const expectedMs = known?.saved.offsetMs ?? 0
    if (Math.abs(expectedMs - offsetMs) <= EXACT_MS) return offsetMs
    const measured = await narrowed(this.#host, from, head.epoch, { offsetMs, slackMs: MAX_OFFER_WAY_MS })
    // On a full line the second answer is late too, or never comes.
    const isPossible = expectedMs >= measured.offsetMs && expectedMs <= measured.offsetMs + measured.slackMs
    return isPossible ? expectedMs : measured.offsetMs
  }

  /** Makes room for a copy, within this node's limit for one topic and within its quota. Errors: quota-exceeded. */
  async #reserve({ head, batches, valueBytes }: KeepParams): Promise<void> {
    const quota = VALUES_SHARE * this.#host.keepBytes
    if (valueBytes > quota) throw fail('quota-exceeded', { needed: valueBytes, quota, free: quota, variant: 'live-quota' })
    const bytes = batches.reduce((sum, batch) => sum + batch.length, JSON.stringify(head).length + valueBytes)
    await this.#files.reserve(head.epoch, bytes)
  }

  /** Logs an offer that has failed for a cause on this node. */
  #warn({ publisher, head, valueBytes }: KeepParams, { code, message: reason }: PolycastError): void {
    const { log, time } = this.#host
    if (time.now() < this.#warnAt || !['quota-exceeded', 'no-space', 'data-dir-unusable'].includes(code)) return
    this.#warnAt = time.now() + WARN_MS
    log.warn(
      { logCode: 'values-not-held', topic: head.name, publisher, valueBytes, code, reason },
      'a copy of retained values was not stored',
    )
  }

  #begin(saved: Saved, values: LastValues): Copy {
    const chain = chainOf(saved.head.epoch)
    const before = this.#copies.get(chain)
    if (before !== undefined) this.#end(before)
    const now = this.#host.time.now()
    const copy = { saved, values, isAnnounced: false, isWithdrawn: false, isUnsaved: false, statedAt: now, unstatedAt: now, saveAt: 0 }
    this.#copies.set(chain, copy)
    return copy
  }

  #decide(copy: Copy): void {
    const { directory, calls, time } = this.#host
    const { saved } = copy
    const now = time.now()
    const isStated = directory.isStated(saved)
    copy[isStated ? 'statedAt' : 'unstatedAt'] = now
    if (isStated && (!saved.wasStated || saved.orphanedAt !== undefined)) {
      Object.assign(saved, { wasStated: true, orphanedAt: undefined })
      copy.isUnsaved = true
    }
    // This node keeps announcing the chain for a while after its publisher does so again. Other nodes may get the publisher's state later,
    // and must not see the chain disappear meanwhile.
    if (now - copy.unstatedAt > SETTLE_MS) this.#announce(copy, false)
    const fate = fateOfCopy({
      isPublisherUp: directory.isUp(saved.publisher),
      isStateKnown: calls.agentVersion(saved.publisher) !== undefined,
      isStated,
      wasStated: saved.wasStated,
      isWithdrawn: copy.isWithdrawn,
      unstatedMs: now - copy.statedAt,
      orphanedMs: now - (saved.orphanedAt ?? now),
      mayGo: () => this.#mayGo(copy),
    })
    if (fate === 'announce') this.#announce(copy, true)
    if (fate === 'verify') void this.#verify(copy)
    if (fate === 'drop') directory.doubt(saved)
    // A holder that announces the chain keeps its copy even when it is relieved, or the chain would disappear from the list.
    if (fate === 'drop' || (!copy.isAnnounced && copy.replicator?.isRelieved === true)) this.#drop(copy)
    else this.#lookAtPublisher(copy)
  }

  /** Whether an old copy of a forgotten publisher has no value left, or must make room. The latter is a loss, and is logged. */
  #mayGo(copy: Copy): boolean {
    const { publisher, head, tip, batches, now } = this.#offerOf(copy)
    const clears = this.#host.directory.clears(head)
    const last = batchesOfTexts(batches).at(-1)
    const isLastGone = last === undefined || isExpired(last, now) || Math.max(head.clearedBelow ?? 0, clearedBelow(clears)) >= tip.seq
    if (isLastGone && copy.values.all().every((value) => isExpired(value, now) || clears.some((clear) => hits(clear, value)))) return true
    if (!copy.isAnnounced || this.#announced < MAX_ANNOUNCED) return false
    const fields = { logCode: 'values-dropped', topic: head.name, publisher, keys: copy.values.size } as const
    this.#host.log.warn(fields, 'this node holds too many topics of forgotten publishers; the values of an old one are dropped')
    return true
  }

  /** While the publisher is down, this node takes over replicating the copy to other holders. It stops when the publisher is back. */
  #lookAtPublisher(copy: Copy): void {
    const { publisher, head } = copy.saved
    const { directory } = this.#host
    const isNeeded = !this.#isClosed && !directory.isUp(publisher) && (copy.isAnnounced || directory.isStated(copy.saved))
    if (isNeeded === (copy.replicator !== undefined)) return
    copy.replicator?.close()
    const version = (): string => `${copy.saved.tip.number} ${copy.values.generation}`
    const source = { publisher, name: head.name, version, offer: () => Promise.resolve(this.#offerOf(copy)) }
    copy.replicator = isNeeded ? new Replicator(this.#host, source) : undefined
    copy.replicator?.poke()
  }

  #announce(copy: Copy, isAnnounced: boolean): void {
    if (copy.isAnnounced === isAnnounced || (isAnnounced && this.#announced >= MAX_ANNOUNCED)) return
    copy.isAnnounced = isAnnounced
    this.#announced += isAnnounced ? 1 : -1
    this.#host.directory.vouch(copy.saved, isAnnounced)
    if (!isAnnounced || copy.saved.orphanedAt !== undefined) return
    copy.saved.orphanedAt = this.#host.time.now()
    copy.isUnsaved = true
  }

  async #verify(copy: Copy): Promise<void> {
    const { calls, directory, time } = this.#host
    const { saved } = copy
    copy.statedAt = time.now()
    const params = { epoch: saved.head.epoch, where: { number: saved.tip.number, count: 0 } }
    // Without an answer the publisher is asked again later.
    const answer = await calls.call({ name: saved.publisher }, CHAIN_READ, params, { timeoutMs: TIMEOUT_MS }).catch(() => undefined)
    if (answer !== null || this.#isClosed || this.#find(saved.head.epoch) !== copy) return
    directory.doubt(saved)
    this.#drop(copy)
  }

  #drop(copy: Copy): void {
    this.#end(copy)
    void this.#note(copy, this.#files.remove(copy.saved.head.epoch))
  }

  #end(copy: Copy): void {
    this.#announce(copy, false)
    copy.replicator?.close()
    copy.isUnsaved = false
    this.#copies.delete(chainOf(copy.saved.head.epoch))
  }

  async #save(copy: Copy): Promise<void> {
    const { time } = this.#host
    copy.isUnsaved = false
    copy.saveAt = time.now() + Math.max(0, copy.values.bytes - SMALL_TABLE_BYTES) / SAVED_BYTES_PER_MS
    try {
      await this.#files.save(copy.saved.head.epoch, copy.saved, copy.values)
      copy.failure = undefined
    } catch (error) {
      Object.assign(copy, { isUnsaved: true, failure: asPolycastError(error) })
      throw error
    }
  }

  #offerOf({ saved: { publisher, head, tip, batches, proofs, offsetMs }, values }: Copy): KeepParams {
    const now = Math.max(tip.time, this.#host.time.now() + offsetMs)
    return { publisher, head, tip, batches, proofs, now, values: values.state, valueBytes: values.bytes }
  }

  #find(epoch: string): Copy | undefined {
    const copy = this.#copies.get(chainOf(epoch))
    return copy?.saved.head.epoch === epoch ? copy : undefined
  }

  #after(ms: number): { promise: Promise<false>; cancel: () => void } {
    let cancel = (): void => undefined
    const promise = new Promise<false>((resolve) => (cancel = this.#host.clock.schedule(ms, () => resolve(false))))
    return { promise, cancel }
  }

  #note({ saved: { publisher, head } }: Copy, work: Promise<void>): Promise<void> {
    return work.catch((error: unknown) => {
      const { code, message: reason } = asPolycastError(error)
      this.#host.log.warn(
        { logCode: 'chain-not-written', topic: head.name, publisher, code, reason },
        'a copy of retained values was not written or removed',
      )
    })
  }
}
