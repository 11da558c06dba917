/**
 * A file or directory on the machine of the command line. It is listed, read and cut by the code that an agent uses for its own paths, so
 * it gives the same content. It is read twice: once for the manifest, and once for the bytes and proofs.
 */
import { statSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { averageChunkBytes, buildSealed, type Manifest } from '../../../../core/content/index.ts'
import { Tree, TREE_MEDIA_TYPE } from '../../../../core/content/tree.ts'
import { equalBytes } from '../../../../core/lib/bytes.ts'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import { fromErrno, rethrow } from '../../../../system/errno.ts'
import { fail } from '../../../../system/errors.ts'
import { refuseOpenFile, untilFileClosed } from '../../sources/open-sources.ts'
import { openFileSource } from '../../sources/file-source.ts'
import { sentMode } from '../../sources/sent-mode.ts'
import { sentTimeMs } from '../../sources/sent-time.ts'
import { isUntouched } from '../../sources/steady-file.ts'
import { blake3 } from '../blake3.ts'
import { SlabQueue } from '../buffers/slab-queue.ts'
import type { FileAttributes } from '../output-request.ts'
import { streamChunker } from '../publishing/stream-chunker.ts'
import { isGone } from '../publishing/tree-source-files.ts'
import type { ListOptions } from '../publishing/tree-source-listing.ts'
import { openTree, type TreeStream } from '../publishing/tree-source.ts'

/** Aborting the signal closes all files. */
type SourceOptions = Pick<ListOptions, 'hasTimes' | 'choice' | 'allow' | 'maxFiles' | 'signal'>

/** For a single file, `tree` is empty. */
interface Stream extends Pick<TreeStream, 'totalBytes' | 'tree' | 'files' | 'warnings'> {
  readonly mediaType: string
  readonly chunks: AsyncIterable<Uint8Array>
}

export class UploadSource {
  readonly path: string
  readonly attributes: FileAttributes
  readonly #options: SourceOptions
  readonly #listed: Stream
  #manifest: Promise<Manifest> | undefined

  private constructor(path: string, attributes: FileAttributes, options: SourceOptions, listed: Stream) {
    this.path = path
    this.attributes = attributes
    this.#options = options
    this.#listed = listed
  }

  /** Lists a path. Errors: path-…, link-not-copied, source-empty, source-open, source-incomplete, cancelled. */
  static async open(path: string, options: SourceOptions): Promise<UploadSource> {
    await untilFileClosed(path, options)
    const found = await stat(nativePath(path)).catch(rethrow('read-path', path))
    const mode = sentMode(path, found.isDirectory() ? 'directory' : 'file', found.mode)
    const attributes = { mode, modifiedAtMs: sentTimeMs(found.mtimeMs, options.hasTimes) }
    const listed = await streamOf(path, found.isDirectory(), options)
    await refuseOpenFile(path, options)
    return new UploadSource(path, attributes, options, listed)
  }

  get isTree(): boolean {
    return this.#listed.tree.length > 0
  }

  /** Undefined for a single file. */
  get tree(): Tree | undefined {
    return this.isTree ? (Tree.read(this.#listed.tree) as Tree) : undefined
  }

  get totalBytes(): number {
    return this.#listed.totalBytes
  }

  /** See `TreeStream`. */
  get warnings(): readonly string[] {
    return this.#listed.warnings
  }

  /**
   * The count that the option max-directory-files limits: the number of files and links, or the number of directories if that is larger.
   */
  countFiles(): number {
    const { tree } = this
    if (tree === undefined) return 0
    let directories = 0
    for (let index = 0; index < tree.count; index++) if (tree.kindAt(index) === 'directory') directories++
    return Math.max(directories, tree.count - directories)
  }

  /**
   * Reads and cuts the source at the first call. `onProgress` also gets each part, which is valid until it returns.
   * Errors: path-changed, path-not-readable, cancelled.
   */
  manifest(onProgress?: (readBytes: number, part: Uint8Array) => void): Promise<Manifest> {
    return (this.#manifest ??= this.#cut(onProgress))
  }

  /** Reads the source again. Each part is valid until the next one is asked for. Errors: those of `open`, path-changed. */
  async *read(): AsyncGenerator<Uint8Array, void> {
    this.requireUnchanged()
    const { chunks, totalBytes, tree } = await streamOf(this.path, this.isTree, this.#options)
    if (totalBytes !== this.totalBytes || !equalBytes(tree, this.#listed.tree)) throw fail('path-changed', { path: this.path })
    yield* chunks
  }

  /** Refuses a source in which a file was written to, replaced or removed since the listing. Errors: path-changed. */
  requireUnchanged(): void {
    const { files } = this.#listed
    for (let index = 0; index < files.count; index++) {
      const { path, stamp } = files.at(index)
      try {
        if (!isUntouched(stamp, statSync(nativePath(path), { bigint: true }))) throw fail('path-changed', { path })
      } catch (error) {
        throw isGone(error) ? fail('path-changed', { path }, error) : fromErrno(error, { doing: 'read-path', path })
      }
    }
  }

  async #cut(onProgress?: (readBytes: number, part: Uint8Array) => void): Promise<Manifest> {
    const { chunks, totalBytes, mediaType, tree } = this.#listed
    const averageBytes = averageChunkBytes(totalBytes)
    const chunker = streamChunker(averageBytes)
    const rest = new SlabQueue()
    const [lengths, hashes]: [number[], Uint8Array[]] = [[], []]
    const take = (length: number): void => {
      const chunk = rest.shift(length)
      lengths.push(length)
      hashes.push(blake3(chunk.bytes))
      chunk.release()
    }
    let readBytes = 0
    for await (const part of chunks) {
      rest.push(part)
      for (const length of chunker.push(part)) take(length)
      onProgress?.((readBytes += part.length), part)
    }
    for (const length of chunker.finish()) take(length)
    return buildSealed({ lengths, hashes: Buffer.concat(hashes) }, { averageBytes, mediaType, treeBytes: tree.length, hash: blake3 })
  }
}

async function streamOf(path: string, isTree: boolean, options: SourceOptions): Promise<Stream> {
  if (isTree) {
    const { fileBytes, ...listed } = await openTree(path, options)
    const chunks = async function* (): AsyncGenerator<Uint8Array, void> {
      yield listed.tree
      yield* fileBytes
    }
    return { ...listed, chunks: chunks(), mediaType: TREE_MEDIA_TYPE }
  }
  const { totalBytes, files, ...file } = await openFileSource(path, options.signal)
  if (totalBytes === undefined)
    throw fail('path-not-readable', { path, reason: 'it is large, and its file system does not report its size' })
  return { ...file, totalBytes, files: FileList.of(files), tree: new Uint8Array(0), warnings: [] }
}
