/**
 * The entry point for blobs by digest. It wires the other blob modules together (docs/specs/03-deliveries.md §10).
 *
 * The coordinator of a digest (blob-coordinator.ts) chooses one node of the cluster to read the registry (blob-readings.ts). All other
 * nodes that need the blob fetch it from that node while it arrives (blob-arrival.ts).
 */
import { limitFor } from '../../../../core/lib/priority.ts'
import type { DataPlane } from '../../../transfer/data-plane/data-plane.ts'
import { fail } from '../../../../system/errors.ts'
import { ChangeWaiters } from './change-waiters.ts'
import { BlobArrival } from './blob-arrival.ts'
import type { ArrivalParts } from './blob-arrival.ts'
import { BlobCalls } from './blob-calls.ts'
import { BlobCoordinator } from './blob-coordinator.ts'
import { BlobDifferences, type BlobHere } from './differences/blob-differences.ts'
import { BlobDiscretion, toldFailure, type StatusCaller } from './blob-discretion.ts'
import { BlobLocks } from './blob-locks.ts'
import { BLOB_DIFFERENCE, BLOB_STANDING, joinOlder } from './blob-messages.ts'
import type { BlobStatus, StatusParams } from './blob-messages.ts'
import { BlobPaces } from './differences/blob-paces.ts'
import { priorityOf } from './blob-priority.ts'
import { BlobReadings } from './blob-readings.ts'
import type { BlobRegister } from './blob-register.ts'
import type { ArrivingBlob, BlobOrder, BlobSupply, LocalBlob } from './blob-supply.ts'
import { parseDigest } from '../digest.ts'
import type { DifferenceThreads } from '../../../transfer/differences/difference-threads.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { onAbort, pause, within } from '../../../../system/waiting.ts'
import type { KnownContents } from '../known-contents.ts'
import { OpenedBlob } from './opened-blob.ts'
import type { BlobBytes, BlobHold } from './opened-blob.ts'
import type { ContentLocator } from '../content-locator.ts'
import type { ContentPublisher, Sealed } from '../content-publisher.ts'
import type { Transfers } from '../transfers.ts'
import { BlobHolders } from './blob-holders.ts'
import { keepWhole, removeParts } from './blob-cleanup.ts'

export interface BlobsParts extends Pick<
  Node,
  'dataPlane' | 'calls' | 'clock' | 'log' | 'joined' | 'isSecured' | 'closing' | 'defaultPriority'
> {
  readonly known: KnownContents
  readonly register: BlobRegister
  readonly publisher: ContentPublisher
  readonly locator: ContentLocator
  readonly transfers: Transfers
  /** Makes and applies differences between layers. */
  readonly layers: DifferenceThreads
}

/** How many blobs may be arriving at this node at the same time. */
const MAX_ARRIVALS = 1_024
/**
 * The parts of a blob that never became whole are kept between once and twice this long, ms. A client whose pull failed usually retries,
 * and resumes from them.
 */
const KEEP_PARTS_MS = 5 * 60_000
/** The states of a reader before it has a ticket, in their order. */
const BEFORE_READING: readonly BlobStatus['state'][] = ['wanted', 'chosen', 'opening']
/** At shutdown, blobs that clients have already got may take this long to reach the store, ms. */
const LAST_WRITES_MS = 2_000

/** The blobs of a node. */
export class Blobs implements BlobSupply {
  readonly #parts: ArrivalParts
  readonly #selfName: string
  /** Undefined outside of secured clusters. */
  readonly #discretion: BlobDiscretion | undefined
  readonly #arrivals = new Map<string, BlobArrival>()
  /** The partial blobs that were not wanted since the last sweep. */
  #idle = new Set<string>()

