/**
 * Follows the writes and reads of one content, whichever thread makes them. It has the data file allocated ahead (allocation.ts) and
 * written back early (system/files/write-back.ts). Of a content that is large against the memory, only the recently used part stays cached.
 * That holds for the data file and for the files of the machine that have the bytes, such as the file that is being sent.
 */
import { LIVE_MEDIA_TYPE } from '../../../core/content/limits.ts'
import { fromErrno } from '../../../system/errno.ts'
import type { FileCalls } from '../../../system/files/file-calls.ts'
import { memoryBytes } from '../../../system/memory/process-limits.ts'
import { isLargeForMemory, WINDOW_BYTES, WriteBack } from '../../../system/files/write-back.ts'
import { Allocation } from './space/allocation.ts'
import type { ContentState } from './content-state.ts'

/** The part of a large content that stays cached for peers and local readers that lag behind: a share of the memory, within bounds. */
const KEPT_SHARE = 1 / 8
const MIN_KEPT_BYTES = 32 * 1024 * 1024
const MAX_KEPT_BYTES = 2 * 1024 ** 3
/** The page cache holds a file in aligned pieces of up to this size, and drops only whole ones. */
const FOLIO_BYTES = 2 * 1024 * 1024

/** The way of one content's bytes between the page cache and the disk. */
export class ContentPages {
  readonly #content: ContentState
  /** Made at the first use of a content that is large enough. */
  #parts: { readonly writeBack: WriteBack; readonly allocation: Allocation } | undefined
  #failure: { readonly error: unknown } | undefined

  constructor(content: ContentState) {
    this.#content = content
  }

  /** Notes that a range was written. Throws `no-space` or `data-dir-unusable` after a failure in the background, until `retry`. */
  wrote(position: number, bytes: number): void {
    this.check()
    if (this.#content.placedAt !== undefined) return this.used(position, bytes)
    const parts = this.#open()
    parts?.allocation.wrote(position, bytes)
    parts?.writeBack.wrote(position, bytes)
  }

  /** Notes that a range was read. */
  used(position: number, bytes: number): void {
    this.#open()?.writeBack.used(position, bytes)
  }

  /** Throws the failure of the work in the background, if there was one. */
  check(): void {
    if (this.#failure !== undefined) throw fromErrno(this.#failure.error, { doing: 'data-dir', path: this.#content.path })
  }

  /** Forgets a failure, so that a new transfer may try again. */
  retry(): void {
    if (this.#failure === undefined) return
    void this.#parts?.writeBack.stop()
    this.#failure = undefined
    this.#parts = undefined
  }

  /** Syncs the data file. Rejects with errno errors, also with that of an early sync. */
  sync(): Promise<void> {
    const sync = (): Promise<void> => this.#content.data.sync()
    return this.#parts?.writeBack.sync(sync) ?? sync()
  }

  /** As `sync`, once all bytes are written. Blocks that stayed unwritten are freed. */
  async finish(): Promise<void> {
    await this.sync()
    await this.#open()?.allocation.trim()
  }

  /** Ends the work in the background for good. */
  async stop(): Promise<void> {
    await this.#parts?.writeBack.stop()
  }

  #open(): { readonly writeBack: WriteBack; readonly allocation: Allocation } | undefined {
    const content = this.#content
    // A live content's chunks cannot be fetched again, so they must not be dropped after a failure.
    if (this.#parts !== undefined || this.#bytes <= WINDOW_BYTES || content.mediaType === LIVE_MEDIA_TYPE) return this.#parts
    const keptBytes = Math.min(MAX_KEPT_BYTES, Math.max(MIN_KEPT_BYTES, KEPT_SHARE * memoryBytes()))
    const writeBack = new WriteBack({
      use: (work) => content.data.use(work),
      keptBytes: () => (isLargeForMemory(this.#bytes) ? keptBytes : Infinity),
      drop: (calls, position, bytes) => this.#drop(calls, position, bytes),
      failed: (error) => this.#lose(error),
    })
    return (this.#parts = { writeBack, allocation: new Allocation(content, (error) => (this.#failure ??= { error })) })
  }

  get #bytes(): number {
    return this.#content.totalBytes ?? this.#content.haveBytes
  }

  async #drop(calls: FileCalls, position: number, bytes: number): Promise<void> {
    const content = this.#content
    if (content.isRemoved || !content.isLoaded) return
    if (content.placedAt === undefined) await content.data.use((fd) => calls.dropPages(fd, position, bytes))
    await content.load().placements[0]?.forFilesOf(position, bytes, (fd, at, length) => {
      // A file of a directory begins anywhere in a window.
      const before = at % FOLIO_BYTES
      return calls.dropPages(fd, at - before, length + before)
    })
  }

  /**
   * Drops all chunks, because the kernel does not say which it has failed to write. A verification would not find them: their pages stay
   * in the cache, and count as clean.
   */
  #lose(cause: unknown): void {
    const content = this.#content
    this.#failure = { error: cause }
    if (content.isRemoved) return
    const chunks = content.have.ranges().flatMap(([first, count]) => Array.from({ length: count }, (_, i) => first + i))
    content.drop(chunks).catch(() => undefined) // the same disk has failed again, and the transfer reports the first failure
  }
}
