/**
 * A directory as a source: its encoded tree, then the bytes of its files in the tree's order, as one stream.
 *
 * Others may be changing the directory: tree-source-listing.ts and tree-source-files.ts say what becomes of that.
 */
import { createHash } from 'node:crypto'
import { basename, join, resolve } from 'node:path'
import { encodeTree, treeFileBytes, treeProblem } from '../../core/content/index.ts'
import { fail } from '../base/errors.ts'
import { untilCancelled } from '../sources/cancel.ts'
import { COARSE_TICK_MS, TICK_MS, type SourceFile } from '../sources/source-file.ts'
import { inBatches } from './part-batches.ts'
import type { ListedFile } from './tree-source-files.ts'
import { Listing, type ListedEntry, type ListOptions } from './tree-source-listing.ts'

export { TREE_MEDIA_TYPE } from '../../core/content/tree.ts'

export interface TreeStream {
  readonly totalBytes: number
  readonly treeBytes: number
  readonly name: string
  /** The tree's files in its order; none where some of them will not be found again as they are delivered. */
  readonly files: readonly SourceFile[]
  /** What of the directory was left out, and why: a sentence each. */
  readonly warnings: readonly string[]
  /** The same as long as nothing in the directory changes; undefined where that cannot be told, or something was left out. */
  readonly version: string | undefined
  /** To be read, or the signal aborted: until then files are held open. */
  readonly chunks: AsyncIterable<Uint8Array>
}

/** Lists a directory and makes the stream. Errors: path-…, cancelled; while the stream is read, path-changed. */
export async function openTree(path: string, options: ListOptions): Promise<TreeStream> {
  const root = resolve(path)
  const listedAt = Date.now()
  const listing = await Listing.of(root, options)
  try {
    const entries = await listing.run()
    const problem = treeProblem(entries)
    if (problem !== undefined) throw fail('path-not-readable', { path: root, reason: problem })
    const tree = encodeTree(entries)
    const files = placeFiles(root, entries, tree.length)
    return {
      totalBytes: tree.length + treeFileBytes(entries),
      treeBytes: tree.length,
      name: basename(root),
      files: files.every(({ file }) => file.isThere) ? files.map(({ source }) => source) : [],
      warnings: listing.warnings,
      version: listing.warnings.length > 0 ? undefined : versionOf(tree, files, listedAt),
      chunks: untilCancelled(inBatches(read(tree, files)), options.signal, () => listing.close()),
    }
  } catch (error) {
    await listing.close()
    throw error
  }
}

/** A file with its place in the content. */
interface PlacedFile {
  readonly file: ListedFile
  readonly source: SourceFile
}

function placeFiles(root: string, entries: readonly ListedEntry[], treeBytes: number): PlacedFile[] {
  const files: PlacedFile[] = []
  let offset = treeBytes
  for (const { path, bytes, file } of entries) {
    if (file === undefined) continue
    files.push({ file, source: { path: join(root, path), offset, bytes, stamp: file.stamp } })
    offset += bytes
  }
  return files
}

/**
 * Names, modes and links are in the tree. A file is known by its stamp, as path-stamp.ts has it; where one changed at the moment of the listing,
 * or has other bytes than its length says, as made-up files do, it isn't.
 */
function versionOf(tree: Uint8Array, files: readonly PlacedFile[], listedAt: number): string | undefined {
  const hash = createHash('sha256').update(tree)
  for (const { source } of files) {
    const { dev, ino, size, mtimeNs, ctimeNs } = source.stamp
    const tickMs = ctimeNs % 1_000_000_000n === 0n ? COARSE_TICK_MS : TICK_MS
    if (Number(size) !== source.bytes || listedAt - Number(ctimeNs / 1_000_000n) < tickMs) return undefined
    hash.update(`${dev}:${ino}:${mtimeNs}:${ctimeNs}\n`)
  }
  return hash.digest('hex')
}

async function* read(tree: Uint8Array, files: readonly PlacedFile[]): AsyncGenerator<Uint8Array, void> {
  yield tree
  for (const { file, source } of files) yield* file.read(source)
}
