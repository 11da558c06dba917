/** Writes and compares the bytes of files: a new file with holes for zeros, an existing file in place, and a file against the content. */
import type { FileHandle } from 'node:fs/promises'
import { withoutZeros } from './holes.ts'
import type { OutputSource } from './output-source.ts'

/** The source of a content's verified bytes. */
export type ByteReader = Pick<OutputSource, 'readBytes'>

const PIECE_BYTES = 4 * 1024 * 1024

/** The range of a content's bytes that belongs to one file. */
export interface Range {
  readonly offset: number
  readonly bytes: number
}

/** Fills a new, empty file; blocks of zeros become holes. */
export async function writeNew(handle: FileHandle, source: ByteReader, range: Range): Promise<void> {
  let written = 0
  for await (const [piece, at] of pieces(source, range))
    for (const { position, bytes, parts } of withoutZeros([piece], at)) {
      let next = position
      for (const part of parts) {
        await writeAll(handle, part, next)
        next += part.length
      }
      written = position + bytes
    }
  if (written < range.bytes) await handle.truncate(range.bytes)
}

/**
 * Overwrites a file in place. The bytes beyond its old end are written first, so a full disk fails the write while the file is still
 * unchanged.
 */
export async function writeInto(handle: FileHandle, source: ByteReader, range: Range): Promise<void> {
  const { size } = await handle.stat()
  const kept = Math.min(size, range.bytes)
  try {
    for await (const [piece, at] of pieces(source, { offset: range.offset + kept, bytes: range.bytes - kept }))
      await writeAll(handle, piece, kept + at)
  } catch (error) {
    await handle.truncate(size)
    throw error
  }
  for await (const [piece, at] of pieces(source, { offset: range.offset, bytes: kept })) await writeAll(handle, piece, at)
  await handle.truncate(range.bytes)
}

/** Whether an opened file has exactly these bytes. */
export async function hasBytes(handle: FileHandle, source: ByteReader, range: Range): Promise<boolean> {
  const buffer = Buffer.allocUnsafe(Math.min(PIECE_BYTES, range.bytes))
  for await (const [piece, at] of pieces(source, range)) {
    const there = buffer.subarray(0, piece.length)
    for (let read = 0; read < there.length;) {
      const { bytesRead } = await handle.read(there, read, there.length - read, at + read)
      if (bytesRead === 0) return false
      read += bytesRead
    }
    if (!there.equals(piece)) return false
  }
  return true
}

/** Yields the range's bytes in pieces, each with its offset in the range. The next piece is read while the current one is processed. */
async function* pieces(source: ByteReader, { offset, bytes }: Range): AsyncGenerator<[Uint8Array, number]> {
  const read = (at: number): Promise<Uint8Array> | undefined =>
    at < bytes ? source.readBytes(offset + at, Math.min(PIECE_BYTES, bytes - at)) : undefined
  let next = read(0)
  for (let at = 0; next !== undefined;) {
    const piece = await next
    next = read(at + piece.length)
    next?.catch(() => undefined) // the next iteration, if any, awaits it
    yield [piece, at]
    at += piece.length
  }
}

async function writeAll(handle: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const { bytesWritten } = await handle.write(bytes, written, bytes.length - written, position + written)
    if (bytesWritten === 0) throw Object.assign(new Error('a write that wrote nothing'), { code: 'EIO', syscall: 'write' })
    written += bytesWritten
  }
}
