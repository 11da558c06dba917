/**
 * The records of the files that deliveries have put on this machine. They tell an output which files it may replace and remove, which were
 * changed locally since, and which are known to be right without reading them. Losing a record is safe: the files then count as the
 * machine's own, and none is removed.
 *
 *   DIR/HASH   the record of one destination, HASH made of its real path
 *   file       JSON {"dest", "content", "isBegun", "isPartial"?, "at", "count", "mark"?, "hasSeveralSources"?, "sourceIds"?, "mount"?,
 *              "sum"?}, then `count` lines: JSON [path, kind, mode, mark, …] (`formatLine`)
 *   DIR/doubted   a line "INODE BYTES MTIME" for each file in which a read has found wrong bytes, or which shares a chunk with one
 *
 * A record is replaced whole, by rename. While an output replaces files, the record has `isBegun` set and names both the old and the new
 * files. So after a crash the next output knows both. The destinations that were written longest ago are forgotten first.
 * The checksum `sum` covers the whole record, because a changed path or mode would still parse.
 * While the disk of a record is not mounted, deliveries go into its mount point. They get a second record, under the destination's path
 * with a slash at its end, so that the first one is still true when the disk is back.
 * Records are read and written in pieces, because one may have millions of lines.
 */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { pathToBytes } from '../core/lib/path-bytes.ts'
import { appendTo } from '../core/lib/multimaps.ts'
import { matchesChecksum, withChecksum } from '../core/wire/json-checksum.ts'
import type { Look, Stamp } from '../system/files/look.ts'
import { hasSameBytes } from '../system/files/look.ts'
import type { GivenMode } from './disk/rights.ts'
import { writeAside } from '../system/files/write-aside.ts'
import { Mounts } from './mounts/mounts.ts'

/** One file, directory or link that a delivery has written. */
export interface DeliveredEntry extends GivenMode {
  /** `entered` is the machine's own link to a directory, with delivered files behind it. */
  readonly kind: 'file' | 'directory' | 'symlink' | 'entered'
  /** For a file: its stamp after the delivery. */
  readonly stamp?: Stamp
  /** For a file: the `OutputSource.rangeId` of its bytes. */
  readonly rangeId?: string
  /** For a file: its stamp is in the list of `DeliveredRecords.doubt`. It then has no `rangeId`, so an output compares its bytes. */
  readonly isDoubted?: boolean
  /** For a file: the checksum of its bytes (file-bytes.ts), if the output has seen them. */
  readonly checksum?: number
  /** For a file that came the direct way of `--ssh`: the start of a hash that the host's own tools can compute. */
  readonly hash?: string
  /** For a symbolic link: its target. */
  readonly target?: string
  /** The change that the output was about to make: write the entry, replace one that was changed locally, or remove it. */
  readonly mark?: Mark
  /** Another source than the record's has written it, and the orders since then have excluded or spared it. */
  readonly isForeign?: boolean
}

export type Mark = 'written' | 'changed' | 'removed'

/** The ids of the sources that have written the names at the top, or with '' the whole destination. A later pair counts over an earlier. */
export type SourceIds = readonly (readonly [name: string, id: string])[]

interface RecordHead {
  readonly content: string
  /** The output that wrote this record had begun and not yet finished. */
  readonly isBegun: boolean
  /** With `isBegun`: it lacks the files of earlier deliveries, because their record was damaged or is another user's. */
  readonly isPartial?: true
  /** When it was written, milliseconds since 1970. */
  readonly at: number
  /** The mark of all lines, which then have none of their own. */
  readonly mark?: Mark
  /** Each name at the top stands for a delivery of its own (phases/related-records.ts). */
  readonly hasSeveralSources?: true
  /** See hazards/source-lineage.ts. 0.6.0 ignores it, and writes none. */
  readonly sourceIds?: SourceIds
  /** The mount point of the destination's file system, unless that is the root. */
  readonly mount?: string
}

