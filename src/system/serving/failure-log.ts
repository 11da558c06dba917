/** Thins out the log of failed requests. A failure that repeats gets one line a minute, which says how many were left out. */
import { remember } from '../../core/lib/remember.ts'
import type { Clock } from '../time/clock.ts'

/** A failed request. */
interface Failure {
  readonly path: string | undefined
  readonly code: string
  readonly reason: string
}

/** Writes the line for a failure at a server. */
type WriteFailure = (server: string | undefined, fields: Failure & { readonly leftOut: number }) => void

const QUIET_MS = 60_000
/** The causes that are told apart. The oldest one is forgotten first. */
const MAX_CAUSES = 256

export class FailureLog {
  readonly #clock: Pick<Clock, 'now'>
  readonly #write: WriteFailure
  readonly #causes: Map<string, { readonly loggedAt: number; leftOut: number }> = new Map()

  constructor(clock: Pick<Clock, 'now'>, write: WriteFailure) {
    this.#clock = clock
    this.#write = write
  }

  note(server: string | undefined, failure: Failure): void {
    const now = this.#clock.now()
    // Many files fail for one cause, though each message names another URL or digest.
    const cause = `${server} ${failure.code} ${failure.reason.replaceAll(/(:\/\/[^\s/]+)\S*|[0-9a-f]{12,}/g, '$1')}`
    const last = this.#causes.get(cause)
    if (last !== undefined && Math.abs(now - last.loggedAt) < QUIET_MS) return void last.leftOut++
    remember(this.#causes, cause, { loggedAt: now, leftOut: 0 }, MAX_CAUSES)
    this.#write(server, { ...failure, leftOut: last?.leftOut ?? 0 })
  }
}
