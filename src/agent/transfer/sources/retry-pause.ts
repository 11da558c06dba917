/** The retries of every kind of source: the pause before each, and the point at which a fetch gives up. */
import type { IncomingHttpHeaders } from 'node:http'
import { fail } from '../../../system/errors.ts'
import { awakeClock, type Clock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import { throwIfCancelled } from './cancel.ts'
import { sourceFailure, TransientError } from './network-failure.ts'

export interface RetrySettings {
  /** How many retries may follow each other without a new byte. See the option source-retries. */
  readonly retries: number
  /** The pause before the first retry, in milliseconds. Each further one is twice as long. */
  readonly retryPauseMs: number
  /** The longest of these pauses, in milliseconds. */
  readonly longestPauseMs: number
  /** The longest pause that a server may ask for by Retry-After, in milliseconds. The fetch fails if it asks for more. */
  readonly longestAskedPauseMs: number
  /** Called before the pause of each retry. */
  readonly onRetry: (pauseMs: number) => void
}

/** The state of a fetch, for the message of its failure. */
interface FailedFetch {
  /** Without credentials. */
  readonly url: string
  readonly position: number
  readonly totalBytes: number | undefined
}

/** One fetch, whose tries share one budget of failures. */
interface RetriedFetch {
  readonly signal: AbortSignal
  readonly state: () => FailedFetch
  /** Called after each failed try, before the failure is judged. */
  readonly onFailure?: (error: unknown) => void
  readonly clock?: Pick<Clock, 'schedule'>
}

/** Repeats the tries of a fetch after transient failures. Its methods throw only PolycastErrors. */
export class Retrying {
  readonly #retries: Retries
  readonly #fetch: RetriedFetch

  constructor(settings: RetrySettings, fetch: RetriedFetch) {
    this.#retries = new Retries(settings)
    this.#fetch = fetch
  }

  async result<T>(attempt: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        await this.#pauseAfter(error)
      }
    }
  }

  /** The bytes of all tries. Each try has to go on where the last one has stopped. */
  async *stream(attempt: (isFirst: boolean) => AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    for (let isFirst = true; ; isFirst = false) {
      try {
        return yield* attempt(isFirst)
      } catch (error) {
        await this.#pauseAfter(error)
      }
    }
  }

  async #pauseAfter(error: unknown): Promise<void> {
    const { signal, state, onFailure, clock = awakeClock } = this.#fetch
    onFailure?.(error)
    throwIfCancelled(signal)
    const fetch = state()
    const failure = sourceFailure(error, fetch.url)
    if (!(failure instanceof TransientError)) throw failure
    await pause(clock, this.#retries.pauseAfter(failure, fetch, fetch.position), signal)
    throwIfCancelled(signal)
  }
}

/** Counts the failures of one fetch. A download in ranges uses it directly, because its tries run side by side. */
export class Retries {
  readonly #settings: RetrySettings
  /** Failures since the last new byte. */
  #failures = 0
  #bytesAtFailure = -1

  constructor(settings: RetrySettings) {
    this.#settings = settings
  }

  /** Counts a failure after `receivedBytes` in all, and returns the pause in ms. Throws source-failed or source-short to give up. */
  pauseAfter(error: TransientError, fetch: FailedFetch, receivedBytes: number): number {
    if (receivedBytes > this.#bytesAtFailure) this.#failures = 0
    this.#bytesAtFailure = receivedBytes
    const failures = ++this.#failures
    if (failures <= this.#settings.retries) return this.pauseFor(error, fetch, failures)
    const { url, position, totalBytes } = fetch
    if (error.isShort && totalBytes !== undefined) throw fail('source-short', { url, expected: totalBytes, received: position }, error)
    throw fail('source-failed', { url, reason: `${error.message} (${failures} ${failures === 1 ? 'try' : 'tries'})` }, error)
  }

  /** The pause after a failure, in ms, without counting it. Throws source-failed if the server asks for too long a pause. */
  pauseFor(error: TransientError, { url }: FailedFetch, failures: number = 1): number {
    const { retryPauseMs, longestPauseMs, longestAskedPauseMs, onRetry } = this.#settings
    const { retryAfterMs = 0 } = error
    if (retryAfterMs > longestAskedPauseMs) {
      const reason = `${error.message} and asks to wait ${Math.ceil(retryAfterMs / 1000)} s, longer than this agent will wait`
      throw fail('source-failed', { url, reason }, error)
    }
    const growing = retryPauseMs * 2 ** (failures - 1) * (0.75 + Math.random() / 2)
    const pauseMs = Math.max(Math.min(growing, longestPauseMs), retryAfterMs)
    onRetry(pauseMs)
    return pauseMs
  }
}

/**
 * Milliseconds that a Retry-After header asks for (RFC 9110 §10.2.3). It holds seconds, or a date by the server's clock. Without it a
 * RateLimit header counts whose quota is used up, as the Hugging Face hub sends it: `"api";r=0;t=55`.
 */
export function retryAfter(headers: IncomingHttpHeaders): number | undefined {
  const asked = headers['retry-after'] ?? /;\s*r=0\s*;\s*t=(\d{1,9})\b/.exec(String(headers['ratelimit']))?.[1]
  if (asked === undefined) return undefined
  if (/^\d{1,9}$/.test(asked)) return Number(asked) * 1000
  const now = Date.parse(headers.date ?? '')
  const until = Date.parse(asked)
  return Number.isNaN(until) ? undefined : Math.max(0, until - (Number.isNaN(now) ? Date.now() : now))
}
