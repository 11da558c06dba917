/** Lets the first host of a large delivery send alone for a moment, so that the rate of a single copy can be measured. */
import type { Clock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'

const MIN_BYTES = 2 * 1024 * 1024
const MAX_MS = 1000

export class LoneStart {
  readonly #clock: Pick<Clock, 'schedule'>
  readonly #over = new AbortController()
  #host: string | undefined
  #ended: Promise<void> | undefined

  constructor(clock: Pick<Clock, 'schedule'>) {
    this.#clock = clock
  }

  /** Resolves when a host that lacks `bytes` may begin. */
  async enter(host: string, bytes: number): Promise<void> {
    if (bytes < MIN_BYTES) return
    if (this.#host !== undefined) return this.#ended
    this.#host = host
    this.#ended = pause(this.#clock, MAX_MS, this.#over.signal).then(() => this.#over.abort())
  }

  isAlone(host: string): boolean {
    return host === this.#host && !this.#over.signal.aborted
  }

  /** A host's rate is known, or it sends no more. */
  end(host: string): void {
    if (host === this.#host) this.#over.abort()
  }
}
