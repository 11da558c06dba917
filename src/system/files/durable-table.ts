/** A table in memory that survives the agent: each change is applied at once, and appended to a log (record-log.ts). */
import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { rethrow } from '../errno.ts'
import { fail } from '../errors.ts'
import { RecordLog } from './record-log.ts'

/** The table's rows. A change must state a value, and not an increment. */
export interface Rows<Change> {
  apply(change: Change): void
  /** Changes that give the present rows. */
  records(): Iterable<Change>
}

/** All methods reject with data-dir-unusable or no-space. */
export class DurableTable<Change> {
  /** The file had bad bytes when it was loaded, so some rows may be earlier ones. */
  hasLostRecords: boolean = false
  readonly #path: string
  readonly #rows: Rows<Change>
  readonly #minLongBytes: number | undefined
  #log: Promise<RecordLog> | undefined
  #isClosed = false

  /** The file is not rewritten while it is shorter than `minLongBytes`. */
  constructor(path: string, rows: Rows<Change>, minLongBytes?: number) {
    this.#path = path
    this.#rows = rows
    this.#minLongBytes = minLongBytes
  }

  /** Reads the file, if there is one. After a failure nothing is written, because a later reading would undo newer changes. */
  async load(): Promise<void> {
    if (existsSync(this.#path)) this.hasLostRecords = (await (this.#log = this.#open())).flaw !== undefined
  }

  /** The change survives a kill once this resolves, and with `isDurable` or after `sync` also a power loss. */
  async change(change: Change, isDurable?: boolean): Promise<void> {
    this.#rows.apply(change)
    await (await this.#opened()).append(change, isDurable)
  }

  async sync(): Promise<void> {
    await (await this.#opened()).sync()
  }

  /** Writes all rows anew, also those whose change has failed. */
  async refresh(): Promise<void> {
    await (await this.#opened()).refresh()
  }

  /** Later changes stay in memory, and reject with shutting-down. */
  async close(): Promise<void> {
    this.#isClosed = true
    // A failure to open has gone to its caller.
    await (await this.#log?.catch(() => undefined))?.close()
  }

  /** The file is made with the first change. */
  #opened(): Promise<RecordLog> {
    if (this.#isClosed) return Promise.reject(fail('shutting-down', {}))
    return (this.#log ??= this.#open().catch((error: unknown) => {
      this.#log = undefined
      throw error
    }))
  }

  async #open(): Promise<RecordLog> {
    await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 }).catch(rethrow('data-dir', this.#path))
    const log = await RecordLog.open(this.#path, (change) => this.#rows.apply(change as Change))
    log.keepShort(() => this.#rows.records(), log.bytes, this.#minLongBytes)
    return log
  }
}
