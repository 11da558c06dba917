/** Logs why the source of a stream was refused. Encoders do not read the answer, so the log is the only place where the reason shows. */
import type { IncomingMessage } from 'node:http'
import type { CodedLog } from '../../monitoring/coded-log.ts'
import { serialiseError, type PolycastError } from '../../../system/errors.ts'
import type { Clock } from '../../../system/time/clock.ts'

/** Anybody can reach the address for players, so further refusals in a minute are only counted. */
const MAX_LINES = 30
const WINDOW_MS = 60_000

export class RefusedSources {
  readonly #log: Pick<CodedLog, 'warn'>
  readonly #clock: Clock
  #window = { begunAt: -Infinity, lines: 0 }
  #unlogged = 0

  constructor(log: Pick<CodedLog, 'warn'>, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /** Takes any failed request. It counts as a source if it looks like one, also at a wrong address. */
  note(request: IncomingMessage, error: PolycastError): void {
    const path = (request.url ?? '').split('?')[0]!.slice(0, 200)
    if (error.code === 'shutting-down' || !looksLikeSource(request, path) || (request.socket.destroyed && isDeparture(error))) return
    const now = this.#clock.now()
    if (Math.abs(now - this.#window.begunAt) >= WINDOW_MS) this.#window = { begunAt: now, lines: 0 }
    if (++this.#window.lines > MAX_LINES) return void this.#unlogged++
    const { code, message: reason, advice } = serialiseError(error)
    const fields = { method: request.method, path, from: request.socket.remoteAddress, code, reason, advice }
    this.#log.warn(
      { logCode: 'stream-source-refused', ...fields, ...(this.#unlogged > 0 && { unlogged: this.#unlogged }) },
      'a source was refused',
    )
    this.#unlogged = 0
  }
}

/** Whether the error only says that the sender has left. */
function isDeparture({ code, cause }: PolycastError): boolean {
  return code === 'cancelled' || (code === 'bad-request' && cause !== undefined)
}

function looksLikeSource({ method, headers }: IncomingMessage, path: string): boolean {
  if (method !== 'PUT' && method !== 'POST') return false
  return (
    /^\/(?:v1\/streams?|live)\b/.test(path) || /^Lavf\b/.test(headers['user-agent'] ?? '') || /mp2t/i.test(headers['content-type'] ?? '')
  )
}
