/**
 * Refuses a source with a file that a program has open for writing, because it may be half written. The writer gets a moment to finish.
 *
 * Logs are exempt: they never close, and each beginning of a log is a valid log. They are known by their names, because the way in which a
 * file was opened does not tell: `app > app.log` does not append, and `pg_dump >> dump.sql` does.
 *
 * Only the kernel is asked (file-writers.ts), since a search of /proc would hold up each delivery. So writers on other machines go
 * unnoticed, and so do those of another user's files, unless this process is root's.
 */
import { closeSync, constants, openSync } from 'node:fs'
import { open, stat } from 'node:fs/promises'
import { allows, type Allowing } from '../../../core/lib/hazards/hazard-table.ts'
import { someNames } from '../../../core/lib/quantities.ts'
import type { FileList } from '../../../outputs/disk/file-list.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { fail } from '../../../system/errors.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import { throwIfCancelled } from './cancel.ts'
import { isOnSharedDisk, isOpenForWriting } from './file-writers.ts'
import { unwatched, type Watched } from './watched-call.ts'

export interface WriterWait {
  /** When the wait for this source began, by `performance.now`. By default it begins now. */
  readonly since?: number
  readonly signal: AbortSignal
}

/** Checking a file for writers means opening it. So in a large directory, only this many of the most recently changed files are checked. */
const MAX_ASKED_FILES = 256
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK
const PATIENCE_MS = 5000
const POLL_MS = 100
/** `app.log`, `app.log.1`, `app.log.2026-01-31`, Apache's `access_log`, `log`, and `nohup.out`. */
const LOG_NAME = /(?:[/._]log(?:[.-][\d.-]+)?|\/nohup\.out)$/i

/** Adds the hazard `source-open` to those that are allowed. It is for a caller that looks for writers itself. */
export function allowingWriters(given: Allowing | undefined): Allowing {
  return { allow: [...(given?.allow ?? []), 'source-open'] }
}

/** Waits for the writer of a source that is one file. A directory passes. It does not block. Errors: source-open, cancelled. */
export async function untilFileClosed(path: string, options: Allowing & WriterWait): Promise<void> {
  if (!allows(options, 'source-open')) await untilClosed([path], options)
}

/** Refuses a source that is one file at once if it has a writer. Errors: source-open. */
export function refuseOpenFile(path: string, options: Allowing & WriterWait): Promise<void> {
  return untilFileClosed(path, { ...options, since: -Infinity })
}

/** Waits until none of these files has a writer. It does not block. Errors: source-open, cancelled. */
export async function untilClosed(paths: readonly string[], { since = performance.now(), signal }: WriterWait): Promise<void> {
  for (let written = paths; ; await pause(awakeClock, POLL_MS, signal)) {
    throwIfCancelled(signal)
    const states = await Promise.all(written.map(isWritten))
    written = written.filter((_path, index) => states[index])
    if (written.length === 0) return
    if (performance.now() - since >= PATIENCE_MS) throw fail('source-open', { files: someNames(written.toSorted()) })
  }
}

/** The files of a directory that have a writer. It blocks, and never rejects. */
export async function writtenFiles(root: string, files: FileList, watched: Watched = unwatched): Promise<string[]> {
  if (await isOnSharedDisk(root)) return []
  const paths = changedLast(files).map((index) => files.pathAt(index))
  const refused = paths.filter((path) => !LOG_NAME.test(path) && watched(path, () => hasWriter(path)))
  const isShared = await Promise.all(refused.map(isOnSharedDisk))
  return refused.filter((_path, index) => !isShared[index])
}

/** Whether a file other than a log has a writer. One on a shared disk does not count, because that refuses leases for other reasons too. */
export async function isWritten(path: string): Promise<boolean> {
  try {
    if (LOG_NAME.test(path) || !(await stat(nativePath(path))).isFile()) return false
    const file = await open(nativePath(path), OPEN_FLAGS)
    const isOpen = isOpenForWriting(file.fd)
    await file.close()
    return isOpen && !(await isOnSharedDisk(path))
  } catch {
    return false // The reading reports a source that is gone or cannot be read.
  }
}

/** The indexes of the files to ask about, the latest change first. */
function changedLast({ count, looks }: FileList): number[] {
  const latestOf = (indexes: readonly number[]): number[] =>
    indexes.toSorted((a, b) => Number(looks.ctimeNsAt(b) - looks.ctimeNsAt(a))).slice(0, MAX_ASKED_FILES)
  let [latest, sinceNs]: [number[], bigint] = [[], -1n]
  for (let index = 0; index < count; index++) {
    if (looks.ctimeNsAt(index) <= sinceNs || latest.push(index) < 16 * MAX_ASKED_FILES) continue
    latest = latestOf(latest)
    sinceNs = looks.ctimeNsAt(latest.at(-1)!)
  }
  return latestOf(latest)
}

function hasWriter(path: string): boolean {
  let fd: number | undefined
  try {
    fd = openSync(nativePath(path), OPEN_FLAGS)
    return isOpenForWriting(fd)
  } catch {
    return false // The reading reports a file that is gone or cannot be read.
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}
