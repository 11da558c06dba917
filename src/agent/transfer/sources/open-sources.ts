/**
 * Warns of a source's files that a program has open for writing, because they may be half written. Only the kernel is asked
 * (file-writers.ts), since a search of /proc would hold up each delivery. So writers on other machines go unnoticed, and so do those of
 * another user's files, unless this process is root's.
 */
import { closeSync, constants, openSync } from 'node:fs'
import { open, stat } from 'node:fs/promises'
import type { FileList } from '../../../outputs/disk/file-list.ts'
import { nativePath } from '../../../outputs/native-path.ts'
import { isOnSharedDisk, isOpenForWriting } from './file-writers.ts'
import { unwatched, type Watched } from './watched-call.ts'

/** Checking a file for writers means opening it. So in a large directory, only this many of the most recently changed files are checked. */
const MAX_ASKED_FILES = 256
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK

/** The warning about a source that is one file, if it needs one. It does not block, and never rejects. */
export async function ownWriterWarnings(path: string): Promise<string[]> {
  try {
    if (!(await stat(nativePath(path))).isFile()) return []
    const file = await open(nativePath(path), OPEN_FLAGS)
    const isOpen = isOpenForWriting(file.fd)
    await file.close()
    return isOpen ? await warningsOf([path]) : []
  } catch {
    return [] // The reading reports a source that is gone or cannot be read.
  }
}

/** The warning about the files of the directory `root`, if they need one. It blocks, and never rejects. */
export async function writerWarnings(root: string, files: FileList, watched: Watched = unwatched): Promise<string[]> {
  if (await isOnSharedDisk(root)) return []
  const paths = changedLast(files).map((index) => files.pathAt(index))
  return warningsOf(paths.filter((path) => watched(path, () => hasWriter(path))))
}

/** Warns of the files whose leases were refused. Files on a shared disk are left out, because it refuses leases for other reasons too. */
async function warningsOf(refused: readonly string[]): Promise<string[]> {
  const isShared = await Promise.all(refused.map(isOnSharedDisk))
  const [first, ...more] = refused.filter((_path, index) => !isShared[index])
  if (first === undefined) return []
  const subject = more.length === 0 ? `${first} is` : `${first} and ${more.length} more are`
  return [`${subject} open for writing, so the members may get ${more.length === 0 ? 'it' : 'them'} half written.`]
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
