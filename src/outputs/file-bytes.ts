/**
 * Writes and compares the bytes of files: a new file with holes for zeros, an existing file in place, and a file against the content.
 * A checksum is the CRC-32 of a file. It only has to show a later edit, and a hash would take longer than the write.
 */
import type { FileHandle } from 'node:fs/promises'
import { crc32 } from 'node:zlib'
import { withoutZeros } from '../system/files/holes.ts'
import { cloneLargeInto } from '../system/files/shared-blocks.ts'
import type { Job, FileCopy } from './job.ts'
import type { OutputSource, Range } from './output-source.ts'

/** The source of a content's verified bytes. */
export type ByteReader = Pick<OutputSource, 'readBytes' | 'readPieces' | 'wrote'>

const PIECE_BYTES = 4 * 1024 * 1024
/** For work on many files at once, of any size. */
const SMALL_PIECE_BYTES = 256 * 1024

/** Runs `write`, which fills a file, and then syncs the file. */
export async function writeSynced(
  handle: FileHandle,
  { host, source }: Pick<Job, 'host' | 'source'>,
  write: (copy: FileCopy | undefined) => Promise<void>,
): Promise<void> {
  const copy = host.followCopy?.(handle, source.totalBytes)
  try {
    await write(copy)
    await (copy ?? handle).sync()
  } finally {
    await copy?.stop()
  }
}

/** Fills a new, empty file, and returns its checksum. Blocks of zeros become holes. */
export async function writeNew(handle: FileHandle, source: ByteReader, range: Range, copy?: FileCopy): Promise<number> {
  let checksum = 0
  for await (const [piece, at] of pieces(source, range)) {
    checksum = crc32(piece, checksum)
    if ((await writeSparse(handle, piece, at)) !== at + piece.length) await handle.truncate(at + piece.length)
    source.wrote?.(range.offset + at, piece.length)
    await copy?.wrote(at, piece.length)
  }
  return checksum
}

/**
 * Fills a new, empty file with the blocks of one of the `similar` files, if that has exactly these bytes, and returns its checksum. The
 * clone is compared after it was made, because the other file may change at any time.
 */
export async function cloneIfEqual(
  handle: FileHandle,
  source: ByteReader,
  range: Range,
  similar: readonly string[],
): Promise<number | undefined> {
  for (const path of similar) {
    if (!(await cloneLargeInto(handle.fd, path, range.bytes))) continue
    const checksum = await checksumIfEqual(handle, source, range)
    if (checksum !== undefined) return checksum
    await handle.truncate(0)
  }
  return undefined
}

/** Yields, piece by piece, how many bytes `writeNew` would write. */
export async function* solidBytes(source: ByteReader, range: Range): AsyncGenerator<number> {
  for await (const [piece, at] of pieces(source, range)) yield withoutZeros([piece], at).reduce((sum, { bytes }) => sum + bytes, 0)
}

/** Writes a piece to a new part of a file, except for its blocks of zeros. Returns where the last write ended, if there was one. */
export async function writeSparse(handle: FileHandle, piece: Uint8Array, at: number): Promise<number | undefined> {
  let next: number | undefined
  for (const { position, parts } of withoutZeros([piece], at)) {
    next = position
    for (const part of parts) {
      await writeAll(handle, part, next)
      next += part.length
    }
  }
  return next
}

/**
 * Overwrites a file in place. The bytes beyond its old end are written first, so a full disk fails the write while the file is still
 * unchanged.
 */
export async function writeInto(handle: FileHandle, source: ByteReader, range: Range, copy?: FileCopy): Promise<void> {
  const write = async (from: number, to: number): Promise<void> => {
    for await (const [piece, at] of pieces(source, { offset: range.offset + from, bytes: to - from })) {
      await writeAll(handle, piece, from + at)
      await copy?.wrote(from + at, piece.length)
    }
  }
  const { size } = await handle.stat()
  const kept = Math.min(size, range.bytes)
  try {
    await write(kept, range.bytes)
  } catch (error) {
    await handle.truncate(size)
    throw error
  }
  await write(0, kept)
  await handle.truncate(range.bytes)
}

