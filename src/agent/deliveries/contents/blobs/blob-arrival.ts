/**
 * One blob on its way to this node, shared by all local readers that need it.
 *
 * If a provider fails, the blob continues in another content. That is safe because a digest has the same bytes in every content. A reader
 * goes on at the offset where the last content stopped, and bytes that are already on this disk are reused.
 */
import { setMaxListeners } from 'node:events'
import { isFault } from '../../../../core/delivery/fault.ts'
import { onAbort, whenAborted } from '../../../../system/waiting.ts'
import { asPolycastError, deserialiseError, fail, isPolycastError } from '../../../../system/errors.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { orCancelled } from '../content-fetcher.ts'
import { ProviderFollower } from '../provider-follower.ts'
import type { ChangeWaiters } from './change-waiters.ts'
import { discard, keepAsBase, keepWhole, removeParts } from './blob-cleanup.ts'
import type { BlobCalls } from './blob-calls.ts'
import { toldFailure } from './blob-discretion.ts'
import { LockedOut, notShown, type BlobLocks } from './blob-locks.ts'
import type { AskParams, AskResult, BlobOffer } from './blob-messages.ts'
import { BlobPriority } from './blob-priority.ts'
import { KnownElsewhere } from './blob-readings.ts'
import type { BlobReading, BlobReadings, ReadOrder, SourcedOrder } from './blob-readings.ts'
import type { BlobRegister } from './blob-register.ts'
import type { ArrivingBlob, BlobOrder } from './blob-supply.ts'
import type { KnownContents } from '../known-contents.ts'
import type { BlobBytes, BlobHold } from './opened-blob.ts'
import type { ContentPublisher, Sealed } from '../content-publisher.ts'
import { Rebuilding, type RebuildingParts, type WantedBlob } from './differences/rebuilding.ts'
import { isOfTheSource } from './resuming-blob.ts'
import type { TransferResult, Transfers } from '../transfers.ts'

export interface ArrivalParts extends Pick<Node, 'dataPlane' | 'calls' | 'clock' | 'log' | 'joined' | 'closing' | 'defaultPriority'> {
  readonly waiters: ChangeWaiters
  readonly blobCalls: BlobCalls
  readonly register: BlobRegister
  /** Undefined outside of secured clusters. */
  readonly locks: BlobLocks | undefined
  readonly known: KnownContents
  readonly publisher: ContentPublisher
  readonly readings: BlobReadings
  readonly transfers: Transfers
  readonly rebuilding: RebuildingParts
  /** Called when this node reads a blob from the registry for the cluster and may have older builds of it. */
  readonly reads: (digest: string, older: readonly string[]) => void
}

/** The content that carries the blob at the moment. */
interface Carrier {
  readonly id: string
  readonly from: ArrivingBlob['from']
  /** All bytes of a short blob that this node has read. Readers get them while the store still writes them. */
  readonly bytes: Uint8Array | undefined
  /** Aborts when another content takes over. */
  readonly replaced: AbortSignal
}

type Report = Pick<AskParams, 'lost' | 'failed' | 'instead'>

/** A member's offer, a running reading of this node, or the order by which a reading is to begin. */
type Way = BlobOffer | { readonly state: 'read'; readonly running: BlobReading } | ({ readonly state: 'begin' } & ReadOrder)

/** How often this node tries a provider that it cannot reach although the coordinators can. After that it reads the registry itself. */
const MAX_LOST = 3
/** How many of this node's readings may break off before their source is given up. */
const MAX_BROKEN = 3

