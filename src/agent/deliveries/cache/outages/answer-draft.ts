/** The file of a last answer while its body arrives. A short one stays in memory, so that an answer that is known already costs no file. */
import { mkdir, open, rename, rm, type FileHandle } from 'node:fs/promises'
import { dirname } from 'node:path'
import { errnoOf } from '../../../../system/errno.ts'

/** A longer body is written while it arrives. */
const MAX_HELD_BYTES = 256 * 1024
/** If the disk has less free space than this, no answer is written. */
const MIN_FREE_BYTES = 256 * 1024 * 1024

export class AnswerDraft {
  readonly #path: string
  readonly #freeBytes: () => Promise<number>
  #held: Buffer[] = []
  #heldBytes = 0
  #file: FileHandle | undefined

  constructor(path: string, freeBytes: () => Promise<number>) {
    this.#path = path
    this.#freeBytes = freeBytes
  }

  /** Errors: those of the disk. */
  async add(piece: Uint8Array): Promise<void> {
    this.#held.push(Buffer.from(piece))
    if ((this.#heldBytes += piece.length) > MAX_HELD_BYTES) await this.#write()
  }

  /** Appends the last bytes, and gives the file its date, in ms, and its name. Errors: those of the disk. */
  async finish(end: Buffer, time: number, path: string): Promise<void> {
    this.#held.push(end)
    const file = await this.#write()
    await file.utimes(time / 1000, time / 1000)
    await rename(this.#path, path)
    this.#file = undefined
    await file.close()
  }

  /** Removes an unfinished draft. Never rejects: if the file cannot be removed, a later sweep removes it. */
  async drop(): Promise<void> {
    const file = this.#file
    this.#file = undefined
    this.#held = []
    if (file !== undefined) await Promise.allSettled([file.close(), rm(this.#path, { force: true })])
  }

  async #write(): Promise<FileHandle> {
    const file = (this.#file ??= await this.#create())
    this.#heldBytes = 0
    await file.appendFile(Buffer.concat(this.#held.splice(0)))
    return file
  }

  async #create(): Promise<FileHandle> {
    if ((await this.#freeBytes()) < MIN_FREE_BYTES) throw new Error(`the disk has less than ${MIN_FREE_BYTES / 2 ** 20} MiB free`)
    return open(this.#path, 'wx', 0o600).catch(async (error: unknown) => {
      if (errnoOf(error) !== 'ENOENT') throw error
      await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 })
      return open(this.#path, 'wx', 0o600)
    })
  }
}
