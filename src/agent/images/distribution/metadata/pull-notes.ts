/**
 * Records the pulls at this node, for display. A pull is a tag that was resolved and whose manifest was then fetched, or a digest alone.
 */
import type { Clock } from '../../../../system/time/clock.ts'
import { remember } from '../../../../core/lib/remember.ts'
import type { ImageBook } from './image-book.ts'
import type { BlobFigures, BlobOrigin } from './image-knowledge.ts'
import { formatImage, isDigest, type Repository } from '../reference.ts'

/** Tags that were looked up and may be pulled next. */
const MAX_LOOKED_UP = 1024

export class PullNotes {
  readonly #book: ImageBook
  readonly #clock: Clock
  /** Tags by repository and digest. */
  readonly #lookedUp: Map<string, string> = new Map()

  constructor(book: ImageBook, clock: Clock) {
    this.#book = book
    this.#clock = clock
  }

  /** Notes that a client has resolved a tag. Many clients then ask by the digest. */
  resolved(repository: Repository, tag: string, digest: string): void {
    remember(this.#lookedUp, formatImage({ ...repository, digest }), tag, MAX_LOOKED_UP)
  }

  /** A client was given a manifest. */
  gave(repository: Repository, reference: string, digest: string): void {
    const name = formatImage(repository)
    const tag = isDigest(reference) ? this.#lookedUp.get(formatImage({ ...repository, digest })) : reference
    const pulls = this.#book.known.pulls().filter((pull) => pull.repository === name)
    // The manifest of one platform belongs to the pull of its index.
    const isPart = pulls.some((pull) => pull.digest !== digest && this.#book.known.manifestsOf(pull).some((one) => one.digest === digest))
    if (tag === undefined && isPart) return
    this.#book.note({ t: 'pull', repository: name, digest, at: this.#clock.now(), tag })
  }

  /** A client has got a blob, or ranges of it; or an order has brought it here. */
  gaveBlob(digest: string, { from, firstMs, ms }: Pick<BlobFigures, 'from' | 'firstMs' | 'ms'>): void {
    const before = this.#book.known.blob(digest)?.from
    const hasTravelled = ({ registry = 0, peers = 0, difference = 0 }: BlobFigures['from']): boolean => registry + peers + difference > 0
    // The figures tell how the blob came here, so later reads from the disk leave them alone.
    if (before !== undefined && hasTravelled(before) && !hasTravelled(from)) return
    const sum: Partial<Record<BlobOrigin, number>> = { ...before }
    for (const [origin, bytes] of Object.entries(from) as [BlobOrigin, number][]) sum[origin] = (sum[origin] ?? 0) + bytes
    this.#book.note({ t: 'blob', digest, from: sum, firstMs: Math.round(firstMs), ms: Math.round(ms), at: this.#clock.now() })
  }
}
