/**
 * Looks at the delivered files of a destination while the sender of an order still lists its own. A look serves only the order that it was
 * begun for, so it shows every change that was made before that order was given. It is valid no longer than any other look, and not across
 * an output.
 */
import type { RunBatch } from '../../../../outputs/disk/file-batches.ts'
import type { FileList } from '../../../../outputs/disk/file-list.ts'
import { findChanged } from './placement.ts'

/** `validUntil` is a time of `performance.now`, and `begunAt` one of `Date.now`. */
export type TimedLooks = Awaited<ReturnType<typeof findChanged>> & { readonly validUntil: number; readonly begunAt: number }

interface LookAhead {
  readonly orderId: string
  readonly found: Promise<TimedLooks | undefined>
  isClaimed: boolean
}

/** Further orders look when their contents have come. */
const MAX_RUNNING = 2
const MIN_VALID_MS = 1000

export class LooksAhead {
  readonly #runBatch: RunBatch
  readonly #looks: Map<FileList, LookAhead> = new Map()
  #running = 0

  constructor(runBatch: RunBatch) {
    this.#runBatch = runBatch
  }

  /** How long after its end a look may stand for the present state of the files. */
  static validMs(tookMs: number): number {
    return Math.max(MIN_VALID_MS, 2 * tookMs)
  }

  /** Resolves when the look has ended. Never rejects. */
  async begin(orderId: string, files: FileList): Promise<void> {
    if (this.#running === MAX_RUNNING) return
    this.#running++
    // The order looks again, and reports the error.
    const found = this.lookNow(files).catch(() => undefined)
    this.#looks.set(files, { orderId, found, isClaimed: false })
    const tookMs = (await found)?.tookMs ?? 0
    this.#running--
    setTimeout(() => this.#forget((look) => look.found === found), LooksAhead.validMs(tookMs)).unref()
  }

  /** The order has come, and begins to fetch its content. The looks of other orders may be older than this one, so it must not get them. */
  claim(orderId: string): void {
    this.#forget((look) => look.orderId !== orderId)
    for (const look of this.#looks.values()) look.isClaimed = true
  }

  /** An output begins or ends. Links and mounts may lead it to any file. */
  forgetAll(): void {
    this.#looks.clear()
  }

  async lookNow(files: FileList): Promise<TimedLooks> {
    const begunAt = Date.now()
    const found = await findChanged(files, this.#runBatch)
    return { ...found, begunAt, validUntil: performance.now() + LooksAhead.validMs(found.tookMs) }
  }

  /** For a fetch to the place of these files: the look of its order if that is still valid, or else a new one. Each look is used once. */
  async lookForFetch(files: FileList): Promise<TimedLooks> {
    const look = this.#looks.get(files)
    if (look?.isClaimed !== true) return this.lookNow(files)
    this.#looks.delete(files)
    const found = await look.found
    return found !== undefined && performance.now() < found.validUntil ? found : this.lookNow(files)
  }

  #forget(isGone: (look: LookAhead) => boolean): void {
    for (const [files, look] of this.#looks) if (isGone(look)) this.#looks.delete(files)
  }
}
