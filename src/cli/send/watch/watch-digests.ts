/** Remembers hashes of the files that were delivered, so that `--watch` can tell a file that was only written anew from a changed one. */
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { errnoName } from '../../../system/failures.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { entryOf, isSameStamp } from './watch-entry.ts'
import type { Entry } from './watch-entry.ts'

const PIECE_BYTES = 256 * 1024
/** The calls are synchronous, which is several times as quick for small files. Other work gets its turn this often. */
const TURN_MS = 5

export class Digests {
  readonly #root: string
  readonly #signal: AbortSignal
  readonly #known = new WeakMap<Entry, string>()
  readonly #piece = Buffer.allocUnsafe(PIECE_BYTES)
  #turnEndsAt = 0

  /** Nothing is read after `signal` has aborted. */
  constructor(root: string, signal: AbortSignal) {
    this.#root = root
    this.#signal = signal
  }

  /** Hashes a file or link, unless that was done. Undefined if it has changed since the entry was made, or cannot be read. */
  async learn(path: string, entry: Entry): Promise<string | undefined> {
    const digest = this.#known.get(entry) ?? (await this.#read(nativePath(join(this.#root, path)), entry))
    if (digest !== undefined) this.#known.set(entry, digest)
    return digest
  }

  forget(entry: Entry): void {
    this.#known.delete(entry)
  }

  /** Whether two states of a name have the same kind, permission bits and bytes. False if the earlier one was never hashed. */
  async isSame(path: string, before: Entry | undefined, now: Entry | undefined): Promise<boolean> {
    if (before === undefined || now === undefined) return before === now
    // The mode includes the kind.
    if (before.mode !== now.mode) return false
    if (now.kind === 'directory' || now.kind === 'other') return true
    return before.size === now.size && this.#known.has(before) && this.#known.get(before) === (await this.learn(path, now))
  }

  async #read(path: string | Buffer, entry: Entry): Promise<string | undefined> {
    try {
      if (entry.kind === 'file') return await this.#hash(path, entry)
      const target = fs.readlinkSync(path, 'hex')
      return isSameStamp(entry, entryOf(fs.lstatSync(path))) ? target : undefined
    } catch (error) {
      // Without a hash the file counts as changed, and the delivery reports what is wrong with it.
      if (errnoName(error) === undefined) throw error
      return undefined
    }
  }

  async #hash(path: string | Buffer, entry: Entry): Promise<string | undefined> {
    // A pipe may have taken the file's place.
    const descriptor = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK)
    try {
      const hash = createHash('sha256')
      for (let left = entry.size, bytes = 1; left > 0 && bytes > 0; left -= bytes) {
        if (performance.now() > this.#turnEndsAt) this.#turnEndsAt = await nextTurn().then(() => performance.now() + TURN_MS)
        if (this.#signal.aborted) return undefined
        bytes = fs.readSync(descriptor, this.#piece)
        hash.update(this.#piece.subarray(0, bytes))
      }
      return isSameStamp(entry, entryOf(fs.fstatSync(descriptor))) ? hash.digest('base64') : undefined
    } finally {
      fs.closeSync(descriptor)
    }
  }
}