/** The checksum of an opened file that has exactly these bytes; undefined if it has others. */
export async function checksumIfEqual(handle: FileHandle, source: ByteReader, range: Range): Promise<number | undefined> {
  const buffer = Buffer.allocUnsafe(Math.min(PIECE_BYTES, range.bytes))
  let checksum = 0
  for await (const [piece, at] of pieces(source, range)) {
    if (!(await readAll(handle, buffer.subarray(0, piece.length), at)).equals(piece)) return undefined
    checksum = crc32(piece, checksum)
  }
  return checksum
}

/** The checksum of the first bytes of an opened file. */
export async function checksumOf(handle: FileHandle, bytes: number): Promise<number> {
  const buffer = Buffer.allocUnsafe(Math.min(PIECE_BYTES, bytes))
  let checksum = 0
  for (let at = 0; at < bytes; at += PIECE_BYTES) checksum = crc32(await readAll(handle, buffer.subarray(0, bytes - at), at), checksum)
  return checksum
}

/** Whether two opened files have the same bytes. */
export async function haveSameBytes(first: FileHandle, second: FileHandle): Promise<boolean> {
  const buffers = [Buffer.allocUnsafe(SMALL_PIECE_BYTES), Buffer.allocUnsafe(SMALL_PIECE_BYTES)] as const
  for (let at = 0; ; at += SMALL_PIECE_BYTES) {
    const piece = await readAll(first, buffers[0], at)
    if (!piece.equals(await readAll(second, buffers[1], at))) return false
    if (piece.length < SMALL_PIECE_BYTES) return true
  }
}

/** Fills a new, empty file from another. Blocks of zeros become holes. */
export async function copyBytes(from: FileHandle, to: FileHandle): Promise<void> {
  const buffer = Buffer.allocUnsafe(SMALL_PIECE_BYTES)
  let at = 0
  for (let piece; (piece = await readAll(from, buffer, at)).length > 0; at += piece.length) await writeSparse(to, piece, at)
  await to.truncate(at)
}

/** Fills a buffer from a file, and returns the filled part, which is shorter if the file ends early. */
async function readAll(handle: FileHandle, buffer: Buffer, position: number): Promise<Buffer> {
  let read = 0
  while (read < buffer.length) {
    const { bytesRead } = await handle.read(buffer, read, buffer.length - read, position + read)
    if (bytesRead === 0) break
    read += bytesRead
  }
  return buffer.subarray(0, read)
}

/** Yields the range's bytes in pieces, each with its offset in the range. A piece is valid until the next one is asked for. */
async function* pieces(source: ByteReader, range: Range): AsyncGenerator<[Uint8Array, number]> {
  let at = 0
  for await (const piece of source.readPieces?.(range.offset, range.bytes) ?? readAhead(source, range)) {
    yield [piece, at]
    at += piece.length
  }
}

/** Reads the next piece while the current one is processed. Two buffers take turns. */
async function* readAhead(source: ByteReader, { offset, bytes }: Range): AsyncGenerator<Uint8Array> {
  const spares = bytes > 2 * PIECE_BYTES ? [Buffer.allocUnsafe(PIECE_BYTES), Buffer.allocUnsafe(PIECE_BYTES)] : []
  const read = (at: number): Promise<Uint8Array> | undefined =>
    at < bytes ? source.readBytes(offset + at, Math.min(PIECE_BYTES, bytes - at), spares[(at / PIECE_BYTES) % 2]) : undefined
  let next = read(0)
  for (let at = 0; next !== undefined;) {
    const piece = await next
    at += piece.length
    next = read(at)
    next?.catch(() => undefined) // the next iteration, if any, awaits it
    yield piece
  }
}

async function writeAll(handle: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const { bytesWritten } = await handle.write(bytes, written, bytes.length - written, position + written)
    if (bytesWritten === 0) throw Object.assign(new Error('a write that wrote nothing'), { code: 'EIO', syscall: 'write' })
    written += bytesWritten
  }
}
