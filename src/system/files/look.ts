/** Looks at files on the disk, and tells whether a file has changed since an earlier look. */
import * as fs from 'node:fs'
import { errnoName } from '../failures.ts'
import type { NativePath } from './native-path.ts'
import { blockingMountOf } from '../mounts/mount-table.ts'
import { pooled } from '../mounts/pool-calls.ts'

const { S_IFMT, S_IFREG, S_IFDIR, S_IFLNK } = fs.constants

/** The fields that show whether a file has changed. */
export interface Stamp {
  readonly bytes: number
  /** A decimal string, because it can be too large for a number. So are the times, in nanoseconds since 1970. */
  readonly inode: string
  readonly mtimeNs: string
  readonly ctimeNs: string
}

/** The result of lstat(2) for a name. */
export interface Look extends Stamp {
  readonly kind: 'file' | 'directory' | 'symlink' | 'other'
  /** Permission bits with set-uid, set-gid and sticky. */
  readonly mode: number
  readonly uid: number
  readonly gid: number
  readonly dev: string
  /** The number of its names. */
  readonly links: number
}

/** Looks at a name without following a link; undefined if it does not exist. Rejects with errno errors. */
export async function lookAt(path: NativePath): Promise<Look | undefined> {
  try {
    return lookOf(await pooled.lstat(path, { bigint: true }))
  } catch (error) {
    if (errnoName(error) === 'ENOENT') return undefined
    throw error
  }
}

/** As `lookAt`, for a path whose directories are no links. Where no file system can hang, it saves the way through the thread pool. */
export async function lookAtReal(path: NativePath): Promise<Look | undefined> {
  if (blockingMountOf(path) !== undefined) return lookAt(path)
  try {
    return lookOf(fs.lstatSync(path, { bigint: true }))
  } catch (error) {
    if (errnoName(error) === 'ENOENT') return undefined
    throw error
  }
}

export function lookOf(
  stats: Record<'mode' | 'uid' | 'gid' | 'nlink' | 'dev' | 'ino' | 'size' | 'mtimeNs' | 'ctimeNs', bigint | number>,
): Look {
  const type = Number(stats.mode) & S_IFMT
  return {
    kind: type === S_IFREG ? 'file' : type === S_IFDIR ? 'directory' : type === S_IFLNK ? 'symlink' : 'other',
    bytes: Number(stats.size),
    inode: String(stats.ino),
    mtimeNs: String(stats.mtimeNs),
    ctimeNs: String(stats.ctimeNs),
    mode: Number(stats.mode) & 0o7777,
    uid: Number(stats.uid),
    gid: Number(stats.gid),
    dev: String(stats.dev),
    links: Number(stats.nlink),
  }
}

/** Whether the file is certainly unchanged since `stamp` was taken, at `at` (milliseconds since 1970). */
export function isSame(found: Stamp, stamp: Stamp, at: number): boolean {
  return found.inode === stamp.inode && found.ctimeNs === stamp.ctimeNs && hasSameBytes(found, stamp) && isReliable(stamp, at)
}

/**
 * Whether every change after `at` gives a file another stamp. Some file systems count time in steps of 10 ms to 2 s, so two writes within
 * one step have the same time. There a stamp proves nothing if it was taken within a step of the last change.
 */
export function isReliable({ ctimeNs }: Stamp, at: number): boolean {
  return !isCoarse(ctimeNs) || at - Number(ctimeNs) / 1e6 > COARSEST_MS
}

/**
 * Whether the file's bytes are unchanged; its rights may differ. Some file systems renumber inodes at each mount, so a time with nanosecond
 * precision is accepted in place of the inode number.
 */
export function hasSameBytes(found: Stamp, stamp: Stamp): boolean {
  const isEqual = found.bytes === stamp.bytes && found.mtimeNs === stamp.mtimeNs
  return isEqual && (found.inode === stamp.inode || !isCoarse(stamp.mtimeNs))
}

const COARSEST_MS = 2000

function isCoarse(timeNs: string): boolean {
  return timeNs.endsWith('0000000')
}
