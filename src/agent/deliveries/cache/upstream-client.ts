/**
 * Asks upstreams for the clients of the cache, by the connections and the address filter of sources. Redirects to other servers are
 * followed here, because a client would leave the cache by them. It retries no failure but a closed idle connection: clients retry.
 */
import { randomBytes } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { fail } from '../../../system/errors.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { onAbort, within } from '../../../system/waiting.ts'
import type { Connections } from '../../transfer/sources/connections.ts'
import { getOnce, locationOf, redirected, type HttpAnswer } from '../../transfer/sources/http-request.ts'
import { clientFor, connectionOptions, openConnections, withDefaults, type HttpSourceOptions } from '../../transfer/sources/http-source.ts'
import { showUrl } from '../../transfer/sources/location.ts'
import { TransientError } from '../../transfer/sources/network-failure.ts'
import { Outages } from '../../transfer/sources/outages.ts'
import { harmless, type RequestHeaders } from './cache-headers.ts'
import { pathFor, type CacheTarget } from './cache-target.ts'
import { hasLogin } from './client-credentials.ts'
import { hubFileOf } from './hub.ts'

export interface Question {
  readonly method: 'GET' | 'HEAD' | 'POST'
  readonly headers: RequestHeaders
  readonly body?: Buffer
  /** End at the hub's description of a large file, without following it to the CDN. */
  readonly endsAtHubFile?: boolean
  /** Also follow the redirects that a client could follow through the cache. */
  readonly followsAll?: boolean
  /** Called if the server appears to be down. If it returns false the request keeps waiting, since the server may only be very slow. */
  readonly mayGiveUp: () => Promise<boolean>
}

/** An answer of an upstream, also one that comes from a seed or from the disk. */
export type Answer = Pick<HttpAnswer, 'url' | 'status' | 'headers' | 'body' | 'discard'>

/** The final answer to a request, after any redirects that were followed. Its body must be read or discarded. */
export interface UpstreamAnswer {
  readonly answer: Answer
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
  readonly #clock: Clock
  readonly #outages: Outages
  #connections: Connections | undefined
  #users = 0
  #cancelClosing: (() => void) | undefined

  constructor(source: HttpSourceOptions, clock: Clock) {
    this.#source = source
    this.#clock = clock
    this.#outages = new Outages(clock, '/')
  }

  /** Keeps the connections open until the returned function is called. */
  hold(): () => void {
    this.#users++
    this.#cancelClosing?.()
    return () => {
      if (--this.#users === 0 && this.#connections !== undefined)
        this.#cancelClosing = this.#clock.schedule(IDLE_MS, () => this.#disconnect())
    }
  }

  /** Call this while `hold` lasts. Errors: source-failed, source-refused, cancelled. */
  async ask(target: CacheTarget, question: Question, signal: AbortSignal): Promise<UpstreamAnswer> {
    const connections = (this.#connections ??= openConnections(this.#source))
    const failed = new AbortController()
    const unlisten = onAbort(signal, () => failed.abort(signal.reason))
    const client = clientFor(target.url, { ...this.#source, connections }, failed.signal)
    const { method, body } = question
    const length: Record<string, string> = body === undefined ? {} : { 'content-length': String(body.length) }
    const askAt = (url: URL): Promise<HttpAnswer> =>
      getOnce(client, method, url, { ...headersAt(url, target, question.headers), ...length }, body)
    let hubHeaders: IncomingHttpHeaders = {}
    try {
      for (let url = target.url, redirects = 0; redirects <= client.maxRedirects; redirects++) {
        const send = (): Promise<HttpAnswer> =>
          askAt(url).catch((error: unknown) => (wasClosed(error) ? askAt(url) : Promise.reject(error as Error)))
        const answer = await this.#unlessDown(url, send, question)
        if (hubHeaders['x-repo-commit'] === undefined) hubHeaders = answer.headers
        const location = locationOf(answer)
        const isHubFile = hubFileOf(answer.status, answer.headers) !== undefined
        if (location === undefined || (isHubFile && question.endsAtHubFile === true)) return { answer, hubHeaders }
        answer.discard()
        url = redirected(client, url, location)
        // A redirect within the upstream goes to the client, which needs the new URL to resolve relative links.
        const isMove = redirects === 0 && !isHubFile && target.index === undefined && pathFor(target, url) !== undefined
        // A member would refuse to pass the token of such a redirect back to the seed.
        const isFollowed = question.followsAll === true || (target.upstream.isViaSeeds === true && hasLogin(url))
        if (isMove && !isFollowed) return { answer, hubHeaders, next: url }
      }
      throw new TransientError(`it redirects more than ${client.maxRedirects} times`)
    } catch (error) {
      failed.abort()
      throw asSourceFailure(target.url, error)
    } finally {
      unlisten()
      client.close()
    }
  }

  close(): void {
    this.#outages.close()
    this.#disconnect()
  }

  async #unlessDown(url: URL, send: () => Promise<HttpAnswer>, { mayGiveUp }: Question): Promise<HttpAnswer> {
    let sent: Promise<HttpAnswer> | undefined
    const noted = (answer: HttpAnswer): HttpAnswer => {
      this.#outages.noteAnswer(url)
      return answer
    }
    const once = (): Promise<HttpAnswer> => (sent ??= send().then(noted))
    try {
      return await this.#outages.watch(url, connectionOptions(this.#source), once)
    } catch (error) {
      if (error !== this.#outages.failureOf(url) || (await mayGiveUp())) throw error
      // A request that goes out only now gets as long in all as one that has waited for the probe.
      const { idleTimeoutMs, connectTimeoutMs } = withDefaults(this.#source)
      const answer = await within(this.#clock, idleTimeoutMs + (sent === undefined ? connectTimeoutMs : 0), once())
      if (answer === undefined) throw error
      return answer
    }
  }

  #disconnect(): void {
    this.#cancelClosing?.()
    this.#connections?.close()
    this.#connections = undefined
  }
}

/** The same answer with some parts replaced. */
export function withAnswer(got: UpstreamAnswer, changed: Partial<Answer>): UpstreamAnswer {
  const { answer } = got
  const { url, status, headers } = answer
  const body: Answer['body'] = (overlong) => answer.body(overlong)
  return { ...got, answer: { url, status, headers, body, discard: () => answer.discard(), ...changed } }
}

/** The client's headers for a URL. Its credentials go to the upstream's own origin only. */
export function headersAt(url: URL, { upstream }: CacheTarget, headers: RequestHeaders): RequestHeaders {
  return url.origin === upstream.url.origin ? headers : harmless(headers)
}

/** The body of an answer. Errors: source-failed, cancelled. */
export async function* bodyOf(answer: Answer): AsyncGenerator<Uint8Array, void> {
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
