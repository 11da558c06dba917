/**
 * An append-only file of JSON records (file-framing.ts). The store's journal, the ledger and all other logs of the agent are such files.
 *
 * Replay stops at the first record that is cut short or has a wrong checksum, and the file is truncated there. A record that a crash
 * left half-written was never acknowledged. Appends that come while a write runs go out together in the next one, and so
 * do syncs. A write that fails (disk full) is taken back by truncation, so that the next one doesn't follow a torn record.
 *
 * A log is damaged, and not just torn, if good records follow a bad one, or if it ends before its mark (synced-mark.ts). All its good
 * records are replayed then. The file stays as it is until the first write replaces it, so a crash before that finds the damage again.
 * An open log that is removed or truncated is written anew from its owner's state, before the next record.
 */
import { existsSync, fstatSync } from 'node:fs'
import { open, rename, rm } from 'node:fs/promises'
import type { FileHandle } from 'node:fs/promises'
import { dirname } from 'node:path'
import { syncDirectory } from './directory.ts'
import { fromErrno } from '../errno.ts'
import { fail } from '../errors.ts'
import { Listeners } from '../listeners.ts'
import { decodeRecords, encodeRecord, HEADER_BYTES, LOG_FRAMING, type Framing } from './file-framing.ts'
import { SyncedMark } from './synced-mark.ts'

/** The size of one read or write. */
const PIECE_BYTES = 4 * 1024 * 1024
/** The most appends of one write. */
const MAX_BATCH = 512
/** A log with `keepShort` is rewritten when it has grown by this factor since the last rewrite, and is longer than its minimum. */
const GROWTH = 4
const MIN_LONG_BYTES = 16 * 1024 * 1024
const NO_BYTES: Buffer = Buffer.alloc(0)

/** Is told the path of each damaged log that this thread opens. */
export const damagedLogs: Listeners<string> = new Listeners()

export interface LogOptions {
  /** Makes a record of its JSON text. The replay skips it if the result is undefined. */
  readonly parse?: (text: Buffer) => unknown
  /** The log keeps a mark, which shows the loss of its last records. This is for an owner that must not act on an earlier state. */
  readonly isMarked?: boolean
}

