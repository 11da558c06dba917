/**
 * Keeps the versions that this node has sent over slow links, so that it can make differences from them after their sources were
 * overwritten (docs/specs/13-differences.md §10).
 *
 *   LINE.PACK       chunks, each once
 *   LINE.PACK.ID    the list of a version whose chunks are in that pack (version-list.ts)
 *
 * The versions that replace each other form a line. A version goes into the pack of the last one if it shares most of its chunks, and then
 * adds only the others. All this lives in room that no content needs, and gives way first. Nothing is synced, as a loss costs only time.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import type { HashFunction } from '../../../../core/content/primitives.ts'
import { lastAtMost } from '../../../../core/lib/bisect.ts'
import { equalBytes } from '../../../../core/lib/bytes.ts'
import { fail } from '../../../../system/errors.ts'
import { randomName, readFully, withFile, writeFully } from '../disk/files.ts'
import { decodeList, encodeList, listBytes, type VersionList } from './version-list.ts'
import { chunkFinder, hashAt, type Version } from './version.ts'

interface Pack {
  /** `LINE.PACK` */
  readonly name: string
  /** Its file's length, with the chunks that are being added. */
  bytes: number
}

interface Kept {
  readonly id: string
  readonly pack: Pack
  readonly listBytes: number
  /** It was asked for since the last version was kept, so a difference from it may be under way. */
  isInUse?: boolean
}

/** A receiver that has missed two updates has the fourth version from the end. */
const VERSIONS_PER_LINE = 4
const MAX_VERSIONS = 1024
/** The most room of all versions: a share of their disk, and bytes. */
const MAX_ROOM = { share: 0.1, bytes: 20 * 1024 ** 3 }
/** A pack grows to this many times the length of a version. */
const MAX_PACK_SHARE = 2
const RUN_BYTES = 1024 * 1024
const FILE_NAME = /^([\da-f]{8}\.[\da-f]{8})(?:\.([\da-f]{64}))?$/

export class KeptVersions {
  readonly #directory: string
  readonly #hash: HashFunction
  readonly #room: () => Promise<number>
  /** By content id, the oldest first. One that is being written is the last. */
  readonly #kept: Map<string, Kept> = new Map()
  #keeping: Promise<unknown> = Promise.resolve()
  #isClosed = false

  /** `room` gives the most bytes that all versions may take now. */
  constructor(directory: string, hash: HashFunction, room: () => Promise<number>) {
    this.#directory = directory
    this.#hash = hash
    this.#room = room
  }

