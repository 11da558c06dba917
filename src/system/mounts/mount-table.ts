/** Reads tables of mounts (proc_pid_mountinfo(5)), and finds the file system of a path without a call to that file system. */
import { readFileSync, readlinkSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathFromBytes } from '../../core/lib/path-bytes.ts'

/** A mount shows the directory `root` of the file system on `device` at `point`. */
export interface Mount {
  readonly device: string
  readonly root: string
  readonly point: string
  readonly type: string
}

/** A server or a program answers the calls of these file systems, so even a `stat` can block. */
const REMOTE_TYPE = /^(?:nfs|fuse|cifs|smb|9p|virtiofs|ceph|lustre|gpfs|beegfs|afs|autofs)/
/** These lie in memory, and cannot be frozen. */
const MEMORY_TYPES: ReadonlySet<string> = new Set(['tmpfs', 'ramfs', 'devtmpfs'])
const IN_OPEN_FILE = /^\/proc\/self\/fd\/\d+/
const TABLE_VALID_MS = 250
const FRESH_MS = 50

/** The real paths of this thread's open directories, by their links in /proc. They save a system call for each call in them. */
export const openDirectories: Map<string, string> = new Map()

let own = { text: '', readAt: -Infinity, mounts: new Map<string, Mount>() }

/**
 * The mount that holds a real path, a path in a `Directory`, or an open file. It is undefined for the root file system, which is assumed to
 * answer: a machine cannot work without it.
 */
export function mountOf(target: string | Buffer | number): Mount | undefined {
  const mounts = ownMounts()
  for (let path = resolve(textOf(target)); path.length > 1; path = path.slice(0, Math.max(0, path.lastIndexOf('/'))))
    if (mounts.has(path)) return mounts.get(path)
  return undefined
}

/** As `mountOf`, but undefined for every file system that cannot hang. */
export function blockingMountOf(target: string | Buffer | number): Mount | undefined {
  const mount = mountOf(target)
  return MEMORY_TYPES.has(mount?.type ?? '') ? undefined : mount
}

/** The mounts below a real directory. A call to one of an automounter would mount its file system, so those are left out. */
export function mountsBelow(real: string): Mount[] {
  return [...ownMounts().values()].filter(({ point, type }) => point.startsWith(`${real}/`) && type !== 'autofs')
}

export function isRemote(mount: Mount | undefined): boolean {
  return REMOTE_TYPE.test(mount?.type ?? '')
}

/** Reads the table again for work that begins now, unless it is younger than `validMs`. So a small delivery reads it about once. */
export function refreshMounts(validMs: number = FRESH_MS): void {
  ownMounts(validMs)
}

/** The mounts of this process by their points. Of several at one point, the last one hides the others. */
export function ownMounts(validMs: number = TABLE_VALID_MS): ReadonlyMap<string, Mount> {
  const readAt = performance.now()
  if (readAt - own.readAt < validMs) return own.mounts
  try {
    const text = readFileSync('/proc/self/mountinfo', 'latin1')
    if (text !== own.text) own = { text, readAt, mounts: new Map(parseTable(text).map((mount) => [mount.point, mount])) }
  } catch {
    // This system has no such file, or the process has no descriptor left. The last table stays in use.
  }
  own.readAt = readAt
  return own.mounts
}

/** `table` is read as Latin-1. */
export function parseTable(table: string): Mount[] {
  return table.split('\n').flatMap((line) => {
    const [, , device = '', root = '', point, ...rest] = line.split(' ')
    return point === undefined
      ? []
      : { device, root: pathOfField(root), point: pathOfField(point), type: rest[rest.indexOf('-') + 1] ?? '' }
  })
}

/** Blanks and backslashes in a table's fields are escaped in octal. */
export function pathOfField(field: string): string {
  const text = field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
  return pathFromBytes(Buffer.from(text, 'latin1'))
}

function textOf(target: string | Buffer | number): string {
  const path = typeof target === 'number' ? `/proc/self/fd/${target}` : typeof target === 'string' ? target : pathFromBytes(target)
  try {
    // The kernel answers this from memory.
    return path.replace(IN_OPEN_FILE, (link) => openDirectories.get(link) ?? pathFromBytes(readlinkSync(link, 'buffer')))
  } catch {
    // The descriptor is closed, which the caller's own call reports.
    return '/'
  }
}
