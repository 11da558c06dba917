/**
 * The file system calls that the store uses, as promises that transfer all bytes or reject.
 *
 * Errors stay errno errors. The caller knows the operation, so it converts them with `fromErrno`.
 * File descriptors are plain numbers: a callback of node:fs costs half as much per call as its FileHandle, and a content is written in
 * thousands of calls.
 */
import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { randomBytes } from 'node:crypto'
import { promisify } from 'node:util'
import { nativePath } from '../../../../system/files/native-path.ts'
import { syncDirectory } from '../../../../system/files/directory.ts'
import { writeAside } from '../../../../system/files/write-aside.ts'
import { errorCode } from '../../../../core/lib/unknown-values.ts'
import type { ReadableFile } from '../../sources/steady-file.ts'
import { Pace } from './disk-pace.ts'
import { inPool } from '../../../../system/mounts/pool-calls.ts'

const pace = new Pace()
const [read, writev, fstat] = [promisify(fs.read), promisify(fs.writev), promisify(fs.fstat)]

/** The most buffers that one vectored write takes (IOV_MAX of Linux). */
export const MAX_WRITE_BUFFERS = 1024

const COPY_BYTES = 1024 * 1024

/** Opens a file; rejects with Node's errno error. */
export function openFile(path: string, flags: string | number, mode?: number): Promise<number> {
  return new Promise((resolve, reject) => {
    fs.open(nativePath(path), flags, mode ?? 0o600, (error, fd) => (error === null ? resolve(fd) : reject(error)))
  })
}

export const closeFile: (fd: number) => Promise<void> = promisify(fs.close)

/** Forces a file's bytes to the disk. */
export const syncFile: (fd: number) => Promise<void> = promisify(fs.fsync)

/** Runs `work` with an open file, and closes it afterwards. */
export async function withFile<T>(path: string, flags: string | number, work: (fd: number) => Promise<T>, mode?: number): Promise<T> {
  const fd = await openFile(path, flags, mode)
  try {
    return await work(fd)
  } finally {
    await closeFile(fd)
  }
}

/** A whole file; undefined if it does not exist. Throws errno errors. */
export function readIfThere(path: string): Buffer | undefined {
  try {
    return fs.readFileSync(path)
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined
    throw error
  }
}

/** Fills `buffer` from `position` on; resolves with the bytes read, fewer only at the end of the file. See `Pace` for `mayBlock`. */
export async function readFully(fd: number, buffer: Uint8Array, position: number, mayBlock: boolean = true): Promise<number> {
  let done = 0
  while (done < buffer.length) {
    const bytes =
      mayBlock && pace.isQuick()
        ? pace.call(() => fs.readSync(fd, buffer, done, buffer.length - done, position + done))
        : (await read(fd, buffer, done, buffer.length - done, position + done)).bytesRead
    if (bytes === 0) break
    done += bytes
  }
  return done
}

/** The reads and the status of an open file. */
export function readableFile(fd: number): Omit<ReadableFile, 'close'> {
  return {
    read: async (buffer, offset, length, position) => ({
      bytesRead: await readFully(fd, buffer.subarray(offset, offset + length), position),
    }),
    stat: (options) => fstat(fd, options),
  }
}

/**
 * Writes `buffers` synchronously if the disk is quick. False if not all was written: then all must be written again. Throws errno errors.
 */
export function writeNow(fd: number, buffers: readonly Uint8Array[], position: number): boolean {
  let bytes = 0
  for (const buffer of buffers) bytes += buffer.length
  return pace.isQuick() && pace.call(() => fs.writevSync(fd, buffers, position)) === bytes
}

/** Writes all bytes of `buffers`, at most `MAX_WRITE_BUFFERS` of them, to `position` and on; usually one system call. */
export async function writeFully(fd: number, buffers: readonly Uint8Array[], position: number): Promise<void> {
  let rest: readonly Uint8Array[] = buffers.filter((buffer) => buffer.length > 0)
  for (let at = position; rest.length > 0;) {
    const bytes = pace.isQuick() ? pace.call(() => fs.writevSync(fd, rest, at)) : (await writev(fd, rest, at)).bytesWritten
    if (bytes === 0) throw Object.assign(new Error('no bytes were written'), { code: 'EIO' })
    rest = dropBytes(rest, bytes)
    at += bytes
  }
}

/**
 * Replaces a file atomically by `bytes`, which may come in pieces. Even after a power loss it is either the whole old file or the whole new
 * one. Without `isDurable`, that holds only if the process dies, not if the power fails. A kill may leave a temporary file beside it.
 */
export async function replaceFile(
  path: string,
  bytes: Uint8Array | Iterable<Uint8Array>,
  { mode, isDurable = true }: { mode?: number; isDurable?: boolean } = {},
): Promise<void> {
  const fill = async ({ fd }: fs.promises.FileHandle): Promise<void> => {
    let position = 0
    for (const piece of bytes instanceof Uint8Array ? [bytes] : bytes) {
      // A quick disk is written synchronously, so other work needs a turn between the pieces.
      if (position > 0) await new Promise(setImmediate)
      await writeFully(fd, [piece], position)
      position += piece.length
    }
  }
  await writeAside(path, fill, { mode, isDurable })
  if (isDurable) await syncDirectory(nativePath(dirname(path)))
}

/** Whether a file has other hard links. Those belong to the machine, and may be files at destinations. */
export function hasOtherNames(path: string): boolean {
  return (fs.statSync(path, { throwIfNoEntry: false })?.nlink ?? 1) > 1
}

/** Truncates a file. A file with other hard links stays unchanged, and a copy of its beginning takes this name. */
export async function shortenFile(path: string, bytes: number): Promise<void> {
  if (!hasOtherNames(path)) return fs.promises.truncate(path, bytes)
  const piece = Buffer.allocUnsafe(Math.min(bytes, COPY_BYTES))
  const copy = async (from: number, to: number): Promise<void> => {
    for (let at = 0; at < bytes;) {
      const count = await readFully(from, piece.subarray(0, bytes - at), at)
      if (count === 0) break
      await writeFully(to, [piece.subarray(0, count)], at)
      at += count
    }
  }
  await withFile(path, 'r', (from) => writeAside(path, (to) => copy(from, to.fd)))
}

/** Creates `to` as a reflink of `from`. Returns false, and leaves no file, if that is not possible. */
export async function cloneFile(from: string, to: string): Promise<boolean> {
  const { COPYFILE_EXCL, COPYFILE_FICLONE_FORCE } = fs.constants
  try {
    await inPool(to, () => fs.promises.copyFile(from, to, COPYFILE_EXCL | COPYFILE_FICLONE_FORCE))
    return true
  } catch {
    // Many errnos mean another file system, or one without reflinks. Any other fault shows again in the plain copy.
    return false
  }
}

/** Eight random hexadecimal digits for the name of a temporary file. */
export function randomName(): string {
  return randomBytes(4).toString('hex')
}

/** The rest of `buffers` after their first `count` bytes. */
function dropBytes(buffers: readonly Uint8Array[], count: number): readonly Uint8Array[] {
  let index = 0
  let left = count
  while (index < buffers.length && left >= (buffers[index] as Uint8Array).length) left -= (buffers[index++] as Uint8Array).length
  if (index === buffers.length) return []
  return [(buffers[index] as Uint8Array).subarray(left), ...buffers.slice(index + 1)]
}
