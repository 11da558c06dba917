/**
 * The cache for models and packages: answers the requests of tools that download (docs/specs/20-cache.md).
 *
 * Every request goes to its upstream with the client's own credentials, so nothing is served that is stale or forbidden. A request for a
 * file asks only for the first bytes. A small file is whole then, and costs no second request. For a large one the answer gives the version
 * and the length, and the bytes come through the cluster.
 */
import { setMaxListeners } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { FailureLog } from '../../base/serving/failure-log.ts'
import { isLoopbackHost } from '../../base/serving/guard.ts'
import { parseRanges } from '../../base/serving/range-header.ts'
import { readBody } from '../../base/serving/request-body.ts'
import { asPolycastError, fail, isPolycastError, type PolycastError } from '../../base/errors.ts'
import type { Budget } from '../../base/memory/memory-budget.ts'
import { Reservation } from '../../base/memory/reservation.ts'
import { onAbort } from '../../base/waiting.ts'
import { askedHeaders, forFirstBytes, isWholeRange, namesIn, without } from './cache-headers.ts'
import { readTarget, refused, type CacheTarget } from './cache-target.ts'
import type { CacheOrigin, Exchange } from './exchange.ts'
import { FileNaming, MAX_SMALL_BYTES } from './file-naming.ts'
import { HubAnswers } from './hub-answers.ts'
import { isHubQuery, isXetRoute } from './hub.ts'
import { forIndex, Indexes, isIndex, wantsIndex } from './indexes.ts'
import { LargeFiles, sourceHeaders, type LargeFilesParts } from './large-files.ts'
import { headFor, passOn, sendWhole } from './passed-answer.ts'
import { UpstreamClient, type Question, type UpstreamAnswer } from './upstream-client.ts'
import type { Upstream } from './upstream.ts'

/** The events that feed the metrics. */
export interface CacheObserver {
  answered(upstream: string, status: number): void
  gave(upstream: string, from: CacheOrigin, bytes: number): void
}

export interface CacheOptions extends LargeFilesParts {
  readonly upstreams: readonly Upstream[]
  readonly observer: CacheObserver
  readonly budget: Budget
  /** Only this machine reaches the cache, so a request with another host name comes from a web page. */
  readonly isLoopback: boolean
}

/** Ranges up to this length are passed on. Clients read the header of a model or the index of a wheel by them, and want no more. */
const MAX_PASSED_RANGE_BYTES = 1024 * 1024
const MAX_QUERY_BYTES = 16 * 1024 * 1024
const NPM_AUDIT = /\/-\/npm\/v1\/security\/(?:advisories\/bulk|audits(?:\/quick)?)$/
/** The statuses by which servers answer a range, or refuse it. */
const OF_RANGES = [206, 400, 416, 501]
/** Replaces the advice of a source's errors, which is about the flags of polycast get. */
const GATEWAY_ADVICE = "Try again. If it fails again, fetch the upstream's URL with curl on the agent's machine."

export class Cache {
  readonly #options: CacheOptions
  readonly #client: UpstreamClient
  readonly #indexes: Indexes
  readonly #naming = new FileNaming()
  readonly #files: LargeFiles
  readonly #hub: HubAnswers
  readonly #failures: FailureLog
  readonly #closings = new WeakMap<Socket, AbortSignal>()

