/**
 * An append-only file of JSON records, as the catalog keeps it.
 *
 * It does not interpret the records. The grammar follows the idea of the store's journal:
 *
 *     log    = record*
 *     record = u32 length of body (big endian) | u32 CRC-32 of body | body (JSON, UTF-8)
 *
 * Replay stops at the first record that is cut short or has a wrong checksum, and truncates the file there. A record that a crash
 * left half-written was never acknowledged. Appends that come while a write runs go out together in the next one, and so
 * do syncs. A write that fails (disk full) is taken back by truncation, so that the next one doesn't follow a torn record.
 */
import { open, rename, rm } from 'node:fs/promises'
import type { FileHandle } from 'node:fs/promises'
import { dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import { fromErrno } from './errno.ts'

const HEADER_BYTES = 8
/** A record longer than this is a bug when written and damage when read. */
const MAX_RECORD_BYTES = 16 * 1024 * 1024
/** The size of one read or write. */
const PIECE_BYTES = 4 * 1024 * 1024
/** A log with `keepShort` is rewritten when it has grown by this factor since the last rewrite, and has at least MIN_LONG_BYTES. */
const GROWTH = 4
const MIN_LONG_BYTES = 16 * 1024 * 1024

interface Waiter {
  resolve: () => void
  reject: (error: unknown) => void
}

/** The log of one file, opened by `RecordLog.open`. */
export class RecordLog {
  readonly #path: string
  #file: FileHandle
  #bytes: number
  #queue: Buffer[] = []
  #writeWaiters: Waiter[] = []
  #syncWaiters: Waiter[] = []
  #running: Promise<void> | undefined
  #broken: unknown
  #isClosed = false
  #records: (() => Iterable<unknown>) | undefined
  /** The length at which the log is rewritten. */
  #longBytes = Infinity

  private constructor(path: string, file: FileHandle, bytes: number) {
    this.#path = path
    this.#file = file
    this.#bytes = bytes
  }

  /** Hands over the JSON text of each record, and changes nothing. Errors: data-dir-unusable. */
  static async look(path: string, onText: (text: Buffer) => void): Promise<void> {
    try {
      const file = await open(path, 'r')
      await replay(file, onText).finally(() => file.close())
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path })
    }
  }

  /** Opens or creates the log, hands over each record in order, and cuts off a torn tail. Errors: data-dir-unusable, no-space. */
  static async open(
    path: string,
    onRecord: (record: unknown) => void,
    isNeeded: (text: Buffer) => boolean = () => true,
  ): Promise<RecordLog> {
    try {
      const file = await open(path, 'a+', 0o600)
      const { size } = await file.stat()
      const goodBytes = await replay(file, (text) => {
        if (isNeeded(text)) onRecord(JSON.parse(text.toString('utf8')))
      })
      if (goodBytes < size) {
        await file.truncate(goodBytes)
        await file.sync()
      }
      return new RecordLog(path, file, goodBytes)
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path })
    }
  }

  /**
   * Makes the log rewrite itself from `records` when it has grown to several times their size. The records are read one by one while
   * changes go on, and those changes are appended again afterwards. So a record must state a value, not an increment.
   * `shortBytes` is about how long the log would be after a rewrite now.
   */
  keepShort(records: () => Iterable<unknown>, shortBytes: number = this.#bytes): void {
    this.#records = records
    this.#longBytes = Math.max(MIN_LONG_BYTES, GROWTH * shortBytes)
  }

  /** The length of the file, without queued records. */
  get bytes(): number {
    return this.#bytes
  }

  /** Resolves once the operating system has the record. It then survives the end of the process, but not yet a crash of the machine. */
  append(record: unknown): Promise<void> {
    const frame = encodeRecord(record)
    return new Promise((resolve, reject) => {
      if (this.#refuses(reject)) return
      this.#queue.push(frame)
      this.#writeWaiters.push({ resolve, reject })
      this.#run()
    })
  }

  /** Resolves once everything appended so far is on the disk. */
  sync(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#refuses(reject)) return
      this.#syncWaiters.push({ resolve, reject })
      this.#run()
    })
  }

  /** Replaces all records: written aside, synced, renamed. Not to be called while appends are under way. */
  async rewrite(records: Iterable<unknown>): Promise<void> {
    const aside = `${this.#path}.new`
    try {
      const file = await open(aside, 'w', 0o600)
      let bytes = 0
      try {
        for (const frames of together(records)) {
          await file.appendFile(frames)
          bytes += frames.length
        }
        await file.sync()
      } finally {
        await file.close()
      }
      await rename(aside, this.#path)
      await syncDirectory(dirname(this.#path))
      const reopened = await open(this.#path, 'a+', 0o600)
      await this.#file.close()
      this.#file = reopened
      this.#bytes = bytes
    } catch (error) {
      await rm(aside, { force: true }).catch(() => undefined)
      throw fromErrno(error, { doing: 'data-dir', path: this.#path })
    }
  }

  /** Writes and syncs what is queued, then closes the file. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    while (this.#running !== undefined) await this.#running
    if (this.#broken === undefined) await this.#file.sync()
    await this.#file.close()
  }

  #refuses(reject: (error: unknown) => void): boolean {
    if (this.#broken !== undefined) {
      reject(this.#broken)
      return true
    }
    if (this.#isClosed) {
      reject(new Error(`the log ${this.#path} is closed`))
      return true
    }
    return false
  }

  #run(): void {
    this.#running ??= this.#work().finally(() => {
      this.#running = undefined
      // Requests may have been queued between the end of the work and this callback.
      if (this.#queue.length > 0 || this.#syncWaiters.length > 0) this.#run()
    })
  }

  async #work(): Promise<void> {
    while (this.#queue.length > 0 || this.#syncWaiters.length > 0) {
      const frames = this.#queue.splice(0)
      const written = this.#writeWaiters.splice(0)
      const synced = this.#syncWaiters.splice(0)
      try {
        if (frames.length > 0) await this.#write(Buffer.concat(frames))
        for (const waiter of written) waiter.resolve()
        written.length = 0
        if (synced.length > 0) await this.#file.datasync()
        for (const waiter of synced) waiter.resolve()
        if (this.#bytes > this.#longBytes) await this.#shorten()
      } catch (error) {
        const named = fromErrno(error, { doing: 'data-dir', path: this.#path })
        for (const waiter of [...written, ...synced]) waiter.reject(named)
      }
    }
  }

  async #shorten(): Promise<void> {
    // On a full disk the log stays as it is. The rewrite is tried again when the log has grown by the factor GROWTH.
    await this.rewrite(this.#records?.() ?? []).catch(() => undefined)
    this.#longBytes = Math.max(MIN_LONG_BYTES, GROWTH * this.#bytes)
  }

  async #write(bytes: Buffer): Promise<void> {
    try {
      await this.#file.appendFile(bytes)
      this.#bytes += bytes.length
    } catch (error) {
      try {
        await this.#file.truncate(this.#bytes)
      } catch (truncateError) {
        // The tail may be torn and can't be mended: anything written after it would be lost at the next replay.
        this.#broken = fromErrno(truncateError, { doing: 'data-dir', path: this.#path })
      }
      throw error
    }
  }
}

function encodeRecord(record: unknown): Buffer {
  const body = Buffer.from(JSON.stringify(record), 'utf8')
  if (body.length > MAX_RECORD_BYTES) throw new RangeError(`a record of ${body.length} bytes is too long for a log`)
  const frame = Buffer.allocUnsafe(HEADER_BYTES + body.length)
  frame.writeUInt32BE(body.length, 0)
  frame.writeUInt32BE(crc32(body), 4)
  body.copy(frame, HEADER_BYTES)
  return frame
}

/** Encoded records, some MiB at a time. */
function* together(records: Iterable<unknown>): Generator<Buffer> {
  let frames: Buffer[] = []
  let bytes = 0
  for (const record of records) {
    const frame = encodeRecord(record)
    frames.push(frame)
    bytes += frame.length
    if (bytes < PIECE_BYTES) continue
    yield Buffer.concat(frames)
    frames = []
    bytes = 0
  }
  yield Buffer.concat(frames)
}

/** Reads a log piece by piece, because it may not fit into memory. Returns the number of leading bytes that are whole, valid records. */
async function replay(file: FileHandle, onText: (text: Buffer) => void): Promise<number> {
  let goodBytes = 0
  // One buffer serves all pieces. The start of a record that continues in the next piece is moved to its front.
  let buffer = Buffer.allocUnsafe(PIECE_BYTES)
  let restBytes = 0
  for (;;) {
    if (restBytes === buffer.length) buffer = Buffer.concat([buffer], 2 * buffer.length)
    const { bytesRead } = await file.read(buffer, restBytes, buffer.length - restBytes, goodBytes + restBytes)
    if (bytesRead === 0) return goodBytes
    const content = buffer.subarray(0, restBytes + bytesRead)
    const { offset, isTorn } = replayPiece(content, onText)
    goodBytes += offset
    if (isTorn) return goodBytes
    restBytes = content.length - offset
    buffer.copyWithin(0, offset, content.length)
  }
}

function replayPiece(content: Buffer, onText: (text: Buffer) => void): { offset: number; isTorn: boolean } {
  let offset = 0
  while (offset + HEADER_BYTES <= content.length) {
    const bodyBytes = content.readUInt32BE(offset)
    const end = offset + HEADER_BYTES + bodyBytes
    // After a power loss a file may end with zeros, and the checksum of an empty body is 0.
    if (bodyBytes === 0 || bodyBytes > MAX_RECORD_BYTES) return { offset, isTorn: true }
    if (end > content.length) break
    const body = content.subarray(offset + HEADER_BYTES, end)
    if (crc32(body) !== content.readUInt32BE(offset + 4)) return { offset, isTorn: true }
    onText(body)
    offset = end
  }
  return { offset, isTorn: false }
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}
