/**
 * Looks at the delivered files of a destination while the sender of an order still lists its own. A look serves only the order that it was
 * begun for. So it shows every change that was made before that order was given.
 */
import type { RunBatch } from '../../../../outputs/disk/file-batches.ts'
import type { FileList } from '../../../../outputs/disk/file-list.ts'
import { findChanged } from './placement.ts'

type Found = Awaited<ReturnType<typeof findChanged>>

interface LookAhead {
  readonly orderId: string
  readonly found: Promise<Found | undefined>
  isClaimed: boolean
}

/** Further orders look when their contents have come. */
const MAX_RUNNING = 2
/** A finished look waits for its order this long, or this many times as long as it took. */
const KEPT_MS = 2000
const KEPT_TIMES = 3

export class LooksAhead {
  readonly #runBatch: RunBatch
  readonly #looks: Map<FileList, LookAhead> = new Map()
  #running = 0

  constructor(runBatch: RunBatch) {
    this.#runBatch = runBatch
  }

  /** Resolves when the look has ended. Never rejects. */
  async begin(orderId: string, files: FileList): Promise<void> {
    if (this.#running === MAX_RUNNING) return
    this.#running++
    // The order looks again, and reports the error.
    const found = findChanged(files, this.#runBatch).catch(() => undefined)
    this.#looks.set(files, { orderId, found, isClaimed: false })
    const tookMs = (await found)?.tookMs ?? 0
    this.#running--
    setTimeout(() => this.#forget(orderId), Math.max(KEPT_MS, KEPT_TIMES * tookMs)).unref()
  }

  /** The order has come, and begins to fetch its content. */
  claim(orderId: string): void {
    for (const look of this.#looks.values()) if (look.orderId === orderId) look.isClaimed = true
  }

  /** `findChanged`, by the look of an order that has come if there is one. Each look is used once. */
  async findChanged(files: FileList): Promise<Found> {
    const look = this.#looks.get(files)
    if (look?.isClaimed !== true) return findChanged(files, this.#runBatch)
    this.#looks.delete(files)
    return (await look.found) ?? findChanged(files, this.#runBatch)
  }

  #forget(orderId: string): void {
    for (const [files, look] of this.#looks) if (look.orderId === orderId) this.#looks.delete(files)
  }
}