  /** Bytes of disk that all versions take. */
  get bytes(): number {
    let bytes = 0
    for (const kept of this.#kept.values()) bytes += kept.listBytes
    for (const pack of new Set([...this.#kept.values()].map((kept) => kept.pack))) bytes += pack.bytes
    return bytes
  }

  /** Finds the versions on the disk, and removes the leftovers of a crash. Rejects with errno errors. */
  async open(): Promise<void> {
    const names = await fs.promises.readdir(this.#directory).catch(() => []) // Most nodes never keep a version.
    const files = await Promise.all(names.map(async (name) => ({ name, stats: await fs.promises.lstat(join(this.#directory, name)) })))
    const packs = new Map(files.map(({ name, stats }) => [name, { name, bytes: stats.size }]))
    for (const { name, stats } of files.toSorted((a, b) => a.stats.mtimeMs - b.stats.mtimeMs)) {
      const [, packName = '', id] = FILE_NAME.exec(name) ?? []
      if (id !== undefined && packs.has(packName)) this.#kept.set(id, { id, pack: packs.get(packName)!, listBytes: stats.size })
    }
    const used = new Set([...this.#kept.values()].flatMap((kept) => [kept.pack.name, listName(kept)]))
    await this.#remove(names.filter((name) => FILE_NAME.test(name) && !used.has(name)))
  }

  /** Undefined if the version is not kept. */
  async find(id: string): Promise<Version | undefined> {
    const kept = this.#kept.get(id)
    if (kept !== undefined) kept.isInUse = true
    const list = kept && (await this.#listOf(kept))
    return list && { ...list, id, read: (offset, length) => this.#read(kept, list, offset, length) }
  }

  /** Keeps a version as the successor of `olderId`, if there is room. Rejects with errno errors, and with those of reading it. */
  keep(version: Version, olderId: string | undefined, bytesPerSec: number): Promise<void> {
    const keeping = this.#keeping.then(() => this.#keep(version, olderId, Math.round(bytesPerSec)))
    this.#keeping = keeping.catch(() => undefined) // The caller gets the error.
    return keeping
  }

  /** Removes the oldest versions until the others take at most `maxBytes`. Never rejects. */
  async fit(maxBytes: number): Promise<void> {
    const names: string[] = []
    for (const kept of this.#kept.values()) if (this.bytes > maxBytes || this.#kept.size > MAX_VERSIONS) names.push(...this.#forget(kept))
    await this.#remove(names)
  }

  /** Gives up a version that is being written. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#keeping
  }

  async #keep(version: Version, olderId: string | undefined, bytesPerSec: number): Promise<void> {
    if (this.#isClosed || this.#kept.has(version.id)) return
    const older = this.#kept.get(olderId ?? '')
    const line = older === undefined ? randomName() : lineOf(older)
    const before = [...this.#kept.values()].filter((kept) => lineOf(kept) === line)
    const { pack, positions, added, endBytes } = await this.#place(version, line, before.at(-1))
    const kept = { id: version.id, pack, listBytes: listBytes(positions.length) }
    const room = await this.#room()
    if (endBytes + kept.listBytes > room || (pack.bytes > 0 && !this.#kept.has(before.at(-1)!.id))) return
    pack.bytes = endBytes
    this.#kept.set(kept.id, kept)
    const outdated = before.slice(0, 1 - VERSIONS_PER_LINE).filter(({ isInUse }) => isInUse !== true)
    for (const one of before) one.isInUse = false
    await this.#remove(outdated.flatMap((one) => this.#forget(one)))
    await this.fit(room)
    try {
      await this.#write(kept, version, added, positions)
      await fs.promises.writeFile(join(this.#directory, listName(kept)), encodeList({ ...version, bytesPerSec, positions }), {
        mode: 0o600,
      })
      if (!this.#kept.has(kept.id)) throw gone(kept)
    } catch (error) {
      await this.#remove(this.#forget(kept))
      throw error
    }
  }

  /** Chooses a version's pack, and the position of each chunk in it. `added` lists the chunks that have to be written. */
  async #place(
    version: Version,
    line: string,
    last: Kept | undefined,
  ): Promise<{ pack: Pack; positions: Float64Array; added: number[]; endBytes: number }> {
    const { offsets } = version
    const list = last && (await this.#listOf(last))
    const pack = list === undefined ? { name: `${line}.${randomName()}`, bytes: 0 } : last!.pack
    const [findOwn, findLast] = [chunkFinder(version), list && chunkFinder(list)]
    const [positions, added] = [new Float64Array(offsets.length - 1), [] as number[]]
    let endBytes = pack.bytes
    for (let chunk = 0; chunk < positions.length; chunk++) {
      const [first = chunk, there] = [findOwn(hashAt(version, chunk)), findLast?.(hashAt(version, chunk))]
      positions[chunk] = there !== undefined ? list!.positions[there]! : first < chunk ? positions[first]! : endBytes
      if (there !== undefined || first < chunk) continue
      added.push(chunk)
      endBytes += offsets[chunk + 1]! - offsets[chunk]!
    }
    const isWorthSharing = 2 * (endBytes - pack.bytes) <= offsets.at(-1)! && endBytes <= MAX_PACK_SHARE * offsets.at(-1)!
    return list === undefined || isWorthSharing ? { pack, positions, added, endBytes } : this.#place(version, line, undefined)
  }

  async #write(kept: Kept, version: Version, added: readonly number[], positions: Float64Array): Promise<void> {
    const { offsets } = version
    await fs.promises.mkdir(this.#directory, { recursive: true, mode: 0o700 })
    const fill = async (fd: number): Promise<void> => {
      for (let row = 0, end; row < added.length; row = end) {
        const first = added[row]!
        for (end = row + 1; added[end] === first + end - row && offsets[added[end]!]! - offsets[first]! < RUN_BYTES;) end++
        if (this.#isClosed || !this.#kept.has(kept.id)) throw gone(kept)
        await writeFully(fd, [await version.read(offsets[first]!, offsets[first + end - row]! - offsets[first]!)], positions[first]!)
      }
    }
    await withFile(join(this.#directory, kept.pack.name), fs.constants.O_WRONLY | fs.constants.O_CREAT, fill, 0o600)
  }

  /** A version with a wrong chunk is removed, together with those that share its pack. */
  async #read(kept: Kept, list: VersionList, offset: number, length: number): Promise<Uint8Array> {
    const { offsets, positions } = list
    const chunkAt = (at: number): number => lastAtMost(offsets, at)
    const [first, end] = [chunkAt(offset), chunkAt(offset + length - 1) + 1]
    const buffer = Buffer.allocUnsafe(offsets[end]! - offsets[first]!)
    const bytesOf = (from: number, to: number): Buffer => buffer.subarray(offsets[from]! - offsets[first]!, offsets[to]! - offsets[first]!)
    await withFile(join(this.#directory, kept.pack.name), 'r', async (fd) => {
      for (let from = first, to; from < end; from = to) {
        for (to = from + 1; to < end && positions[to]! - positions[from]! === offsets[to]! - offsets[from]!;) to++
        await readFully(fd, bytesOf(from, to), positions[from]!)
      }
    })
    for (let chunk = first; chunk < end; chunk++) {
      if (equalBytes(this.#hash(bytesOf(chunk, chunk + 1)), hashAt(list, chunk))) continue
      await this.#remove([...this.#kept.values()].flatMap((one) => (one.pack === kept.pack ? this.#forget(one) : [])))
      throw gone(kept)
    }
    return buffer.subarray(offset - offsets[first]!).subarray(0, length)
  }

  /** Undefined while the list is being written, and if it is lost. */
  #listOf(kept: Kept): Promise<VersionList | undefined> {
    return fs.promises.readFile(join(this.#directory, listName(kept))).then(decodeList, () => undefined)
  }

  /** Returns the names of the files that are not needed any more. */
  #forget(kept: Kept): string[] {
    this.#kept.delete(kept.id)
    return [...this.#kept.values()].some(({ pack }) => pack === kept.pack) ? [listName(kept)] : [listName(kept), kept.pack.name]
  }

  /** A file that cannot be removed now is found again at the next start. */
  async #remove(names: readonly string[]): Promise<void> {
    await Promise.allSettled(names.map((name) => fs.promises.unlink(join(this.#directory, name))))
  }
}

/** The most bytes that all versions may take on a disk that would have `spareBytes` without them. */
export function maxKeptBytes(diskBytes: number, spareBytes: number): number {
  return Math.min(MAX_ROOM.share * diskBytes, MAX_ROOM.bytes, spareBytes / 2)
}

/** The rate of the link for which a version was kept in a folder, 0 if that is unknown. Undefined if the version is not there. */
export async function keptRateIn(directory: string, id: string): Promise<number | undefined> {
  const names = await fs.promises.readdir(directory).catch(() => []) // Nothing is kept there.
  const name = names.find((one) => FILE_NAME.exec(one)?.[2] === id)
  return name === undefined ? undefined : (await fs.promises.readFile(join(directory, name)).then(decodeList, () => undefined))?.bytesPerSec
}

function lineOf({ pack }: Kept): string {
  return pack.name.split('.')[0]!
}

function listName({ pack, id }: Kept): string {
  return `${pack.name}.${id}`
}

function gone({ id }: Kept): Error {
  return fail('content-not-found', { id, where: 'among the kept versions any more' })
}
