/** The content of one received order. It fetches the content into the store, counts its bytes, and writes it out for the kinds of order. */
import { dirname } from 'node:path'
import { coordinatorOf } from '../../../../core/delivery/receiver/receiver-ledger.ts'
import type { UpdateOutcome } from '../../../../core/lib/difference-terms.ts'
import { mustBringContent } from '../sending/content-access.ts'
import { receivedPlacing } from '../allowed-hazards.ts'
import { asPolycastError, fail, isPolycastError } from '../../../../system/errors.ts'
import { Throttle } from '../../../../system/time/throttle.ts'
import { within } from '../../../../system/waiting.ts'
import { identityIn } from '../../../security/access/signed-order.ts'
import { isLimited } from '../../../security/access/token-limits.ts'
import { orCancelled } from '../../contents/content-fetcher.ts'
import type { TransferHold, TransferResult } from '../../contents/transfers.ts'
import type { UpdateFetch } from '../../contents/updates/update-fetch.ts'
import type { FetchOptions, TransferProgress } from '../../../transfer/data-plane/data-plane.ts'
import type { OutputRequest, PlacedFiles, Placing } from '../../../transfer/data-plane/output-request.ts'
import type { ReleasePlace } from '../../releases/releases.ts'
import type { InboundRecord } from '../ledger/ledger-records.ts'
import { wordsOf } from '../order-words.ts'
import { differencesOf, rescuing } from './audit.ts'
import { closedParentWarning, hungDiskOf, resolveWithin } from './destination.ts'
import type { ReceivingParts } from './order-kind.ts'
import { DELIVERY_PROGRESS } from '../delivery-messages.ts'
import { mayOrdererRead } from './readable-versions.ts'
import { untilDiskAnswers } from './disk-waits.ts'
import { findHungBelow } from '../../../../system/mounts/hung-disks.ts'
import { noteRights } from '../../contents/source-rights.ts'
import { rightsOfOrder } from '../order-rights.ts'

type ByteCounts = Pick<TransferProgress, 'receivedBytes' | 'savedBytes' | 'multicastBytes' | 'reusedBytes'>

const NO_BYTES: ByteCounts = { receivedBytes: 0, savedBytes: 0, multicastBytes: 0, reusedBytes: 0 }
const READ_BYTES = 4 * 1024 * 1024
/** How long the end of an order waits for its early stage to be removed. */
const UNSTAGING_MS = 2000
/** A member that is waiting for a destination's lock polls it more often than this, so an older report means that the wait is over. */
const WAIT_TOLD_MS = 1500

export class OrderContent {
  readonly parts: ReceivingParts
  readonly record: InboundRecord
  readonly signal: AbortSignal
  /** The progress of the present fetch. */
  progress: TransferProgress = { ...NO_BYTES, haveBytes: 0, totalBytes: undefined, peers: 0 }
  /** Whether the order is waiting for the data plane to bring the content. */
  isFetching = false
  /** The mount point of the destination's file system, while that is known to hang. */
  hungDisk: string | undefined
  readonly #throttle: Throttle
  readonly #isResumed: boolean
  #hold: TransferHold | undefined
  /** Set if the first fetch may come as a difference. A later one brings only the rest, as chunks. */
  #update: UpdateFetch | undefined
  readonly #updateEnded = new AbortController()
  /** The bytes of the fetches before the present one. */
  #earlier: ByteCounts | undefined
  /** The number of writes of all orders when the present fetch began. */
  #writesBeforeFetch = 0
  #staging: Promise<void> | undefined
  /** The path of the output that is running. */
  #writingAt: string | undefined
  #lastWait: { readonly member: string; readonly at: number } | undefined

  constructor(parts: ReceivingParts, record: InboundRecord, signal: AbortSignal, isResumed: boolean) {
    this.#isResumed = isResumed
    this.parts = parts
    this.record = record
    this.signal = signal
    this.#throttle = new Throttle(parts.clock, record.progressMs, () => this.#tellProgress())
  }

