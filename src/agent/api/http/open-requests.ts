/**
 * Cuts the connections of open requests whose token has ended (docs/specs/14-access.md). Each token in use is checked again every second,
 * which covers every route and every way in which a token ends. The server's limit of connections bounds the table.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { ApiAccess } from '../../security/access/api-access.ts'
import type { Clock } from '../../../system/time/clock.ts'

const CHECK_EVERY_MS = 1000

/** The open requests of one server that were admitted by a token. No timer runs while there are none. */
export class OpenRequests {
  readonly #access: ApiAccess
  readonly #clock: Clock
  readonly #open: Set<{ readonly authorization: string; readonly socket: Socket }> = new Set()
  #isCheckDue = false

  constructor(access: ApiAccess, clock: Clock) {
    this.#access = access
    this.#clock = clock
  }

  /** Watches a request until its answer has ended. A WebSocket's answer never ends, so it is watched until its socket closes. */
  add(response: ServerResponse, authorization: string = ''): void {
    const request = { authorization, socket: response.req.socket }
    this.#open.add(request)
    response.once('close', () => this.#open.delete(request))
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isCheckDue || this.#open.size === 0) return
    this.#isCheckDue = true
    this.#clock.schedule(CHECK_EVERY_MS, () => {
      this.#isCheckDue = false
      this.#check()
      this.#schedule()
    })
  }

  #check(): void {
    const shown = new Set([...this.#open].map(({ authorization }) => authorization))
    const ended = new Set([...shown].filter((authorization) => !this.#access.isStillValid(authorization)))
    for (const request of this.#open) {
      if (ended.has(request.authorization)) request.socket.destroy()
      if (request.socket.destroyed) this.#open.delete(request)
    }
  }
}