  constructor(options: CacheOptions) {
    const { source, clock, log } = options
    this.#options = options
    this.#client = new UpstreamClient(source, clock)
    this.#indexes = new Indexes(this.#client)
    this.#files = new LargeFiles(options)
    this.#hub = new HubAnswers(this.#files, clock)
    this.#failures = new FailureLog(clock, (upstream, fields) =>
      log.warn({ logCode: 'cache-request-failed', upstream, ...fields }, 'a request to the cache failed'),
    )
  }

  /** Answers a request, also when it fails. Never rejects. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { observer } = this.#options
    const left = this.#closingOf(request.socket)
    const release = this.#client.hold()
    let upstream = 'none'
    let status: number | undefined
    try {
      const target = this.#targetOf(request)
      upstream = target.upstream.name
      const loop = [request.headers['cdn-loop'] ?? [], this.#client.mark].flat().join(', ')
      const headers = { ...askedHeaders(request.headers), 'cdn-loop': loop }
      const gave: Exchange['gave'] = (from, bytes) => observer.gave(upstream, from, bytes)
      // An upstream's page must not run as a page of this machine.
      response.setHeader('content-security-policy', 'sandbox')
      const asked = { request, response, target, headers, left, turn: turnOf(response, left), gave }
      const { index } = target
      if (index !== undefined) await this.#withMemory(asked, (exchange) => this.#indexes.requireLink(exchange, index))
      const body = request.method === 'POST' ? await readQuery(request) : undefined
      await this.#withMemory(asked, (exchange) => this.#answer(exchange, body))
      if (!response.writableEnded) status = 499
    } catch (raw) {
      const error = asPolycastError(raw)
      status = left.aborted ? 499 : statusOf(error)
      if (!left.aborted) this.#log(request, upstream, error)
      sendError(response, error)
    } finally {
      release()
    }
    observer.answered(upstream, status ?? response.statusCode)
  }

  close(): void {
    this.#client.close()
  }

  /** Errors: cache-refused, request-refused. */
  #targetOf({ method = '', url = '/', headers, socket }: IncomingMessage): CacheTarget {
    const { upstreams, isLoopback } = this.#options
    const { host = 'localhost', origin, 'sec-fetch-site': site = 'none', 'cdn-loop': loop = '' } = headers
    if (origin !== undefined || site.endsWith('site') || (isLoopback && url.startsWith('/') && !isLoopbackHost(host)))
      throw fail('request-refused', { reason: 'it comes from a web page, or its Host header is not a loopback address' })
    const target = readTarget(upstreams, { target: url, host, ownPort: socket.localPort })
    if (loop.includes(this.#client.mark)) throw refused(target.url, "the agent's own request came back to it; check its proxy variables")
    const isQuery = method === 'POST' && target.index === undefined && (isHubQuery(target.url) || NPM_AUDIT.test(target.url.pathname))
    if (method !== 'GET' && method !== 'HEAD' && !isQuery) throw refused(target.url, `${method} is no download`)
    if (isXetRoute(target.url)) throw refused(target.url, 'Xet would take the download past the cluster; set HF_HUB_DISABLE_XET=1')
    return target
  }

  async #withMemory(asked: Omit<Exchange, 'memory'>, attempt: (exchange: Exchange) => Promise<void>): Promise<void> {
    const memory = new Reservation(this.#options.budget)
    await memory.run(() => attempt({ ...asked, memory }), asked.left).finally(() => memory.release())
  }

  async #answer(exchange: Exchange, body: Buffer | undefined): Promise<void> {
    const { request, target, headers, left } = exchange
    const method = request.method as Question['method']
    const isIndexWanted = wantsIndex(exchange)
    const plain: Question = { method, headers: isIndexWanted ? forIndex(headers) : headers, body }
    const mayShare = method !== 'POST' && !namesIn(headers['cache-control']).includes('no-store') && !isShortRange(headers['range'])
    const remembered = mayShare ? this.#hub.take(exchange) : undefined
    if (remembered !== undefined) return this.#hub.serve(exchange, remembered)
    const isProbe = mayShare && method === 'GET' && !isIndexWanted
    const first = {
      ...plain,
      endsAtHubFile: mayShare && target.index === undefined,
      ...(isProbe && { headers: forFirstBytes(headers, MAX_SMALL_BYTES) }),
    }
    const got = await this.#client.ask(target, first, left)
    const { answer } = got
    const hubFile = mayShare ? this.#hub.fileOf(exchange, got) : undefined
    if (hubFile !== undefined) return this.#hub.serve(exchange, hubFile)
    const gotIndex = isIndex(exchange, answer)
    const mayBeLarge = mayShare && method === 'GET' && !gotIndex
    const named = mayBeLarge ? await this.#naming.name(target.url, sourceHeaders(exchange), answer) : undefined
    // A partial answer is passed on only if the client has asked for that range, and never for an index, whose links are replaced.
    const isPart = answer.status === 206 && (isProbe || gotIndex)
    const isWhole = isPart && isWholeRange(answer.headers) && headers['range'] === undefined
    const isOfUse = isWhole || !(isPart || (isProbe && OF_RANGES.includes(answer.status)))
    if (named === undefined && isOfUse) return this.#pass(exchange, got, isWhole)
    answer.discard()
    try {
      if (named !== undefined) return await this.#files.serve(exchange, { ...named, headers: headFor(target, got).headers })
    } catch (error) {
      // The file has changed since the first request, or the servers of a mirror give it different ETags.
      if (!isPolycastError(error, 'source-changed') || exchange.response.headersSent) throw error
    }
    const again = gotIndex ? forIndex(without(headers, ['range', 'if-range'])) : plain.headers
    return this.#pass(exchange, await this.#client.ask(target, { ...plain, headers: again }, left), false)
  }

  /** Passes an answer on. With `isWhole` it is a range that the client has not asked for, and holds the whole file. */
  async #pass(exchange: Exchange, got: UpstreamAnswer, isWhole: boolean): Promise<void> {
    const { request, target } = exchange
    const given = headFor(target, got)
    const head = isWhole ? { status: 200, headers: without(given.headers, ['content-range']) } : given
    if (got.next !== undefined) return sendWhole(exchange, head)
    if (head.status !== 200 || !isIndex(exchange, got.answer)) return passOn(exchange, head, got)
    const headers = without(head.headers, ['content-length', 'content-encoding', 'content-md5', 'content-digest', 'accept-ranges'])
    if (request.method === 'HEAD') return passOn(exchange, { status: 200, headers }, got)
    await this.#indexes.send(exchange, { status: 200, headers }, got.answer)
  }

  /** A signal that aborts when a connection closes. An answer that waits for its turn has no event for that. */
  #closingOf(socket: Socket): AbortSignal {
    const known = this.#closings.get(socket)
    if (known !== undefined) return known
    const closing = new AbortController()
    setMaxListeners(0, closing.signal)
    const abort = (): void => closing.abort(fail('cancelled', { reason: 'the client has left' }))
    if (socket.destroyed) abort()
    else socket.once('close', abort)
    this.#closings.set(socket, closing.signal)
    return closing.signal
  }

  #log({ url = '' }: IncomingMessage, upstream: string, error: PolycastError): void {
    // A query may hold a signature.
    const fields = { path: url.split('?')[0], code: error.code, reason: error.message }
    if (error.code === 'internal') this.#options.log.error({ logCode: 'polycast-fault', ...fields }, 'a request to the cache failed')
    else this.#failures.note(upstream, fields)
  }
}

