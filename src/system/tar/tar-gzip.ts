/** Writes and reads a tar, plain or in gzip, as a stream in constant memory. It touches no file: its callers decide what a name means. */
import { pipeline, Readable } from 'node:stream'
import { constants, createGunzip, createGzip } from 'node:zlib'
import { createTarDecoder, createTarPacker } from 'modern-tar'

/** A regular file of an archive. */
export interface ArchivedFile {
  readonly name: string
  readonly bytes: number
  /** Exactly `bytes` bytes. A piece must not be changed after it was handed over. */
  readonly body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

/** An entry as it was found. Its body must be read to its end before the next entry comes. */
export interface FoundEntry extends ArchivedFile {
  /** False for directories, links and devices. */
  readonly isFile: boolean
  /** The target of a symbolic link starts at the link's folder, and that of a hard link at the top of the archive. */
  readonly link?: { readonly target: string; readonly isSymbolic: boolean }
}

type ArchivedFiles = AsyncIterable<ArchivedFile> | Iterable<ArchivedFile>

/** zlib's default of 16 KiB would take one turn of the thread pool for each 16 KiB. */
const ZLIB_PIECE_BYTES = 256 * 1024

/** A file whose bytes are in memory. */
export function fileOf(name: string, content: Uint8Array | string): ArchivedFile {
  const bytes = typeof content === 'string' ? Buffer.from(content) : content
  return { name, bytes: bytes.length, body: [bytes] }
}

/** The tar.gz of some files, as `packTar` writes them. After a failure, the gzip stream is left unfinished. */
export function packArchive(files: ArchivedFiles): AsyncIterable<Buffer> {
  const gzip = createGzip({ level: constants.Z_BEST_SPEED, chunkSize: ZLIB_PIECE_BYTES })
  // A failure destroys the last stream, so its reader gets the error.
  return pipeline(packTar(files), gzip, () => undefined)
}

/** The tar of some files, each with the mode 0600. If `files` or a body throws, the result throws the same. */
export function packTar(files: ArchivedFiles): AsyncIterable<Uint8Array> {
  const { readable, controller } = createTarPacker()
  const fill = async (): Promise<void> => {
    for await (const { name, bytes, body } of files) {
      const writer = controller.add({ name, size: bytes, mode: 0o600, type: 'file' }).getWriter()
      for await (const piece of body) await writer.write(piece)
      await writer.close()
    }
    controller.finalize()
  }
  fill().catch((error: unknown) => controller.error(error))
  return readable
}

/** The entries of a tar.gz. It ends without an error only if the archive is whole and gzip's checksum is right. */
export function unpackArchive(input: AsyncIterable<Uint8Array>): AsyncGenerator<FoundEntry> {
  return unpackTar(gunzipped(input))
}

/** The plain bytes of a gzip stream. A failure of the input is thrown as it is. */
export async function* gunzipped(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  // A failure destroys the last stream, so its reader gets the error.
  yield* pipeline(Readable.from(input, { objectMode: false }), createGunzip({ chunkSize: ZLIB_PIECE_BYTES }), () => undefined)
}

/** The entries of a tar. It ends without an error only if the archive is whole. */
export async function* unpackTar(input: AsyncIterable<Uint8Array>): AsyncGenerator<FoundEntry> {
  const { readable, writable } = createTarDecoder({ strict: true })
  const feed = async (): Promise<void> => {
    const writer = writable.getWriter()
    try {
      for await (const piece of input) await writer.write(piece)
      await writer.close()
    } catch (error) {
      await writer.abort(error)
    }
  }
  // The decoder hands each failure to the reader of the entries. If that reader leaves early, the next write fails and closes the input.
  feed().catch(() => undefined)
  for await (const { header, body } of readable) {
    const { name, size, type, linkname = '' } = header
    const isLink = type === 'symlink' || type === 'link'
    yield {
      name,
      bytes: size,
      isFile: type === 'file',
      body,
      link: isLink ? { target: linkname, isSymbolic: type === 'symlink' } : undefined,
    }
  }
}
