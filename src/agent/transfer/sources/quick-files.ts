/**
 * File system calls for thousands of small files. They are synchronous, which takes a fifth of the CPU of handing each to the thread pool.
 * So they belong in a thread that does nothing else. Its event loop turns now and then, so that it hears of a cancellation.
 */
import * as fs from 'node:fs'
import { pathFromBytes } from '../../../core/lib/path-bytes.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import type { ReadableFile } from './steady-file.ts'
import { unwatched, type Watched } from './watched-call.ts'

const LOOKS_PER_TURN = 512
const NAMES_PER_CALL = 1024

/** All calls fail with errno errors. */
export class QuickFiles {
  readonly watched: Watched
  #looks = 0

  constructor(watched: Watched = unwatched) {
    this.watched = watched
  }

  /** True once in many calls. The caller then lets the event loop turn. */
  isTurnDue(): boolean {
    return ++this.#looks % LOOKS_PER_TURN === 0
  }

  /** The status of a path, without following links. */
  lookAt(path: string): fs.BigIntStats {
    return this.watched(path, () => fs.lstatSync(nativePath(path), { bigint: true }))
  }

  namesIn(directory: string): string[] {
    const names = this.watched(directory, () => fs.readdirSync(nativePath(directory)))
    // Node puts U+FFFD in place of bytes that are not UTF-8.
    if (!names.some((name) => name.includes('\ufffd'))) return names
    return this.watched(directory, () => fs.readdirSync(nativePath(directory), { encoding: 'buffer' })).map(pathFromBytes)
  }

  /** Whether a directory has more than `count` names. They are not held in memory together. */
  hasMoreNames(directory: string, count: number): boolean {
    const listing = this.watched(directory, () => fs.opendirSync(nativePath(directory), { bufferSize: NAMES_PER_CALL }))
    try {
      for (let found = 0; this.watched(directory, () => listing.readSync()) !== null;) if (++found > count) return true
      return false
    } finally {
      listing.closeSync()
    }
  }

  async open(path: string, flags: number): Promise<ReadableFile> {
    return this.readable(
      path,
      this.watched(path, () => fs.openSync(nativePath(path), flags)),
    )
  }

  readable(path: string, fd: number): ReadableFile {
    const { watched } = this
    return {
      read: async (buffer, offset, length, position) => ({
        bytesRead: watched(path, () => fs.readSync(fd, buffer, offset, length, position)),
      }),
      stat: async () => watched(path, () => fs.fstatSync(fd, { bigint: true })),
      close: async () => watched(path, () => fs.closeSync(fd)),
    }
  }
}
