/** A table that makes up for failed writes. Their values are in memory, so it writes all values anew until that succeeds. */
import { asPolycastError } from '../../../system/errors.ts'
import type { ChainHost } from '../chains/chain.ts'
import type { KeptTable } from '../chains/kept-table.ts'

type Kept<Value> = Pick<KeptTable<Value>, 'values' | 'set' | 'refresh' | 'close'>

const RETRY_MS = 10_000
/** The shortest interval between warnings. */
const WARN_MS = 60_000

export class RetriedTable<Value> {
  readonly values: Map<string, Value>
  readonly #host: Pick<ChainHost, 'clock' | 'time' | 'log'>
  readonly #table: Kept<Value>
  /** Set while the file lacks values. */
  #cancelRetry: (() => void) | undefined
  #retrying: Promise<void> | undefined
  #warnAt = 0
  #isClosed = false

  constructor(host: Pick<ChainHost, 'clock' | 'time' | 'log'>, table: Kept<Value>) {
    this.#host = host
    this.#table = table
    this.values = table.values
  }

  /** See `KeptTable.set`. A failure is also logged. */
  async set(name: string, value: Value | undefined, isDurable?: boolean): Promise<void> {
    try {
      await this.#table.set(name, value, isDurable)
    } catch (error) {
      if (!this.#isClosed) this.#failed(error)
      throw error
    }
  }

  /** Tries once more if the file lacks values. */
  async close(): Promise<void> {
    await this.#retrying
    this.#isClosed = true
    if (this.#cancelRetry !== undefined) await this.#retry()
    await this.#table.close()
  }

  async #retry(): Promise<void> {
    this.#cancelRetry?.()
    this.#cancelRetry = undefined
    await this.#table.refresh().catch((error: unknown) => this.#failed(error))
  }

  #failed(error: unknown): void {
    const { clock, time, log } = this.#host
    if (!this.#isClosed) this.#cancelRetry ??= clock.schedule(RETRY_MS, () => (this.#retrying = this.#retry()))
    if (time.now() < this.#warnAt) return
    this.#warnAt = time.now() + WARN_MS
    const { code, message: reason } = asPolycastError(error)
    log.warn({ logCode: 'subscriptions-not-written', code, reason }, 'the records of subscribers were not saved')
  }
}
