/**
 * Decides what a caller of `blob.standing` learns about a private blob (docs/specs/14-access.md §6). Only the blob's coordinators learn its
 * length, and that this node has it. Otherwise any member that knows a digest could list the machines that run the image.
 * For the same reason, the failure of a reading is passed on without the repository's name.
 */
import { remember } from '../../../../core/lib/remember.ts'
import { PolycastError, serialiseError, type ErrorBody } from '../../../../system/errors.ts'
import { isVersionName } from '../digest.ts'
import type { Coordinators } from '../read-once/coordinators.ts'
import type { BlobLocks } from './blob-locks.ts'
import { UNTOLD_BYTES, type BlobStatus } from './blob-messages.ts'

/** The member that makes a call. `limits` is set for a limited member. */
export interface StatusCaller {
  readonly name: string
  readonly limits?: unknown
}

/** Blobs of which this node remembers that it was their reader. */
const MAX_READ = 4_096

export class BlobDiscretion {
  readonly #selfName: string
  readonly #coordinators: Coordinators
  /** The blobs that this node has offered while it read them. */
  readonly #read = new Map<string, true>()

  constructor(selfName: string, coordinators: Coordinators) {
    this.#selfName = selfName
    this.#coordinators = coordinators
  }

  /** The part of this node's status that a caller may learn. */
  toldTo({ name, limits }: StatusCaller, digest: string, status: BlobStatus): BlobStatus {
    if (status.state !== 'reading' && status.state !== 'whole') return status
    if (status.ticket !== undefined && status.ticket.lock === undefined) return status
    // Members ask seeds directly for a file of the cache that is named by its version. That name is a hash, and no registry lists it.
    if (isVersionName(digest)) return status
    if (status.state === 'reading') remember(this.#read, digest, true, MAX_READ)
    if (name === this.#selfName || (limits === undefined && this.#coordinators.mayBeAsked(name, digest))) return status
    // A reader still tells how far it is, because the nodes that fetch from it would take it for lost.
    if (status.state === 'reading') return { state: 'reading', ticket: status.ticket }
    return this.#read.has(digest) ? { state: 'whole', contentId: status.contentId, totalBytes: UNTOLD_BYTES } : { state: 'none' }
  }
}

/**
 * A reader's failure as other members are told it. In a secured cluster, which has `locks`, the path of its URL is cut, because it would
 * name the repository.
 */
export function toldFailure(error: PolycastError, locks: BlobLocks | undefined): ErrorBody {
  if (locks === undefined) return serialiseError(error)
  const params = Object.entries(error.params).map(([name, value]) => {
    return [name, typeof value === 'string' ? value.replaceAll(/(?<=\bhttps?:\/\/[^\s/]+\/)\S+/g, '…') : value] as const
  })
  return serialiseError(new PolycastError(error.code, Object.fromEntries(params)))
}