export class BlobArrival implements BlobBytes {
  readonly digest: string
  /** Resolves when the blob is whole here; rejects when the arrival fails. */
  readonly whole: Promise<Sealed>
  totalBytes: number | undefined
  isWhole = false
  isVerified = false
  receivedBytes: number | undefined
  readonly #parts: ArrivalParts
  readonly #ended = new AbortController()
  readonly #orders = new Set<BlobOrder>()
  /** The orders whose registry has not failed. */
  readonly #sources = new Set<SourcedOrder>()
  /** Release the transfers and readings that bring the blob. Called when a new transfer takes over, and at the end. */
  readonly #holds: (() => void)[] = []
  /** Releases the hold that keeps the content in the store while it has readers. */
  #letGo: () => void = () => undefined
  #carrier: Carrier | undefined
  /** Aborts when the next carrier comes. */
  #replaced = new AbortController()
  readonly #older = new Set<string>()
  #rebuilding: Rebuilding | undefined
  #onRebuild: WantedBlob['onOutcome'] = () => undefined
  readonly #follower: ProviderFollower
  readonly #priority: BlobPriority
  /** The report that is sent to the coordinator with the next question. */
  #report: Report = {}
  #users = 0
  #handedBytes = 0
  /** The reason why this node could not read the blob from a registry. */
  #sourceError: PolycastError | undefined
  /** The readings that have broken off. */
  readonly #broken: PolycastError[] = []
  #reading: BlobReading | undefined
  /** The swarm that was lost last, and how many times in a row. */
  #lost = { swarmId: '', times: 0 }
  /** Other members have the blob, but this node cannot use their ticket. */
  #isLockedOut = false
  /** Aborts a question to the coordinator that was asked before any order named a registry. */
  #asking = new AbortController()
  #settle: (sealed: Sealed) => void = () => undefined

