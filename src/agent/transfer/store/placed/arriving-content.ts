/** A content as the source of an early stage (src/outputs/early-stage.ts). It leaves the order of the chunks to the swarm. */
import type { ArrivingSource } from '../../../../outputs/early-stage.ts'
import { fail } from '../../../base/errors.ts'
import type { StoredContent } from '../contract.ts'
import { freeBytes } from '../space/free-space.ts'
import { chunksOf } from '../verification.ts'

export class ArrivingContent implements ArrivingSource {
  readonly id: string
  readonly totalBytes: number
  readonly treeBytes: number
  readonly #content: StoredContent
  readonly #readers: Set<{ readonly end: number; readonly offset: number; readonly goOn: () => void }> = new Set()
  #isStopped = false

  /** The content's length must be known. */
  constructor(content: StoredContent) {
    this.id = content.id
    this.totalBytes = content.manifest.expectedBytes!
    this.treeBytes = content.manifest.treeBytes
    this.#content = content
  }

  async readBytes(offset: number, length: number, spare?: Uint8Array): Promise<Uint8Array> {
    const end = offset + length
    if (!this.#isStopped && !this.#isHere(offset, end)) await new Promise<void>((goOn) => this.#readers.add({ offset, end, goOn }))
    if (this.#isStopped) throw fail('cancelled', { reason: 'the files are not wanted any more' })
    return this.#content.readBytes(offset, length, false, spare)
  }

  /** Chunks have come. */
  arrived(): void {
    for (const reader of this.#readers) {
      if (!this.#isStopped && !this.#isHere(reader.offset, reader.end)) continue
      this.#readers.delete(reader)
      reader.goOn()
    }
  }

  stop(): void {
    this.#isStopped = true
    this.arrived()
  }

  roomAt(path: string): Promise<number> {
    return freeBytes(path)
  }

  rangeId(): undefined {
    return undefined
  }

  async cloneTo(): Promise<boolean> {
    return false
  }

  async giveTo(): Promise<boolean> {
    return false
  }

  #isHere(offset: number, end: number): boolean {
    const { manifest, have } = this.#content
    return end <= offset || (end <= manifest.knownBytes && have.hasRange(...chunksOf(manifest, offset, end - offset)))
  }
}