type FirstLine = RecordHead & { readonly dest: string; readonly count: number; readonly sum?: number }

/** The record of one destination. */
export interface Delivered extends RecordHead {
  /** Keyed by the path below the destination, which itself is ''. A path has several entries if an output was interrupted. */
  readonly entries: ReadonlyMap<string, readonly DeliveredEntry[]>
}

/** An entry of a record, with the place of its line in the file. */
export interface RecordLine extends DeliveredEntry {
  readonly path: string
  readonly start: number
  /** After its newline. */
  readonly end: number
}

/** Gives whole lines, each with its newline. It may be called twice. */
type Lines = () => AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** A file, or bytes in memory. */
interface RecordBytes {
  /** Gives `PIECE_BYTES`, or fewer at the end. They belong to the caller until the next call. */
  read(position: number): Promise<Buffer>
  close(): Promise<void>
}

/** Destinations that are remembered. */
const MAX_DESTINATIONS = 16_384
/** Bytes of all records together. */
const MAX_BYTES = 4 * 1024 * 1024 * 1024
/** Records that are kept in memory while the disk refuses them. */
const MAX_UNWRITTEN = 16
/** Their bytes together. Beyond either limit, the outdated record on the disk stays in force. */
const MAX_UNWRITTEN_BYTES = 16 * 1024 * 1024
/** Over ssh the records lie in /var/tmp. systemd-tmpfiles removes old files there, except for those with the sticky bit. */
const RECORD_MODE = 0o1600
const DOUBTED = 'doubted'
/** A list of doubted files that outgrows this, with about 200,000 of them, loses its earlier half. */
const MAX_DOUBTED_BYTES = 8 * 1024 * 1024
/** Much more than the longest line. */
const PIECE_BYTES = 256 * 1024
const NEWLINE = 0x0a
/** The first line is padded to the length that it has with this count and checksum. */
const LONGEST = { count: Number.MAX_SAFE_INTEGER, sum: 2 ** 32 - 1 }
const DECIMAL = /^-?\d+$/

/** The entry that `found` still looks like. Before a file is removed, local-changes.ts takes a closer look. */
export function findDelivered(entries: readonly DeliveredEntry[], found: Look, target?: string): DeliveredEntry | undefined {
  return entries.find((entry) => matchesStamp(entry, found, target))
}

/** Whether the record's own source has written a path. */
export function isOfSource(record: Delivered | undefined, path: string): boolean {
  return record?.entries.get(path)?.some(({ isForeign }) => isForeign !== true) === true
}

/** Whether `found` has the entry's kind, and its size and mtime or its target. */
export function matchesStamp(entry: DeliveredEntry, found: Look, target?: string): boolean {
  if (entry.kind !== found.kind) return false
  if (entry.kind === 'file') return entry.stamp !== undefined && hasSameBytes(found, entry.stamp)
  return entry.kind !== 'symlink' || entry.target === target
}

/**
 * The paths that stay in the record so that a later order can remove them: the `staying` ones, which were excluded or could not be
 * removed, and the directories above them.
 */
export function lingeringPaths(staying: readonly string[]): Set<string> {
  const paths = new Set<string>()
  for (const one of staying) for (let path = one; path !== '' && !paths.has(path); path = path.replace(/\/?[^/]*$/, '')) paths.add(path)
  return paths
}

/** The records of one agent. */
export class DeliveredRecords {
  readonly #directory: string
  /** The size of each record file by its name, the most recently written last. */
  #sizes: Promise<Map<string, number>> | undefined
  /** The records that could not be written, by destination. Their files are outdated. */
  readonly #unwritten: Map<string, Buffer> = new Map()
  /** The destinations whose disks were absent when their records were last opened. */
  readonly #absent: Set<string> = new Set()
  /** The doubted files that are not on the disk's list yet. */
  readonly #doubted: Set<string> = new Set()

  /** The directory is made when it is needed. */
  constructor(directory: string) {
    this.#directory = directory
  }

