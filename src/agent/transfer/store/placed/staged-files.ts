/**
 * Reads a directory's content from the files of its early stage, and copies chunks from there into the data file. While a stage has chunks
 * that the data file lacks, a side file says where it is. So the start after a crash finds them.
 *
 *   stage   one record (system/files/file-framing.ts): JSON [the staged directory, the destination]
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { Tree } from '../../../../core/content/tree.ts'
import { firstAfter } from '../../../../core/lib/bisect.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'
import type { ReadRange, RunBatch } from '../../../../outputs/disk/file-batches.ts'
import { partPath } from '../../../../outputs/stage-name.ts'
import { encodeRecord } from '../../../../system/files/file-framing.ts'
import type { ContentState } from '../content-state.ts'
import { replaceFile } from '../disk/files.ts'
import { readSideFile } from '../disk/side-file.ts'
import { readVerified, runsOf, type ByteSource } from '../verification.ts'
import { unlessServerHangs } from './placement.ts'

export type ChunkRanges = readonly (readonly [first: number, count: number])[]

/** The store, as far as a stage needs it. */
export interface StageHost {
  readonly runBatch: RunBatch
  isClosing(): boolean
}

export class StagedFiles implements ByteSource {
  readonly #tree: Tree
  readonly #roots: readonly string[]
  readonly #runBatch: RunBatch
  #lastBatch: Promise<unknown> = Promise.resolve()

  /** `roots` are the staged directory and the destination, to which an output renames the files. */
  constructor(tree: Tree, roots: readonly string[], runBatch: RunBatch) {
    this.#tree = tree
    this.#roots = roots
    this.#runBatch = runBatch
  }

  async read(buffer: Uint8Array, position: number): Promise<number> {
    let done = 0
    for (let before = -1; done > before && position >= this.#tree.offsetAt(0);) {
      before = done
      // A file has its temporary name first, then its own name in the stage, and then that name at the destination.
      for (const [index, root] of [this.#roots[0]!, ...this.#roots].entries())
        if (done < buffer.length) done += await this.#readIn(root, index === 0, buffer.subarray(done), position + done)
    }
    return done
  }

  /** Batches take turns, because each that runs takes a thread. */
  async #readIn(root: string, isUnnamed: boolean, buffer: Uint8Array, position: number): Promise<number> {
    const ranges = this.#rangesOf(position, position + buffer.length, isUnnamed)
    const read = (): Promise<Uint8Array> => this.#runBatch('read', { prefix: join(root, '/'), shown: root }, ranges)
    const reading = this.#lastBatch.then(() => unlessServerHangs(root, read, new Uint8Array(0)))
    this.#lastBatch = reading.then(
      () => undefined,
      () => undefined,
    )
    const bytes = await reading
    buffer.set(bytes)
    return bytes.length
  }

  #rangesOf(from: number, to: number, isUnnamed: boolean): ReadRange[] {
    const tree = this.#tree
    const ranges: ReadRange[] = []
    let index = firstAfter(tree.count, (other) => tree.offsetAt(other + 1) <= from)
    for (let at = from; at < to && index < tree.count; index++) {
      const bytes = Math.min(to, tree.offsetAt(index + 1)) - at
      const path = isUnnamed ? partPath(tree.pathAt(index), index + 1) : tree.pathAt(index)
      if (bytes > 0) ranges.push({ path, position: at - tree.offsetAt(index), bytes })
      at += bytes
    }
    return ranges
  }
}

/** Writes the side file. If a power cut loses it, the staged chunks are fetched again. Rejects with errno errors. */
export function saveStage(content: ContentState, roots: readonly string[]): Promise<void> {
  return replaceFile(sideFileOf(content), encodeRecord(Buffer.from(JSON.stringify(roots))), { isDurable: false })
}

export function hasStage(content: ContentState): boolean {
  return fs.existsSync(sideFileOf(content))
}

export function forgetStage(content: ContentState): Promise<void> {
  return fs.promises.rm(sideFileOf(content), { force: true })
}

/** Copies the claimed chunks from the stage that an earlier process has left. The recovery that follows verifies all claims. */
export async function recoverStage(content: ContentState, host: StageHost): Promise<void> {
  const { manifest, claims } = content.load()
  const [record] = readSideFile(sideFileOf(content)).bodies
  if (record === undefined || claims === undefined) return
  const encoded = Buffer.alloc(manifest.treeBytes)
  await content.data.read(encoded, 0)
  const tree = Tree.read(encoded)
  if (isWireError(tree)) return
  const files = new StagedFiles(tree, JSON.parse(Buffer.from(record).toString()) as string[], host.runBatch)
  await copyToStore(content, files, claims.ranges(), () => host.isClosing())
}

/**
 * Copies chunks into the data file, unless it has them. So zeros stay holes. Resolves with the chunks that `source` lacks, or with
 * undefined if it was stopped or the content was removed. Rejects with errno errors.
 */
export async function copyToStore(
  content: ContentState,
  source: ByteSource,
  ranges: ChunkRanges,
  shouldStop: () => boolean,
): Promise<number[] | undefined> {
  const { manifest } = content.load()
  const lost: number[] = []
  for (const [first, count] of runsOf(manifest, ranges)) {
    if (content.isRemoved || shouldStop()) return undefined
    const buffer = Buffer.allocUnsafe(manifest.rangeBytes(first, count))
    const missing = await readVerified(manifest, [content.data], first, count, buffer)
    const bad = missing.length === 0 ? [] : await readVerified(manifest, [source], first, count, buffer)
    for (const chunk of missing) {
      const at = manifest.chunkOffset(chunk) - manifest.chunkOffset(first)
      if (bad.includes(chunk)) lost.push(chunk)
      else await content.data.write([buffer.subarray(at, at + manifest.chunkBytes(chunk))], manifest.chunkOffset(chunk))
    }
  }
  return lost
}

function sideFileOf({ directory }: ContentState): string {
  return join(directory, 'stage')
}
