/** Lists and reads directories, in a thread of `FileThreads`. `tree-inputs.ts` is the data plane's side. */
import { averageChunkBytes } from '../../../../core/content/index.ts'
import { FileList, type FileColumns } from '../../../../outputs/disk/file-list.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { whenAborted } from '../../../../system/waiting.ts'
import { requireFinished } from '../../sources/finished-source.ts'
import { QuickFiles } from '../../sources/quick-files.ts'
import type { Watched } from '../../sources/watched-call.ts'
import { throwIfCancelled } from '../../sources/cancel.ts'
import { handOver } from '../../../../system/threads/thread-port.ts'
import { chunksOfFiles, type ChunkList } from './file-chunks.ts'
import { collectLists } from './list-garbage.ts'
import { listPresentFiles } from './present-files.ts'
import { SentIndex } from './sent-index.ts'
import { openTree, type TreeStream } from './tree-source.ts'
import type { ListOptions } from './tree-source-listing.ts'

export interface TreeRequest extends Pick<ListOptions, 'hasTimes' | 'choice' | 'allow' | 'maxFiles' | 'openFiles'> {
  readonly path: string
  /** The folder of `SentIndex`. */
  readonly indexes: string
  /** All files are read, whatever the index says. */
  readonly isFresh: boolean
  /** See `PublishInput`. */
  readonly orderedAt: number | undefined
}

export interface ListedTree extends Omit<TreeStream, 'fileBytes' | 'files' | 'source'> {
  /** The files that are not empty. The indexes of `marks` and `changedFiles` refer to this list. */
  readonly files: FileColumns
  /** Set if most files are unchanged. The content's chunks are then known, and it is not read with `next`. */
  readonly cut?: ChunkList & { readonly changedFiles: readonly number[] }
}

interface OpenTree {
  readonly index: SentIndex
  readonly stream: TreeStream
  readonly parts: AsyncIterator<Uint8Array>
}

/** If more than this share of the bytes has changed, the whole directory is read as a stream, so that sending begins at once. */
const MAX_CHANGED_SHARE = 1 / 2

export class TreeReader {
  readonly #system: QuickFiles
  readonly #trees: Map<number, OpenTree> = new Map()

  constructor(watched: Watched) {
    this.#system = new QuickFiles(watched)
  }