function turnOf(response: ServerResponse, left: AbortSignal): Promise<void> {
  if (response.socket !== null) return Promise.resolve()
  return new Promise((resolve) => {
    const unlisten = onAbort(left, () => {
      response.destroy()
      resolve()
    })
    response.once('socket', () => {
      unlisten()
      resolve()
    })
  })
}

function isShortRange(header: string | undefined): boolean {
  const ranges = parseRanges(header, Number.MAX_SAFE_INTEGER)
  return ranges !== undefined && ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0) <= MAX_PASSED_RANGE_BYTES
}

async function readQuery(request: IncomingMessage): Promise<Buffer> {
  const body = await readBody(request, MAX_QUERY_BYTES)
  if (body === undefined) throw fail('bad-request', { reason: `its body is longer than ${MAX_QUERY_BYTES} bytes` })
  return body
}

/** The upstream's own refusals are passed on as answers. Any other failure of the upstream is one of a gateway. */
function statusOf({ code, status }: PolycastError): number {
  return code === 'digest-mismatch' || (code.startsWith('source-') && code !== 'source-refused') ? 502 : status
}

function sendError(response: ServerResponse, error: PolycastError): void {
  if (response.headersSent) {
    // Only a cut signals an error now. In HTTP/1.0 a body may end with its connection, so it takes a reset.
    if (response.req.httpVersion === '1.0') response.socket?.resetAndDestroy()
    return void response.destroy()
  }
  const { message, advice } = error
  const status = statusOf(error)
  // apt and pip show only the reason phrase, and the hub's client shows X-Error-Message.
  const line = message.replaceAll(/[^ -~]/g, '?').slice(0, 400)
  const body = Buffer.from(`${message}\n${status === 502 ? GATEWAY_ADVICE : advice}\n`)
  const headers = { 'content-type': 'text/plain; charset=utf-8', 'content-length': body.length, 'x-error-message': line }
  response.writeHead(status, line, { ...headers, 'cache-control': 'no-store' }).end(body)
}
