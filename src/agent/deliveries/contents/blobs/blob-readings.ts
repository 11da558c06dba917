/**
 * Reads blobs from their registries, for this node and for all nodes that fetch them meanwhile. A reading continues after its local client
 * has left, as long as another node fetches the blob.
 *
 * Only a blob that was read to its end with the right digest becomes a content and is recorded by its digest. Other bytes are discarded.
 * A short blob goes to this node's clients as soon as its digest is verified. Storing it takes longer than reading it.
 */
import type { Ticket, VerifiedContent } from '../../../transfer/data-plane/data-plane.ts'
import { asPolycastError, isPolycastError } from '../../../../system/errors.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import { discard, keepWhole } from './blob-cleanup.ts'
import type { ChangeWaiters } from './change-waiters.ts'
import type { BlobCalls } from './blob-calls.ts'
import type { BlobHere } from './differences/blob-differences.ts'
import type { BlobLocks } from './blob-locks.ts'
import type { BlobLocation } from './blob-messages.ts'
import { priorityOf } from './blob-priority.ts'
import type { BlobRegister } from './blob-register.ts'
import type { BlobOrder } from './blob-supply.ts'
import type { KnownContents } from '../known-contents.ts'
import type { Publication, ContentPublisher, Sealed } from '../content-publisher.ts'
import { remember } from '../../../../core/lib/remember.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { loggable } from '../source-name.ts'

/** An order whose blob this node may read itself. */
export type SourcedOrder = BlobOrder & Required<Pick<BlobOrder, 'source'>>

/** A blob that is to be read. */
export interface ReadOrder {
  /** The order whose source and credential are used. */
  readonly by: SourcedOrder
  readonly size?: number
  /** A content that had these bytes, and that nobody has any more. */
  readonly gone?: string
  /** See `BlobSource.locate`. */
  readonly broken?: PolycastError
  /** Do not tell the coordinators, because they cannot help this node. */
  readonly isAlone: boolean
}

/** A blob that is being read. */
export interface BlobReading extends Readonly<Progress> {
  /** Resolves once the registry has answered. Rejects with `KnownElsewhere` if the registry need not be asked. */
  readonly begun: Promise<Publication>
  readonly sealed: Promise<Sealed>
  /** Resolves before `begun` with all bytes of a short blob. Otherwise it never settles. */
  readonly verified: Promise<VerifiedContent>
}

/** The progress of a reading. */
interface Progress {
  /** No coordinator knew a better place, so the registry is being asked. */
  isOpening: boolean
  /** The clients have the blob already, and it is being stored. */
  isStoring: boolean
  /** Set once the registry has answered. */
  ticket?: Ticket
  totalBytes?: number
}

interface Parts extends Pick<Node, 'dataPlane' | 'log' | 'closing' | 'defaultPriority'> {
  readonly publisher: ContentPublisher
  readonly known: KnownContents
  readonly register: BlobRegister
  readonly blobCalls: BlobCalls
  readonly locks: BlobLocks | undefined
  readonly waiters: ChangeWaiters
}

/** Failures that are remembered for coordinators that ask later. */
const MAX_FAILED = 1_024

/**
 * When more readings than this are running, clients have to wait until their blob is stored. That bounds the memory of the blobs that are
 * waiting for a slow disk.
 */
const MAX_AHEAD_OF_STORE = 128

/** A registry need not be read: another node has the blob, or reads it. */
export class KnownElsewhere extends Error {
  readonly location: BlobLocation

  constructor(location: BlobLocation) {
    super('another node has the blob')
    this.location = location
  }
}

/** The readings of a node. */
export class BlobReadings {
  readonly #parts: Parts
  readonly #running = new Map<string, BlobReading>()
  readonly #failed = new Map<string, PolycastError>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The running reading of a blob. */
  find(digest: string): BlobReading | undefined {
    return this.#running.get(digest)
  }

  /** The growing content of a blob that is being read. */
  here(digest: string): BlobHere | undefined {
    const reading = this.#running.get(digest)
    return reading?.ticket === undefined ? undefined : { contentId: reading.ticket.swarmId, totalBytes: reading.totalBytes }
  }