  /** The bytes of all fetches together. */
  get counts(): ByteCounts {
    const [earlier, { receivedBytes, savedBytes, multicastBytes, reusedBytes, totalBytes = Infinity }] = [this.#earlier, this.progress]
    if (earlier === undefined) return { receivedBytes, savedBytes, multicastBytes, reusedBytes }
    const received = earlier.receivedBytes + receivedBytes
    return {
      receivedBytes: received,
      savedBytes: earlier.savedBytes + savedBytes,
      multicastBytes: earlier.multicastBytes + multicastBytes,
      // Bytes that were received in any of the fetches were not reused.
      reusedBytes: Math.min(earlier.reusedBytes + reusedBytes, Math.max(0, totalBytes - received)),
    }
  }

  /** The other member that holds the destination's lock, while this order is waiting for it. */
  get writingMember(): string | undefined {
    return this.#lastWait !== undefined && this.parts.clock.now() - this.#lastWait.at < WAIT_TOLD_MS ? this.#lastWait.member : undefined
  }

  /** The order's placing, with the limits of its signer. */
  get placing(): Placing {
    const { signed } = this.record
    const placing = receivedPlacing(this.record)
    return isLimited(identityIn(signed) ?? {}) ? { ...placing, isUnprivileged: true } : placing
  }

  /** Finds out whether the destination's file system hangs, and tells the coordinator of a change. Resolves with `hungDisk`. */
  async lookAtDisk(): Promise<string | undefined> {
    const hungDisk =
      (await hungDiskOf(this.parts.destRoots, this.record, this.record.placing?.dryRun !== true)) ??
      (this.#writingAt === undefined ? undefined : (await findHungBelow(this.#writingAt))?.point)
    const isNews = hungDisk !== this.hungDisk
    this.hungDisk = hungDisk
    if (isNews) this.#tellProgress()
    return hungDisk
  }

  /** Waits while the destination's file system hangs. */
  async resolve(): Promise<ReleasePlace> {
    await untilDiskAnswers(() => this.lookAtDisk(), this.signal)
    return { ...(await resolveWithin(this.parts, this.record, this.record.within)), onWait: this.#onWait }
  }

  /** Returns the destination, if the content will fit there. */
  async checkRoom(): Promise<ReleasePlace> {
    const place = await this.resolve()
    await this.parts.dataPlane.checkRoom(this.record.ticket, place.path)
    return place
  }

  /**
   * Checks that the signer still has the right to the order, and that the content is the signed one if the order names one. An order from
   * before the cluster was secured has no signature, and continues. So does one that is being put into place.
   */
  checkSigner(contentId?: string): void {
    const { calls, guard } = this.parts
    const { origin, signed, isPlacing } = this.record
    if (guard === undefined || signed === undefined || isPlacing === true) return
    guard.check(wordsOf(this.record, origin.name), signed, calls.self, this.record.isStanding)
    if (contentId === undefined || signed.content === undefined || signed.content === contentId) return
    const reason = `${origin.name} gives another content than the order names`
    throw fail('order-refused', { member: calls.selfName, reason, hint: `Find out what runs on ${origin.name}.` })
  }

  /** Whether the origin has to show that it has the content, although that may be here already for other orders. */
  get #needsPass(): boolean {
    const { signed, ticket, origin } = this.record
    const given = [...this.parts.ledger.givenTo(ticket.swarmId)]
    const isOfOthers = ticket.pass === undefined || (given.length > 0 && !given.includes(`name=${origin.name}`))
    return isOfOthers && mustBringContent(signed)
  }

  /** The receipt's fields about the difference. */
  get update(): UpdateOutcome {
    return this.#update?.outcome ?? {}
  }

  /** Lets the first fetch come as a difference from the version that is at `path`, or from the newest one `below` a folder. */
  async prepareUpdate(path: string, below?: string): Promise<void> {
    const { ticket, origin, differences: mode, rateBytesPerSec = 0, priority = this.parts.defaultPriority() } = this.record
    const mayRead = (id: string, tracker: string): boolean => mayOrdererRead(this.record, this.parts.ledger.inbounds.values(), id, tracker)
    const order = { ticket, origin: origin.name, path, below, mode, rateBytesPerSec, priority, mayRead }
    this.#update = await this.parts.updates?.prepare(order, AbortSignal.any([this.signal, this.#updateEnded.signal]))
  }

  /** Fetches the content, and holds it until the next fetch or `release`. */
  async fetch(options: FetchOptions = {}): Promise<TransferResult> {
    const update = this.#hold === undefined ? this.#update : undefined
    if (this.#hold !== undefined) {
      this.#updateEnded.abort()
      this.#hold.release()
      this.#earlier = this.counts
      this.progress = { ...this.progress, ...NO_BYTES }
    }
    this.#writesBeforeFetch = this.parts.writes.count
    const onProgress = (progress: TransferProgress): void => {
      update?.note(progress)
      this.report(progress)
    }
    // Other members can find the content here while it arrives.
    const rights = rightsOfOrder(this.record)
    noteRights(this.parts.ledger, this.record.ticket.swarmId, rights)
    this.#hold = this.parts.transfers.join(this.record.ticket, onProgress, {
      ...options,
      orderId: this.record.id,
      needsPass: this.#needsPass,
    })
    update?.begin()
    this.isFetching = true
    const done = this.#hold.done.catch((error: unknown) => {
      // The source's reader has cancelled its reading, and nobody has cancelled this order. Another ticket may help.
      throw isPolycastError(error, 'cancelled')
        ? fail('content-not-found', { id: this.record.ticket.swarmId, where: 'at its reader any more' })
        : error
    })
    const checked = this.parts.dataPlane.checkMemory(this.record.ticket.swarmId, this.signal).catch((error: unknown) => {
      // The fetch reports any other failure.
      if (isPolycastError(error, 'too-little-memory')) throw error
    })
    const [result] = await orCancelled(Promise.all([done, checked]), this.signal).finally(() => (this.isFetching = false))
    noteRights(this.parts.ledger, result.contentId, rights)
    update?.note(result, true)
    const { totalBytes, receivedBytes, savedBytes, multicastBytes, reusedBytes } = result
    this.progress = { ...this.progress, totalBytes, receivedBytes, savedBytes, multicastBytes, reusedBytes }
    return result
  }

  /** Reads a range of the fetched content. */
  async *pieces(contentId: string, start: number, end: number): AsyncGenerator<Uint8Array> {
    for (let at = start; at < end; at += READ_BYTES) yield await this.parts.dataPlane.read(contentId, at, Math.min(READ_BYTES, end - at))
  }

  /** Starts staging the content's files while it is being fetched. Call it just after the fetch has begun. `write` uses those files. */
  stageEarly({ path, roots }: ReleasePlace): void {
    const { dataPlane, log } = this.parts
    const { id, ticket, isRepair } = this.record
    if (isRepair === true) return
    this.#staging ??= dataPlane.stageEarly(ticket.swarmId, path, this.#requestFor(roots, false), this.signal).catch((error: unknown) => {
      log.debug({ delivery: id, reason: asPolycastError(error).message }, 'the files were not staged while they arrived')
    })
  }

  /** Notes the progress, and tells the coordinator of it if the order asks for that. */
  report(progress: TransferProgress): void {
    this.progress = progress
    if (this.record.progressMs > 0) this.#throttle.poke()
  }

  /**
   * Writes the content to its destination. `given` lists the paths inside it that must stay untouched. With `keepsOthers`, files that the
   * content lacks are kept, whatever the order says.
   */
  async write(
    contentId: string,
    { path, roots }: ReleasePlace,
    given: readonly string[],
    keepsOthers: boolean = false,
    similar: readonly string[] = [],
  ): Promise<PlacedFiles | undefined> {
    // A standing order or an undo brings back missing files. It must not take back the other changes of this machine.
    const isRepair = this.record.isRepair === true || this.record.steps?.undoes !== undefined
    const changed = isRepair ? ((await differencesOf(this.parts, path, 'bytes'))?.changed ?? []) : []
    const spared = [...given, ...changed.filter((one) => one !== '')]
    const [{ receivedAt }, { time }] = [this.record, this.parts]
    const request = {
      similar,
      resumedFrom: this.#isResumed ? (receivedAt < time.reliableFromMs ? 0 : time.clockAt(receivedAt)) : undefined,
      ...this.#requestFor(roots, keepsOthers || isRepair),
      followsFetch: this.parts.writes.count === this.#writesBeforeFetch,
      ...(spared.length === 0 ? {} : { spared }),
    }
    this.#writingAt = path
    const { files } = await this.parts.dataPlane
      .output(contentId, path, request, this.#onWait, this.signal)
      .finally(() => (this.#writingAt = undefined))
    const { attributes, steps, createDirectories, path: dest = path } = this.record
    const holdsSources = attributes?.hasSeveralSources === true && steps?.isRelease !== true
    const warning = holdsSources || createDirectories ? await closedParentWarning(holdsSources ? dest : dirname(dest)) : undefined
    return files === undefined || warning === undefined ? files : { ...files, warnings: [...(files.warnings ?? []), warning] }
  }

  /** Releases the content and its early stage. Call this only after the signal has aborted. */
  async release(): Promise<void> {
    this.#hold?.release()
    this.#throttle.close()
    if (this.#staging !== undefined) await within(this.parts.clock, UNSTAGING_MS, this.#staging)
  }

  readonly #onWait = (member: string): void => {
    if (this.signal.aborted) throw fail('cancelled', { reason: `the order has ended while ${member} was writing to its destination` })
    this.#lastWait = { member, at: this.parts.clock.now() }
  }

  #requestFor(roots: readonly string[], keepsOthers: boolean): OutputRequest {
    const { attributes, steps } = this.record
    const placing = keepsOthers ? { ...this.placing, delete: false, replace: false } : this.placing
    return {
      overwrite: true,
      isRelease: steps?.isRelease === true,
      roots,
      ...(steps?.program === undefined ? rescuing(this.parts, placing) : { mayBeReserved: true }),
      writer: this.parts.writer,
      attributes,
      placing,
      ...this.parts.login?.lists,
    }
  }

  #tellProgress(): void {
    const { calls, log, callTimeoutMs } = this.parts
    const { id } = this.record
    const params = { id, haveBytes: this.progress.haveBytes, hungDisk: this.hungDisk }
    calls
      .call(coordinatorOf(this.record), DELIVERY_PROGRESS, params, { timeoutMs: callTimeoutMs, signal: this.signal })
      .catch((error: unknown) => {
        log.debug({ delivery: id, reason: asPolycastError(error).message }, 'the coordinator was not told the progress')
      })
  }
}
