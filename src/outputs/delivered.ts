/**
 * The records of the files that deliveries have put on this machine. They tell an output which files it may replace and remove, which were
 * changed locally since, and which are known to be right without reading them. Losing a record is safe: the files then count as the
 * machine's own, and none is removed.
 *
 *   DIR/HASH   the record of one destination, HASH made of its real path
 *   file       JSON {"dest", "content", "isBegun", "at", "count"}, then `count` lines: JSON [path, kind, mode, mark, …] (`formatLine`)
 *
 * A record is replaced whole, by rename. While an output replaces files, the record has `isBegun` set and names both the old and the new
 * files. So after a crash the next output knows both. The destinations that were written longest ago are forgotten first.
 */
import { createHash, randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { pathToBytes } from '../core/lib/path-bytes.ts'
import { appendTo } from '../core/lib/multimaps.ts'
import type { Look, Stamp } from './disk/look.ts'
import { hasSameBytes } from './disk/look.ts'
import type { GivenMode } from './disk/rights.ts'
import { closing } from './disk/closing.ts'

/** One file, directory or link that a delivery has written. */
export interface DeliveredEntry extends GivenMode {
  /** `entered` is the machine's own link to a directory, with delivered files behind it. */
  readonly kind: 'file' | 'directory' | 'symlink' | 'entered'
  /** For a file: its stamp after the delivery. */
  readonly stamp?: Stamp | undefined
  /** For a file: the `OutputSource.rangeId` of its bytes. */
  readonly rangeId?: string | undefined
  /** For a file: the checksum of its bytes (file-bytes.ts), if the output has seen them. */
  readonly checksum?: number | undefined
  /** For a symbolic link: its target. */
  readonly target?: string | undefined
  /** The change that the output was about to make: write the entry, replace one that was changed locally, or remove it. */
  readonly mark?: Mark | undefined
}

export type Mark = 'written' | 'changed' | 'removed'

interface RecordHead {
  readonly content: string
  /** The output that wrote this record had begun and not yet finished. */
  readonly isBegun: boolean
  /** When it was written, milliseconds since 1970. */
  readonly at: number
}

/** The record of one destination. */
export interface Delivered extends RecordHead {
  /** Keyed by the path below the destination, which itself is ''. A path has several entries if an output was interrupted. */
  readonly entries: ReadonlyMap<string, readonly DeliveredEntry[]>
}

/** A record with one line of text for each entry. */
export interface RecordLines extends RecordHead {
  readonly lines: readonly string[]
}

/** Destinations that are remembered. */
const MAX_DESTINATIONS = 16_384
/** Bytes of all records together. */
const MAX_BYTES = 1024 * 1024 * 1024
/** Records that are kept in memory while the disk refuses them. */
const MAX_UNWRITTEN = 16
const LINES_AT_A_TIME = 8192
const DECIMAL = /^-?\d+$/

/** The entry that `found` still looks like. Before a file is removed, local-changes.ts takes a closer look. */
export function findDelivered(entries: readonly DeliveredEntry[], found: Look, target?: string): DeliveredEntry | undefined {
  return entries.find((entry) => matchesStamp(entry, found, target))
}

/** Whether `found` has the entry's kind, and its size and mtime or its target. */
export function matchesStamp(entry: DeliveredEntry, found: Look, target?: string): boolean {
  if (entry.kind !== found.kind) return false
  if (entry.kind === 'file') return entry.stamp !== undefined && hasSameBytes(found, entry.stamp)
  return entry.kind !== 'symlink' || entry.target === target
}

/** The records of one agent. */
export class DeliveredRecords {
  readonly #directory: string
  /** The size of each record file by its name, the most recently written last. */
  #sizes: Promise<Map<string, number>> | undefined
  /** The records that could not be written, by destination. Their files are outdated. */
  readonly #unwritten: Map<string, RecordLines> = new Map()

  /** The directory is made when it is needed. */
  constructor(directory: string) {
    this.#directory = directory
  }

  /** The record of a destination; undefined if there is none or it cannot be trusted. */
  async read(dest: string): Promise<Delivered | undefined> {
    const record = await this.readLines(dest)
    return record && parseRecord(record)
  }

  async readLines(dest: string): Promise<RecordLines | undefined> {
    if (this.#unwritten.has(dest)) return this.#unwritten.get(dest)
    const text = await fs.promises.readFile(join(this.#directory, nameOf(dest)), 'utf8').catch(() => '')
    const all = text.split('\n')
    try {
      const head = JSON.parse(all[0]!) as RecordHead & { dest: string; count: number }
      if (head.dest !== dest || all.length !== head.count + 2) return undefined
      return { content: head.content, isBegun: head.isBegun, at: head.at, lines: all.slice(1, -1) }
    } catch {
      return undefined // half a file, or another format
    }
  }

  /**
   * Replaces the record of a destination. With `isDurable` it also survives a power loss. Rejects with errno errors; the record is then
   * kept in memory.
   */
  async write(dest: string, record: RecordLines, isDurable: boolean): Promise<void> {
    this.#unwritten.delete(dest)
    try {
      await this.#write(dest, record, isDurable)
    } catch (error) {
      if (this.#unwritten.size < MAX_UNWRITTEN) this.#unwritten.set(dest, record)
      throw error
    }
  }

  async #write(dest: string, record: RecordLines, isDurable: boolean): Promise<void> {
    this.#sizes ??= this.#list().catch((error: unknown) => {
      this.#sizes = undefined
      throw error
    })
    const sizes = await this.#sizes
    const name = nameOf(dest)
    await fs.promises.mkdir(this.#directory, { recursive: true, mode: 0o700 })
    const aside = join(this.#directory, `${name}.${randomBytes(4).toString('hex')}`)
    let bytes = 0
    try {
      await closing(fs.promises.open(aside, 'wx', 0o600), async (handle) => {
        for (const text of format(dest, record)) {
          await handle.writeFile(text)
          bytes += Buffer.byteLength(text)
        }
        if (isDurable) await handle.sync()
      })
      await fs.promises.rename(aside, join(this.#directory, name))
    } catch (error) {
      await fs.promises.rm(aside, { force: true })
      throw error
    }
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
      const stats = await fs.promises.stat(path)
      found.push({ name, bytes: stats.size, at: stats.mtimeMs })
    }
    return new Map(found.toSorted((a, b) => a.at - b.at).map(({ name, bytes }) => [name, bytes]))
  }
}

function nameOf(dest: string): string {
  return createHash('sha256').update(pathToBytes(dest)).digest('hex').slice(0, 40)
}

type Row = [path: string, kind: DeliveredEntry['kind'], mode: number, mark: Mark | null, ...rest: (string | number | null)[]]

/** New fields go to the end of a line, where an earlier version ignores them. */
export function formatLine(path: string, entry: DeliveredEntry): string {
  const { kind, mode, mark, stamp, rangeId, checksum, target, givenMode, ownMode } = entry
  // In an array, JSON writes undefined as null.
  const row: unknown[] = [path, kind, mode, mark]
  if (kind === 'symlink') row.push(target ?? '')
  if (kind === 'file') row.push(stamp?.bytes, stamp?.inode, stamp?.mtimeNs, stamp?.ctimeNs, rangeId, checksum)
  if (kind === 'file' || kind === 'directory') row.push(givenMode, ownMode)
  return JSON.stringify(row)
}

/** Undefined for a damaged line. */
export function parseLine(line: string): (DeliveredEntry & { readonly path: string }) | undefined {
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
    return { path: row[0], kind, mode: row[2], mark: row[3] ?? undefined, stamp, rangeId, checksum, target, givenMode, ownMode }
  } catch {
    return undefined
  }
}

function numberOf(field: unknown): number | undefined {
  return typeof field === 'number' ? field : undefined
}

/** Undefined if a line is damaged. */
export function parseRecord({ content, isBegun, at, lines }: RecordLines): Delivered | undefined {
  const entries = new Map<string, DeliveredEntry[]>()
  for (const line of lines) {
    const entry = parseLine(line)
    if (entry === undefined) return undefined
    appendTo(entries, entry.path, entry)
  }
  return { content, isBegun, at, entries }
}

function* format(dest: string, { content, isBegun, at, lines }: RecordLines): Generator<string> {
  yield `${JSON.stringify({ dest, content, isBegun, at, count: lines.length })}\n`
  for (let first = 0; first < lines.length; first += LINES_AT_A_TIME) yield `${lines.slice(first, first + LINES_AT_A_TIME).join('\n')}\n`
}