  /**
   * Clients may get a short blob before it is stored. This resolves once the store has caught up with that blob, or with all blobs if no
   * digest is given. Never rejects.
   */
  async stored(digest?: string): Promise<void> {
    const readings = digest === undefined ? [...this.#running.values()] : [this.#running.get(digest)]
    await Promise.allSettled(readings.flatMap((reading) => (reading?.isStoring === true ? [reading.sealed] : [])))
  }

  /** The error of a blob's last reading, if it failed lately. */
  failureOf(digest: string): PolycastError | undefined {
    return this.#failed.get(digest)
  }

  forgetFailure(digest: string): void {
    this.#failed.delete(digest)
  }

  /** Starts to read a blob. Only one reading of a digest may run at a time. */
  begin(order: ReadOrder): BlobReading {
    const { digest } = order.by
    const progress: Progress = { isOpening: false, isStoring: false }
    const { promise: verified, resolve: onVerified } = Promise.withResolvers<VerifiedContent>()
    const begun = this.#begin(order, progress, onVerified)
    const sealed = begun.then((publication) => this.#toItsEnd(order.by, publication))
    const reading: BlobReading = Object.assign(progress, { begun, sealed, verified })
    this.#running.set(digest, reading)
    this.#failed.delete(digest)
    this.#parts.waiters.notify(digest)
    const end = (): void => {
      this.#running.delete(digest)
      this.#parts.waiters.notify(digest)
    }
    sealed.then(end, (error: unknown) => {
      if (!(error instanceof KnownElsewhere)) remember(this.#failed, digest, asPolycastError(error), MAX_FAILED)
      end()
    })
    return reading
  }

  async #begin(order: ReadOrder, progress: Progress, give: (content: VerifiedContent) => void): Promise<Publication> {
    const { by, size, gone, broken, isAlone } = order
    const { digest, version, source, isForCache = false } = by
    const { blobCalls, publisher, register, locks, waiters, log, dataPlane, closing } = this.#parts
    const elsewhere = isAlone ? undefined : await blobCalls.begin({ digest, gone }, closing)
    if (elsewhere !== undefined && !(elsewhere.at === 'whole' && elsewhere.contentId === gone)) throw new KnownElsewhere(elsewhere)
    progress.isOpening = true
    waiters.notify(digest)
    const { url, headers, tls, memberSources } = (await source.locate?.(broken)) ?? source
    const key = await locks?.keyToRead(by)
    const parts = register.parts(digest).filter((part) => locks?.mayReuse(part, key) ?? true)
    log.info({ source: loggable(url), digest, parts: parts.length }, 'reading a blob from its registry')
    const onVerified = (content: VerifiedContent): void => {
      if (this.#running.size > MAX_AHEAD_OF_STORE) return
      locks?.reads(digest, content.contentId, key)
      progress.isStoring = true
      give(content)
    }
    const proof = version === undefined ? { digest } : { version, partsVersion: version }
    const input = {
      url,
      headers,
      tls,
      memberSources,
      ...proof,
      bytes: size,
      parts,
      isForCache: isForCache || undefined,
    }
    const priority = priorityOf(by, this.#parts.defaultPriority())
    const publication = await publisher.blob({ ...input, onVerified }, priority).catch((error: unknown) => {
      const { code, message: reason } = asPolycastError(error)
      if (progress.isStoring)
        log.warn(
          { logCode: 'blob-passed-through', blob: digest, code, reason },
          'a blob went from its registry to the client, past the store',
        )
      throw error
    })
    const { swarmId } = publication.ticket
    locks?.reads(digest, swarmId, key)
    if (!progress.isStoring) register.notePart(digest, swarmId)
    progress.totalBytes = size ?? (await dataPlane.content(swarmId))?.totalBytes
    progress.ticket = publication.ticket
    waiters.notify(digest)
    return publication
  }

  async #toItsEnd({ digest, source }: SourcedOrder, { ticket, sealed }: Publication): Promise<Sealed> {
    const { locks, log } = this.#parts
    try {
      const end = await sealed
      locks?.sealed(ticket.swarmId, end.contentId)
      await keepWhole(this.#parts, digest, end.contentId)
      return end
    } catch (error) {
      const { code, message } = asPolycastError(error)
      log.warn(
        { logCode: 'blob-read-failed', source: loggable(source.url), digest, code, reason: message },
        'a blob was not read to its end',
      )
      if (isPolycastError(error, 'digest-mismatch')) await discard(this.#parts, digest, ticket.swarmId)
      throw error
    }
  }
}
