/** A content as the source of an early stage (src/outputs/early-stage.ts). It leaves the order of the chunks to the swarm. */
import type { Tree } from '../../../../core/content/tree.ts'
import type { ArrivingSource } from '../../../../outputs/early-stage.ts'
import { fail } from '../../../../system/errors.ts'
import type { ContentState } from '../content-state.ts'
import type { StoredContent } from '../contract.ts'
import { freeBytes } from '../space/free-space.ts'
import { chunksOf } from '../verification.ts'
import { StageWindow } from './stage-window.ts'
import { saveStage, StagedFiles, type StageHost } from './staged-files.ts'

type Content = ContentState & Pick<StoredContent, 'id' | 'manifest' | 'readBytes'>

export class ArrivingContent implements ArrivingSource {
  readonly id: string
  readonly totalBytes: number
  readonly treeBytes: number
  /** Set once the stage has its place. */
  window: StageWindow | undefined
  readonly #content: Content
  readonly #host: StageHost
  readonly #readers: Set<{ readonly end: number; readonly offset: number; readonly goOn: () => void }> = new Set()
  #isStopped = false

  /** The content's length must be known. */
  constructor(content: Content, host: StageHost) {
    this.id = content.id
    this.totalBytes = content.manifest.expectedBytes!
    this.treeBytes = content.manifest.treeBytes
    this.#content = content
    this.#host = host
  }

  async stagesAt(tree: Tree, roots: readonly string[]): Promise<void> {
    await saveStage(this.#content, roots)
    this.window = new StageWindow(this.#content, new StagedFiles(tree, roots, this.#host.runBatch), this.#host)
  }

  wrote(offset: number, bytes: number): void {
    this.window?.wrote(offset, bytes)
  }

  async mayUnstage(): Promise<boolean> {
    return this.window?.end() ?? true
  }

  async readBytes(offset: number, length: number, spare?: Uint8Array): Promise<Uint8Array> {
    const end = offset + length
    if (!this.#isStopped && !this.#isHere(offset, end)) await new Promise<void>((goOn) => this.#readers.add({ offset, end, goOn }))
    if (this.#isStopped) throw fail('cancelled', { reason: 'the files are not wanted any more' })
    const { window } = this
    if (window === undefined) return this.#content.readBytes(offset, length, false, spare)
    const buffer = spare !== undefined && spare.length >= length ? spare.subarray(0, length) : Buffer.allocUnsafe(length)
    for (let at = offset; at < end;) at += await this.#readPart(window, buffer.subarray(at - offset), at)
    return buffer
  }

  /** Reads the first bytes of a range, as far as they lie all in the window or all outside of it. Resolves with their number. */
  async #readPart(window: StageWindow, buffer: Uint8Array, position: number): Promise<number> {
    const { manifest } = this.#content
    let chunk = manifest.chunkAt(position)
    const isInWindow = window.has(chunk)
    while (manifest.chunkOffset(++chunk) < position + buffer.length && window.has(chunk) === isInWindow);
    const part = buffer.subarray(0, manifest.chunkOffset(chunk) - position)
    if (isInWindow) window.copyUnwritten(part, position)
    else {
      const bytes = await this.#content.readBytes(position, part.length, false, part)
      if (bytes.buffer !== part.buffer || bytes.byteOffset !== part.byteOffset) part.set(bytes)
    }
    return part.length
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
