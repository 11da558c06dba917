/**
 * Reads files that others may be writing to. The result is the file as it was at one moment, never a mixture of two versions.
 *
 * If nobody wrote to the file during the read, one read is enough. Otherwise it is read a second time: bytes that are the same in both
 * reads were there together at the moment between them. So a log that only grows is delivered with the length that it had when it was
 * opened. A file that is rewritten in place gives the error `path-changed`.
 *
 * Large files are compared by the hashes of their chunks, and others by a checksum.
 */
import { readSync, type BigIntStats } from 'node:fs'
import { crc32 } from 'node:zlib'
import type { FileStamp } from '../../../outputs/disk/looks.ts'
import { fail } from '../../../system/errors.ts'
import { isClosed } from './file-writers.ts'
import { stampOf, type SourceFile } from './source-file.ts'

/** Bytes of one read: large enough that the calls don't show, small enough that the first chunk starts its way at once. */
const READ_BYTES = 1 << 18
/** This many bytes at each end are checksummed, to tell a file that grew from a longer new version. */
const MARK_BYTES = 4096
/** The most reads of a small file in search of two that agree. */
const MAX_READINGS = 10
/** The first buffer size for a file whose file system does not report its length. */
const UNKNOWN_BYTES = 1 << 16

const markBuffer = new Uint8Array(MARK_BYTES)

/** The calls that are made on an open file. Node's FileHandle implements them. */
export interface ReadableFile {
  read(buffer: Uint8Array, offset: number, length: number, position: number): Promise<{ bytesRead: number }>
  stat(options: { bigint: true }): Promise<BigIntStats>
  close(): Promise<void>
}

type OpenFile = Omit<ReadableFile, 'close'>

/** A sum of the first and last bytes of a file. Rejects with errno errors. */
export function marksOf(handle: OpenFile, stamp: FileStamp): Promise<number> {
  return sumOfEnds(handle, Number(stamp.size))
}

/** `marksOf` for a file that was read whole. */
export function marksOfWhole(bytes: Uint8Array): number {
  return crc32(bytes.subarray(-MARK_BYTES), crc32(bytes.subarray(0, MARK_BYTES)))
}

/** `marksOf` by synchronous calls. Throws errno errors. */
export function marksOfOpen(fd: number, stamp: FileStamp): number {
  const size = Number(stamp.size)
  const bytes = Math.min(size, MARK_BYTES)
  const end = (position: number): Uint8Array => markBuffer.subarray(0, readSync(fd, markBuffer, 0, bytes, position))
  const first = crc32(end(0))
  return crc32(end(size - bytes), first)
}

/**
 * The bytes of a file, in arrays that are valid until the next one is asked for; its stamp is renewed at the end.
 * Errors: path-changed, and errno errors.
 */
export async function* readSteadily(handle: OpenFile, source: SourceFile): AsyncGenerator<Uint8Array, void> {
  const { path, bytes, marks } = source
  const buffer = Buffer.allocUnsafeSlow(Math.min(READ_BYTES, bytes))
  let sum = 0
  for (let position = 0; position < bytes;) {
    const { bytesRead } = await handle.read(buffer, 0, Math.min(buffer.length, bytes - position), position)
    if (bytesRead === 0) throw fail('path-changed', { path }) // it has become shorter
    position += bytesRead
    const part = buffer.subarray(0, bytesRead)
    if (marks !== undefined) sum = crc32(part, sum)
    yield part
  }
  await requireSteady(handle, source, async () => sum === (await sumOf(handle, 0, bytes, buffer)))
}

/**
 * Checks after a read that it was of one version, and renews the file's stamp. `isSameAgain` reads the file a second time and compares.
 * Errors: path-changed, and errno errors.
 */