  /** Registers the handlers of the calls about blobs. */
  constructor(given: BlobsParts) {
    const { calls, clock, isSecured, closing } = given
    this.#selfName = calls.selfName
    const held = (digest: string): Promise<BlobHere | undefined> => this.#held(digest)
    const reading = (digest: string): BlobHere | undefined => readings.here(digest)
    const contentOf = async (digest: string): Promise<string | undefined> => (reading(digest) ?? (await held(digest)))?.contentId
    const locks = isSecured ? new BlobLocks({ ...given, contentOf }) : undefined
    const parts = { ...given, locks, held, blobCalls: new BlobCalls({ ...given, locks }), waiters: new ChangeWaiters(clock, closing) }
    const readings: BlobReadings = new BlobReadings(parts)
    const differences = new BlobDifferences({ ...parts, reading })
    const reads = (digest: string, older: readonly string[]): void => {
      if (calls.live().length > 0) differences.prepare({ digest, older })
    }
    this.#parts = { ...parts, readings, reads, rebuilding: { ...parts, paces: new BlobPaces() } }
    this.#discretion = isSecured ? new BlobDiscretion(calls.selfName, parts.blobCalls.coordinators) : undefined
    calls.handle(BLOB_DIFFERENCE, async (sent, from) => {
      const params = joinOlder(sent)
      const permitted = (await locks?.permitted(params, from.name)) ?? params
      return differences.serve(permitted)
    })
    calls.handle(BLOB_STANDING, (params, from) => this.#serveStatus(params, from))
    new BlobCoordinator({ ...parts, holders: new BlobHolders(parts) }).serve()
    void this.#sweepLeftovers()
  }

  /** Errors: usage, content-not-found, source-…, digest-mismatch, no-space, quota-exceeded, overloaded, cancelled, shutting-down. */
  async open(order: BlobOrder, signal: AbortSignal): Promise<ArrivingBlob> {
    const named = { ...order, digest: parseDigest(order.digest).text }
    const blob = new OpenedBlob(await this.#hold(named), {
      again: (damaged) => this.#again(named, damaged),
      admit: (contentId, reading) => this.#parts.locks?.admit(named, contentId, reading),
      pieceEnds: (contentId, offset) => this.#parts.dataPlane.pieceEnds(contentId, offset),
    })
    try {
      await blob.begun(signal)
      return blob
    } catch (error) {
      blob.release()
      throw error
    }
  }

