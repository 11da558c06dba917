/**
 * Decides whether a path may be read again for an order. It may have changed since, and a half-written successor must not be delivered.
 * So a changed source counts as finished only if it stays the same for a moment, no program has a changed file open for writing, and no
 * file is missing or emptied. If that cannot be told, it is not read.
 *
 * The source is listed first, and checked afterwards. The reading then notices every later change by the stamps of that listing.
 */
import { statSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FileList } from '../../../outputs/disk/file-list.ts'
import { PathIndexes } from '../../../outputs/disk/path-indexes.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { fromErrno } from '../../../system/errno.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'
import { throwIfCancelled } from './cancel.ts'
import { writersOf } from './file-writers.ts'
import { isSettled, STEADY_MS } from './source-file.ts'
import type { Watched } from './watched-call.ts'

/** A file or directory as it was listed. */
export interface ListedSource {
  readonly files: FileList
  /** The ctime of each directory, by its path. It changes when an entry is added, removed or renamed. */
  readonly directories: ReadonlyMap<string, bigint>
  /** The directory's path, if it has no files and the order does not allow that. */
  readonly emptyAt?: string
  /** Reads the files of the last version that was sent. Undefined if they are not known. */
  readonly lastFiles?: () => FileList | undefined
}

export interface FinishedOptions {
  /** The time of the order, ms since 1970. Older changes are part of what was ordered. */
  readonly orderedAt: number
  readonly watched: Watched
  readonly signal: AbortSignal
}

/** Errors: path-changed, with `isFinal` if waiting does not help; path-not-readable, cancelled. */
export async function requireFinished(source: ListedSource, { orderedAt, watched, signal }: FinishedOptions): Promise<void> {
  const { files, directories, emptyAt } = source
  const changed = files.where((index) => !isSettled(files.looks.ctimeNsAt(index), orderedAt))
  const [rearranged] = [...directories].find(([, ctimeNs]) => !isSettled(ctimeNs, orderedAt)) ?? []
  if (changed.length === 0 && rearranged === undefined) {
    // The mount point of a disk that is gone has old times.
    if (emptyAt === undefined) return
    throw fail('path-changed', { path: emptyAt, cause: ', and it has no files now', isFinal: 1 })
  }
  await sleep(STEADY_MS, undefined, { signal }).catch(() => throwIfCancelled(signal))
  // A writer may write and close between these checks, so the stamps come last.
  const paths = changed.map((index) => files.pathAt(index))
  const states = writersOfChanged(paths, watched)
  const open = paths[states.indexOf('open')]
  if (open !== undefined) throw unfinished(open, 'a program still has it open for writing')
  const moving = firstMoving(source, watched)
  if (moving !== undefined) throw unfinished(moving, 'it keeps changing')
  const unknown = paths[states.indexOf('unknown')]
  if (unknown !== undefined)
    throw fail('path-changed', { path: unknown, cause: ', and the agent cannot see whether a program still writes to it', isFinal: 1 })
  requireAllFiles(source, paths[changed.findIndex((index) => files.bytesAt(index) === 0)], rearranged)
}

function writersOfChanged(paths: readonly string[], watched: Watched): ReturnType<typeof writersOf> {
  try {
    return writersOf(paths, watched)
  } catch (error) {
    const { code, path = '' } = error as NodeJS.ErrnoException
    throw code === 'ENOENT' ? unfinished(path, 'it keeps changing') : fromErrno(error, { doing: 'read-path', path })
  }
}

/** The first path that has changed since the listing. */
function firstMoving({ files, directories }: ListedSource, watched: Watched): string | undefined {
  const isMoving = (path: string, listedNs: bigint): boolean => {
    try {
      return watched(path, () => statSync(nativePath(path), { bigint: true })).ctimeNs !== listedNs
    } catch {
      return true // The next listing reports a lasting error.
    }
  }
  for (let index = 0; index < files.count; index++)
    if (isMoving(files.pathAt(index), files.looks.ctimeNsAt(index))) return files.pathAt(index)
  return [...directories].find((one) => isMoving(...one))?.[0]
}

/** A build may remove or empty files long before it writes the new ones. */
function requireAllFiles({ files, lastFiles }: ListedSource, empty: string | undefined, rearranged: string | undefined): void {
  const suspect = empty ?? rearranged
  if (suspect === undefined) return
  const last = lastFiles?.()
  if (last === undefined) throw unfinished(suspect, empty === undefined ? 'files may be missing from it now' : 'it is empty now')
  const indexes = new PathIndexes(files)
  for (let before = 0; before < last.count; before++) {
    const path = last.pathAt(before)
    const index = indexes.find(path)
    if (index === undefined) throw unfinished(path, 'it is missing now')
    if (files.bytesAt(index) === 0 && last.bytesAt(before) > 0) throw unfinished(path, 'it is empty now')
  }
}

function unfinished(path: string, cause: string): PolycastError {
  return fail('path-changed', { path, cause: `, and ${cause}` })
}
