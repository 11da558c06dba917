/**
 * Allocates the blocks of a data file ahead of the writes. Writes to allocated blocks cost less, runs that come out of order still lie in
 * order on the disk, and a disk that other programs fill fails the transfer before the bytes are fetched.
 *
 * Only ext4 and XFS gain by it. On tmpfs it would take memory, and file systems that copy on write cannot keep the blocks.
 * Zeros are not written, so their blocks are freed again at the end, and become the holes that they would have been.
 */
import { errorCode } from '../../../../core/lib/unknown-values.ts'
import { fileCalls, fileSystemOf, type FileCalls } from '../../../../system/files/file-calls.ts'
import type { ContentState } from '../content-state.ts'
import { freeBytes } from './free-space.ts'

/** The allocation is extended to this far beyond the last write, whenever less than half of that is left. */
const AHEAD_BYTES = 256 * 1024 * 1024
/** Smaller contents are allocated well enough by the file system. */
const MIN_CONTENT_BYTES = 32 * 1024 * 1024

/** The blocks that are allocated for one content. */
export class Allocation {
  readonly #content: ContentState
  readonly #onFull: (error: unknown) => void
  #end = 0
  /** Undefined until the disk was looked at. */
  #isWanted: boolean | undefined
  #running: Promise<void> | undefined

  /** `onFull` is called with the errno error if the disk has no room for the next blocks. */
  constructor(content: ContentState, onFull: (error: unknown) => void) {
    this.#content = content
    this.#onFull = onFull
  }

  /** Notes that a range was written. */
  wrote(position: number, bytes: number): void {
    const { totalBytes = 0, diskBytes, loans } = this.#content
    // A sparse content, and one that borrows chunks, will never fill its file.
    if (this.#isWanted === false || totalBytes < MIN_CONTENT_BYTES || diskBytes < totalBytes || !loans.isEmpty) return
    if (this.#running !== undefined || this.#end >= Math.min(totalBytes, position + bytes + AHEAD_BYTES / 2)) return
    const start = Math.max(this.#end, position)
    this.#end = Math.min(totalBytes, position + bytes + AHEAD_BYTES)
    this.#running = this.#allocate(start, this.#end - start).finally(() => (this.#running = undefined))
  }

  /** Frees the blocks that stayed unwritten, also those that an earlier process allocated. Call it when all is written and synced. */
  async trim(): Promise<void> {
    await this.#running
    if ((this.#content.totalBytes ?? 0) < MIN_CONTENT_BYTES || this.#content.placedAt !== undefined) return
    const freedBytes = await this.#content.data
      .use(async (fd) => (await (await callsFor(fd))?.freeUnwritten(fd)) ?? 0)
      .catch((error: unknown) => {
        if (errorCode(error) === 'EIO') throw error
        return 0 // after any other error the file is right, and only takes more room
      })
    if (freedBytes > 0) await this.#content.data.sync()
  }

  async #allocate(position: number, bytes: number): Promise<void> {
    const { data, directory, dataBytes, haveBytes } = this.#content
    try {
      await data.use(async (fd) => {
        const calls = await callsFor(fd)
        // A content that does not fit was admitted because it may borrow from an older version.
        this.#isWanted ??= calls !== undefined && (await freeBytes(directory)) >= dataBytes - haveBytes
        if (this.#isWanted) await calls?.allocate(fd, position, bytes)
      })
    } catch (error) {
      // Other errors mean that this file cannot be allocated. The writes report a fault of the disk.
      this.#isWanted = false
      if (['ENOSPC', 'EDQUOT'].includes(errorCode(error) ?? '') && this.#content.loans.isEmpty) this.#onFull(error)
    }
  }
}

async function callsFor(fd: number): Promise<FileCalls | undefined> {
  return ['ext4', 'xfs'].includes(await fileSystemOf(fd)) ? fileCalls() : undefined
}
