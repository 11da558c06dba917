/**
 * Asks upstreams for the clients of the cache, by the connections and the address filter of sources. Redirects to other servers are
 * followed here, because a client would leave the cache by them. It retries no failure but a closed idle connection: clients retry.
 */
import { randomBytes } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { fail } from '../../base/errors.ts'
import type { Clock } from '../../base/time/clock.ts'
import type { Connections } from '../../transfer/sources/connections.ts'
import { getOnce, locationOf, redirected, type HttpAnswer } from '../../transfer/sources/http-request.ts'
import { clientFor, openConnections, type HttpSourceOptions } from '../../transfer/sources/http-source.ts'
import { showUrl } from '../../transfer/sources/location.ts'
import { TransientError } from '../../transfer/sources/network-failure.ts'
import { harmless, type RequestHeaders } from './cache-headers.ts'
import { pathFor, type CacheTarget } from './cache-target.ts'
import { hubFileOf } from './hub.ts'

export interface Question {
  readonly method: 'GET' | 'HEAD' | 'POST'
  readonly headers: RequestHeaders
  readonly body?: Buffer | undefined
  /** End at the hub's description of a large file, without following it to the CDN. */
  readonly endsAtHubFile?: boolean
  /** Also follow the redirects that a client could follow through the cache. */
  readonly followsAll?: boolean
}

/** The last answer to a question. Its body must be read or discarded. */
export interface UpstreamAnswer {
  readonly answer: HttpAnswer
  /** The headers of the first answer that names a commit of the hub, which may have been a redirect. */
  readonly hubHeaders: IncomingHttpHeaders
  /** The target of a redirect that the client is to follow itself. */
  readonly next?: URL
}

/** Unused connections are closed after this time, ms. */
const IDLE_MS = 30_000

export class UpstreamClient {
  /** Marks this agent's requests, so that it notices one that comes back to it (RFC 8586). */
  readonly mark: string = `polycast-${randomBytes(8).toString('hex')}`
  readonly #source: HttpSourceOptions
  readonly #clock: Pick<Clock, 'schedule'>
  #connections: Connections | undefined
  #users = 0
  #cancelClosing: (() => void) | undefined

  constructor(source: HttpSourceOptions, clock: Pick<Clock, 'schedule'>) {
    this.#source = source
    this.#clock = clock
  }

  /** Keeps the connections open until the returned function is called. */
  hold(): () => void {
    this.#users++
    this.#cancelClosing?.()
    return () => {
      if (--this.#users === 0 && this.#connections !== undefined) this.#cancelClosing = this.#clock.schedule(IDLE_MS, () => this.close())
    }
  }

  /** Call this while `hold` lasts. Errors: source-failed, source-refused, cancelled. */
  async ask(target: CacheTarget, question: Question, signal: AbortSignal): Promise<UpstreamAnswer> {
    const connections = (this.#connections ??= openConnections(this.#source))
    const client = clientFor(target.url, { ...this.#source, connections }, signal)
    const { method, body } = question
    const length = body === undefined ? {} : { 'content-length': String(body.length) }
    const askAt = (url: URL): Promise<HttpAnswer> =>
      getOnce(client, method, url, { ...headersAt(url, target, question.headers), ...length }, body)
    let hubHeaders: IncomingHttpHeaders = {}
    try {
      for (let url = target.url, redirects = 0; redirects <= client.maxRedirects; redirects++) {
        const answer = await askAt(url).catch((error: unknown) => (wasClosed(error) ? askAt(url) : Promise.reject(error as Error)))
        if (hubHeaders['x-repo-commit'] === undefined) hubHeaders = answer.headers
        const location = locationOf(answer)
        const isHubFile = hubFileOf(answer.status, answer.headers) !== undefined
        if (location === undefined || (isHubFile && question.endsAtHubFile === true)) return { answer, hubHeaders }
        answer.discard()
        url = redirected(client, url, location)
        // The client has to know of a move within the upstream, because it resolves relative links.
        const isMove = redirects === 0 && !isHubFile && target.index === undefined && pathFor(target, url) !== undefined
        if (isMove && question.followsAll !== true) return { answer, hubHeaders, next: url }
      }
      throw new TransientError(`it redirects more than ${client.maxRedirects} times`)
    } catch (error) {
      throw asSourceFailure(target.url, error)
    } finally {
      client.close()
    }
  }

  close(): void {
    this.#cancelClosing?.()
    this.#connections?.close()
    this.#connections = undefined
  }
}

/** The client's headers for a URL. Its credentials go to the upstream's own origin only. */
export function headersAt(url: URL, { upstream }: CacheTarget, headers: RequestHeaders): RequestHeaders {
  return url.origin === upstream.url.origin ? headers : harmless(headers)
}

/** The body of an answer. Errors: source-failed, cancelled. */
export async function* bodyOf(answer: HttpAnswer): AsyncGenerator<Uint8Array, void> {
  try {
    yield* answer.body(() => new TransientError('it sent more bytes than it had announced'))
  } catch (error) {
    throw asSourceFailure(answer.url, error)
  }
}

function asSourceFailure(url: URL, error: unknown): unknown {
  return error instanceof TransientError ? fail('source-failed', { url: showUrl(url), reason: error.message }, error) : error
}

/** A server may close an idle connection just as a request goes out on it. */
function wasClosed(error: unknown): boolean {
  const code = error instanceof TransientError ? (error.cause as NodeJS.ErrnoException | undefined)?.code : undefined
  return code === 'ECONNRESET' || code === 'EPIPE'
}
