/**
 * Tells whether files are open for writing. /proc shows only some programs to an agent that is not root, or that runs in a container.
 * So the kernel is asked too: it grants a read lease only on a file that no program has open for writing, and only to the file's owner
 * or to root (fcntl(2), "Leases"). All calls block.
 */
import * as fs from 'node:fs'
import { constants } from 'node:os'
import { basename } from 'node:path'
import { pathFromBytes } from '../../../core/lib/path-bytes.ts'
import { openForWriting, seesAllPrograms } from '../../../system/files/open-files.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { fromCLibrary } from '../../../system/native/c-library.ts'
import { unwatched, type Watched } from './watched-call.ts'

/** `unknown`: no writer was found, but there may be one that this process cannot see. */
export type WriterState = 'open' | 'closed' | 'unknown'

const [F_SETSIG, F_SETLEASE, F_RDLCK, F_UNLCK] = [10, 1024, 0, 2]
/** NFS, CIFS and SMB2, by the magic numbers of statfs(2). Their writers may be on other machines. */
const SHARED_FILE_SYSTEMS: ReadonlySet<number> = new Set([0x6969, 0xff534d42, 0xfe534d42])

/** Tests for writers by taking a read lease. The lease is given back at once, because a writer would have to wait for it. */
const lease = fromCLibrary((program, koffi) => {
  const fcntl = program.func('fcntl', 'int', ['int', 'int', 'int'])
  return (fd: number): WriterState => {
    // If a writer opens the file during the lease, the kernel sends a signal.
    // The default, SIGIO, would end the agent, so SIGURG is chosen, which is ignored.
    if (fcntl(fd, F_SETSIG, constants.signals.SIGURG) !== 0) return 'unknown'
    if (fcntl(fd, F_SETLEASE, F_RDLCK) !== 0) return koffi.errno() === constants.errno.EAGAIN ? 'open' : 'unknown'
    fcntl(fd, F_SETLEASE, F_UNLCK)
    return 'closed'
  }
})

/** The state of each of these regular files. Throws errno errors. */
export function writersOf(paths: readonly string[], watched: Watched = unwatched): WriterState[] {
  const names = paths.map((path) => watched(path, () => basename(pathFromBytes(fs.realpathSync.native(nativePath(path), 'buffer')))))
  const seen = new Set(openForWriting(new Set(names)).map(inodeOf))
  const unseen = seesAllPrograms() ? 'closed' : 'unknown'
  return paths.map((path) =>
    watched(path, () => {
      if (seen.has(inodeOf(fs.statSync(nativePath(path))))) return 'open'
      if (SHARED_FILE_SYSTEMS.has(fs.statfsSync(nativePath(path)).type)) return 'unknown'
      const state = askKernel(path)
      return state === 'unknown' ? unseen : state
    }),
  )
}

/** Whether a file is known to have no writer. */
export function isClosed(path: string): boolean {
  try {
    return writersOf([path])[0] === 'closed'
  } catch {
    return false // The file is no longer at this path, so nothing is known about it.
  }
}

/** Whether the kernel knows of a writer of an open file. It is quick, and means nothing on a shared disk. */
export function isOpenForWriting(fd: number): boolean {
  return lease()?.(fd) === 'open'
}

/** Whether the writers of a path may be on other machines. It does not block, and is true if that cannot be told. */
export async function isOnSharedDisk(path: string): Promise<boolean> {
  const disk = await fs.promises.statfs(nativePath(path)).catch(() => undefined)
  return disk === undefined || SHARED_FILE_SYSTEMS.has(disk.type)
}

function askKernel(path: string): WriterState {
  const fd = fs.openSync(nativePath(path), fs.constants.O_RDONLY | fs.constants.O_NONBLOCK)
  try {
    return lease()?.(fd) ?? 'unknown'
  } finally {
    fs.closeSync(fd)
  }
}

function inodeOf({ dev, ino }: fs.Stats): string {
  return `${dev} ${ino}`
}
