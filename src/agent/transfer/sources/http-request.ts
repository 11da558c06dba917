/**
 * Makes one request over http or https. It follows redirects, sends credentials only to the origin that they were given for, and has a
 * timeout on every wait. http-source.ts interprets the answer and decides on retries.
 */
import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { onAbort } from '../../../system/waiting.ts'
import { errnoOf } from '../../../system/errno.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'
import { cancelledBy } from './cancel.ts'
import { wayThrough, type Connections } from './connections.ts'
import { decodePercent, redirectTarget, showUrl } from './location.ts'
import { explainFailure } from '../../../system/network/connection-failure.ts'
import { sourceFailure, TransientError } from './network-failure.ts'
import type { Proxy } from './proxies/proxy.ts'

/** The wait for the head of an answer is counted in steps. A pause of this process then takes one step, and is not blamed on the server. */
const HEAD_STEPS = 4

/** A URL without its user and password, and the headers that belong to it. */
export interface HttpTarget {
  readonly url: URL
  /** Sent to the origin of `url` only, since any of them may be a credential; lower-case names. */
  readonly privateHeaders: Readonly<Record<string, string>>
}

/** The settings and connections of one fetch, shared by all its tries. */
export interface HttpClient extends HttpTarget {
  readonly connections: Connections
  readonly maxRedirects: number
  /** Longest wait for the head of an answer, and for the next bytes of its body, in milliseconds. */
  readonly idleTimeoutMs: number
  /** Replaces `idleTimeoutMs` for the head of an answer. */
  readonly headTimeoutMs?: number
  readonly signal: AbortSignal
  /** Ends all connections of its own. */
  readonly close: () => void
}

/** Turns the user and password of a URL into Basic authentication. */
export function targetOf(url: URL, headers: Readonly<Record<string, string>>): HttpTarget {
  const privateHeaders = Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]))
  const bare = new URL(url)
  if (url.username !== '' || url.password !== '') {
    const pair = `${decodePercent(url.username)}:${decodePercent(url.password)}`
    privateHeaders['authorization'] ??= `Basic ${Buffer.from(pair).toString('base64')}`
    bare.username = ''
    bare.password = ''
  }
  return { url: bare, privateHeaders }
}

/** The headers that may go to `url`, to which the target may have redirected. */
export function headersFor(target: HttpTarget, url: URL): Readonly<Record<string, string>> {
  return url.origin === target.url.origin ? target.privateHeaders : {}
}

/** The head of an answer, and its body still to be read. */
export class HttpAnswer {
  /** The URL that gave it, after all redirects. */
  readonly url: URL
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** The proxy that the answer came through, and that may have written it. Undefined if a tunnel led to the source. */
  readonly proxy: Proxy | undefined
  readonly #client: HttpClient
  readonly #message: IncomingMessage
  #failure: NodeJS.ErrnoException | undefined

  constructor(client: HttpClient, url: URL, request: ClientRequest, message: IncomingMessage, proxy: Proxy | undefined) {
    this.url = url
    this.proxy = proxy
    this.status = message.statusCode ?? 0
    this.headers = message.headers
    this.#client = client
    this.#message = message
    request.on('error', (error) => {
      this.#failure = error
    })
    // Until somebody reads the body its errors have no other listener.
    message.on('error', () => undefined)
  }

  /** Whether only the end of the connection ends the body. Without a length or chunked encoding, a cut looks like the end. */
  get endsWithConnection(): boolean {
    return this.headers['content-length'] === undefined && this.headers['transfer-encoding'] === undefined
  }

