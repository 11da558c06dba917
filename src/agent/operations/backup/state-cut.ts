/**
 * Takes the state files of a data directory as they were at one instant, without the help of the agent that may be writing them.
 *
 * Each of these files is either appended to or replaced by a rename. So an open descriptor and a length keep its present state. All files
 * are opened, and then all names are looked at again. If none has changed, they had these states together between the two rounds. That is
 * the state that a kill -9 would have left, and the agent starts from any such state.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { ArchivedFile } from '../../../system/tar/tar-gzip.ts'
import { errnoOf, fromErrno } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { readFully } from '../../transfer/store/disk/files.ts'
import { backedUpPaths } from '../../transfer/store/disk/data-files.ts'

/** An open file, with the length that it had when it was opened. */
export interface HeldFile {
  readonly fd: number
  readonly stats: fs.Stats
}

const STATE_FILES = backedUpPaths('state')
const MAX_TRIES = 500
const PAUSE_MS = 20
const PIECE_BYTES = 1024 * 1024
/** A change of the cluster writes these files one after the other. A cut in the middle could have a new authority without its key. */
const CHANGED_TOGETHER = /^trust\/(?:authorit|node|gossip-keys|revoked|changed)/
const SETTLED_MS = 500

/** Opens the state files that exist, by their names. The caller closes them. Errors: data-dir-unusable. */
export async function cutState(directory: string): Promise<Map<string, HeldFile>> {
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const held = new Map<string, HeldFile>()
    let isCut = false
    try {
      for (const name of STATE_FILES) {
        const file = holdFile(join(directory, name))
        if (file !== undefined) held.set(name, file)
      }
      isCut = STATE_FILES.every((name) => isUnchanged(join(directory, name), held.get(name))) && isSettled(held)
      if (isCut) return held
    } finally {
      if (!isCut) for (const { fd } of held.values()) fs.closeSync(fd)
    }
    await delay(PAUSE_MS)
  }
  throw fail('data-dir-unusable', { path: directory, reason: 'its files keep changing; try again, or stop the agent first' })
}

/** Opens a regular file; undefined if there is none. A link is refused, because root may run this. Errors: data-dir-unusable. */
export function holdFile(path: string): HeldFile | undefined {
  let fd: number
  try {
    fd = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK)
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return undefined
    if (errnoOf(error) === 'ELOOP') throw fail('data-dir-unusable', { path, reason: 'it is a symbolic link' })
    throw fromErrno(error, { doing: 'data-dir', path })
  }
  const stats = fs.fstatSync(fd)
  if (stats.isFile()) return { fd, stats }
  fs.closeSync(fd)
  throw fail('data-dir-unusable', { path, reason: 'it is not a regular file' })
}

/** A held file as an entry of the archive. Its body throws data-dir-unusable. */
export function archivedFile(directory: string, name: string, { fd, stats: { size } }: HeldFile): ArchivedFile {
  async function* body(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < size; at += PIECE_BYTES) {
      // A log may shrink meanwhile, because it undoes a write that failed on a full disk. The missing bytes become zeros here, which the
      // log's reader treats as a torn end.
      const piece = Buffer.alloc(Math.min(PIECE_BYTES, size - at))
      await readFully(fd, piece, at).catch((error: unknown) => {
        throw fromErrno(error, { doing: 'data-dir', path: join(directory, name) })
      })
      yield piece
    }
  }
  return { name, bytes: size, body: body() }
}

function isUnchanged(path: string, held: HeldFile | undefined): boolean {
  const now = fs.lstatSync(path, { throwIfNoEntry: false })
  return now?.ino === held?.stats.ino && now?.size === held?.stats.size
}

function isSettled(held: ReadonlyMap<string, HeldFile>): boolean {
  return [...held].every(([name, { stats }]) => !CHANGED_TOGETHER.test(name) || Math.abs(Date.now() - stats.mtimeMs) >= SETTLED_MS)
}
