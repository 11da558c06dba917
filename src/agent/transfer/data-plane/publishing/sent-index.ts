/**
 * Remembers the last version of a directory that was sent: the stamps of its files, and its chunks. As with git's index, a file with the
 * same stamp need not be read again. Losing an index is safe, because the directory is then read whole.
 *
 *   FOLDER/HASH   the index of one directory; HASH is made of its path
 *   file          u32 CRC-32 of the rest, then `Stored` in the format of node:v8
 */
import { createHash, randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import { crc32 } from 'node:zlib'
import { pathToBytes } from '../../../../core/lib/path-bytes.ts'
import { FileList, type FileColumns } from '../../../../outputs/disk/file-list.ts'
import { PathIndexes } from '../../../../outputs/disk/path-indexes.ts'
import { isSettled } from '../../sources/source-file.ts'
import type { ChunkList, EarlierChunks } from './file-chunks.ts'

interface Stored {
  readonly averageBytes: number
  readonly lengths: Uint32Array
  readonly hashes: Uint8Array
  /** A file that changed at the moment of its listing is noted as missing. */
  readonly files: FileColumns
}

/** The directories that were sent longest ago are forgotten first. */
const MAX_INDEXES = 256

export class SentIndex {
  readonly #folder: string
  readonly #file: string

  constructor(folder: string, directory: string) {
    this.#folder = folder
    this.#file = join(folder, createHash('sha256').update(pathToBytes(directory)).digest('hex').slice(0, 40))
  }

  get exists(): boolean {
    return fs.existsSync(this.#file)
  }

  /** The files of the last version. Undefined if there is none. */
  files(): FileList | undefined {
    const stored = this.#read()
    return stored && new FileList(stored.files)
  }

  /** The last version, as far as these files are unchanged since. Undefined if there is none, or if it was cut with another average. */
  earlier(files: FileList, averageBytes: number): EarlierChunks | undefined {
    const stored = this.#read()
    if (stored?.averageBytes !== averageBytes) return undefined
    const before = new FileList(stored.files)
    const indexes = new PathIndexes(before.paths)
    const offsets = files.paths.map((path, index) => {
      const at = indexes.find(path)
      return at !== undefined && files.lengths[index]! > 0 && files.looks.isIdentical(index, before.looks, at)
        ? before.offsets[at]
        : undefined
    })
    return { lengths: [...stored.lengths], hashes: stored.hashes, offsets }
  }

  /** `files` have the stamps of the listing, which began at `listedAt`; unreliable ones are cleared. Throws errno errors. */
  write(files: FileList, listedAt: number, averageBytes: number, { lengths, hashes }: ChunkList): void {
    const { looks } = files
    for (let index = 0; index < files.count; index++) if (!isSettled(looks.ctimeNsAt(index), listedAt)) looks.set(index, undefined)
    const body = serialize({ averageBytes, lengths: new Uint32Array(lengths), hashes, files: files.toColumns() } satisfies Stored)
    const sum = Buffer.alloc(4)
    sum.writeUInt32BE(crc32(body))
    const aside = `${this.#file}.${randomBytes(4).toString('hex')}`
    fs.mkdirSync(this.#folder, { recursive: true, mode: 0o700 })
    try {
      fs.writeFileSync(aside, sum, { mode: 0o600 })
      fs.appendFileSync(aside, body)
      fs.renameSync(aside, this.#file)
    } finally {
      fs.rmSync(aside, { force: true })
    }
    this.#forgetOldest()
  }

  #read(): Stored | undefined {
    try {
      const bytes = fs.readFileSync(this.#file)
      return bytes.readUInt32BE(0) === crc32(bytes.subarray(4)) ? (deserialize(bytes.subarray(4)) as Stored) : undefined
    } catch {
      return undefined // missing, or written by a newer Node
    }
  }

  #forgetOldest(): void {
    const names = fs.readdirSync(this.#folder)
    if (names.length <= MAX_INDEXES) return
    const files = names.map((name) => join(this.#folder, name)).map((path) => ({ path, at: fs.statSync(path).mtimeMs }))
    for (const { path } of files.sort((a, b) => b.at - a.at).slice(MAX_INDEXES)) fs.rmSync(path, { force: true })
  }
}