  /** Drops the answer. Its connection is kept only if all of the answer has come, as is usual for a redirect. */
  discard(): void {
    if (this.#message.complete) this.#message.resume()
    else this.#message.destroy()
  }

  /**
   * The body, as it arrives. Throws TransientError when it stops early or stalls, and `overlong()` when the server goes on after
   * the length that it had announced.
   */
  async *body(overlong: () => Error): AsyncGenerator<Uint8Array, void> {
    const { signal, idleTimeoutMs } = this.#client
    let isWaiting = false
    let isStalled = false
    // One timer for the whole body. It counts only waits for the source, not waits for the reader.
    const timer = setInterval(() => {
      if (!isWaiting) return
      isStalled = true
      this.#message.destroy()
    }, idleTimeoutMs)
    try {
      const chunks = this.#message[Symbol.asyncIterator]()
      for (;;) {
        timer.refresh()
        isWaiting = true
        const next = (await chunks.next()) as IteratorResult<Buffer, undefined>
        isWaiting = false
        if (next.done === true) break
        yield next.value
      }
      if (!this.#message.complete) throw new Error('it ended early')
    } catch (error) {
      if (signal.aborted) throw cancelledBy(signal)
      if (isStalled) throw new TransientError(`it sent nothing for ${idleTimeoutMs / 1000} s`)
      throw this.#failure === undefined
        ? new TransientError('the connection was closed before the end', { isShort: true, cause: error })
        : new TransientError(explainFailure(this.#failure), { cause: this.#failure })
    } finally {
      clearInterval(timer)
      if (!this.#message.complete) this.discard()
    }
    if (this.#failure?.code?.startsWith('HPE_') === true) throw overlong()
  }
}

/**
 * Requests the client's URL, follows redirects, and resolves with the first answer that is not a redirect.
 * Throws TransientError, or a PolycastError if a retry is useless.
 */
export function get(client: HttpClient, headers: Readonly<Record<string, string>>, method: 'GET' | 'HEAD' = 'GET'): Promise<HttpAnswer> {
  return follow(client, 'anywhere', (url) => getOnce(client, method, url, { ...headersFor(client, url), ...headers }))
}

/** Posts a form to the client's URL. A form may hold a credential, so it follows redirects only within the origin. Throws as `get`. */
export function post(client: HttpClient, form: URLSearchParams): Promise<HttpAnswer> {
  const body = form.toString()
  const headers = { ...client.privateHeaders, 'content-type': 'application/x-www-form-urlencoded', 'content-length': String(body.length) }
  return follow(client, 'within-origin', (url) => getOnce(client, 'POST', url, headers, body))
}

/** Makes a request for the client's URL and for each redirect. Resolves with the first answer that is not to be followed. */
export async function follow(
  client: HttpClient,
  reach: 'anywhere' | 'within-origin',
  request: (url: URL) => Promise<HttpAnswer>,
): Promise<HttpAnswer> {
  let url = client.url
  for (let redirects = 0; redirects <= client.maxRedirects; redirects++) {
    const answer = await request(url)
    const target = locationOf(answer)
    if (target === undefined || (reach === 'within-origin' && redirectTarget(target, url)?.origin !== client.url.origin)) return answer
    answer.discard()
    url = redirected(client, url, target)
  }
  throw refused(client, `it redirects more than ${client.maxRedirects} times`)
}

/** The place that an answer redirects to; undefined if it is no redirect. */
export function locationOf({ status, headers }: Pick<HttpAnswer, 'status' | 'headers'>): string | undefined {
  return status < 300 || status > 399 || status === 304 ? undefined : headers.location
}

/** The URL of a redirect. Throws `source-failed` for one that must not be followed. */
export function redirected(client: HttpTarget, from: URL, target: string): URL {
  const url = redirectTarget(target, from)
  if (url === null) throw refused(client, 'it redirects to something that is not a URL')
  if (url.protocol !== 'http:' && url.protocol !== 'https:') throw refused(client, `it redirects to a ${url.protocol} URL`)
  if (from.protocol === 'https:' && url.protocol === 'http:')
    throw refused(client, `it redirects from https to plain http, ${showUrl(url)}`)
  url.username = ''
  url.password = ''
  return url
}

function refused(client: HttpTarget, reason: string): PolycastError {
  return fail('source-failed', { url: showUrl(client.url), reason })
}

/** Like `get`, but returns a redirect instead of following it. */
export async function getOnce(
  client: HttpClient,
  method: 'GET' | 'HEAD' | 'POST',
  url: URL,
  own: Readonly<Record<string, string>>,
  body?: string | Uint8Array,
): Promise<HttpAnswer> {
  const { signal, headTimeoutMs = client.idleTimeoutMs, connections } = client
  if (signal.aborted) throw cancelledBy(signal)
  const abort = new AbortController()
  const unlisten = onAbort(signal, () => abort.abort())
  const proxy = connections.readerOf(url)
  const where = wayThrough(proxy)
  let isLate = false
  let isReused = false
  let timer: NodeJS.Timeout | undefined
  try {
    return await new Promise<HttpAnswer>((resolve, reject) => {
      const request = connections.send(method, url, proxy, own, abort.signal, body)
      request.on('socket', () => {
        isReused = request.reusedSocket
        let steps = 0
        timer = setInterval(() => {
          isLate = ++steps >= HEAD_STEPS
          if (isLate) abort.abort()
        }, headTimeoutMs / HEAD_STEPS)
      })
      request.on('response', (message) => resolve(new HttpAnswer(client, url, request, message, proxy)))
      request.on('error', reject)
    })
  } catch (error) {
    if (signal.aborted) throw cancelledBy(signal)
    if (isLate) throw new TransientError(`${where}it did not answer for ${headTimeoutMs / 1000} s`)
    // A server may close an idle connection just as it is used again (RFC 9112, 9.3.1). That says nothing about the source.
    // oxlint-disable-next-line typescript/return-await -- this attempt's timer must end before the next attempt does
    if (isReused && method !== 'POST' && ['ECONNRESET', 'EPIPE'].includes(errnoOf(error) ?? '')) return getOnce(client, method, url, own)
    // A failure from before the request was sent has been explained already, and has no code.
    throw sourceFailure(error, showUrl(url), (error as NodeJS.ErrnoException).code === undefined ? '' : where)
  } finally {
    clearInterval(timer)
    unlisten()
  }
}
