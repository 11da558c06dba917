/** Values by name that survive the agent. The file is made with the first value. */
import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { RecordLog } from '../../base/files/record-log.ts'
import { fromErrno } from '../../base/errno.ts'

export class KeptTable<Value> {
  readonly values: Map<string, Value> = new Map()
  readonly #path: string
  #minLongBytes: number | undefined
  #log: Promise<RecordLog> | undefined

  private constructor(path: string) {
    this.#path = path
  }

  /** The file is not rewritten while it is shorter than `minLongBytes`. Errors: data-dir-unusable. */
  static async open<Value>(path: string, minLongBytes?: number): Promise<KeptTable<Value>> {
    const table = new KeptTable<Value>(path)
    table.#minLongBytes = minLongBytes
    if (existsSync(path)) await table.#opened()
    return table
  }

  /** Sets or removes a value. It survives a kill once this resolves, and a power loss after `sync`. Errors: no-space, data-dir-unusable. */
  async set(name: string, value: Value | undefined): Promise<void> {
    this.#apply({ name, value })
    await (await this.#opened()).append({ name, value })
  }

  async sync(): Promise<void> {
    await (await this.#opened()).sync()
  }

  /** Writes all values anew, also those whose `set` has failed. Errors: no-space, data-dir-unusable. */
  async refresh(): Promise<void> {
    await (await this.#opened()).refresh()
  }

  async close(): Promise<void> {
    await (await this.#log)?.close()
  }

  #opened(): Promise<RecordLog> {
    return (this.#log ??= this.#open())
  }

  async #open(): Promise<RecordLog> {
    try {
      await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 })
      const log = await RecordLog.open(this.#path, (record) => this.#apply(record as { name: string; value?: Value }))
      log.keepShort(() => [...this.values].map(([name, value]) => ({ name, value })), log.bytes, this.#minLongBytes)
      return log
    } catch (error) {
      this.#log = undefined
      throw fromErrno(error, { doing: 'data-dir', path: this.#path })
    }
  }

  #apply({ name, value }: { name: string; value?: Value | undefined }): void {
    if (value === undefined) this.values.delete(name)
    else this.values.set(name, value)
  }
}