  /** The record of a destination; undefined if there is none or it cannot be trusted. */
  async read(dest: string): Promise<Delivered | undefined> {
    const record = await this.open(dest)
    return record?.parse().finally(() => record.close())
  }

  /** Undefined if there is no record. The result stays readable when the record is replaced, and the caller closes it. */
  async open(dest: string): Promise<OpenRecord | undefined> {
    const first = await this.#open(dest)
    const mount = first?.head.mount
    if (mount === undefined || Mounts.read().has(mount)) {
      this.#absent.delete(dest)
      return first
    }
    this.#absent.add(dest)
    const second = await this.#open(`${dest}/`)
    // The files may have been moved off that disk for good. The first record then knows them by their stamps.
    if (second === undefined) return first
    await first?.close()
    return second
  }

  /** Whether a destination has the file of a record, be that sound or not. */
  hasFile(dest: string): boolean {
    return fs.existsSync(join(this.#directory, recordNameOf(dest)))
  }

  async #open(dest: string): Promise<OpenRecord | undefined> {
    const unwritten = this.#unwritten.get(dest)
    const bytes = unwritten === undefined ? await openBytes(join(this.#directory, recordNameOf(dest))) : inMemory(unwritten)
    return bytes && openRecord(bytes, dest, await this.#readDoubted())
  }

  /**
   * Ends the trust in the stamps of files, in every record and after a restart too. A file that is written again has another stamp.
   * Rejects with errno errors; the stamps are then kept in memory.
   */
  async doubt(stamps: readonly Stamp[]): Promise<void> {
    const [keys, path] = [stamps.map(keyOf), join(this.#directory, DOUBTED)]
    for (const key of keys) this.#doubted.add(key)
    await fs.promises.mkdir(this.#directory, { recursive: true, mode: 0o700 })
    // Lines are appended, because several threads write. Each begins with a newline, so a torn one spoils no other.
    await fs.promises.appendFile(path, keys.map((key) => `\n${key}`).join(''), { mode: 0o600, flush: true })
    for (const key of keys) this.#doubted.delete(key)
    if ((await fs.promises.stat(path)).size <= MAX_DOUBTED_BYTES) return
    await writeAside(path, async (file) => file.writeFile((await fs.promises.readFile(path)).subarray(-MAX_DOUBTED_BYTES / 2)))
  }

  /** The list is read each time, because other threads write it too. It is missing on a sound disk. */
  async #readDoubted(): Promise<Set<string>> {
    const unsaved = [...this.#doubted]
    const text = await fs.promises.readFile(join(this.#directory, DOUBTED), 'utf8').catch(() => undefined)
    return new Set([...(text?.split('\n') ?? []), ...unsaved])
  }

  /**
   * Replaces the record that `open` has given. With `isDurable` it also survives a power loss. Rejects with errno errors; the record is
   * then kept in memory if there is room.
   */
  async write(path: string, head: RecordHead, lines: Lines, isDurable: boolean): Promise<void> {
    const dest = this.#absent.has(path) ? `${path}/` : path
    this.#unwritten.delete(dest)
    try {
      await this.#write(dest, head, lines, isDurable)
    } catch (error) {
      if (this.#unwritten.size >= MAX_UNWRITTEN) throw error
      const pieces: Buffer[] = []
      let bytes = this.#unwritten.values().reduce((sum, { length }) => sum + length, 0)
      const copied = await copyLines(lines, async (piece) => {
        if ((bytes += piece.length) > MAX_UNWRITTEN_BYTES) throw error
        pieces.push(Buffer.from(piece))
      })
      this.#unwritten.set(dest, Buffer.concat([headLine(dest, head, copied), ...pieces]))
      throw error
    }
  }

  async #write(dest: string, head: RecordHead, lines: Lines, isDurable: boolean): Promise<void> {
    this.#sizes ??= this.#list().catch((error: unknown) => {
      this.#sizes = undefined
      throw error
    })
    const sizes = await this.#sizes
    const name = recordNameOf(dest)
    await fs.promises.mkdir(this.#directory, { recursive: true, mode: 0o700 })
    let bytes = 0
    const fill = async (handle: fs.promises.FileHandle): Promise<void> => {
      const append = (piece: Uint8Array): Promise<void> => {
        bytes += piece.length
        return handle.writeFile(piece)
      }
      await append(headLine(dest, head, { count: 0 }))
      const first = headLine(dest, head, await copyLines(lines, append))
      await handle.write(first, 0, first.length, 0)
    }
    await writeAside(join(this.#directory, name), fill, { isDurable, mode: RECORD_MODE })
    sizes.delete(name)
    sizes.set(name, bytes)
    await this.#forget(sizes)
  }

  async #forget(sizes: Map<string, number>): Promise<void> {
    let total = 0
    for (const bytes of sizes.values()) total += bytes
    for (const [name, bytes] of sizes) {
      if (sizes.size <= MAX_DESTINATIONS && total <= MAX_BYTES) return
      sizes.delete(name)
      total -= bytes
      await fs.promises.rm(join(this.#directory, name), { force: true })
    }
  }

  /** Lists the records after a start, and removes those that a crash left half-written. */
  async #list(): Promise<Map<string, number>> {
    await fs.promises.mkdir(this.#directory, { recursive: true, mode: 0o700 })
    const found: { name: string; bytes: number; at: number }[] = []
    for (const name of await fs.promises.readdir(this.#directory)) {
      const path = join(this.#directory, name)
      if (name.includes('.')) {
        await fs.promises.rm(path, { force: true })
        continue
      }
      if (name === DOUBTED) continue
      const stats = await fs.promises.stat(path)
      found.push({ name, bytes: stats.size, at: stats.mtimeMs })
    }
    return new Map(found.toSorted((a, b) => a.at - b.at).map(({ name, bytes }) => [name, bytes]))
  }
}

/** One version of a record. */
export class OpenRecord {
  readonly head: RecordHead
  readonly #bytes: RecordBytes
  /** The first line as it is in the file. */
  readonly #first: FirstLine
  /** Where the line of the first entry begins. */
  readonly #start: number
  readonly #doubted: ReadonlySet<string>

  constructor(bytes: RecordBytes, first: FirstLine, start: number, doubted: ReadonlySet<string>) {
    const { content, isBegun, isPartial, at, mark, hasSeveralSources, sourceIds, mount } = first
    const origin = { hasSeveralSources, sourceIds: Array.isArray(sourceIds) ? sourceIds : undefined }
    this.head = { content, isBegun, isPartial, at, mark, ...origin, mount }
    this.#bytes = bytes
    this.#first = first
    this.#start = start
    this.#doubted = doubted
  }

  /**
   * Calls `visit` for each line, and `afterPiece` after some thousands. Returns false if the record cannot be trusted: it is unreadable or
   * cut off, or a line is damaged.
   */
  async forEach(visit: (line: RecordLine) => void, afterPiece?: () => Promise<void>): Promise<boolean> {
    let [count, crc] = [0, 0]
    for (let position = this.#start; ;) {
      const piece = await this.#bytes.read(position).catch(() => undefined)
      if (piece === undefined || piece.length === 0)
        return piece !== undefined && count === this.#first.count && matchesChecksum(this.#first, crc)
      let at = 0
      for (let end; (end = piece.indexOf(NEWLINE, at) + 1) > 0; at = end, count++) {
        const line = parseLine(piece.toString('utf8', at, end), position + at, position + end)
        if (line === undefined) return false
        const isDoubted = this.#doubted.size > 0 && line.stamp !== undefined && this.#doubted.has(keyOf(line.stamp))
        visit(isDoubted ? { ...line, rangeId: undefined, isDoubted } : line)
      }
      if (at === 0) return false
      crc = crc32(piece.subarray(0, at), crc)
      position += at
      await afterPiece?.()
    }
  }

  /**
   * Calls `work` for one part of the record after the other. A part has all entries of its paths. Those of an interrupted output lie far
   * apart, so its record is one part. Returns as `forEach` does.
   */
  async inParts(work: (part: Delivered) => Promise<void>): Promise<boolean> {
    const lines: RecordLine[] = []
    // The last path may have more lines in the next piece.
    const afterPiece = (): Promise<void> =>
      work(this.only(lines.splice(0, lines.findLastIndex(({ path }) => path !== lines.at(-1)!.path) + 1)))
    if (!(await this.forEach((line) => lines.push(line), this.head.isBegun ? undefined : afterPiece))) return false
    await work(this.only(lines))
    return true
  }

  /** Undefined if the record cannot be trusted. */
  async parse(): Promise<Delivered | undefined> {
    const lines: RecordLine[] = []
    return (await this.forEach((line) => lines.push(line))) ? this.only(lines) : undefined
  }

  /** A record of some of the lines. */
  only(lines: readonly RecordLine[]): Delivered {
    const entries = new Map<string, DeliveredEntry[]>()
    const { mark } = this.head
    for (const line of lines) appendTo(entries, line.path, mark === undefined ? line : { ...line, mark })
    return { ...this.head, entries }
  }

  /** The bytes of all lines but the given ones, which are in the file's order. A piece is valid until the next one is asked for. */
  async *without(lines: readonly Pick<RecordLine, 'start' | 'end'>[]): AsyncGenerator<Uint8Array, void> {
    let next = 0
    for (let position = this.#start, piece; (piece = await this.#bytes.read(position)).length > 0;) {
      const end = position + piece.length
      let [from, kept] = [position, 0]
      for (let line; (line = lines[next]) !== undefined && line.start < end; next++) {
        kept += piece.copy(piece, kept, from - position, line.start - position)
        from = line.end
      }
      if (from < end) kept += piece.copy(piece, kept, from - position)
      yield piece.subarray(0, kept)
      position = Math.max(from, end)
    }
  }

  close(): Promise<void> {
    return this.#bytes.close()
  }
}

/** Reads the record of `dest` from the bytes of its file. Undefined if they cannot be trusted. */
export async function parseRecord(bytes: Buffer, dest: string): Promise<Delivered | undefined> {
  return (await openRecord(inMemory(bytes), dest))?.parse()
}

/** The file of a record with these lines, each from `formatLine`. */
export function formatRecord(dest: string, head: RecordHead, lines: readonly string[]): string {
  return headLine(dest, head, { count: lines.length }).toString() + [...lines, ''].join('\n')
}

/** The ctime is left out, because a rename or a chmod changes it and leaves the bytes as they are. */
function keyOf({ inode, bytes, mtimeNs }: Stamp): string {
  return `${inode} ${bytes} ${mtimeNs}`
}

async function openRecord(bytes: RecordBytes, dest: string, doubted: ReadonlySet<string> = new Set()): Promise<OpenRecord | undefined> {
  try {
    const first = await bytes.read(0)
    const start = first.indexOf(NEWLINE) + 1
    const head = JSON.parse(first.toString('utf8', 0, start)) as FirstLine
    if (head.dest === dest) return new OpenRecord(bytes, head, start, doubted)
  } catch {
    // It is half a file, or has another format.
  }
  await bytes.close()
  return undefined
}

/** Undefined if the file cannot be opened. */
async function openBytes(path: string): Promise<RecordBytes | undefined> {
  const handle = await fs.promises.open(path, 'r').catch(() => undefined)
  if (handle === undefined) return undefined
  const buffer = Buffer.allocUnsafeSlow(PIECE_BYTES)
  return {
    read: async (position) => buffer.subarray(0, (await handle.read(buffer, 0, PIECE_BYTES, position)).bytesRead),
    close: () => handle.close(),
  }
}

function inMemory(bytes: Buffer): RecordBytes {
  return { read: async (position) => Buffer.from(bytes.subarray(position, position + PIECE_BYTES)), close: () => Promise.resolve() }
}

/** Its length does not depend on the lines, so it can be written again once they are known. `crc` is their checksum. */
function headLine(dest: string, head: RecordHead, { count, crc }: { count: number; crc?: number }): Buffer {
  const fields = { dest, ...head, count }
  const text = JSON.stringify(crc === undefined ? fields : withChecksum(fields, crc))
  return Buffer.from(`${text.padEnd(JSON.stringify({ ...fields, ...LONGEST }).length)}\n`)
}

/** Returns the number of lines, and their checksum. */
async function copyLines(lines: Lines, write: (piece: Uint8Array) => Promise<void>): Promise<{ count: number; crc: number }> {
  let [count, crc] = [0, 0]
  for await (const piece of lines()) {
    for (let at = 0; (at = piece.indexOf(NEWLINE, at) + 1) > 0;) count++
    // For an empty piece without memory behind it, zlib would return its initial value.
    if (piece.length > 0) crc = crc32(piece, crc)
    await write(piece)
  }
  return { count, crc }
}

/** The name of the file with the record of a real path. */
export function recordNameOf(dest: string): string {
  return createHash('sha256').update(pathToBytes(dest)).digest('hex').slice(0, 40)
}

type Row = [path: string, kind: DeliveredEntry['kind'], mode: number, mark: Mark | 'foreign' | null, ...rest: (string | number | null)[]]

/** New fields go to the end of a line, where an earlier version ignores them. */
export function formatLine(path: string, entry: DeliveredEntry): string {
  const { kind, mode, mark, stamp, rangeId, checksum, hash, target, givenMode, ownMode } = entry
  // In an array, JSON writes undefined as null.
  const row: unknown[] = [path, kind, mode, mark ?? (entry.isForeign === true ? 'foreign' : undefined)]
  if (kind === 'symlink') row.push(target ?? '')
  if (kind === 'file') row.push(stamp?.bytes, stamp?.inode, stamp?.mtimeNs, stamp?.ctimeNs, rangeId, checksum)
  if (kind === 'file' || kind === 'directory') row.push(givenMode, ownMode)
  if (kind === 'file' && hash !== undefined) row.push(hash)
  return JSON.stringify(row)
}

/** Undefined for a damaged line. */
function parseLine(line: string, start: number, end: number): RecordLine | undefined {
  try {
    const row = JSON.parse(line) as Row
    const kind = row[1]
    const hasStamp = kind === 'file' && typeof row[4] === 'number'
    const stamp = hasStamp
      ? { bytes: row[4] as number, inode: String(row[5]), mtimeNs: String(row[6]), ctimeNs: String(row[7]) }
      : undefined
    if (stamp !== undefined && !(DECIMAL.test(stamp.inode) && DECIMAL.test(stamp.mtimeNs) && DECIMAL.test(stamp.ctimeNs))) return undefined
    const rangeId = typeof row[8] === 'string' ? row[8] : undefined
    const target = kind === 'symlink' ? String(row[4]) : undefined
    const modes = kind === 'file' ? 10 : 4
    const [checksum, givenMode, ownMode] = [numberOf(row[9]), numberOf(row[modes]), numberOf(row[modes + 1])]
    const hash = typeof row[12] === 'string' ? row[12] : undefined
    return {
      path: row[0],
      kind,
      mode: row[2],
      mark: row[3] === 'foreign' ? undefined : (row[3] ?? undefined),
      isForeign: row[3] === 'foreign' ? true : undefined,
      stamp,
      rangeId,
      checksum,
      hash,
      target,
      givenMode,
      ownMode,
      start,
      end,
    }
  } catch {
    return undefined
  }
}

function numberOf(field: unknown): number | undefined {
  return typeof field === 'number' ? field : undefined
}
