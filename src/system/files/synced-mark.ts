/**
 * The file `NAME.synced` beside a log says up to which length that log was synced. A crash cannot tear a record before that point, so a
 * shorter log has lost records that were acknowledged. Without the mark, such a log would pass for a true but earlier state.
 *
 * The mark is never synced, because an earlier one is still true. It names the log's inode, so it says nothing about a log that was
 * rewritten since, also by a version without marks.
 */
import { constants, existsSync } from 'node:fs'
import { open, readFile, type FileHandle } from 'node:fs/promises'
import { decodeRecords, encodeRecord } from './file-framing.ts'

export class SyncedMark {
  readonly #logPath: string
  readonly #path: string
  #identity = ''
  #file: FileHandle | undefined
  #written: Promise<void> = Promise.resolve()

  constructor(logPath: string) {
    this.#logPath = logPath
    this.#path = `${logPath}.synced`
  }

  /** Makes the mark refer to this file from now on, and returns the length that it has noted for it, or 0. Throws errno errors. */
  async follow(log: FileHandle): Promise<number> {
    const { ino, birthtimeNs } = await log.stat({ bigint: true })
    this.#identity = `${ino} ${birthtimeNs} `
    const text = String(decodeRecords(await readFile(this.#path).catch(() => Buffer.alloc(0))).bodies[0])
    return text.startsWith(this.#identity) ? Number(text.slice(this.#identity.length)) : 0
  }

  /** Whether the mark exists without its log. Only a loss causes that, because a log is replaced by a rename. */
  get isOrphaned(): boolean {
    return existsSync(this.#path) && !existsSync(this.#logPath)
  }

  note(syncedBytes: number): void {
    const record = encodeRecord(Buffer.from(this.#identity + syncedBytes))
    const write = async (): Promise<void> => {
      this.#file ??= await open(this.#path, constants.O_WRONLY | constants.O_CREAT, 0o600)
      await this.#file.write(record, 0, record.length, 0)
    }
    this.#written = this.#written.then(write).catch(() => undefined) // The earlier mark stays.
  }

  /** Waits until the mark is written. */
  async close(): Promise<void> {
    await this.#written
    await this.#file?.close()
  }
}
