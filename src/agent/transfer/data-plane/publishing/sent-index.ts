/**
 * Remembers the last version of a directory that was sent: the stamps of its files, and its chunks. As with git's index, a file with the
 * same stamp need not be read again. Losing an index is safe, because the directory is then read whole.
 *
 *   FOLDER/HASH   the index of one directory; HASH is made of its path
 *   file          records (system/files/file-framing.ts) in the format of node:v8: `Head`, then the parts of the list of files
 */
import { createHash, randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import { pathToBytes } from '../../../../core/lib/path-bytes.ts'
import { FileList, type FileColumns } from '../../../../outputs/disk/file-list.ts'
import { PathIndexes } from '../../../../outputs/disk/path-indexes.ts'
import { decodeRecords, encodeRecord, STORE_FRAMING } from '../../../../system/files/file-framing.ts'
import { isSettled } from '../../sources/source-file.ts'
import type { Watched } from '../../sources/watched-call.ts'
import type { ChunkList, EarlierChunks } from './file-chunks.ts'
import type { TreeStream } from './tree-source.ts'

interface Head {
  readonly averageBytes: number
  readonly lengths: Uint32Array
  readonly hashes: Uint8Array
  /** The number of files. One that changed at the moment of its listing is noted as missing. */
  readonly count: number
}

/** The directories that were sent longest ago are forgotten first. */
const MAX_INDEXES = 256
const RECORD_HEADER_BYTES = 8

export class SentIndex {
  readonly #folder: string
  readonly #file: string
  readonly #watched: Watched

  constructor(folder: string, directory: string, watched: Watched) {
    this.#watched = watched
    this.#folder = folder
    this.#file = join(folder, createHash('sha256').update(pathToBytes(directory)).digest('hex').slice(0, 40))
  }

  get exists(): boolean {
    return fs.existsSync(this.#file)
  }

  /** The files of the last version. Undefined if there is none. */
  files(): FileList | undefined {
    const files = new FileList()
    return this.#read((part) => files.append(part)) && files
  }

  /** The last version, as far as these files are unchanged since. Undefined if there is none, or if it was cut with another average. */
  earlier(files: FileList, averageBytes: number): EarlierChunks | undefined {
    const indexes = new PathIndexes(files)
    const offsets = new Float64Array(files.count).fill(-1)
    const head = this.#read((part) => {
      const before = new FileList(part)
      for (let at = 0; at < before.count; at++) {
        const index = indexes.find(before.pathAt(at))
        if (index !== undefined && files.bytesAt(index) > 0 && files.looks.isIdentical(index, before.looks, at))
          offsets[index] = before.offsetAt(at)
      }
    })
    return head?.averageBytes === averageBytes ? { lengths: [...head.lengths], hashes: head.hashes, offsets } : undefined
  }

  /** `files` have the stamps of the listing; unreliable ones are cleared. Throws errno errors. */
  write(
    { files, listedAt, openPaths }: Pick<TreeStream, 'files' | 'listedAt' | 'openPaths'>,
    averageBytes: number,
    { lengths, hashes }: ChunkList,
  ): void {
    const { looks } = files
    const open = openPaths && new Set(openPaths)
    for (let index = 0; index < files.count; index++)
      if (!isSettled(looks.ctimeNsAt(index), listedAt) || open?.has(files.pathAt(index))) looks.set(index, undefined)
    const head: Head = { averageBytes, lengths: new Uint32Array(lengths), hashes, count: files.count }
    const aside = `${this.#file}.${randomBytes(4).toString('hex')}`
    fs.mkdirSync(this.#folder, { recursive: true, mode: 0o700 })
    try {
      fs.writeFileSync(aside, encodeRecord(serialize(head)), { mode: 0o600 })
      for (const part of files.parts()) this.#watched(aside, () => fs.appendFileSync(aside, encodeRecord(serialize(part))))
      fs.renameSync(aside, this.#file)
    } finally {
      fs.rmSync(aside, { force: true })
    }
    this.#forgetOldest()
  }

  /** Calls `visit` for each part of the files. Undefined if the index is missing or damaged, or has another format. */
  #read(visit: (part: FileColumns) => void): Head | undefined {
    let fd: number | undefined
    try {
      const opened = (fd = fs.openSync(this.#file, 'r'))
      const next = (): unknown => this.#watched(this.#file, () => readRecord(opened))
      const head = next() as Head
      for (let count = 0; count < head.count;) {
        const part = next() as FileColumns
        visit(part)
        count += part.offsets.length
      }
      return head
    } catch {
      return undefined
    } finally {
      if (fd !== undefined) fs.closeSync(fd)
    }
  }

  #forgetOldest(): void {
    const names = fs.readdirSync(this.#folder)
    if (names.length <= MAX_INDEXES) return
    const files = names.map((name) => join(this.#folder, name)).map((path) => ({ path, at: fs.statSync(path).mtimeMs }))
    for (const { path } of files.sort((a, b) => b.at - a.at).slice(MAX_INDEXES)) fs.rmSync(path, { force: true })
  }
}

/** Throws if the next record is not whole. */
function readRecord(fd: number): unknown {
  const header = Buffer.alloc(RECORD_HEADER_BYTES)
  fs.readSync(fd, header)
  const record = Buffer.allocUnsafeSlow(header.length + Math.min(header.readUInt32BE(0), STORE_FRAMING.maxBodyBytes))
  record.set(header)
  const bytes = header.length + fs.readSync(fd, record.subarray(header.length))
  const [body] = decodeRecords(record.subarray(0, bytes)).bodies
  if (body === undefined) throw new Error('the index is damaged')
  return deserialize(body)
}
