/** A private folder for the files of one archive. They are named by numbers, so no name in the archive ever becomes a path. */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdir, mkdtemp, open, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { errnoOf, fromErrno, rethrow } from '../../../system/errno.ts'
import { invalid, shown } from './archive-faults.ts'
import { compressionOf, isWindowTooLarge, SIGNATURE_BYTES, unpacked, type Compression } from './compressions.ts'

/** A file of the archive, in the spool. */
export interface SpooledFile {
  /** Its name in the archive. */
  readonly name: string
  readonly path: string
  readonly size: number
  /** The file's SHA-256 digest. */
  readonly digest: string
  readonly compression: Compression | undefined
}

export const READ_PIECE_BYTES = 1024 * 1024
/** Configs with a long history and the lists of large archives are the longest documents, and stay far below this. */
const MAX_DOCUMENT_BYTES = 16 * 1024 * 1024

export interface SpoolOptions {
  readonly signal?: AbortSignal
  /** Is asked before each file is written, and rejects if so many more bytes must not be written. */
  readonly reserve?: (bytes: number) => Promise<void>
}

export class ArchiveSpool {
  readonly #folder: string
  readonly #signal: AbortSignal | undefined
  readonly #reserve: SpoolOptions['reserve']
  readonly #paths: string[] = []

  private constructor(folder: string, { signal, reserve }: SpoolOptions) {
    this.#folder = folder
    this.#signal = signal
    this.#reserve = reserve
  }

  static async create(parent: string, options: SpoolOptions): Promise<ArchiveSpool> {
    await mkdir(parent, { recursive: true }).catch(rethrow('write-dest', parent))
    return new ArchiveSpool(await mkdtemp(join(parent, 'image-')).catch(rethrow('write-dest', parent)), options)
  }

  /** Writes a file of the announced length, and hashes it on the way. A failure of `body` or of the reservation is thrown as it is. */
  async add(name: string, bytes: number, body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<SpooledFile> {
    await this.#reserve?.(bytes)
    const path = join(this.#folder, String(this.#paths.length))
    this.#paths.push(path)
    const failed = rethrow('write-dest', this.#folder)
    const file = await open(path, 'wx', 0o600).catch(failed)
    const hash = createHash('sha256')
    let head = Buffer.alloc(0)
    let size = 0
    try {
      for await (const piece of body) {
        this.#signal?.throwIfAborted()
        // The thread pool writes the piece while this thread hashes it.
        const written = file.writeFile(piece).catch(failed)
        hash.update(piece)
        if (size < SIGNATURE_BYTES) head = Buffer.concat([head, piece.subarray(0, SIGNATURE_BYTES)])
        size += piece.length
        await written
      }
    } finally {
      await file.close().catch(failed)
    }
    return { name, path, size, digest: `sha256:${hash.digest('hex')}`, compression: compressionOf(head) }
  }

  /** The bytes of a JSON document. */
  async read({ name, path, size }: SpooledFile): Promise<Buffer> {
    if (size > MAX_DOCUMENT_BYTES) throw invalid(`${shown(name)} is too large for a manifest or a config`)
    return await readFile(path).catch(rethrow('read-path', path))
  }

  /**
   * Whether a digest names the bytes of a file. With `compression`, it has to name the plain bytes. A file in zstd whose window is too
   * large to unpack here passes, since the engine checks it too.
   */
  async matches(file: SpooledFile, digest: string, compression?: 'gzip' | 'zstd'): Promise<boolean> {
    const algorithm = digest.startsWith('sha512:') ? 'sha512' : 'sha256'
    if (algorithm === 'sha256' && compression === undefined) return file.digest === digest
    const hash = createHash(algorithm)
    const stored = createReadStream(file.path, { highWaterMark: READ_PIECE_BYTES })
    try {
      for await (const piece of compression === undefined ? stored : unpacked(stored, compression)) {
        this.#signal?.throwIfAborted()
        hash.update(piece as Uint8Array)
      }
    } catch (error) {
      this.#signal?.throwIfAborted()
      // An error without an errno is the decoder's.
      if (errnoOf(error) === undefined) return isWindowTooLarge(error)
      throw fromErrno(error, { doing: 'read-path', path: file.path })
    }
    return `${algorithm}:${hash.digest('hex')}` === digest
  }

  /** Removes all other files. */
  async keepOnly(files: Iterable<{ readonly path: string }>): Promise<void> {
    const kept = new Set(Array.from(files, ({ path }) => path))
    for (const path of this.#paths) if (!kept.has(path)) await rm(path)
  }

  remove(): Promise<void> {
    return rm(this.#folder, { recursive: true, force: true })
  }
}
