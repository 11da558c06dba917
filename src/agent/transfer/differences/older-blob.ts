/**
 * An older layer, taken apart into files on the disk as far as it is needed. The files take about the size of the blob, and up to one and a
 * half times that for text and programs. They have no names, so nothing is left behind however the process ends.
 */
import { closeSync, mkdirSync, openSync, readSync, rmSync, writeSync } from 'node:fs'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import type { DifferenceKernel } from '../../../core/differences/difference-kernel.ts'
import type { BlobKind, Section } from '../../../core/differences/section.ts'
import { eachStream, type SplitBlob } from '../../../core/differences/split-blob.ts'
import { noRoom } from '../../../system/errors.ts'
import { fromErrno } from '../../../system/errno.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { freeBytes } from '../store/space/free-space.ts'
import { blobSections } from './blob-sections.ts'

/** The place where older layers are taken apart. */
export interface Scratch {
  readonly directory: string
  /** The bytes of that disk that must stay free. */
  readonly keepFreeBytes: number
}

/** The free space is checked again after this many written bytes. */
const ROOM_STEP_BYTES = 64 * 2 ** 20

export class OlderBlob implements SplitBlob {
  readonly ends: (readonly number[])[] = []
  readonly lengths: number[] = eachStream().map(() => 0)
  readonly #scratch: Scratch
  readonly #sections: AsyncGenerator<Section, void, undefined>
  readonly #files: readonly number[]
  /** The bytes that can be written before the next check of the free space. */
  #room = 0

  constructor(blob: AsyncIterable<Uint8Array>, scratch: Scratch, kernel: DifferenceKernel, kind: BlobKind) {
    this.#scratch = scratch
    this.#sections = blobSections(blob, 'older', kernel, false, kind)
    this.#files = this.#onDisk(() => openNameless(scratch.directory, this.lengths.length))
  }

  /** Takes the layer apart until each stream has at least the given length, or the layer ends. */
  async reach(lengths: readonly number[]): Promise<void> {
    const isShort = (): boolean => lengths.some((length, stream) => length > (this.lengths[stream] as number))
    while (isShort() && (await this.#takeSection()));
  }

  async takeAll(): Promise<void> {
    while (await this.#takeSection());
  }

  /** Reads zeros past the end of a stream. That happens only if the difference was made for another layer. */
  read(stream: number, at: number, target: Uint8Array): void {
    const file = this.#files[stream] as number
    this.#onDisk(() => {
      for (let done = 0; done < target.length;) {
        const bytes = readSync(file, target, done, target.length - done, at + done)
        if (bytes === 0) return void target.fill(0, done)
        done += bytes
      }
    })
  }

  async close(): Promise<void> {
    for (const file of this.#files) closeSync(file)
    await this.#sections.return()
  }

  async #takeSection(): Promise<boolean> {
    const { value: section, done } = await this.#sections.next()
    if (done === true) return false
    const bytes = section.streams.reduce((sum, { length }) => sum + length, 0)
    if (bytes > this.#room) await this.#findRoom()
    this.#room -= bytes
    this.#onDisk(() => {
      for (const [stream, part] of section.streams.entries()) {
        const file = this.#files[stream] as number
        for (let at = 0; at < part.length;) at += writeSync(file, part, at, part.length - at, (this.lengths[stream] as number) + at)
        this.lengths[stream] = (this.lengths[stream] as number) + part.length
      }
    })
    this.ends.push([...this.lengths])
    return true
  }

  async #findRoom(): Promise<void> {
    const { directory, keepFreeBytes } = this.#scratch
    const neededBytes = keepFreeBytes + ROOM_STEP_BYTES
    const free = await freeBytes(directory)
    if (free < neededBytes) throw noRoom(directory, neededBytes, free)
    this.#room = ROOM_STEP_BYTES
  }

  #onDisk<T>(work: () => T): T {
    try {
      return work()
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path: this.#scratch.directory })
    }
  }
}

/** Creates files and unlinks them at once. */
function openNameless(directory: string, count: number): number[] {
  const files: number[] = []
  try {
    mkdirSync(nativePath(directory), { recursive: true, mode: 0o700 })
    while (files.length < count) {
      const path = nativePath(join(directory, randomBytes(8).toString('hex')))
      files.push(openSync(path, 'wx+', 0o600))
      rmSync(path)
    }
    return files
  } catch (error) {
    for (const file of files) closeSync(file)
    throw error
  }
}
