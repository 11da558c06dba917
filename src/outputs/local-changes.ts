/**
 * Tells whether the machine has changed an entry since its delivery. Size and mtime usually show that, but an edit may keep both, as in an
 * encrypted container. Such an edit changes the ctime, and so do chmod, chown and a new hard link. So a file with another ctime is read,
 * and compared with its recorded checksum. A file whose record has no checksum is judged by size and mtime.
 */
import * as fs from 'node:fs'
import { findDelivered, matchesStamp, type Delivered, type DeliveredEntry } from './delivered.ts'
import { readLink } from '../system/files/directory.ts'
import { hasSameBytes, isReliable, isSame, type Look } from '../system/files/look.ts'
import { errnoName } from '../system/failures.ts'
import { checksumOf } from './file-bytes.ts'
import type { NativePath } from '../system/files/native-path.ts'
import { pooled } from '../system/mounts/pool-calls.ts'

const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = fs.constants

/** `other`: it was changed, or no delivery wrote it. `unsure`: only its ctime differs, and it is unreadable. */
export type Likeness = 'same' | 'other' | 'unsure'

/** Compares the entry `path` of a destination, which was `found` at `at`, with the record. */
export async function compareWithRecord(record: Delivered | undefined, path: string, at: NativePath, found: Look): Promise<Likeness> {
  const target = found.kind === 'symlink' ? await readLink(at) : undefined
  const matching = record?.entries.get(path)?.filter((entry) => matchesStamp(entry, found, target)) ?? []
  if (record === undefined || matching.length === 0) return 'other'
  if (found.kind !== 'file') return 'same'
  const hasSameCtime = matching.some(({ stamp }) => stamp?.ctimeNs === found.ctimeNs)
  if (hasSameCtime && isReliable(found, record.at)) return 'same'
  const checksums = matching.flatMap(({ checksum }) => checksum ?? [])
  if (checksums.length === 0) return 'same'
  const checksum = await readChecksum(at, found.bytes)
  if (checksum === undefined) return hasSameCtime ? 'same' : 'unsure'
  return checksums.includes(checksum) ? 'same' : 'other'
}

/** Whether a file has the very stamp that the record has for its path. */
export function isUntouched(record: Delivered | undefined, path: string, found: Look): boolean {
  return record?.entries.get(path)?.some(({ stamp }) => stamp !== undefined && isSame(found, stamp, record.at)) === true
}

/** Whether an entry has the bytes that a delivery has written to its path. A file that was touched or copied back still has them. */
export async function hasDeliveredBytes(record: Delivered | undefined, path: string, at: NativePath, found: Look): Promise<boolean> {
  const sized = record?.entries.get(path)?.filter(({ stamp }) => stamp?.bytes === found.bytes) ?? []
  const checksums = found.kind === 'file' ? sized.flatMap(({ checksum }) => checksum ?? []) : []
  const checksum = checksums.length === 0 ? undefined : await readChecksum(at, found.bytes)
  return checksum === undefined ? (await compareWithRecord(record, path, at, found)) === 'same' : checksums.includes(checksum)
}

/**
 * Judges a file without a checksum, which is a large one that an agent has moved into place. Only its ctime shows an edit that keeps the
 * size and mtime. A chmod then counts as an edit too, which costs a rescue and loses nothing.
 */
export function hasRecordedTimes({ stamp }: DeliveredEntry, found: Look): boolean {
  return stamp !== undefined && hasSameBytes(found, stamp) && stamp.ctimeNs === found.ctimeNs
}

/** Whether a file that is in doubt has its recorded stamp, and lacks its bytes. Without a recorded checksum the doubt decides. */
export async function isDamaged(entries: readonly DeliveredEntry[], at: NativePath, found: Look): Promise<boolean> {
  const ours = findDelivered(entries, found)
  return ours !== undefined && (ours.checksum === undefined || ours.checksum !== (await readChecksum(at, found.bytes)))
}

/** Undefined if the file cannot be read. */
export async function readChecksum(path: NativePath, bytes: number): Promise<number | undefined> {
  try {
    await using handle = await pooled.open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
    return await checksumOf(handle, bytes)
  } catch (error) {
    if (errnoName(error) === undefined) throw error
    return undefined
  }
}