/** An append, a sync, or both. */
interface Request {
  readonly frame: Buffer | undefined
  readonly isDurable: boolean
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class RecordLog {
  /** The bad bytes that the log had when it was opened: a `torn` end, as a crash leaves it, or `damaged` records that were acknowledged. */
  flaw: 'torn' | 'damaged' | undefined
  readonly #path: string
  readonly #framing: Framing
  readonly #mark: SyncedMark | undefined
  #file: FileHandle
  #bytes: number
  #queue: Request[] = []
  #running: Promise<void> | undefined
  /** After a failed truncation or sync the state of the file is unknown, and a second sync may falsely succeed. Only a rewrite helps. */
  #doubt: { readonly cause: unknown } | undefined
  /** Set if the last rewrite of `keepShort` has failed. */
  #rewriteFailure: { readonly cause: unknown } | undefined
  /** The records whose write has failed, if they are to be written later. */
  #unwritten: Buffer | undefined
  #isClosed = false
  #isSyncing = true
  #records: (() => Iterable<unknown>) | undefined
  #minLongBytes = MIN_LONG_BYTES
  /** The length at which the log is rewritten. */
  #longBytes = Infinity

  private constructor(path: string, framing: Framing, file: FileHandle, bytes: number, mark: SyncedMark | undefined) {
    this.#mark = mark
    this.#path = path
    this.#framing = framing
    this.#file = file
    this.#bytes = bytes
  }

  /** Hands over the JSON text of each record, and changes nothing. Errors: data-dir-unusable. */
  static async look(path: string, onText: (text: Buffer) => void): Promise<void> {
    try {
      const file = await open(path, 'r')
      await replayAll(file, onText).finally(() => file.close())
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path })
    }
  }

  /**
   * Opens or creates the log, hands over each record in order, and cuts off a torn tail. A damaged log can be written only after
   * `keepShort`. Errors: data-dir-unusable, no-space.
   */
  static open(path: string, onRecord: (record: unknown) => void, { parse, isMarked }: LogOptions = {}): Promise<RecordLog> {
    const onText = (text: Buffer): void => {
      const record: unknown = parse === undefined ? JSON.parse(text.toString('utf8')) : parse(text)
      if (record !== undefined) onRecord(record)
    }
    return RecordLog.#open(path, LOG_FRAMING, (file) => replayAll(file, onText), isMarked === true ? new SyncedMark(path) : undefined)
  }

  /** As `open`, for a log that the caller has read itself. Its good records end at `validBytes`. */
  static resume(path: string, framing: Framing, validBytes: number): Promise<RecordLog> {
    return RecordLog.#open(path, framing, () => Promise.resolve({ validBytes, hasGap: false }))
  }

  static async #open(path: string, framing: Framing, read: (file: FileHandle) => Promise<Replayed>, mark?: SyncedMark): Promise<RecordLog> {
    let file: FileHandle | undefined
    const wasLost = mark?.isOrphaned === true
    try {
      file = await open(path, 'a+', 0o600)
      const { size } = await file.stat()
      const { validBytes, hasGap } = await read(file)
      const log = new RecordLog(path, framing, file, validBytes, mark)
      if (validBytes < ((await mark?.follow(file)) ?? 0) || hasGap || wasLost) {
        log.flaw = 'damaged'
        log.#doubt = { cause: fail('data-dir-unusable', { path, reason: 'some of its records are damaged' }) }
        damagedLogs.call(path)
      } else if (validBytes < size) {
        log.flaw = 'torn'
        await file.truncate(validBytes)
        await file.sync()
      }
      return log
    } catch (error) {
      await file?.close()
      throw fromErrno(error, { doing: 'data-dir', path })
    }
  }

  /**
   * Makes the log rewrite itself from `records` when it has grown to several times their size. The records are read one by one while
   * changes go on, and those changes are appended again afterwards. So a record must state a value, not an increment.
   * `shortBytes` is about how long the log would be after a rewrite now.
   */
  keepShort(records: () => Iterable<unknown>, shortBytes: number = this.#bytes, minLongBytes: number = MIN_LONG_BYTES): void {
    this.#records = records
    this.#minLongBytes = minLongBytes
    this.#longBytes = Math.max(minLongBytes, GROWTH * shortBytes)
  }

  /**
   * Keeps the records of a failed write, and writes them before any later one. This is for an owner that applies each change at once, and
   * whose log would otherwise have a gap for good. It needs `keepShort`.
   */
  keepUnwritten(): void {
    this.#unwritten = NO_BYTES
  }

  /** Makes appends, `sync` and `close` wait only for the operating system. This is for a log that no later process reads. */
  skipSyncs(): void {
    this.#isSyncing = false
  }

  /** The length of the file, without queued records. */
  get bytes(): number {
    return this.#bytes
  }

  /**
   * Resolves once the operating system has the record. It then survives the end of the process, and with `isDurable` also a crash of the
   * machine. Errors: data-dir-unusable, no-space.
   */
  append(record: unknown, isDurable: boolean = false): Promise<void> {
    return this.#request(this.#encode(record), isDurable)
  }

  /** Resolves once everything appended so far is on the disk. */
  sync(): Promise<void> {
    return this.#request(undefined, true)
  }

  /** Rewrites the log from the records of `keepShort`, in turn with the appends. Errors: data-dir-unusable, no-space. */
  async refresh(): Promise<void> {
    this.#longBytes = -1
    await this.sync()
    if (this.#rewriteFailure !== undefined) throw this.#rewriteFailure.cause
  }

  /** Replaces all records: written aside, synced, renamed. Not to be called while appends are under way. */
  async rewrite(records: Iterable<unknown>): Promise<void> {
    const aside = `${this.#path}.new`
    let file: FileHandle | undefined
    let bytes = 0
    try {
      await rm(aside, { force: true })
      file = await open(aside, 'ax+', 0o600)
      for (const frames of this.#together(records)) {
        await file.appendFile(frames)
        bytes += frames.length
      }
      await file.sync()
      await rename(aside, this.#path)
    } catch (error) {
      await Promise.allSettled([file?.close(), rm(aside, { force: true })])
      throw this.#named(error)
    }
    const old = this.#file
    this.#file = file
    this.#bytes = bytes
    this.#doubt = undefined
    this.#unwritten &&= NO_BYTES
    await this.#orDoubt(Promise.all([old.close(), syncDirectory(dirname(this.#path)), this.#mark?.follow(file)]))
    this.#mark?.note(bytes)
  }

  /** Writes and syncs what is queued, then closes the file. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    // The last chance for unwritten records. Their failure has been reported.
    if (this.#unwritten !== undefined) this.#request(undefined, false).catch(() => undefined)
    this.#isClosed = true
    await this.#running
    try {
      if (this.#isSyncing && this.#doubt === undefined) await this.#file.sync().then(() => this.#mark?.note(this.#bytes))
    } finally {
      await Promise.all([this.#file.close(), this.#mark?.close()])
    }
  }

  #request(frame: Buffer | undefined, isDurable: boolean): Promise<void> {
    if (this.#isClosed) return Promise.reject(fail('data-dir-unusable', { path: this.#path, reason: 'the log is closed' }))
    return new Promise((resolve, reject) => {
      this.#queue.push({ frame, isDurable, resolve, reject })
      this.#running ??= this.#work()
    })
  }

  async #work(): Promise<void> {
    // Requests of one turn share a write, and `#running` is set before it is cleared.
    await Promise.resolve()
    while (this.#queue.length > 0) {
      const batch = this.#queue.splice(0, MAX_BATCH)
      try {
        if (this.#doubt !== undefined || this.#bytes > this.#longBytes || this.#isLost()) await this.#shorten()
        await this.#write(batch.flatMap(({ frame }) => frame ?? []))
        for (const { isDurable, resolve } of batch) if (!isDurable) resolve()
        if (this.#isSyncing && batch.some(({ isDurable }) => isDurable)) {
          await this.#orDoubt(this.#file.datasync())
          this.#mark?.note(this.#bytes)
        }
        for (const { resolve } of batch) resolve()
      } catch (error) {
        for (const { reject } of batch) reject(this.#named(error))
      }
    }
    this.#running = undefined
  }

  /** A file that has taken the log's name belongs to another agent, and stays. */
  #isLost(): boolean {
    if (this.#records === undefined) return false
    const { nlink, size } = fstatSync(this.#file.fd)
    return nlink === 0 ? !existsSync(this.#path) : size < this.#bytes
  }

  async #shorten(): Promise<void> {
    if (this.#records === undefined) throw this.#doubt?.cause
    try {
      await this.rewrite(this.#records())
      this.#rewriteFailure = undefined
    } catch (error) {
      this.#rewriteFailure = { cause: error }
      // A sound log can go on as it is, for instance on a full disk. The rewrite is tried again when it has grown further.
      if (this.#doubt !== undefined) throw error
    }
    this.#longBytes = Math.max(this.#minLongBytes, GROWTH * this.#bytes)
  }

  async #write(frames: readonly Buffer[]): Promise<void> {
    const bytes = Buffer.concat([this.#unwritten ?? NO_BYTES, ...frames])
    try {
      if (bytes.length > 0) await this.#file.appendFile(bytes)
      this.#bytes += bytes.length
      this.#unwritten &&= NO_BYTES
    } catch (error) {
      this.#unwritten &&= bytes
      // Too many unwritten records would fill the memory, so the log is rewritten from its owner's state instead.
      if ((this.#unwritten?.length ?? 0) > PIECE_BYTES) this.#doubt = { cause: error }
      await this.#orDoubt(this.#file.truncate(this.#bytes))
      throw error
    }
  }

  async #orDoubt(work: Promise<unknown>): Promise<void> {
    try {
      await work
    } catch (cause) {
      this.#doubt = { cause }
      throw this.#named(cause)
    }
  }

  #named(error: unknown): unknown {
    return fromErrno(error, { doing: 'data-dir', path: this.#path })
  }

  #encode(record: unknown): Buffer {
    return encodeRecord(Buffer.from(JSON.stringify(record)), this.#framing)
  }

  /** Encoded records, some MiB at a time. */
  *#together(records: Iterable<unknown>): Generator<Buffer> {
    let frames: Buffer[] = []
    let bytes = 0
    for (const record of records) {
      const frame = this.#encode(record)
      frames.push(frame)
      bytes += frame.length
      if (bytes < PIECE_BYTES) continue
      yield Buffer.concat(frames)
      frames = []
      bytes = 0
    }
    yield Buffer.concat(frames)
  }
}

interface Replayed {
  /** The number of leading bytes that are whole, valid records. */
  readonly validBytes: number
  /** Good records follow a bad one. */
  readonly hasGap: boolean
}

/** Also hands over the good records behind a bad one. No text of JSON can pass for a record, because it has no control characters. */
async function replayAll(file: FileHandle, onText: (text: Buffer) => void): Promise<Replayed> {
  const validBytes = await replay(file, onText)
  const rest = Buffer.alloc((await file.stat()).size - validBytes)
  if (rest.length > 0) await file.read(rest, 0, rest.length, validBytes)
  let hasGap = false
  for (let at = HEADER_BYTES; (at = rest.indexOf('{"', at + 1)) >= 0;) {
    const { bodies, validBytes: bytes } = decodeRecords(rest.subarray(at - HEADER_BYTES), LOG_FRAMING)
    for (const body of bodies) onText(body)
    hasGap ||= bytes > 0
    at += Math.max(0, bytes - 1)
  }
  return { validBytes, hasGap }
}

/** Reads a log piece by piece, because it may not fit into memory. Returns the number of leading bytes that are whole, valid records. */
async function replay(file: FileHandle, onText: (text: Buffer) => void): Promise<number> {
  let goodBytes = 0
  // One buffer serves all pieces. The start of a record that continues in the next piece is moved to its front.
  let buffer = Buffer.allocUnsafe(Math.min(PIECE_BYTES, (await file.stat()).size + 1))
  let restBytes = 0
  for (;;) {
    if (restBytes === buffer.length) buffer = Buffer.concat([buffer], 2 * buffer.length)
    const { bytesRead } = await file.read(buffer, restBytes, buffer.length - restBytes, goodBytes + restBytes)
    if (bytesRead === 0) return goodBytes
    const content = buffer.subarray(0, restBytes + bytesRead)
    const { bodies, validBytes: offset, isDamaged } = decodeRecords(content, LOG_FRAMING)
    for (const body of bodies) onText(body)
    goodBytes += offset
    if (isDamaged) return goodBytes
    restBytes = content.length - offset
    buffer.copyWithin(0, offset, content.length)
  }
}