  constructor(parts: ArrivalParts, digest: string) {
    this.#parts = parts
    this.digest = digest
    this.#follower = new ProviderFollower(parts)
    this.#priority = new BlobPriority(parts)
    setMaxListeners(0, this.#ended.signal)
    const unlisten = onAbort(parts.closing, () => this.#ended.abort())
    const settled = new Promise<Sealed>((resolve) => (this.#settle = resolve))
    // An abandoned transfer may still succeed, if its peers have the rest.
    this.whole = Promise.race([settled, this.#bring()]).finally(() => {
      unlisten()
      this.#close()
    })
    this.whole.then(
      () => removeParts(parts, digest),
      // Readers get the error from their own calls.
      (error: unknown) => (isPolycastError(error, 'digest-mismatch') ? discard(parts, digest, this.#carrier?.id) : undefined),
    )
  }

  /** Adds a reader. It counts until the returned object is released. */
  use(order: BlobOrder): BlobHold {
    const { size, older = [] } = order
    const source = hasSource(order) ? order : undefined
    this.#users++
    this.#priority.update(this.#orders.add(order))
    for (const digest of older) this.#older.add(digest)
    this.#onRebuild = order.onRebuild ?? this.#onRebuild
    this.totalBytes ??= size
    if (source !== undefined) {
      if (this.#sources.size === 0) this.#asking.abort()
      this.#sources.add(source)
    }
    const release = (): void => {
      this.#orders.delete(order)
      this.#priority.update(this.#orders)
      if (source !== undefined) this.#sources.delete(source)
      // A client may get all bytes and leave while the disk still syncs. The blob must still be recorded, as a base for its next build.
      const isAboutToEnd = !this.isOver && this.#handedBytes >= (this.totalBytes ?? Infinity)
      if (--this.#users === 0 && !isAboutToEnd) this.#close()
    }
    return { bytes: this, release }
  }

  /** The id of the current carrier, or of the last one once the arrival has ended. */
  get contentId(): string {
    return this.#carrier?.id ?? ''
  }

  /** Where the bytes come from. This stays `difference` after a rebuild has ended, because a client is often slower than the rebuild. */
  get from(): ArrivingBlob['from'] {
    const from = this.#carrier?.from ?? 'peers'
    return from === 'peers' && (this.#rebuilding?.isRunning === true || this.#rebuilding?.isDone === true) ? 'difference' : from
  }

  /** Whether the arrival has ended: the blob is whole, has failed, or has no reader left. */
  get isOver(): boolean {
    return this.#ended.signal.aborted
  }

  async begun(signal: AbortSignal): Promise<void> {
    await this.#nextCarrier(signal)
  }

  /** Reads bytes at an offset from the current carrier; fewer at the end of the blob. Errors: those of the arrival, cancelled. */
  async piece(offset: number, length: number, signal: AbortSignal): Promise<Uint8Array> {
    let carrier: Carrier | undefined
    for (;;) {
      carrier = await this.#nextCarrier(signal, carrier)
      try {
        const bytes =
          carrier.bytes?.slice(offset, offset + length) ??
          (await this.#parts.dataPlane.read(carrier.id, offset, length, AbortSignal.any([signal, carrier.replaced])))
        this.#handedBytes += bytes.length
        return bytes
      } catch (error) {
        if (signal.aborted) throw cancelled()
        this.#parts.log.debug(
          { digest: this.digest, content: carrier.id, offset, reason: asPolycastError(error).message },
          'continuing a blob in another content',
        )
      }
    }
  }

  /** The current carrier. Waits for the first one, or for the one after `last`. Errors: those of the arrival, cancelled. */
  async #nextCarrier(signal: AbortSignal, last?: Carrier): Promise<Carrier> {
    for (;;) {
      if (signal.aborted) throw cancelled()
      if (this.#carrier !== undefined && this.#carrier !== last) return this.#carrier
      if (this.#ended.signal.aborted) {
        await this.whole
        throw fail('content-incomplete', { id: this.digest, have: 'some', total: 'its bytes' })
      }
      await whenAborted(AbortSignal.any([signal, this.#replaced.signal, this.#ended.signal]))
    }
  }

  async #bring(): Promise<Sealed> {
    const { readings, joined } = this.#parts
    // The caller that started the arrival adds its order during this wait.
    await orCancelled(joined, this.#ended.signal)
    return this.#follower.follow(this.#ended.signal, {
      find: () => this.#findWay(),
      take: (way, signal) =>
        way.state === 'come' ? this.#fetch(way, signal) : this.#follow(way.state === 'read' ? way.running : readings.begin(way)),
      noteFailure: (error, way) => {
        this.#report = this.#reportOf(error, way)
        this.#parts.log.debug({ digest: this.digest, reason: String(error) }, 'the transfer of a blob failed; trying another way')
      },
    })
  }

  async #findWay(): Promise<Way> {
    for (;;) {
      const source = [...this.#sources].at(-1)
      const running = this.#parts.readings.find(this.digest)
      if (this.#isLockedOut && source === undefined) throw this.#sourceError ?? notShown(this.digest)
      if (running !== undefined) return { state: 'read', running }
      const isAlone = (this.#isLockedOut || this.#lost.times >= MAX_LOST) && source !== undefined
      const answer: AskResult = isAlone ? { state: 'read' } : await this.#ask(source !== undefined)
      if (answer.state === 'come') return answer
      if (answer.state === 'read')
        return { state: 'begin', by: source!, size: this.totalBytes, gone: answer.gone, broken: this.#broken.at(-1), isAlone }
      if (answer.state === 'none') throw this.#sourceError ?? (answer.error ? deserialiseError(answer.error) : notFound(this.digest))
      // The coordinator has heard the other fields, so they are not repeated.
      this.#report = this.#report.lost === undefined ? {} : { lost: this.#report.lost }
    }
  }

  async #ask(mayRead: boolean): Promise<AskResult> {
    const { signal } = this.#ended
    this.#asking = new AbortController()
    // The coordinator now knows of the failure, and may choose this node again.
    this.#parts.readings.forgetFailure(this.digest)
    const asking = mayRead ? signal : AbortSignal.any([signal, this.#asking.signal])
    try {
      const answer = await this.#parts.blobCalls.ask({ digest: this.digest, mayRead, ...this.#report }, asking)
      // A reader with a registry may have joined while the answer was on its way.
      return answer.state === 'none' && !mayRead && this.#sources.size > 0 ? { state: 'wait' } : answer
    } catch (error) {
      if (signal.aborted || !asking.aborted) throw error
      return { state: 'wait' }
    }
  }

  /** Fetches the blob from other nodes. */
  async #fetch(offer: BlobOffer, signal: AbortSignal): Promise<Sealed> {
    const { ticket: told, giver, contentId, totalBytes } = offer
    const { blobCalls, register, locks, transfers } = this.#parts
    const { ticket, key } = (await locks?.unlock(told, this.#orders, signal)) ?? { ticket: told }
    this.totalBytes ??= totalBytes
    const isWhole = (this.isVerified = contentId !== undefined)
    const begunAt = this.#parts.clock.now()
    const rebuilding = this.#rebuild({ provider: giver, isWhole }, signal)
    await rebuilding?.begun
    const isVersion = [...this.#orders].some(({ version }) => version !== undefined)
    // Nothing is awaited between the claim and the join: another blob could claim the same content.
    const here = await locks?.claim(this.digest, { ticket, key }, signal, isVersion)
    // The arrival may have ended during these waits, and nobody would release a hold that is taken now.
    signal.throwIfAborted()
    if (here !== undefined) {
      this.#comeBy(here.contentId, 'disk')
      return this.#sealed(here)
    }
    const endPriority = this.#priority.applyTo(ticket.swarmId)
    const hold = this.#follower.hold((listener) => {
      const joined = transfers.join(ticket, listener, { isForImages: true })
      this.#comeBy(ticket.swarmId, 'peers')
      return joined
    }, signal)
    const former = this.#holds.splice(0)
    this.#holds.push(() => hold.release(), endPriority)
    register.notePart(this.digest, ticket.swarmId)
    for (const release of former) release()
    void rebuilding?.run(ticket.swarmId, this.#priority)
    const done = hold.done.then((result) => {
      // A blob that is still being read comes at the registry's pace, which says nothing about the links between nodes.
      if (isWhole) this.#notePace(result, this.#parts.clock.now() - begunAt)
      this.receivedBytes = result.receivedBytes + (rebuilding?.receivedBytes ?? 0)
      locks?.sealed(ticket.swarmId, result.contentId)
      return this.#sealed(result)
    })
    done.then(this.#settle, () => undefined) // The race below reports the error.
    // While a rebuild runs, no bytes are expected from the provider. Switching to another provider would not help the rebuild.
    const isExpected = (): boolean => !isWhole && this.#rebuilding?.isRunning !== true
    const lost = this.#follower.untilLost({ ...blobCalls.providerOf(this.digest, offer), isExpected }, signal)
    return orCancelled(Promise.race([done, lost.then(() => Promise.reject(notFound(this.digest)))]), signal)
  }

  /** Starts a rebuild from an older build, unless fetching the plain bytes is expected to be faster. */
  #rebuild(from: Pick<WantedBlob, 'provider' | 'isWhole'>, signal: AbortSignal): Rebuilding | undefined {
    const { rebuilding } = this.#parts
    const older = [...this.#older]
    this.#rebuilding = undefined
    if (older.length === 0) return undefined
    const { digest, totalBytes } = this
    if (from.isWhole && !rebuilding.paces.isRebuildingQuicker(digest, older)) {
      this.#onRebuild('slower')
      return undefined
    }
    const isPreload = [...this.#orders].every(({ preload }) => preload !== undefined)
    const wanted = { digest, totalBytes, older, ...from, isPreload, onOutcome: this.#onRebuild }
    return (this.#rebuilding = new Rebuilding(rebuilding, wanted, signal))
  }

  #notePace({ totalBytes, receivedBytes, reusedBytes }: TransferResult, ms: number): void {
    const { paces } = this.#parts.rebuilding
    if (this.#rebuilding?.hasBegun !== true) paces.notePlain(receivedBytes, ms)
    else if (reusedBytes > receivedBytes) paces.noteRebuilt(this.digest, totalBytes, ms)
  }

  /** Follows this node's reading of the registry, which serves the whole cluster. */
  async #follow(reading: BlobReading): Promise<Sealed> {
    const { publisher } = this.#parts
    const { signal } = this.#ended
    this.isVerified = false
    this.#reading = reading
    void reading.verified.then(({ contentId, bytes }) => {
      if (!signal.aborted) this.#comeBy(contentId, 'registry', bytes)
    })
    const { ticket } = await orCancelled(reading.begun, signal)
    if (reading.isStoring) return this.#sealed(await orCancelled(reading.sealed, signal))
    // The earlier holds stay until the blob is whole, because other nodes may still give parts of the previous content.
    this.#holds.push(publisher.want(ticket.swarmId), this.#priority.applyTo(ticket.swarmId))
    this.totalBytes ??= reading.totalBytes
    this.#comeBy(ticket.swarmId, 'registry')
    if (this.#older.size > 0) this.#parts.reads(this.digest, [...this.#older])
    return this.#sealed(await orCancelled(reading.sealed, signal))
  }

  #comeBy(id: string, from: Carrier['from'], bytes?: Uint8Array): void {
    const before = this.#replaced
    this.#replaced = new AbortController()
    this.#carrier = { id, from, bytes, replaced: this.#replaced.signal }
    this.totalBytes ??= bytes?.length
    const letGo = this.#letGo
    this.#letGo = this.#parts.dataPlane.beginDelivery(id, 0)
    letGo()
    before.abort()
  }

  async #sealed({ contentId, totalBytes }: Sealed): Promise<Sealed> {
    await keepWhole(this.#parts, this.digest, contentId)
    if (this.#older.size > 0) void keepAsBase(this.#parts, contentId, this.#older)
    this.isWhole = true
    this.totalBytes = totalBytes
    return { contentId, totalBytes }
  }

  /** Turns a failure into a report for the coordinator. Throws if no other way can help. */
  #reportOf(error: unknown, way: Way): Report {
    if (error instanceof KnownElsewhere) return { instead: error.location }
    if (error instanceof LockedOut) {
      // A registry that refused the key would refuse the blob too.
      if (error.cause !== undefined) throw asPolycastError(error.cause)
      this.#isLockedOut = true
      return {}
    }
    const failed = asPolycastError(error)
    if (isFault(failed, 'disk') || failed.code === 'digest-mismatch') throw failed
    if (way.state === 'read') return {}
    if (way.state === 'come') {
      const { swarmId } = way.ticket
      this.#lost = { swarmId, times: this.#lost.swarmId === swarmId ? this.#lost.times + 1 : 1 }
      return { lost: { swarmId, giver: way.giver } }
    }
    if (failed.code.startsWith('source-')) {
      this.#sourceError = failed
      const hasBrokenOff = this.#reading?.ticket !== undefined && !isOfTheSource(failed)
      // Another node, or another order on this node, may still reach the registry or be let in.
      if (!hasBrokenOff || this.#broken.push(failed) > MAX_BROKEN) this.#sources.delete(way.by)
    }
    return { failed: toldFailure(failed, this.#parts.locks) }
  }

  /** Releases the transfers and readings. Releases the content too, once it has no reader. */
  #close(): void {
    this.#ended.abort()
    for (const release of this.#holds.splice(0)) release()
    if (this.#users > 0) return
    this.#letGo()
    this.#letGo = () => undefined
  }
}

function hasSource(order: BlobOrder): order is SourcedOrder {
  return order.source !== undefined
}

function notFound(digest: string): PolycastError {
  return fail('content-not-found', { id: digest, where: 'on any live member' })
}

function cancelled(): PolycastError {
  return fail('cancelled', { reason: 'nobody here needs the blob any more' })
}