  async held(digest: string): Promise<string | undefined> {
    const { text } = parseDigest(digest)
    await this.#parts.readings.stored(text)
    return (await this.#held(text))?.contentId
  }

  async put({ digest, path, key }: LocalBlob, signal: AbortSignal): Promise<void> {
    const { dataPlane, publisher, locks, blobCalls } = this.#parts
    let whole: Sealed | undefined = await this.#held(digest)
    if (whole === undefined) {
      const { ticket, sealed } = await publisher.passing(path, digest, true)
      whole = await sealed.finally(publisher.want(ticket.swarmId))
      locks?.reads(digest, whole.contentId, key)
      await keepWhole(this.#parts, digest, whole.contentId)
    }
    const { contentId, totalBytes } = whole
    onAbort(signal, dataPlane.beginDelivery(contentId, 0))
    // The coordinator is told that this node has the blob. A search asks only the well-connected members, and might miss this node.
    await blobCalls.ask({ digest, mayRead: false, instead: { at: 'whole', contentId, totalBytes, holder: this.#selfName } }, signal)
  }

  /** The ids of this node's contents of a blob: the whole one, and those that are still partial. */
  async contentsOf(digest: string): Promise<string[]> {
    const whole = await this.held(digest)
    return [...(whole === undefined ? [] : [whole]), ...this.#parts.register.parts(digest)]
  }

  /** Call this after `closing` has aborted. */
  async close(): Promise<void> {
    const { clock, readings, register } = this.#parts
    await within(clock, LAST_WRITES_MS, readings.stored())
    await register.close()
  }

  async #held(digest: string): Promise<(Sealed & { readonly name: string }) | undefined> {
    const id = this.#parts.known.contentOfDigest(digest)
    const info = id === undefined ? undefined : await this.#parts.publisher.complete(id)
    return info && { contentId: info.id, totalBytes: info.totalBytes ?? info.haveBytes, name: info.name }
  }

  /** Finds the blob on this disk, or joins or starts its arrival. The caller must release the result. */
  async #hold(order: BlobOrder): Promise<BlobHold> {
    const { dataPlane, readings, waiters, closing } = this.#parts
    const { digest } = order
    await readings.stored(digest)
    const held = await this.#held(digest)
    if (held !== undefined) return { bytes: bytesOnDisk(dataPlane, held), release: dataPlane.beginDelivery(held.contentId, 0) }
    if (closing.aborted) throw fail('shutting-down', {})
    const running = this.#arrivals.get(digest)
    if (running?.isOver === false) return running.use(order)
    if (this.#arrivals.size >= limitFor(priorityOf(order, this.#parts.defaultPriority()), MAX_ARRIVALS))
      throw fail('overloaded', { reason: `${this.#arrivals.size} blobs are on their way here already` })
    const arrival = new BlobArrival(this.#parts, digest)
    this.#arrivals.set(digest, arrival)
    this.#idle.delete(digest)
    const end = (): void => {
      if (this.#arrivals.get(digest) === arrival) this.#arrivals.delete(digest)
      waiters.notify(digest)
    }
    arrival.whole.then(end, end)
    return arrival.use(order)
  }

  async #sweepLeftovers(): Promise<void> {
    const { register, readings, clock, closing } = this.#parts
    for (;;) {
      await pause(clock, KEEP_PARTS_MS, closing)
      if (closing.aborted) return
      const before = this.#idle
      this.#idle = new Set(register.partial().filter((digest) => !this.#arrivals.has(digest) && readings.find(digest) === undefined))
      for (const digest of this.#idle) if (before.has(digest)) await removeParts(this.#parts, digest)
    }
  }

  /** Opens a blob again after some of its bytes were lost on this disk. The lost bytes come from peers or from the registry. */
  async #again(order: BlobOrder, damagedId: string): Promise<BlobHold> {
    // Verifying finds all bad chunks before any is fetched. It fails if the content is gone, and then there is nothing to find.
    await this.#parts.dataPlane.verify(damagedId).catch(() => undefined)
    this.#parts.register.notePart(order.digest, damagedId)
    return this.#hold(order)
  }

  async #serveStatus({ digest, known, waitMs }: StatusParams, caller: StatusCaller): Promise<BlobStatus> {
    const { clock, waiters, closing } = this.#parts
    const until = clock.now() + waitMs
    let last = known
    for (;;) {
      if (closing.aborted) throw fail('shutting-down', {})
      const leftMs = until - clock.now()
      const wait = waiters.listen(digest, leftMs)
      try {
        const own = await this.#statusOf(digest)
        const status = this.#discretion?.toldTo(caller, digest, own) ?? own
        // A coordinator that is waiting for the ticket is not woken for the states that come before it, because it would only ask again.
        if (BEFORE_READING.indexOf(status.state) > BEFORE_READING.indexOf(last) && BEFORE_READING.includes(last)) last = status.state
        if (status.state !== last || leftMs <= 0) return status
        await wait.changed
      } finally {
        wait.end()
      }
    }
  }

  async #statusOf(digest: string): Promise<BlobStatus> {
    const { readings, locks, publisher } = this.#parts
    const reading = readings.find(digest)
    if (reading !== undefined) {
      // A short blob that is being stored still reports `opening`. By the time a ticket would be of use, its state is `whole`.
      if (reading.isStoring) return { state: 'opening' }
      const ticket = reading.ticket === undefined || locks === undefined ? reading.ticket : await locks.lock(digest, reading.ticket)
      if (ticket === undefined) return { state: reading.isOpening ? 'opening' : 'chosen' }
      return { state: 'reading', ticket, totalBytes: reading.totalBytes }
    }
    const held = await this.#held(digest)
    if (held !== undefined) {
      const { contentId, totalBytes, name } = held
      return { state: 'whole', contentId, totalBytes, ticket: await locks?.lock(digest, publisher.ticket({ swarmId: contentId, name })) }
    }
    const failure = readings.failureOf(digest)
    if (failure !== undefined) return { state: 'failed', error: toldFailure(failure, locks) }
    return { state: this.#arrivals.has(digest) ? 'wanted' : 'none' }
  }
}

function bytesOnDisk(dataPlane: DataPlane, { contentId, totalBytes }: Sealed): BlobBytes {
  return {
    contentId,
    totalBytes,
    from: 'disk',
    isWhole: true,
    isVerified: true,
    whole: Promise.resolve({ contentId, totalBytes }),
    begun: () => Promise.resolve(),
    piece: (offset, length, signal) => dataPlane.read(contentId, offset, length, signal),
  }
}
