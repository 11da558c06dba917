/** A source that is a regular file on this machine. */
import { constants } from 'node:fs'
import { open, type FileHandle } from 'node:fs/promises'
import path from 'node:path'
import type { FileStamp } from '../../../outputs/disk/looks.ts'
import { fail } from '../../../system/errors.ts'
import { fromErrno, rethrow } from '../../../system/errno.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { throwIfCancelled, untilCancelled } from './cancel.ts'
import { DEFAULT_MEDIA_TYPE } from './location.ts'
import { stampOf, type SourceFile } from './source-file.ts'
import type { SourceStream } from './source.ts'
import { marksOf, readSteadily, readWhole } from './steady-file.ts'

/** Files up to this length are read whole before their length is reported, because their file system may report a wrong one. */
const SMALL_BYTES = 1 << 16
/** The size of each read from a file of unknown length. */
const READ_BYTES = 1 << 18

export interface FileStream extends Pick<SourceStream, 'totalBytes' | 'name' | 'mediaType' | 'chunks'> {
  /** The file that the bytes are in. Empty if they cannot be read from it again. */
  readonly files: readonly SourceFile[]
}

/**
 * Reads a file, up to the length that it has when it is opened. A file that is rewritten meanwhile gives `path-changed`. One that grows,
 * or is replaced by a rename, does not (steady-file.ts). The stream must be read, or the signal aborted: until then the file is open.
 */
export async function openFileSource(given: string, signal: AbortSignal): Promise<FileStream> {
  const file = path.resolve(given)
  throwIfCancelled(signal)
  // Non-blocking, because opening a FIFO waits for its other end.
  const handle = await open(nativePath(file), constants.O_RDONLY | constants.O_NONBLOCK).catch(rethrow('read-path', file))
  try {
    const stats = await handle.stat({ bigint: true })
    if (stats.isDirectory()) throw fail('path-not-readable', { path: file, reason: 'it is a directory' })
    if (!stats.isFile()) throw fail('path-not-readable', { path: file, reason: 'it is not a regular file' })
    const { totalBytes, files, chunks } = await readingOf(handle, file, stampOf(stats))
    throwIfCancelled(signal)
    return {
      totalBytes,
      name: path.basename(file),
      mediaType: DEFAULT_MEDIA_TYPE,
      files,
      chunks: untilCancelled(named(chunks, file), signal, () => handle.close()),
    }
  } catch (error) {
    await handle.close()
    throw fromErrno(error, { doing: 'read-path', path: file })
  }
}

type Reading = Pick<FileStream, 'totalBytes' | 'files'> & { readonly chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array> }

async function readingOf(handle: FileHandle, file: string, stamp: FileStamp): Promise<Reading> {
  const whole = stamp.size <= SMALL_BYTES ? await readWhole(handle, file, stamp, SMALL_BYTES) : undefined
  if (whole !== undefined) {
    const totalBytes = whole.bytes.length
    const isThere = Number(whole.stats.size) === totalBytes
    const files = isThere ? [{ path: file, offset: 0, bytes: totalBytes, stamp: stampOf(whole.stats) }] : []
    return { totalBytes, files, chunks: totalBytes > 0 ? [whole.bytes] : [] }
  }
  const now = stampOf(await handle.stat({ bigint: true }))
  if (now.size === 0n) return { totalBytes: undefined, files: [], chunks: readToEnd(handle) }
  const source = { path: file, offset: 0, bytes: Number(now.size), stamp: now, marks: await marksOf(handle, now) }
  return { totalBytes: source.bytes, files: [source], chunks: readSteadily(handle, source) }
}

/** Yields the chunks, and turns errno errors into PolycastErrors. */
async function* named(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>, file: string): AsyncGenerator<Uint8Array, void> {
  try {
    yield* chunks
  } catch (error) {
    throw fromErrno(error, { doing: 'read-path', path: file })
  }
}

/** Reads a file whose file system does not report its length. */
async function* readToEnd(handle: FileHandle): AsyncGenerator<Uint8Array, void> {
  const buffer = Buffer.allocUnsafeSlow(READ_BYTES)
  for (let position = 0; ;) {
    const { bytesRead } = await handle.read(buffer, 0, buffer.length, position)
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}
