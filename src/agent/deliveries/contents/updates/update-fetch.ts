/**
 * A receiver's side of an update (docs/specs/13-differences.md §9). On a slow link it holds the chunks of a fetch back, and asks the
 * tracker for a difference from the version that is here. It also measures the link, for the next update.
 */
import type { DifferenceMode, UpdateOutcome } from '../../../../core/lib/difference-terms.ts'
import type { Priority } from '../../../../core/lib/priority.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'
import { asPolycastError } from '../../../../system/errors.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import type { ContentSupply, Ticket, TransferProgress } from '../../../transfer/data-plane/data-plane.ts'
import type { OwnVersion } from '../../../transfer/data-plane/version-operations.ts'
import type { ConnectionRates } from './connection-rates.ts'
import { PaceMeter, type LinkPaces } from './link-paces.ts'
import { QUICK_BYTES_PER_SEC } from './paces-file.ts'
import { CONTENT_DIFFERENCE, type UpdateParams, type UpdateResult } from './update-messages.ts'
import type { UpdateParts } from './update-parts.ts'
import type { UpdateRebuilding } from './update-rebuilding.ts'

export interface UpdateOrder {
  readonly ticket: Ticket
  /** The member that has given the order. It is usually the tracker. */
  readonly origin: string
  /** The real path of the destination, and for a release the folder of its releases. */
  readonly path: string
  readonly below: string | undefined
  readonly mode: DifferenceMode | undefined
  readonly rateBytesPerSec: number
  readonly priority: Priority
  /** Whether the order's signer may read a version, if that member makes the difference. */
  readonly mayRead: (contentId: string, tracker: string) => boolean
}

/** A shorter version is in one or two chunks, and a difference has as many bytes of its own. */
const MIN_BYTES = 4096
/** Below this time of the whole version on the link, no difference could be quicker. */
const MIN_PLAIN_MS = 300
/** On a quick link, a receipt with fewer received bytes gives no reason for them. */
const MIN_EXPLAINED_BYTES = 1024 * 1024
/** The least time to wait for an answer, and for the next rebuilt bytes. */
const MIN_PATIENCE_MS = 20_000
/** Where bytes count more than time, or the link is not measured, the waits are those of a link with this rate. */
const PATIENT_BYTES_PER_SEC = 1_000_000

export class UpdateFetch {
  readonly #parts: UpdateParts
  readonly #paces: LinkPaces
  readonly #rates: ConnectionRates
  readonly #order: UpdateOrder
  readonly #signal: AbortSignal
  readonly #tracker: string
  readonly #meter: PaceMeter
  /** Undefined if bytes count more than time. */
  #bytesPerSec: number | undefined
  #older: OwnVersion | undefined
  #reason: string | undefined
  #rebuilding: UpdateRebuilding | undefined
  #hasAsked = false

  constructor(parts: UpdateParts, paces: LinkPaces, rates: ConnectionRates, tracker: string, order: UpdateOrder, signal: AbortSignal) {
    this.#parts = parts
    this.#paces = paces
    this.#rates = rates
    this.#tracker = tracker
    this.#order = order
    this.#signal = signal
    this.#meter = new PaceMeter(parts.clock.now())
  }

