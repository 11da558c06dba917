/**
 * Stands in for the content in the plan of a dry run, which has only its fingerprints. A block that a file of the destination has is read
 * from that file. A block of zeros reads as such, and any other as the opposite of the file's bytes. So the plan finds exactly those
 * files equal that are.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { assert } from '../../core/lib/assert.ts'
import { firstAfter } from '../../core/lib/bisect.ts'
import { errnoName } from '../../system/failures.ts'
import { BLOCK_BYTES, type Fingerprints } from './fingerprints.ts'
import { nativePath } from '../../system/files/native-path.ts'
import type { OutputSource } from '../output-source.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'

export class PresentBytes implements OutputSource {
  readonly id: string = ''
  readonly totalBytes: number
  readonly treeBytes: number
  readonly roomAt: (path: string) => Promise<number>
  readonly #prints: Fingerprints
  readonly #dest: string

  constructor(prints: Fingerprints, dest: string, roomAt: (path: string) => Promise<number>) {
    this.roomAt = roomAt
    this.totalBytes = prints.totalBytes
    this.treeBytes = prints.treeBytes
    this.#prints = prints
    this.#dest = dest
  }

  async readBytes(offset: number, length: number): Promise<Uint8Array> {
    const parts: Uint8Array[] = []
    for (let at = offset; at < offset + length;) {
      const { bytes, begin, block, isRight } = await this.#blockAt(at)
      const part = bytes.subarray(at - begin, offset + length - begin)
      parts.push(isRight ? part : this.#prints.isZero(block, bytes.length) ? part.fill(0) : part.map((byte) => ~byte))
      at += part.length
    }
    return Buffer.concat(parts)
  }

  /** The bytes of a file of the content that the existing file of that name lacks at their place. */
  async lacking(offset: number, length: number): Promise<number> {
    let lacking = 0
    for (let at = offset; at < offset + length; at += BLOCK_BYTES) {
      const { bytes, isRight } = await this.#blockAt(at)
      if (!isRight) lacking += bytes.length
    }
    return lacking
  }

  rangeId(): undefined {
    return undefined
  }

  readonly cloneTo: () => never = writesNothing
  readonly giveTo: () => never = writesNothing

  /** The destination's bytes for the block that holds an offset of the content, filled up with zeros. */
  async #blockAt(offset: number): Promise<{ bytes: Buffer; begin: number; block: number; isRight: boolean }> {
    const { entries, firstBlocks } = this.#prints
    const at = firstAfter(entries.count, (one) => entries.offsetAt(one + 1) <= offset)
    const file = entries.at(at)
    const index = Math.floor((offset - file.offset) / BLOCK_BYTES)
    const position = index * BLOCK_BYTES
    const bytes = Buffer.alloc(Math.min(BLOCK_BYTES, file.entry.bytes - position))
    const isWhole = (await readInto(bytes, join(this.#dest, file.entry.path), position)) === bytes.length
    const block = firstBlocks[at]! + index
    return { bytes, begin: file.offset + position, block, isRight: isWhole && this.#prints.matches(block, bytes) }
  }
}

async function readInto(bytes: Buffer, path: string, position: number): Promise<number> {
  try {
    await using handle = await pooled.open(nativePath(path), fs.constants.O_RDONLY | fs.constants.O_NONBLOCK)
    return (await handle.read(bytes, 0, bytes.length, position)).bytesRead
  } catch (error) {
    if (errnoName(error) === undefined) throw error
    return 0 // A delivery replaces a file that it cannot read.
  }
}

function writesNothing(): never {
  assert(false, 'a dry run writes nothing')
}