  /** Lists a directory, calls `onListed`, and keeps it open under `id` until the signal aborts. Errors: those of `openTree`. */
  async open(
    id: number,
    request: TreeRequest,
    onListed: (tree: ListedTree) => void,
    signal: AbortSignal,
    needMemory?: ListOptions['needMemory'],
  ): Promise<void> {
    const index = new SentIndex(request.indexes, request.path, this.#system.watched)
    const options = { ...request, system: this.#system, signal, needMemory }
    const changed = request.isFresh || !index.exists ? undefined : await this.#readChanges(request.path, index, options)
    const stream = changed?.stream ?? (await openTree(request.path, options))
    const { fileBytes, source } = stream
    const { orderedAt } = request
    if (orderedAt !== undefined)
      await requireFinished({ ...source, lastFiles: () => index.files() }, { orderedAt, watched: this.#system.watched, signal })
    const parts = fileBytes[Symbol.asyncIterator]()
    this.#trees.set(id, { index, stream, parts })
    const { count } = source.files
    await collectLists(count)
    onListed(listedOf(stream, changed?.cut))
    await whenAborted(signal)
    this.#trees.delete(id)
    // A read of a part may still be running.
    await parts.return?.()
    source.files.free()
    await collectLists(count)
  }

  /** `requireFinished` for a source that is one file. */
  requireFinished(file: FileColumns, orderedAt: number, signal: AbortSignal): Promise<void> {
    return requireFinished({ files: new FileList(file), directories: new Map() }, { orderedAt, watched: this.#system.watched, signal })
  }

  /** Returns the next bytes of the files, or undefined after the last file. */
  async next(id: number): Promise<Uint8Array | undefined> {
    const next = await this.#trees.get(id)?.parts.next()
    return next === undefined || next.done === true ? undefined : handOver(next.value, [next.value.buffer])
  }

  /** Notes the chunks of a directory for its next version. */
  remember(id: number, chunks: ChunkList): void {
    const tree = this.#trees.get(id)
    if (tree === undefined || tree.stream.files.count === 0) return
    tree.index.write(tree.stream, averageChunkBytes(tree.stream.totalBytes), chunks)
  }

  /** The files at a destination and their chunks, for a content of this length. Undefined if they cannot be read. */
  async survey(
    dest: string,
    totalBytes: number,
    averageBytes: number,
    signal: AbortSignal,
  ): Promise<(ChunkList & { files: FileColumns }) | undefined> {
    const files = await listPresentFiles(dest, totalBytes, this.#system, signal)
    const chunks = await unlessFaulty(
      chunksOfFiles({ head: new Uint8Array(0), files, averageBytes }, undefined, this.#system, signal),
      signal,
    )
    return chunks === undefined || files.count === 0 ? undefined : { ...chunks, files: files.toColumns() }
  }

  /**
   * Reads only the changed files of a directory.
   * Returns undefined if it has to be read whole, because much has changed or it is changing now. Errors: those of `openTree`.
   */
  async #readChanges(
    path: string,
    index: SentIndex,
    options: ListOptions,
  ): Promise<{ stream: TreeStream; cut: NonNullable<ListedTree['cut']> } | undefined> {
    const stream = await openTree(path, { ...options, isByStamps: true })
    const { files, tree: head, totalBytes } = stream
    const averageBytes = averageChunkBytes(totalBytes)
    const earlier = files.count === 0 ? undefined : index.earlier(files, averageBytes)
    if (earlier === undefined) return undefined
    const changedFiles = files.where((at) => earlier.offsets[at]! < 0 && files.bytesAt(at) > 0)
    if (changedFiles.reduce((sum, at) => sum + files.bytesAt(at), 0) > MAX_CHANGED_SHARE * (totalBytes - head.length)) return undefined
    const chunks = await unlessFaulty(chunksOfFiles({ head, files, averageBytes }, earlier, this.#system, options.signal), options.signal)
    if (chunks !== undefined) return { stream, cut: { ...chunks, changedFiles } }
    // A file that has grown may be a log, which the next listing takes as it is.
    // But a file that has shrunk may be half rewritten, and that listing would accept it too, so it is an error here.
    const truncated = changedFiles.map((at) => files.at(at)).find(({ path, bytes }) => this.#isShorter(path, bytes))
    if (truncated !== undefined) throw fail('path-changed', { path: truncated.path })
    return undefined
  }

  #isShorter(path: string, bytes: number): boolean {
    try {
      return this.#system.lookAt(path).size < bytes
    } catch {
      return false // The next listing leaves it out, or reports the error.
    }
  }
}

/** The data plane's part of a stream, marked to be handed over. The stream's tree is empty afterwards. */
function listedOf({ fileBytes: _fileBytes, source: _source, files: all, ...stream }: TreeStream, cut: ListedTree['cut']): ListedTree {
  const sent = all.withoutEmpty()
  const indexOf = (listed: number): number => sent.indexAt(all.offsetAt(listed))
  const marks: (number | undefined)[] = []
  if (cut === undefined)
    stream.marks.forEach((mark, listed) => listed < all.count && all.bytesAt(listed) > 0 && (marks[indexOf(listed)] = mark))
  const files = sent.toColumns()
  const listed = { ...stream, files, marks, cut: cut && { ...cut, changedFiles: cut.changedFiles.map(indexOf) } }
  if (sent !== all) sent.free()
  return handOver(listed, [stream.tree.buffer, files.offsets.buffer, files.lengths.buffer, files.looks.buffer])
}

/** Returns undefined if `work` fails because a file has changed or cannot be read. The caller then goes on without its shortcut. */
async function unlessFaulty<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  try {
    return await work
  } catch (error) {
    throwIfCancelled(signal)
    if (isPolycastError(error, 'path-changed') || (error instanceof Error && 'syscall' in error)) return undefined
    throw error
  }
}
