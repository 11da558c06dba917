/**
 * An older layer, taken apart on the disk as far as somebody needs it. It takes about the room of its blob, up to one and a half times that for text
 * and programs, and leaves nothing behind whatever ends the process: its files have no names.
 */
import { closeSync, mkdirSync, openSync, readSync, rmSync, writeSync } from 'node:fs'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import type { LayerKernel } from '../../core/layers/layer-kernel.ts'
import type { Section } from '../../core/layers/section.ts'
import { eachStream, type SplitLayer } from '../../core/layers/split-layer.ts'
import { noRoom } from '../base/errors.ts'
import { fromErrno } from '../base/errno.ts'
import { nativePath } from '../../outputs/native-path.ts'
import { freeBytes } from '../store/free-space.ts'
import { layerSections } from './layer-sections.ts'

/** Where older layers are taken apart. */
export interface Scratch {
  readonly directory: string
  /** So many bytes of that disk stay free. */
  readonly keepFreeBytes: number
}

/** The disk's room is looked at each time so many bytes were written. */
const ROOM_STEP_BYTES = 64 * 2 ** 20

export class OlderLayer implements SplitLayer {
  readonly ends: (readonly number[])[] = []
  readonly lengths: number[] = eachStream().map(() => 0)
  readonly #scratch: Scratch
  readonly #sections: AsyncGenerator<Section, void, undefined>
  readonly #files: readonly number[]
  /** Bytes that can be written before the disk's room is looked at again. */
  #room = 0

  constructor(blob: AsyncIterable<Uint8Array>, scratch: Scratch, kernel: LayerKernel) {
    this.#scratch = scratch
    this.#sections = layerSections(blob, 'older', kernel, false)
    this.#files = this.#onDisk(() => openNameless(scratch.directory, this.lengths.length))
  }

  /** Takes it apart until each stream has at least so many bytes, or it is over. */
  async reach(lengths: readonly number[]): Promise<void> {
    const isShort = (): boolean => lengths.some((length, stream) => length > (this.lengths[stream] as number))
    while (isShort() && (await this.#takeSection()));
  }

  async takeAll(): Promise<void> {
    while (await this.#takeSection());
  }

  /** Behind the layer's end there are zeros: then it is another layer than the difference was made for. */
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

/** Opens new files and takes their names away. */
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
