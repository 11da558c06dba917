/**
 * Linux's calls for the page cache and the blocks of a file, which Node does not offer (docs/decisions/0005-system-calls.md).
 * All run in the thread pool, and reject with errno errors as Node's own calls do.
 */
import { getSystemErrorName } from 'node:util'
import { fromCLibrary } from '../native/c-library.ts'
import { inPool, pooled } from '../mounts/pool-calls.ts'

/** Calls on a range of an open file. */
export interface FileCalls {
  /** Starts writing the range's dirty pages to the disk. An error of those writes is left for the next sync to report. */
  startWriting(fd: number, position: number, bytes: number): Promise<void>
  /** Writes the range's dirty pages and waits for them. It reports the file's write errors, and a later sync does not report them again. */
  writeAndWait(fd: number, position: number, bytes: number): Promise<void>
  /** Drops the range's clean pages from the page cache, except those that a process has mapped. */
  dropPages(fd: number, position: number, bytes: number): Promise<void>
  /** Allocates blocks for the range's holes. The file's length and bytes stay as they are. */
  allocate(fd: number, position: number, bytes: number): Promise<void>
  /** Frees the blocks that were allocated and never written. Nobody may write to the file meanwhile. Resolves with their bytes. */
  freeUnwritten(fd: number): Promise<number>
}

/** The file systems that are treated specially. Those in `memory` have no disk. */
export type FileSystem = 'ext4' | 'xfs' | 'btrfs' | 'memory' | 'other'

/** By the magic numbers of statfs(2). */
const FILE_SYSTEMS: ReadonlyMap<number, FileSystem> = new Map([
  [0xef53, 'ext4'],
  [0x58465342, 'xfs'],
  [0x9123683e, 'btrfs'],
  [0x01021994, 'memory'],
  [0x858458f6, 'memory'],
])

const SYNC_FILE_RANGE_WRITE = 2
const SYNC_FILE_RANGE_WRITE_AND_WAIT = 7
const POSIX_FADV_DONTNEED = 4
const FALLOC_FL_KEEP_SIZE = 1
const FALLOC_FL_PUNCH_HOLE = 2
const FS_IOC_FIEMAP = 0xc020660b
const FIEMAP_FLAG_SYNC = 1
const FIEMAP_EXTENT_UNWRITTEN = 0x800
/** The sizes of `struct fiemap` and `struct fiemap_extent`. */
const MAP_BYTES = 32
const EXTENT_BYTES = 56
const EXTENTS_PER_CALL = 256

/** The calls, or undefined where the C library cannot be reached. */
export const fileCalls: () => FileCalls | undefined = fromCLibrary((program, koffi) => {
  const bind = (syscall: string, types: string[], errnoOf: (result: number) => number = () => koffi.errno()) => {
    const call = program.func(syscall, 'int', ['int', ...types])
    return (fd: number, ...values: (number | Buffer)[]): Promise<void> =>
      inPool(
        fd,
        () =>
          new Promise((resolve, reject) => {
            call.async(fd, ...values, (error: Error | null, result: number) => {
              if (error !== null) reject(error)
              else if (result === 0) resolve()
              else reject(errnoError(errnoOf(result), syscall))
            })
          }),
      )
  }
  const syncRange = bind('sync_file_range', ['int64_t', 'int64_t', 'unsigned int'])
  const advise = bind('posix_fadvise', ['int64_t', 'int64_t', 'int'], (result) => result)
  // Not posix_fallocate: where a file system cannot allocate, glibc writes to each block, and would overwrite concurrent writes.
  const fallocate = bind('fallocate', ['int', 'int64_t', 'int64_t'])
  const ioctl = bind('ioctl', ['unsigned long', 'void *'])
  return {
    startWriting: (fd, position, bytes) => syncRange(fd, position, bytes, SYNC_FILE_RANGE_WRITE),
    writeAndWait: (fd, position, bytes) => syncRange(fd, position, bytes, SYNC_FILE_RANGE_WRITE_AND_WAIT),
    dropPages: (fd, position, bytes) => advise(fd, position, bytes, POSIX_FADV_DONTNEED),
    allocate: (fd, position, bytes) => fallocate(fd, FALLOC_FL_KEEP_SIZE, position, bytes),
    async freeUnwritten(fd) {
      let freedBytes = 0
      for await (const { position, bytes } of unwrittenExtents((map) => ioctl(fd, FS_IOC_FIEMAP, map))) {
        await fallocate(fd, FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE, position, bytes)
        freedBytes += bytes
      }
      return freedBytes
    },
  } satisfies FileCalls
})

/** The file system that an open file lies on. It is `other` where that cannot be found out. */
export async function fileSystemOf(fd: number): Promise<FileSystem> {
  const found = await pooled.statfs(`/proc/self/fd/${fd}`).catch(() => undefined) // only Linux has that path
  return FILE_SYSTEMS.get(found?.type ?? 0) ?? 'other'
}

/** Lists the extents that are allocated and read as zeros. The kernel syncs the file first, so none of them has dirty pages. */
async function* unwrittenExtents(fill: (map: Buffer) => Promise<void>): AsyncGenerator<{ position: number; bytes: number }> {
  for (let from = 0; ;) {
    const map = Buffer.alloc(MAP_BYTES + EXTENTS_PER_CALL * EXTENT_BYTES)
    map.writeBigUInt64LE(BigInt(from), 0)
    map.writeBigUInt64LE(BigInt(Number.MAX_SAFE_INTEGER), 8)
    map.writeUInt32LE(FIEMAP_FLAG_SYNC, 16)
    map.writeUInt32LE(EXTENTS_PER_CALL, 24)
    await fill(map)
    const count = map.readUInt32LE(20)
    for (let at = MAP_BYTES; at < MAP_BYTES + count * EXTENT_BYTES; at += EXTENT_BYTES) {
      const [position, bytes] = [Number(map.readBigUInt64LE(at)), Number(map.readBigUInt64LE(at + 16))]
      if ((map.readUInt32LE(at + 40) & FIEMAP_EXTENT_UNWRITTEN) !== 0) yield { position, bytes }
      from = position + bytes
    }
    if (count < EXTENTS_PER_CALL) return
  }
}

/** The error of a native call, with the `code` and `syscall` that Node would give it. */
export function errnoError(errno: number, syscall: string): Error {
  const code = getSystemErrorName(-errno)
  return Object.assign(new Error(`${code}: ${syscall}`), { code, syscall })
}
