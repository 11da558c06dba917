/** Writes the files of an output back while they are copied, and keeps those of a large content out of the page cache. */
import type { FileHandle } from 'node:fs/promises'
import type { FileCopy } from './job.ts'
import { fileCalls } from '../system/files/file-calls.ts'
import { isLargeForMemory, WINDOW_BYTES, WriteBack } from '../system/files/write-back.ts'

/** How far the copy of a large content may be ahead of the disk, and how much of it stays in the page cache meanwhile. */
const AHEAD_BYTES = 8 * WINDOW_BYTES
const KEPT_BYTES = 2 * AHEAD_BYTES

/** Follows the writing of one file of a content that has `contentBytes` in all. */
export function followCopy(handle: FileHandle, contentBytes: number): FileCopy {
  const isLarge = isLargeForMemory(contentBytes)
  const writeBack = new WriteBack({
    use: (work) => work(handle.fd),
    keptBytes: () => (isLarge ? KEPT_BYTES : Infinity),
    drop: (calls, position, bytes) => calls.dropPages(handle.fd, position, bytes),
  })
  return {
    async wrote(position, bytes) {
      writeBack.wrote(position, bytes)
      if (isLarge) await writeBack.catchUp(AHEAD_BYTES)
    },
    async sync() {
      await writeBack.sync(() => handle.sync())
      if (!isLarge) return
      // A length of 0 means the whole file. If the call fails, the pages only stay a while longer.
      await fileCalls()
        ?.dropPages(handle.fd, 0, 0)
        .catch(() => undefined)
    },
    stop: () => writeBack.stop(),
  }
}
