/** The mount points that this process sees, from `/proc/self/mountinfo` (proc_pid_mountinfo(5)); none where there is no such file. */
import { readdir, readFile, readlink } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path/posix'
import { isWithin } from '../../system/files/directory.ts'
import { ownMounts, parseTable, type Mount } from '../../system/mounts/mount-table.ts'

/** Mount points below, or at, one directory. */
export class Mounts {
  readonly #points: Set<string>

  private constructor(points: Iterable<string>) {
    this.#points = new Set(points)
  }

  static read(): Mounts {
    return new Mounts(ownMounts(0).keys())
  }

  /** `table` is the text of another machine's file, read as Latin-1. */
  static of(table: string): Mounts {
    return new Mounts(parseTable(table).map(({ point }) => point))
  }

  /** Whether something is mounted at a real path: a directory, or a single file. */
  has(real: string): boolean {
    return this.#points.has(real)
  }

  /**
   * The nearest mount point at or above a real path. Without a mount table, any directory may be a mount point, so the path itself is
   * returned.
   */
  above(real: string): string {
    return this.#points.size === 0 || this.#points.has(real) || real === dirname(real) ? real : this.above(dirname(real))
  }

  /** The first mount point at or below a real path. */
  within(real: string): string | undefined {
    for (const point of this.#points) if (isWithin(real, point)) return point
    return undefined
  }
}

/**
 * Whether a directory, or one below it, is mounted at another place: in a container, or by `mount --bind`. Such a mount stays with the
 * directory when that is moved away. Only the mounts of processes that this one can see are found.
 */
export async function isMountedElsewhere(real: string): Promise<boolean> {
  const own = (await readTable('self')).filter(({ point }) => isWithin(point, real))
  // When several file systems are mounted at one point, the last one hides the others.
  const mount = own.toSorted((a, b) => a.point.length - b.point.length).at(-1)
  if (mount === undefined) return false
  const inDevice = join(mount.root, relative(mount.point, real))
  const seen = new Set<string>()
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    const namespace = await readlink(`/proc/${pid}/ns/mnt`).catch(() => pid) // unreadable for another user's process
    if (seen.has(namespace)) continue
    seen.add(namespace)
    if ((await readTable(pid)).some(({ device, root }) => device === mount.device && isWithin(inDevice, root))) return true
  }
  return false
}

/** Reads the mount table of a process, which is empty if the process is gone. */
async function readTable(pid: string): Promise<Mount[]> {
  return parseTable(await readFile(`/proc/${pid}/mountinfo`, 'latin1').catch(() => ''))
}
