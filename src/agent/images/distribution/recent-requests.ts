/** Remembers the mirror's last requests and their answers. `polycast image check` proves by them that an engine's pull came here. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { NotedRequest, NotedRequests } from '../../../core/lib/mirror/mirror-requests.ts'
import { ENGINE_HEADER } from '../../../core/lib/mirror/registry-settings.ts'

/** The oldest request is forgotten beyond this number. */
const MAX_REQUESTS = 4096
const MAX_TARGET_CHARACTERS = 768
const MAX_HEADER_CHARACTERS = 128

export class RecentRequests {
  /** A ring: the request with the number N is at N modulo the limit. */
  readonly #requests: NotedRequest[] = []
  readonly #limit: number
  #next = 0

  constructor(limit: number = MAX_REQUESTS) {
    this.#limit = limit
  }

  note({ socket, method = '', url = '', headers }: IncomingMessage, response: ServerResponse): void {
    const engine = headers[ENGINE_HEADER]
    const noted: NotedRequest & { status?: number } = {
      port: socket.localPort ?? 0,
      method,
      target: url.slice(0, MAX_TARGET_CHARACTERS),
      client: (headers['user-agent'] ?? '').slice(0, MAX_HEADER_CHARACTERS),
      engine: typeof engine === 'string' ? engine.slice(0, MAX_HEADER_CHARACTERS) : undefined,
    }
    this.#requests[this.#next++ % this.#limit] = noted
    response.once('close', () => {
      if (response.writableEnded) Object.assign(noted, { status: response.statusCode })
    })
  }

  /** The requests whose target contains a text, starting at the number `from`, oldest first. Without `from` the list is empty. */
  since(from: number = this.#next, containing = ''): NotedRequests {
    const oldest = Math.max(0, this.#next - this.#limit)
    const requests: NotedRequest[] = []
    for (let number = Math.max(from, oldest); number < this.#next; number++) {
      const noted = this.#requests[number % this.#limit]!
      if (noted.target.includes(containing)) requests.push(noted)
    }
    return { next: this.#next, isComplete: from >= oldest && from <= this.#next, requests }
  }
}