export async function requireSteady(handle: OpenFile, source: SourceFile, isSameAgain: () => Promise<boolean>): Promise<void> {
  const { path, bytes, marks } = source
  const stamp = stampOf(await handle.stat({ bigint: true }))
  // A writer that pauses in the middle of a file leaves both reads with the same half of its work.
  const mayBeWhole = (): boolean => marks !== undefined && (stamp.size > bytes || isClosed(path))
  const isSteady = isUntouched(source.stamp, stamp) || (mayBeWhole() && marks === (await sumOfEnds(handle, bytes)) && (await isSameAgain()))
  if (!isSteady) throw fail('path-changed', { path })
  source.stamp = stamp
}

/** A file whole, as it was at one moment. */
export interface WholeFile {
  readonly bytes: Uint8Array
  /** As the file was after the reading. */
  readonly stats: BigIntStats
}

/**
 * Reads a file to its end, regardless of the reported length, which is 0 in /proc and 4096 in /sys.
 * Undefined when it is longer than `maxBytes`. Errors: path-changed, and errno errors.
 */
export async function readWhole(handle: ReadableFile, path: string, seen: FileStamp, maxBytes: number): Promise<WholeFile | undefined> {
  let before = seen
  let previous: Uint8Array = new Uint8Array(0)
  let grown: WholeFile | undefined
  for (let reading = 0; reading < MAX_READINGS; reading++) {
    const bytes = await readToEnd(handle, Number(before.size), maxBytes)
    if (bytes === undefined) return undefined
    const stats = await handle.stat({ bigint: true })
    if (isUntouched(before, stats)) return { bytes, stats }
    // An empty read proves nothing: a file is empty for a moment when it is rewritten.
    const isGrown =
      previous.length > 0 && previous.length <= bytes.length && Buffer.compare(previous, bytes.subarray(0, previous.length)) === 0
    grown = isGrown ? { bytes: previous, stats } : undefined
    previous = bytes
    before = stampOf(stats)
  }
  if (grown === undefined) throw fail('path-changed', { path })
  return grown
}

/** Whether nobody has written to the file between two stamps. It may have been renamed, or have other permissions. */
export function isUntouched(a: FileStamp, b: FileStamp): boolean {
  // On Windows, some versions of Node report one device for a path and another for its open file (libuv/libuv#4698).
  return (a.dev === b.dev || process.platform === 'win32') && a.ino === b.ino && a.size === b.size && a.mtimeNs === b.mtimeNs
}

/** Reads to the end of the file. `likelyBytes` is the length that the file system reports. */
async function readToEnd(handle: ReadableFile, likelyBytes: number, maxBytes: number): Promise<Uint8Array | undefined> {
  // Files of /proc/sys have to be read at once: a second read finds nothing.
  let buffer = Buffer.allocUnsafe(likelyBytes === 0 ? UNKNOWN_BYTES : Math.min(likelyBytes, maxBytes) + 1)
  let length = 0
  for (;;) {
    const { bytesRead } = await handle.read(buffer, length, buffer.length - length, length)
    length += bytesRead
    if (length > maxBytes) return undefined
    // A short read that ends at the reported length has reached the end.
    if (bytesRead === 0 || (length === likelyBytes && length < buffer.length)) break
    if (length === buffer.length) buffer = Buffer.concat([buffer], 2 * length)
  }
  return 2 * length < buffer.length ? Uint8Array.from(buffer.subarray(0, length)) : buffer.subarray(0, length)
}

async function sumOfEnds(handle: OpenFile, bytes: number): Promise<number> {
  const buffer = Buffer.allocUnsafe(MARK_BYTES)
  const first = await sumOf(handle, 0, Math.min(bytes, MARK_BYTES), buffer)
  return sumOf(handle, Math.max(0, bytes - MARK_BYTES), bytes, buffer, first)
}

async function sumOf(handle: OpenFile, start: number, end: number, buffer: Uint8Array, before: number = 0): Promise<number> {
  let sum = before
  for (let position = start; position < end;) {
    const { bytesRead } = await handle.read(buffer, 0, Math.min(buffer.length, end - position), position)
    if (bytesRead === 0) break
    position += bytesRead
    sum = crc32(buffer.subarray(0, bytesRead), sum)
  }
  return sum
}
