/**
 * Finds the files of an archive by their names. A tar lists its images anywhere, often at its end, so all its files go into the spool
 * first. A folder's files are copied only when they are asked for.
 */
import { createReadStream } from 'node:fs'
import { realpath, stat } from 'node:fs/promises'
import { join, posix, relative } from 'node:path'
import { errnoOf, explainError, fromErrno, rethrow } from '../../../system/errno.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { gunzipped, unpackTar } from '../../../system/tar/tar-gzip.ts'
import { unlessAborted } from '../../../system/waiting.ts'
import { invalid, shown } from './archive-faults.ts'
import { READ_PIECE_BYTES, type ArchiveSpool, type SpooledFile } from './archive-spool.ts'
import { compressionOf, SIGNATURE_BYTES } from './compressions.ts'

/** Undefined if the archive has no file of that name. It follows links, and refuses a name or a link that leaves the archive. */
export type FindFile = (name: string) => Promise<SpooledFile | undefined>

const HEADER_BYTES = 512
/** The most entries in a tar. An archive from docker has four for each layer. */
const MAX_ENTRIES = 100_000
const MAX_NAME_CHARACTERS = 1024
const MAX_LINKS = 40
/** Entries of a container's file system. No archive of an image has them, so the rest of such a tar is not read. */
const FILE_SYSTEM = /^(?:\.dockerenv$|(?:bin|etc|usr)\/)/
/** The files that list the images, and those that engines write beside them. */
const LISTS = new Set(['index.json', 'manifest.json'])
const BESIDE_LISTS = new Set(['oci-layout', 'repositories'])

export async function filesOfFolder(folder: string, spool: ArchiveSpool): Promise<FindFile> {
  const top = await realpath(folder).catch(rethrow('read-path', folder))
  const copies = new Map<string, SpooledFile>()
  return async (name) => {
    const path = join(top, inside(name))
    try {
      const real = await realpath(path)
      if (leaves(relative(top, real))) throw invalid(`${shown(name)} is a link that leaves the folder`, 'outside')
      // Opening a named pipe would wait for its writer.
      const found = await stat(real)
      if (!found.isFile()) throw invalid(`${shown(name)} is not a file`)
      const copy = copies.get(real) ?? (await spool.add(name, found.size, bytesOf(real)))
      copies.set(real, copy)
      return copy
    } catch (error) {
      const errno = errnoOf(error)
      if (isPolycastError(error) || errno === undefined) throw error
      if (errno === 'ENOENT' || errno === 'ENOTDIR') return undefined
      throw fromErrno(error, { doing: 'read-path', path })
    }
  }
}

/** Reads a tar, plain or in gzip, to its end. A failure of the stream is thrown as it is. */
export async function filesOfTar(stream: AsyncIterable<Uint8Array>, spool: ArchiveSpool, signal?: AbortSignal): Promise<FindFile> {
  /** The entries by name. A string value is the target of a link, relative to the top of the archive. */
  const entries = new Map<string, SpooledFile | string>()
  const input = new TarInput(stream, signal)
  const lists = new SeenLists()
  let count = 0
  try {
    for await (const { name: written, bytes, isFile, link, body } of unpackTar(await input.plain())) {
      if (++count > MAX_ENTRIES) throw invalid(`it has more than ${MAX_ENTRIES} entries`, 'no-image')
      const name = inside(written.replace(/^\/+/, ''))
      if (FILE_SYSTEM.test(name)) throw invalid(`it is a file system and not an image, for it has ${shown(name)}`, 'no-image')
      if (isFile) entries.set(name, lists.check(await spool.add(name, bytes, body)))
      if (link === undefined) continue
      const from = link.isSymbolic && !link.target.startsWith('/') ? `${posix.dirname(name)}/` : ''
      entries.set(name, from + link.target.slice(0, MAX_NAME_CHARACTERS))
    }
  } catch (error) {
    signal?.throwIfAborted()
    if (isPolycastError(error) || input.hasFailed) throw error
    const said = explainError(error)
    // Input that is shorter than one tar header is more likely a server's error page than a truncated archive.
    if (input.bytes >= HEADER_BYTES && /unexpected end|truncated/.test(said))
      throw invalid(`it is cut off after ${input.bytes} bytes`, undefined, error)
    if (count > 0 && said.includes('Invalid EOF'))
      throw invalid('it is damaged, or several archives were joined: bytes follow its end', undefined, error)
    if (count === 0 && errnoOf(error) === undefined) throw invalid('it is not a tar archive', 'no-image', error)
    throw invalid(`it is damaged (${said.replace(/\.$/, '')})`, undefined, error)
  } finally {
    input.close()
  }
  return (name) => Promise.resolve(name).then(() => follow(entries, name))
}

