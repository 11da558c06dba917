/** A lane's reads and writes. They are synchronous, so the bytes are still in the processor's cache for the next step. */
import * as fs from 'node:fs'
import { withoutZeros } from '../../../../../system/files/holes.ts'
import { nativePath } from '../../../../../system/files/native-path.ts'
import { fromErrno } from '../../../../../system/errno.ts'
import { fail } from '../../../../../system/errors.ts'
import { READ_FLAGS, type FileRange, type WritableFile } from '../../../store/disk/file-ranges.ts'
import type { LifeSigns } from '../../../../../system/threads/life-signs.ts'
import { rangesWithin } from '../cut-plan.ts'
import type { WriteTurns } from './write-turns.ts'

export class LaneFiles {
  readonly #disk: LifeSigns
  readonly #turns: WriteTurns | undefined

  constructor(disk: LifeSigns, turns?: WriteTurns) {
    this.#turns = turns
    this.#disk = disk
  }

  /** Fills `buffer` from consecutive ranges, without their first `skipBytes`. Errors: path-changed for a short file, and those of reads. */
  read(ranges: readonly FileRange[], buffer: Uint8Array, skipBytes: number = 0): void {
    let done = 0
    for (const range of rangesWithin(ranges, skipBytes, buffer.length)) this.#readRange(range, buffer.subarray(done, (done += range.bytes)))
  }

  /** Writes to the store's file, and leaves zeros as holes where the file has them. Errors: those of the data directory. */
  write({ fd, path, hasHoles }: WritableFile, bytes: Uint8Array, position: number): void {
    this.#turns?.begin(fd)
    try {
      for (const stretch of hasHoles ? withoutZeros([bytes], position) : [{ position, parts: [bytes] }]) {
        let at = stretch.position
        for (const part of stretch.parts) {
          for (let done = 0; done < part.length;)
            done += this.#disk.call(path, () => fs.writeSync(fd, part, done, part.length - done, at + done))
          at += part.length
        }
      }
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path })
    } finally {
      this.#turns?.end(fd)
    }
  }

  #readRange({ path, fd: held, position }: FileRange, buffer: Uint8Array): void {
    try {
      this.#disk.call(path, () => {
        const fd = held ?? fs.openSync(nativePath(path), READ_FLAGS)
        try {
          for (let done = 0; done < buffer.length;) {
            const read = fs.readSync(fd, buffer, done, buffer.length - done, position + done)
            if (read === 0) throw fail('path-changed', { path })
            done += read
          }
        } finally {
          if (held === undefined) fs.closeSync(fd)
        }
      })
    } catch (error) {
      throw fromErrno(error, { doing: 'read-path', path })
    }
  }
}
