/**
 * The names of the entries that outputs make for their own use: stages (phases/stages.ts), the unfinished files in them, and locks
 * (destination-lock.ts). None of these is one of the machine's own files.
 */

const STAGE = /(?:^|\/)\.polycast-[0-9a-f]{8}(?:\/|$)/
const LOCK = /(?:^|\/)\.polycast-lock-[0-9a-f]{8}(?:\/|$)/

/** Whether an entry is a stage or a lock. Other entries with such a name are the user's. */
export function isStage(path: string, stats: { isDirectory(): boolean; readonly mode: number | bigint }): boolean {
  const name = path.slice(path.lastIndexOf('/') + 1)
  return stats.isDirectory() && (isLockName(name) || ((Number(stats.mode) & 0o777) === 0o700 && STAGE.test(name)))
}

/** Whether a relative path has the name of a stage or a lock, or lies below such a name. */
export function isInStage(path: string): boolean {
  return STAGE.test(path) || LOCK.test(path)
}

export function isLockName(name: string): boolean {
  return LOCK.test(name)
}

/**
 * The path of a staged file until it is whole and synced. It is in the directory of the file's own `path`, so it inherits the same
 * attributes. `index` is that of the file in `Entries`. A job that looks for `*.csv` does not find it.
 */
export function partPath(path: string, index: number): string {
  return `${path.slice(0, path.lastIndexOf('/') + 1)}${partName(index)}`
}

/** The last name of `partPath`. */
export function partName(index: number): string {
  return `.polycast-part-${index}`
}