function follow(entries: ReadonlyMap<string, SpooledFile | string>, name: string): SpooledFile | undefined {
  let found = entries.get(inside(name))
  for (let links = 0; typeof found === 'string'; links++) {
    if (links === MAX_LINKS) throw invalid(`the links of ${shown(name)} form a circle`)
    const target = posix.normalize(found)
    if (leaves(target)) throw invalid(`${shown(name)} is a link that leaves the archive`, 'outside')
    found = entries.get(target)
  }
  return found
}

/** A name without `.` and `..`. */
function inside(name: string): string {
  if (name.length > MAX_NAME_CHARACTERS || name.includes('\0')) throw invalid(`${shown(name)} is not the name of a file`)
  const normal = posix.normalize(name)
  if (leaves(normal)) throw invalid(`the path ${shown(name)} leaves the archive`)
  return normal
}

function leaves(normal: string): boolean {
  return normal.startsWith('/') || `${normal}/`.startsWith('../')
}

/** Opens the file only when its first piece is read, so that its errors always have a reader. */
async function* bytesOf(path: string): AsyncGenerator<Uint8Array> {
  yield* createReadStream(path, { highWaterMark: READ_PIECE_BYTES })
}

/**
 * Finds archives that `tar -A` has joined: the later list of images hides the earlier one. A list that `tar -r` has appended without blobs
 * is an edit, and passes.
 */
class SeenLists {
  #blobCount = 0
  readonly #lists: Map<string, { readonly digest: string; readonly blobCount: number }> = new Map()

  /** Takes each file in the order of the tar, and returns it. Errors: image-archive-invalid. */
  check(file: SpooledFile): SpooledFile {
    const { name, digest } = file
    const earlier = this.#lists.get(name)
    if (earlier !== undefined && earlier.digest !== digest && earlier.blobCount < this.#blobCount)
      throw invalid(`it has two different ${name}, so several archives were joined, and only the last would be sent`, 'joined')
    if (LISTS.has(name)) this.#lists.set(name, { digest, blobCount: this.#blobCount })
    else if (!BESIDE_LISTS.has(name)) this.#blobCount++
    return file
  }
}

/** The stream of a tar. It tells its own failures from those of the decoders, and a signal ends the wait for a silent stream. */
class TarInput {
  bytes = 0
  hasFailed = false
  readonly #pieces: AsyncIterator<Uint8Array>
  readonly #signal: AbortSignal | undefined

  constructor(stream: AsyncIterable<Uint8Array>, signal: AbortSignal | undefined) {
    this.#pieces = stream[Symbol.asyncIterator]()
    this.#signal = signal
  }

  /** The bytes without their compression. */
  async plain(): Promise<AsyncIterable<Uint8Array>> {
    const first: Uint8Array[] = []
    while (this.bytes < SIGNATURE_BYTES) {
      const piece = await this.#next()
      if (piece === undefined) throw invalid(this.bytes === 0 ? 'it is empty' : `it is cut off after ${this.bytes} bytes`)
      first.push(piece)
    }
    const program = compressionOf(Buffer.concat(first, SIGNATURE_BYTES))
    if (program === undefined) return this.#all(first)
    if (program === 'gzip') return gunzipped(this.#all(first))
    throw fail('image-archive-invalid', { reason: `it is compressed with ${program}`, program, variant: 'compressed' })
  }

  close(): void {
    // The close is not awaited, because a silent stream closes only after its next piece. The result no longer depends on the stream.
    this.#pieces.return?.().catch(() => undefined)
  }

  async *#all(first: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
    yield* first
    for (let piece = await this.#next(); piece !== undefined; piece = await this.#next()) yield piece
  }

  async #next(): Promise<Uint8Array | undefined> {
    try {
      const next = await unlessAborted(this.#pieces.next(), this.#signal)
      if (next.done === true) return undefined
      this.bytes += next.value.length
      return next.value
    } catch (error) {
      this.hasFailed = true
      throw error
    }
  }
}
