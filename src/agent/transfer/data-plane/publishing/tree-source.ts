/**
 * A directory as a source: its encoded tree, then the bytes of its files in the tree's order.
 *
 * Others may be changing the directory: tree-source-listing.ts and tree-source-files.ts handle that.
 */
import { createHash } from 'node:crypto'
import { basename, resolve } from 'node:path'
import { allows } from '../../../../core/lib/hazards/hazard-table.ts'
import { someNames } from '../../../../core/lib/quantities.ts'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { fail } from '../../../../system/errors.ts'
import { untilCancelled } from '../../sources/cancel.ts'
import type { ListedSource } from '../../sources/finished-source.ts'
import { untilClosed, writtenFiles } from '../../sources/open-sources.ts'
import { isSettled } from '../../sources/source-file.ts'
import { Listing, type ListOptions } from './tree-source-listing.ts'

export interface TreeStream {
  readonly totalBytes: number
  readonly treeBytes: number
  /** The encoded tree, with which the content begins. */
  readonly tree: Uint8Array
  readonly name: string
  /** When the listing began, ms since 1970. */
  readonly listedAt: number
  /** The memory taken by the directory's lists, and by the bytes that the listing has read. */
  readonly memoryBytes: number
  /** A small file has just been rewritten in place, as a running program does with its status. */
  readonly isInUse: boolean
  /** The files that had a writer, if the order allows that. Their stamps prove nothing, because a write through mmap can keep them. */
  readonly openPaths?: readonly string[]
  /** The files, in the tree's order. The list is empty if the delivered bytes of any file cannot be read from it again. */
  readonly files: FileList
  /** All files and directories, for `requireFinished`. */
  readonly source: ListedSource
  /** The marks of some of `files`, by index. See `marksOf` in steady-file.ts. */
  readonly marks: readonly (number | undefined)[]
  /** One sentence for each entry that was left out, with the reason. */
  readonly warnings: readonly string[]
  /** Stays the same as long as nothing in the directory changes. Undefined if changes cannot be detected, or if there is a warning. */
  readonly version: string | undefined
  /**
   * The bytes after the tree. Each part has a buffer of its own. The caller must read this or abort the signal, because files are held open
   * until then.
   */
  readonly fileBytes: AsyncIterable<Uint8Array>
}

/** The most listings of a directory in search of one during which no entry vanishes, and no file is being written. */
const MAX_LISTINGS = 5

/**
 * Lists a directory and makes the stream. It is listed again after a writer has finished. It is also listed again if an entry has vanished
 * meanwhile, because that may have been renamed to a place that the listing had passed.
 * Errors: those of `Listing.run`, source-open, source-incomplete; while the stream is read, path-changed.
 */
export async function openTree(path: string, options: ListOptions): Promise<TreeStream> {
  const root = resolve(path)
  const { system, signal } = options
  let since: number | undefined
  for (let count = 1; ; count++) {
    const listing = new Listing(root, options)
    const stream = await streamOf(root, listing, options)
    const openPaths = await writtenFiles(root, listing.files.list, system?.watched)
    const written = allows(options, 'source-open') ? [] : openPaths
    const vanished = allows(options, 'source-incomplete') ? [] : listing.vanished
    if (written.length + vanished.length === 0) return openPaths.length === 0 ? stream : { ...stream, openPaths, version: undefined }
    listing.files.close()
    await untilClosed(written, { since: (since ??= performance.now()), signal })
    if (count < MAX_LISTINGS) continue
    if (written.length > 0) throw fail('source-open', { files: someNames(written) })
    throw fail('source-incomplete', { reasons: `Files keep vanishing while ${root} is listed, such as ${someNames(vanished)}` })
  }
}

async function streamOf(root: string, listing: Listing, options: ListOptions): Promise<TreeStream> {
  const listedAt = Date.now()
  const listed = listing.files
  try {
    const { tree, fileOrder } = await listing.run()
    // With millions of files, encoding the tree and the steps below each take seconds, so the event loop gets a turn between them.
    await new Promise(setImmediate)
    if (fileOrder !== undefined) listed.reorder(fileOrder)
    const totalBytes = listed.list.lineUp(tree.length)
    const files = listed.areAllThere ? listed.list : new FileList()
    const { warnings } = listing
    return {
      totalBytes,
      treeBytes: tree.length,
      tree,
      name: basename(root),
      listedAt,
      memoryBytes: listing.memoryBytes,
      isInUse: listed.isInUse,
      files,
      source: { files: listed.list, directories: listing.directories, emptyAt: listing.isSuspectEmpty ? root : undefined },
      marks: listed.marks,
      warnings,
      version: warnings.length > 0 || !listed.areAllThere ? undefined : versionOf(tree, files, listedAt),
      fileBytes: untilCancelled(listed.read(), options.signal, async () => listed.close()),
    }
  } catch (error) {
    listed.close()
    throw error
  }
}

/**
 * Hashes the tree, which has names, modes and links, and each file's stamp (see path-stamp.ts). Returns undefined if a stamp is unreliable,
 * because the file changed at the moment of the listing.
 */
function versionOf(tree: Uint8Array, { count, looks }: FileList, listedAt: number): string | undefined {
  for (let index = 0; index < count; index++) if (!isSettled(looks.ctimeNsAt(index), listedAt)) return undefined
  return createHash('sha256').update(tree).update(looks.rows(0, count)).digest('hex')
}
