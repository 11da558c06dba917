/** Keeps results on the operator's machine that are slow to make: compressed parts, downloads and digests. Each file has a checksum. */
import { hash, randomUUID } from 'node:crypto'
import { readdir, readFile, rename, rm, stat, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { makePrivate, userCache } from '../../shared/private-folder.ts'

/** When the cache exceeds either limit, the least recently used files are removed. */
const MAX_FILES = 16
const MAX_BYTES = 400 * 1024 * 1024
const ABANDONED_MS = 60 * 60_000
const SUM_BYTES = 4

/** A failure of the cache never makes a method reject, because it only means that the work is done again. */
export class OperatorCache {
  readonly #place: string

  constructor(base: string = userCache()) {
    this.#place = join(base, `polycast-supply-${process.getuid?.()}`)
  }

  /** A folder for temporary files. */
  scratch(): Promise<string> {
    return this.#open().catch(() => tmpdir())
  }

  async read(key: string): Promise<Buffer | undefined> {
    try {
      const file = join(await this.#open(), hash('sha256', key))
      const [bytes] = await Promise.all([readFile(file), utimes(file, new Date(), new Date())])
      return bytes.readUInt32BE() === crc32(bytes.subarray(SUM_BYTES)) ? bytes.subarray(SUM_BYTES) : undefined
    } catch {
      return undefined // The file is missing or cut short.
    }
  }

  async write(key: string, pieces: readonly Buffer[]): Promise<void> {
    const partial = join(this.#place, `partial.${randomUUID()}`)
    const sum = Buffer.alloc(SUM_BYTES)
    sum.writeUInt32BE(pieces.reduce((before, piece) => crc32(piece, before), 0))
    try {
      await this.#open()
      await writeFile(partial, [sum, ...pieces])
      await rename(partial, join(this.#place, hash('sha256', key)))
      await this.#prune()
    } catch {
      // The disk is full or read-only, or another command prunes too.
      await rm(partial).catch(() => undefined)
    }
  }

  /** Returns the cached result for `key`, or calls `make` and caches its result. Rejects only if `make` does. */
  async keep(key: string, make: () => Promise<Buffer>): Promise<Buffer> {
    const known = await this.read(key)
    if (known !== undefined) return known
    const made = await make()
    await this.write(key, [made])
    return made
  }

  async #open(): Promise<string> {
    await makePrivate(this.#place, true)
    return this.#place
  }

  async #prune(): Promise<void> {
    const files = await Promise.all(
      (await readdir(this.#place)).map(async (name) => ({ name, found: await stat(join(this.#place, name)) })),
    )
    let bytes = 0
    for (const [index, { name, found }] of files.toSorted((a, b) => b.found.mtimeMs - a.found.mtimeMs).entries()) {
      bytes += found.size
      const isDue = name.startsWith('partial.') ? found.mtimeMs < Date.now() - ABANDONED_MS : index >= MAX_FILES || bytes > MAX_BYTES
      if (isDue) await rm(join(this.#place, name), { recursive: true, force: true })
    }
  }
}