  get outcome(): UpdateOutcome {
    const { rebuiltBytes = 0, receivedBytes: bytes = 0, problem = this.#reason } = this.#rebuilding ?? {}
    return {
      difference: rebuiltBytes > 0 ? { from: this.#older!.id, bytes, rebuiltBytes } : undefined,
      noDifference: problem || undefined,
    }
  }

  /** Decides whether to ask for a difference. Call `begin` after it, and in the same turn as the fetch begins. */
  async prepare(): Promise<void> {
    const { versions, calls, mode } = this.#parts
    const { ticket, path, below, rateBytesPerSec } = this.#order
    const pace = Math.min(await this.#paces.of(this.#tracker), rateBytesPerSec || Infinity)
    this.#bytesPerSec = (this.#order.mode ?? mode()) === 'always' ? undefined : pace
    if (!this.#isSlow) return void (this.#reason = 'quick-link')
    // The fetch reports a fault of the store.
    const known = await versions.call('olderAt', ticket.swarmId, path, below, calls.selfName).catch(() => undefined)
    const older = typeof known === 'object' || this.#parts.isOverSsh !== true ? known : ((await this.#readOlder()) ?? known)
    if (older === undefined || older === 'edited') this.#reason = older
    else if (!this.#order.mayRead(older.id, this.#tracker)) return
    else if (older.totalBytes < MIN_BYTES || (1000 * older.totalBytes) / (this.#bytesPerSec ?? 0) < MIN_PLAIN_MS)
      this.#reason = 'small-change'
    else this.#older = older
  }

  begin(): void {
    if (this.#older === undefined) return this.#bytesPerSec === undefined ? this.#askToKeep() : undefined
    const supply = this.#parts.dataPlane.supply(this.#order.ticket.swarmId, true)
    void this.#rebuild(this.#older, supply).finally(() => supply.end())
  }

  /** Takes each report of the fetch's progress, and its result. */
  note(progress: Pick<TransferProgress, 'receivedBytes' | 'savedBytes' | 'reusedBytes'>, isEnd = false): void {
    const meter = this.#meter
    meter.note(progress, this.#parts.clock.now())
    if (meter.isTelling && meter.bytesPerSec < QUICK_BYTES_PER_SEC) this.#askToKeep()
    if (isEnd && this.#reason === 'quick-link' && progress.receivedBytes < MIN_EXPLAINED_BYTES) this.#reason = undefined
    // An order that holds itself back says nothing about the link.
    if (isEnd && this.#order.rateBytesPerSec === 0 && this.#order.priority !== 'low') void this.#notePace()
  }

  /** The measured pace is saved at once, because a temporary agent may stop before the senders have answered. */
  async #notePace(): Promise<void> {
    const { bytesPerSec, isTelling } = this.#meter
    await this.#paces.note(this.#tracker, this.#meter)
    // The tracker's kernel sees only the connection to its local ssh, which is quick on any line.
    if (!isTelling || bytesPerSec >= QUICK_BYTES_PER_SEC || this.#parts.isOverSsh === true) return
    const least = await this.#rates.leastOf(this.#order.ticket.swarmId, this.#tracker)
    if (least > bytesPerSec) await this.#paces.note(this.#tracker, { bytesPerSec: least, isTelling })
  }

  get #isSlow(): boolean {
    return (this.#bytesPerSec ?? 0) < QUICK_BYTES_PER_SEC
  }

  /** Makes a content of the file at the destination. Undefined if there is no such file, or it cannot be read. */
  async #readOlder(): Promise<OwnVersion | undefined> {
    const { publisher, versions, calls } = this.#parts
    const { path, ticket } = this.#order
    const reading = async (): Promise<OwnVersion | undefined> => {
      const found = await pooled.lstat(path)
      if (!found.isFile() || found.size < MIN_BYTES || (await publisher.complete(ticket.swarmId)) !== undefined) return undefined
      const publication = await publisher.path(path, { isReplaceable: true, signal: this.#signal })
      const { contentId } = await publication.sealed.finally(publisher.want(publication.ticket.swarmId))
      return versions.call('own', contentId, calls.selfName)
    }
    return unlessAborted(reading(), this.#signal).catch(() => undefined)
  }

  async #rebuild(older: OwnVersion, supply: ContentSupply): Promise<void> {
    const { rateBytesPerSec, priority } = this.#order
    const patienceFor = (bytes: number): number => Math.max(MIN_PATIENCE_MS, (1000 * bytes) / (this.#bytesPerSec ?? PATIENT_BYTES_PER_SEC))
    const loading = import('./update-rebuilding.ts')
    const answer = await this.#ask({ older: { id: older.id, proof: older.proof } }, patienceFor(older.totalBytes / 2))
    if (answer.state === 'none') return void (this.#reason = answer.reason)
    const { UpdateRebuilding } = await loading
    const terms = { rateBytesPerSec, priority, patienceMs: patienceFor(answer.changedBytes), signal: this.#signal }
    this.#rebuilding = new UpdateRebuilding(this.#parts, { ...terms, olderId: older.id, difference: answer.ticket, supply })
    await this.#rebuilding.run()
  }

  #askToKeep(): void {
    if (this.#hasAsked || !this.#parts.calls.isAgent(this.#tracker)) return
    void this.#ask(this.#meter.isTelling ? { bytesPerSec: this.#meter.bytesPerSec } : {}, MIN_PATIENCE_MS)
  }

  /** Never rejects. */
  async #ask(fields: Partial<UpdateParams>, timeoutMs: number): Promise<UpdateResult> {
    const { calls, clock, log, closing } = this.#parts
    const askedAt = clock.now()
    const { ticket, rateBytesPerSec, priority } = this.#order
    const { swarmId, pass } = ticket
    const pace = this.#isSlow && this.#bytesPerSec !== undefined && { bytesPerSec: this.#bytesPerSec }
    const params = { swarmId, pass: pass || undefined, ...pace, rateBytesPerSec, priority, ...fields }
    this.#hasAsked = true
    // A call that only asks to keep the version outlasts the order.
    const options = { timeoutMs: Math.ceil(timeoutMs), signal: fields.older === undefined ? closing : this.#signal }
    return calls.call({ name: this.#tracker }, CONTENT_DIFFERENCE, params, options).catch((error: unknown) => {
      if (!options.signal.aborted)
        log.info({ member: this.#tracker, reason: asPolycastError(error).message }, 'a tracker did not say whether there is a difference')
      return { state: 'none', reason: clock.now() - askedAt >= timeoutMs ? 'late' : 'failed' }
    })
  }
}
