/**
 * A side file of one content: records that are appended as they become known, or replaced whole. manifest-file.ts and have-file.ts define
 * what the records mean.
 *
 * One operation runs at a time, and queued appends go out as one write. The file is opened and closed for each write, because thousands of
 * contents may have been begun. So a caller that appends often says how long an append may wait. Each write starts after the last good
 * record, and overwrites the remains of an interrupted or failed one.
 */
import * as fs from 'node:fs'
import { rethrow } from '../../../../system/errno.ts'
import { readIfThere, replaceFile, syncFile, withFile, writeFully } from './files.ts'
import { decodeRecords, encodeRecord } from '../../../../system/files/file-framing.ts'

const READ_WRITE_CREATE = fs.constants.O_RDWR | fs.constants.O_CREAT

/** Reads the bodies of a side file's good records, and truncates the file after them. Empty if it does not exist. Throws errno errors. */
export function readSideFile(path: string): { bodies: Uint8Array[]; validBytes: number } {
  const file = readIfThere(path) ?? Buffer.alloc(0)
  const records = decodeRecords(file)
  // The damaged tail is cut off. Otherwise a new record of the same length as the bad one would revive the records behind it.
  if (records.validBytes < file.length) fs.truncateSync(path, records.validBytes)
  return records
}

/** The writing side; after `shut` nothing is written any more. */
export class SideFile {
  readonly #path: string
  #bytes: number
  #tail: Promise<void> = Promise.resolve()
  #waiting: { bodies: Uint8Array[]; promise: Promise<void> } | undefined
  #isShut = false
  /** Somebody waits for the appended records, so the next batch is written without a pause. */
  #isUrgent = false
  #endPause: (() => void) | undefined

  /** `validBytes` is where the good records end: 0 for a new file. */
  constructor(path: string, validBytes: number) {
    this.#path = path
    this.#bytes = validBytes
  }

  /** Appends records in order, within `withinMs`. Resolves when they are written (not synced). Rejects with a PolycastError. */
  append(bodies: readonly Uint8Array[], withinMs: number = 0): Promise<void> {
    if (withinMs === 0) this.#hurry()
    if (bodies.length === 0) return this.#tail
    if (this.#waiting !== undefined) {
      this.#waiting.bodies.push(...bodies)
      return this.#waiting.promise
    }
    const batch = [...bodies]
    const promise = this.#enqueue(async () => {
      if (!this.#isUrgent) await this.#pause(withinMs)
      this.#isUrgent = false
      this.#waiting = undefined
      const bytes = Buffer.concat(batch.map((body) => encodeRecord(body)))
      await withFile(this.#path, READ_WRITE_CREATE, async (fd) => {
        await writeFully(fd, [bytes], this.#bytes)
        this.#bytes += bytes.length
      })
    })
    this.#waiting = { bodies: batch, promise }
    return promise
  }

  /** Replaces all records. */
  replace(bodies: readonly Uint8Array[], isDurable: boolean = true): Promise<void> {
    this.#waiting = undefined
    this.#hurry()
    return this.#enqueue(async () => {
      const bytes = Buffer.concat(bodies.map((body) => encodeRecord(body)))
      await replaceFile(this.#path, bytes, { isDurable })
      this.#bytes = bytes.length
    })
  }

  /** Syncs the appended records to the disk. */
  sync(): Promise<void> {
    this.#hurry()
    return this.#enqueue(() => withFile(this.#path, READ_WRITE_CREATE, syncFile))
  }

  /** Waits for the running operation. Later ones do nothing, because the file may belong to another content by then. */
  async shut(): Promise<void> {
    this.#isShut = true
    this.#hurry()
    await this.#tail
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms)
      this.#endPause = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }

  #hurry(): void {
    this.#isUrgent = true
    this.#endPause?.()
  }

  #enqueue(work: () => Promise<void>): Promise<void> {
    const done = this.#tail.then(async () => {
      if (!this.#isShut) await work().catch(rethrow('data-dir', this.#path))
    })
    this.#tail = done.catch(() => undefined) // the caller gets the error; the next operation starts afresh
    return done
  }
}
