/**
 * Makes the calls for a path `/proc/self/fd/N/NAME` (directory.ts) relative to the descriptor N: openat(2), statx(2), mkdirat(2) and
 * renameat2(2). Both ways reach the same entry. But the kernel's walk through /proc costs as much as renaming a small file does.
 *
 * The calls need koffi, an optional dependency, and they block. Without koffi, for a name that is not UTF-8, and whenever a call fails,
 * Node's own call is made. So the errors are Node's, and a kernel or a file system that lacks a call needs no handling of its own.
 */
import { constants } from 'node:os'
import { CREATE_FLAGS, NODE_CALLS, type DirectCalls, type Status } from '../mounts/call-series.ts'
import { fromCLibrary } from '../native/c-library.ts'
import { errnoError } from './file-calls.ts'
import { RENAMEAT2 } from './name-exchange.ts'

/** It is called by syscall(2), because an older C library has no function for it. arm64 and riscv64 share their numbers. */
const STATX = process.arch === 'x64' ? 332 : 291
const O_CLOEXEC = 0o2000000
const AT_FDCWD = -100
const RENAME_NOREPLACE = 1
const [AT_SYMLINK_NOFOLLOW, AT_EMPTY_PATH] = [0x100, 0x1000]
const STATX_BASIC_STATS = 0x7ff
const STATX_BYTES = 256
/** The fields of `struct statx` that have 32 bits, counted in those. The mode has only 16 bits. */
const [LINKS, UID, GID, MODE, CTIME_NANOSECONDS, MTIME_NANOSECONDS, DEV_MAJOR, DEV_MINOR] = [4, 5, 6, 7, 26, 30, 34, 35] as const
/** Its fields that have 64 bits, counted in those. */
const [INODE, SIZE, CTIME_SECONDS, MTIME_SECONDS] = [4, 5, 12, 14] as const
const NS_PER_SECOND = 1_000_000_000n
const OPEN_DIRECTORY = /^\/proc\/self\/fd\/(\d+)\/$/
/** koffi would change a byte that is not UTF-8, and end a path at a NUL. */
const UNFIT = /[\0\udc80-\udcff]/u

/**
 * The quickest calls that this system has. The first use in a thread loads koffi.
 * When a thread is ended, Node closes only the files that it has opened itself. So Node creates the files of a thread that `mayHang`.
 */
export function quickestCalls(mayHang: boolean = true): DirectCalls {
  return relativeCalls()?.[mayHang ? 'withoutFiles' : 'all'] ?? NODE_CALLS
}

const relativeCalls = fromCLibrary((program, koffi): Record<'all' | 'withoutFiles', DirectCalls> => {
  const openat = program.func('openat', 'int', ['int', 'str', 'int', 'unsigned int'])
  const close = program.func('close', 'int', ['int'])
  const statx = program.func('syscall', 'long', ['long', 'long', 'str', 'long', 'long', 'void *'])
  const mkdirat = program.func('mkdirat', 'int', ['int', 'str', 'unsigned int'])
  const renameat2 = program.func('syscall', 'long', ['long', 'long', 'str', 'long', 'str', 'long'])
  const answer = new StatxAnswer()
  let last = { prefix: '', fd: AT_FDCWD }
  const fdOf = (prefix: string): number => {
    if (prefix !== last.prefix) last = { prefix, fd: Number(OPEN_DIRECTORY.exec(prefix)?.[1] ?? AT_FDCWD) }
    return last.fd
  }
  const withoutFiles: DirectCalls = {
    ...NODE_CALLS,
    statusOfOpen(fd) {
      return statx(STATX, fd, '', AT_EMPTY_PATH, STATX_BASIC_STATS, answer.words) === 0 ? answer.read() : NODE_CALLS.statusOfOpen(fd)
    },
    statusIn(prefix, path) {
      const fd = fdOf(prefix)
      const below = fd === AT_FDCWD ? prefix + path : path
      if (below === '' || UNFIT.test(below) || (fd !== AT_FDCWD && below.startsWith('/'))) return NODE_CALLS.statusIn(prefix, path)
      if (statx(STATX, fd, below, AT_SYMLINK_NOFOLLOW, STATX_BASIC_STATS, answer.words) === 0) return answer.read()
      return koffi.errno() === constants.errno.ENOENT ? undefined : NODE_CALLS.statusIn(prefix, path)
    },
    makeDirectory(prefix, name, mode) {
      const fd = fdOf(prefix)
      if (fd === AT_FDCWD || UNFIT.test(name) || mkdirat(fd, name, mode) !== 0) NODE_CALLS.makeDirectory(prefix, name, mode)
    },
    renameIfFree(prefix, from, to) {
      const fd = fdOf(prefix)
      const isFit = fd !== AT_FDCWD && !UNFIT.test(from) && !UNFIT.test(to)
      return (isFit && renameat2(RENAMEAT2, fd, from, fd, to, RENAME_NOREPLACE) === 0) || NODE_CALLS.renameIfFree(prefix, from, to)
    },
  }
  /** Node warns if it is asked to close a descriptor that it has not opened. */
  let created = -1
  const all: DirectCalls = {
    ...withoutFiles,
    createFile(prefix, name, mode) {
      const fd = fdOf(prefix)
      created = fd === AT_FDCWD || UNFIT.test(name) ? -1 : (openat(fd, name, CREATE_FLAGS | O_CLOEXEC, mode) as number)
      return created < 0 ? NODE_CALLS.createFile(prefix, name, mode) : created
    },
    close(fd) {
      if (fd !== created) return NODE_CALLS.close(fd)
      created = -1
      // The descriptor is closed even if a signal interrupts the call.
      if (close(fd) !== 0 && koffi.errno() !== constants.errno.EINTR) throw errnoError(koffi.errno(), 'close')
    },
  }
  return { all, withoutFiles }
})

/** The memory that statx(2) fills. */
class StatxAnswer {
  readonly words: Uint32Array = new Uint32Array(STATX_BYTES / 4)
  readonly #fields: BigInt64Array = new BigInt64Array(this.words.buffer)
  /** The device of the last answer. */
  #device = { major: 0, minor: 0, number: 0n }

  /** Gives the same numbers as Node does, because stamps of both are compared. */
  read(): Status {
    const { words } = this
    const fields = this.#fields
    const major = words[DEV_MAJOR]!
    const minor = words[DEV_MINOR]!
    if (major !== this.#device.major || minor !== this.#device.minor) this.#device = { major, minor, number: deviceNumber(major, minor) }
    return {
      mode: words[MODE]! & 0xffff,
      uid: words[UID]!,
      gid: words[GID]!,
      nlink: words[LINKS]!,
      dev: this.#device.number,
      ino: fields[INODE]!,
      size: fields[SIZE]!,
      mtimeNs: fields[MTIME_SECONDS]! * NS_PER_SECOND + BigInt(words[MTIME_NANOSECONDS]!),
      ctimeNs: fields[CTIME_SECONDS]! * NS_PER_SECOND + BigInt(words[CTIME_NANOSECONDS]!),
    }
  }
}

/** makedev(3). The kernel's major numbers have 12 bits, and its minor ones 20. */
function deviceNumber(major: number, minor: number): bigint {
  return BigInt((minor >>> 8) * 2 ** 20 + major * 2 ** 8 + (minor & 0xff))
}
