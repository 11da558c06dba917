/** The mount points that this process sees, from `/proc/self/mountinfo` (proc_pid_mountinfo(5)); none where there is no such file. */
import { readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isWithin } from './directory.ts'
import { pathFromBytes } from '../../core/lib/path-bytes.ts'

/** Mount points below, or at, one directory. */
export class Mounts {
  readonly #points: Set<string>

  private constructor(points: Iterable<string>) {
    this.#points = new Set(points)
  }

  static async read(): Promise<Mounts> {
    const table = await readFile('/proc/self/mountinfo').catch(() => Buffer.alloc(0))
    return new Mounts(parseMountPoints(table))
  }

  /** Whether something is mounted at a real path: a directory, or a single file. */
  has(real: string): boolean {
    return this.#points.has(real)
  }

  /** The nearest mount point at or above a real path. */
  above(real: string): string {
    return this.#points.has(real) || real === dirname(real) ? real : this.above(dirname(real))
  }

  /** The first mount point at or below a real path. */
  within(real: string): string | undefined {
    for (const point of this.#points) if (isWithin(real, point)) return point
    return undefined
  }
}

/** The fifth field of each line; blanks and backslashes in it are written as octal numbers. */
export function parseMountPoints(table: Uint8Array): string[] {
  const points: string[] = []
  for (const line of Buffer.from(table).toString('latin1').split('\n')) {
    const field = line.split(' ')[4]
    if (field === undefined) continue
    const bytes = field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
    points.push(pathFromBytes(Buffer.from(bytes, 'latin1')))
  }
  return points
}
