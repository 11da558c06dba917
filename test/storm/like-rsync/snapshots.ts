/** Snapshots of directories. A path is a string with one character for each byte, because names need not be UTF-8. */
import * as fs from 'node:fs'
import { sha256 } from '../../testing/cluster.ts'

/** As in Linux. */
const MAX_HOPS = 40

export type Kind = 'file' | 'directory' | 'link'

export interface Entry {
  readonly kind: Kind
  /** The hash of a file, or the target of a link. */
  readonly data: string
  readonly mode: number
  readonly uid: number
  readonly gid: number
  readonly mtimeMs: number
  readonly inode: number
}

/** By the paths below the top. A directory comes before its entries. */
export type Snapshot = ReadonlyMap<string, Entry>

/** A path below a top, for node:fs. */
export function at(top: string, path: string): Buffer {
  return Buffer.concat([Buffer.from(`${top}/`), Buffer.from(path, 'latin1')])
}

/** Lists the paths and their kinds, which is cheaper than a snapshot. It is empty if the top is missing. */
export function kindsIn(top: string, closed?: RegExp, below: string = '', kinds: Map<string, Kind> = new Map()): Map<string, Kind> {
  if (!fs.existsSync(top)) return kinds
  const entries = fs.readdirSync(at(top, below), { encoding: 'latin1', withFileTypes: true })
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    kinds.set(below + entry.name, entry.isDirectory() ? 'directory' : entry.isSymbolicLink() ? 'link' : 'file')
    if (entry.isDirectory() && closed?.test(entry.name) !== true) kindsIn(top, closed, `${below}${entry.name}/`, kinds)
  }
  return kinds
}

/** A directory whose name matches `closed` is listed without its entries. */
export function snapshotOf(top: string, closed?: RegExp): Snapshot {
  const entries = new Map<string, Entry>()
  for (const [path, kind] of kindsIn(top, closed)) {
    const full = at(top, path)
    const found = fs.lstatSync(full)
    const { mode, uid, gid, mtimeMs, ino } = found
    const data = found.isFile() ? sha256(fs.readFileSync(full)) : kind === 'link' ? fs.readlinkSync(full, 'latin1') : ''
    entries.set(path, { kind, data, mode: mode & 0o7777, uid, gid, mtimeMs, inode: ino })
  }
  return entries
}

/** Whether both exist, and have the same kind and bytes. */
export function isAlike(one: Entry | undefined, other: Entry | undefined): boolean {
  return one !== undefined && one.kind === other?.kind && one.data === other.data
}

/** Whether an entry is still the same one, with the same mode and time. */
export function isUntouched(one: Entry | undefined, other: Entry | undefined): boolean {
  return isAlike(one, other) && one!.mode === other!.mode && one!.mtimeMs === other!.mtimeMs && one!.inode === other!.inode
}

/** The first path at which two snapshots differ by `isEqual`. */
export function firstDifference(
  one: Snapshot,
  other: Snapshot,
  isEqual: (a: Entry | undefined, b: Entry | undefined) => boolean,
): string | undefined {
  return [...one.keys(), ...other.keys()].find((path) => !isEqual(one.get(path), other.get(path)))
}

/** Whether a path leads out of a snapshot, through any links. */
export function leadsOut(snapshot: Snapshot, path: string): boolean {
  const [names, reached] = [path.split('/'), [] as string[]]
  for (let hops = 0, name = names.shift(); name !== undefined && hops < MAX_HOPS; name = names.shift()) {
    if (name === '' || (name === '..' && reached.pop() === undefined)) return true
    if (name === '..' || name === '.') continue
    const entry = snapshot.get([...reached, name].join('/'))
    if (entry?.kind === 'link') names.unshift(...entry.data.split('/'))
    else reached.push(name)
    hops += Number(entry?.kind === 'link')
  }
  return false
}

/** Whether all users may read a file, or enter a directory. */
export function isOpen({ kind, mode }: Entry): boolean {
  return (mode & (kind === 'directory' ? 0o001 : 0o004)) !== 0
}

/** Whether a path is `directory` or below it. */
export function isAtOrBelow(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`)
}

/** The entries below a directory of a snapshot, by their paths from there. */
export function partOf(snapshot: Snapshot, directory: string): Snapshot {
  return new Map(
    [...snapshot].flatMap(([path, entry]) => (path.startsWith(`${directory}/`) ? [[path.slice(directory.length + 1), entry]] : [])),
  )
}
