/**
 * Streamed answers: one JSON object per line, flushed at once.
 *
 * While nothing happens, a space is sent now and then, because clients and proxies close a silent connection (Node's fetch after 300 s,
 * many proxies after 60). JSON parsers skip a space before the next object, while some would take an empty line for a broken object.
 *
 * A client that reads too slowly loses progress lines, never others. A client that reads nothing is cut off when too many bytes wait for
 * all clients together (backlog.ts).
 */
import type { ServerResponse } from 'node:http'
import { systemClock } from '../../../system/time/clock.ts'
import type { Clock } from '../../../system/time/clock.ts'
import type { Replacer } from './shown-sources.ts'
import { Backlog, type Waiting } from './backlog.ts'

/** Waiting bytes beyond which progress is left out. */
const SLOW_BYTES = 64 * 1024
/** Bytes that may wait for all clients together. One event may have 16 MiB, or more if the agent is configured so. */
const MAX_WAITING_BYTES = 128 * 1024 * 1024

const backlog = new Backlog(MAX_WAITING_BYTES)

/** The interval of the check for silence. A client hears something within twice this time. */
export const QUIET_MS: number = 15_000

/** The lines of one answer. */
export class EventStream {
  readonly #response: ServerResponse
  /** Resolves when the answer has ended or the connection is closed. */
  readonly closed: Promise<void>
  readonly #waiting: Waiting
  #isQuiet = true

  /** `left` aborts when the client closes the connection before the end. That may have happened already. */
  constructor(response: ServerResponse, left: AbortSignal, clock: Clock = systemClock) {
    this.#response = response
    this.#waiting = { bytes: () => response.writableLength, cutOff: () => response.destroy() }
    this.closed = new Promise((resolve) => {
      if (left.aborted) resolve()
      else response.once('close', resolve)
    })
    if (left.aborted) return
    response.writeHead(200, { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store', 'x-accel-buffering': 'no' })
    // The head goes with the first line; lines are small and must not wait for each other.
    response.socket?.setNoDelay(true)
    this.#breakSilence(clock)
  }

  /** Writes one line. */
  write(event: { event: string }, replacer?: Replacer): void {
    const response = this.#response
    if (response.writableEnded || response.destroyed) return
    if (event.event === 'progress' && response.writableLength > SLOW_BYTES) return
    response.write(`${JSON.stringify(event, replacer)}\n`)
    backlog.written(this.#waiting)
    this.#isQuiet = false
  }

  /** Ends the answer after the lines written so far. */
  end(): void {
    this.#response.end()
  }

  #breakSilence(clock: Clock): void {
    const response = this.#response
    const wait = (): (() => void) =>
      clock.schedule(QUIET_MS, () => {
        if (this.#isQuiet && !response.writableEnded && response.writableLength === 0) response.write(' ')
        this.#isQuiet = true
        cancel = wait()
      })
    let cancel = wait()
    response.once('close', () => {
      cancel()
      backlog.gone(this.#waiting)
    })
  }
}
