/** One reader's place in one chain. It hands out batches in order, as fast as the reader takes them, and holds none itself. */
import type { Batch, Tip } from '../../../core/live/batch.ts'
import { asPolycastError, type PolycastError } from '../../../system/errors.ts'
import type { Chain } from './chain.ts'
import type { Place, Where } from './chain-messages.ts'

export interface CursorReader {
  /** How long it waits for a publisher that is down, if it has chosen a time. */
  readonly patienceMs?: number
  /** False if the reader takes nothing now. It calls `pump` when it has room again. */
  hasRoom(): boolean
  /** A `seek` has found its place. */
  placed(place: Place): void
  /** Takes the next batch that exists. Those before it may be gone. */
  take(batch: Batch): void
  /** Everything before this tip was handed out, or is gone. */
  reached(tip: Tip): void
  /** The publisher is up and cannot be asked. The cursor goes on trying. */
  troubled(error: PolycastError): void
  failed(error: PolycastError): void
}

export class Cursor {
  /** The next batch. The reader may move it forward. */
  number = 0
  readonly #chain: Chain
  readonly #reader: CursorReader
  readonly #unwatch: () => void
  readonly #stopping = new AbortController()
  /** Set until the cursor has a place. */
  #seeking: AbortController | undefined = new AbortController()
  /** The load that is waited for. */
  #loading: Promise<Batch | Tip> | undefined
  #toldTrouble: PolycastError | undefined
  #isStopped = false

  /** It hands out nothing before the first `seek`. */
  constructor(chain: Chain, reader: CursorReader) {
    this.#chain = chain
    this.#reader = reader
    this.#unwatch = chain.watch(() => this.#changed())
  }

  /** Aborts when the cursor is stopped. */
  get stopped(): AbortSignal {
    return this.#stopping.signal
  }

  /** Whether it waits for its place, or for a batch. */
  get isWaiting(): boolean {
    return this.#seeking !== undefined || this.#loading !== undefined
  }

  /** Goes forward to another place. Resolves once that is found, or the reader was told why not. */
  async seek(where: () => Where): Promise<void> {
    this.#seeking?.abort()
    const { signal } = (this.#seeking = new AbortController())
    this.#loading = undefined
    try {
      const place = await this.#chain.locate(where, signal, this.#reader.patienceMs)
      if (signal.aborted) return
      this.#seeking = undefined
      this.number = Math.max(this.number, place.number)
      this.#reader.placed(place)
      this.pump()
    } catch (error) {
      if (!signal.aborted) this.#reader.failed(asPolycastError(error))
    }
  }

  pump(): void {
    const chain = this.#chain
    while (!this.#isStopped && this.#seeking === undefined && this.#reader.hasRoom()) {
      if (this.number >= chain.tip.number) return this.#reader.reached(chain.tip)
      const batch = chain.peek(this.number)
      if (batch === undefined) return this.#loading === undefined ? void this.#load() : undefined
      this.#loading = undefined
      this.number++
      this.#reader.take(batch)
    }
  }

  stop(): void {
    this.#isStopped = true
    this.#stopping.abort()
    this.#loading = undefined
    this.#seeking?.abort()
    this.#unwatch()
  }

  #changed(): void {
    const { trouble } = this.#chain
    if (trouble !== undefined && trouble !== this.#toldTrouble) this.#reader.troubled((this.#toldTrouble = trouble))
    this.pump()
  }

  async #load(): Promise<void> {
    const { number } = this
    const loading = (this.#loading = this.#chain.load(number, this.#reader.patienceMs))
    try {
      const found = await loading
      if (this.#loading !== loading) return
      this.#loading = undefined
      if (number === this.number) {
        this.number = 'body' in found ? found.number + 1 : found.number
        if ('body' in found) this.#reader.take(found)
      }
      this.pump()
    } catch (error) {
      if (this.#loading === loading) this.#reader.failed(asPolycastError(error))
    }
  }
}
