/**
 * The cache for models and packages: answers the requests of tools that download (docs/specs/20-cache.md).
 *
 * Every request goes to its upstream with the client's own credentials, so nothing is served that is stale or forbidden. A request for a
 * file asks only for the first bytes. A small file is whole then, and costs no second request. For a large one the answer gives the version
 * and the length, and the bytes come through the cluster. Only while an upstream is down does its last answer stand in for it.
 */
import { setMaxListeners } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { FailureLog } from '../../../system/serving/failure-log.ts'
import { isLoopbackHost } from '../../../system/serving/guard.ts'
import { readBody } from '../../../system/serving/request-body.ts'
import { asPolycastError, fail, isPolycastError, type PolycastError } from '../../../system/errors.ts'
import type { Budget } from '../../../system/memory/memory-budget.ts'
import { withoutTokens } from '../../../core/lib/secrets/token-like.ts'
import { onAbort } from '../../../system/waiting.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { registryHeadTimeoutMs } from '../../transfer/sources/http-source.ts'
import { isPassing, isTlsOrProxyFault } from '../../transfer/sources/network-failure.ts'
import { askedHeaders, forSeeds, without } from './cache-headers.ts'
import { readTarget, refused, type CacheTarget } from './cache-target.ts'
import { hasLogin, ownHeaders } from './client-credentials.ts'
import { withMemory, type CacheOrigin, type Exchange } from './exchange.ts'
import { FileNaming } from './file-naming.ts'
import { HubAnswers } from './hub-answers.ts'
import { isHubLogin } from './hub.ts'
import { Indexes, isIndex } from './indexes.ts'
import { LargeFiles, sendHeadOf, type LargeFile, type LargeFilesParts, type Staleness } from './large-files.ts'
import type { AnswerReplicas } from './outages/answer-replicas.ts'
import { Refreshes } from './outages/refreshes.ts'
import { StandIns } from './outages/stand-ins.ts'
import { headFor, passOn, sendWhole } from './passed-answer.ts'
import { requireDownload } from './request-checks.ts'
import { mayShare, RequestRelay } from './request-relay.ts'
import { SeedClient } from './seeds/seed-client.ts'
import { SeedService } from './seeds/seed-service.ts'
import { UpstreamClient, type Question, type UpstreamAnswer } from './upstream-client.ts'
import { hasToken, type Upstream } from './upstream.ts'

/** The events that feed the metrics. */
export interface CacheObserver {
  answered(upstream: string, status: number): void
  gave(upstream: string, from: CacheOrigin, bytes: number): void
  wasStale(): void
}

export interface CacheOptions extends Omit<LargeFilesParts, 'seeds'> {
  readonly calls: Calls
  readonly replicas: AnswerReplicas
  /** The option `stale-tags`. */
  readonly staleMs: number
  readonly upstreams: readonly Upstream[]
  readonly observer: CacheObserver
  readonly budget: Budget
  /** Only this machine reaches the cache, so a request with another host name comes from a web page. */
  readonly isLoopback: boolean
}

const MAX_QUERY_BYTES = 16 * 1024 * 1024
/** Replaces the advice of a source's errors, which is about the flags of polycast get. */
const GATEWAY_ADVICE = "Try again. If it fails again, fetch the upstream's URL with curl on the agent's machine."

export class Cache {
  readonly #options: CacheOptions
  readonly #client: UpstreamClient
  readonly #seeds: SeedClient
  readonly #service: SeedService
  readonly #standIns: StandIns
  readonly #staleAnswers: FailureLog
  readonly #indexes: Indexes
  readonly #naming = new FileNaming()
  readonly #files: LargeFiles
  readonly #hub: HubAnswers
  readonly #relay: RequestRelay
  readonly #refreshes: Refreshes
  readonly #failures: FailureLog
  readonly #closings = new WeakMap<Socket, AbortSignal>()

  constructor(options: CacheOptions) {
    const { replicas, staleMs, clock, log } = options
    const source = { ...options.source, headTimeoutMs: registryHeadTimeoutMs(options.source) }
    this.#options = options
    this.#client = new UpstreamClient(source, clock)
    this.#seeds = new SeedClient(options)
    this.#indexes = new Indexes({ ask: (...asked) => this.#ask(...asked) })
    this.#files = new LargeFiles({ ...options, source, seeds: this.#seeds })
    this.#service = new SeedService({ ...options, client: this.#client, indexes: this.#indexes, files: this.#files, naming: this.#naming })
    this.#standIns = new StandIns(replicas, this.#naming, staleMs)
    this.#staleAnswers = new FailureLog(clock, (upstream, fields) =>
      log.warn({ logCode: 'cache-stale', upstream, ...fields }, 'an upstream does not answer: its last answer is given'),
    )
    this.#hub = new HubAnswers(this.#files, clock)
    const parts = { hub: this.#hub, naming: this.#naming, files: this.#files, standIns: this.#standIns }
    this.#relay = new RequestRelay({ ...parts, ask: (...asked) => this.#ask(...asked) })
    this.#refreshes = new Refreshes({ ...options, ...parts, client: this.#client, indexes: this.#indexes, relay: this.#relay })
    this.#failures = new FailureLog(clock, (upstream, fields) =>
      log.warn({ logCode: 'cache-request-failed', upstream, ...fields }, 'a request to the cache failed'),
    )
  }

  /** Answers a request, also when it fails. Never rejects. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { observer, budget, upstreams } = this.#options
    const left = this.#closingOf(request.socket)
    const release = this.#client.hold()
    let upstream = 'none'
    let status: number | undefined
    try {
      const target = await this.#targetOf(request)
      upstream = target.upstream.name
      const loop = [request.headers['cdn-loop'] ?? [], this.#client.mark].flat().join(', ')
      const own = ownHeaders({ ...askedHeaders(request.headers), 'cdn-loop': loop }, target, upstreams.length === 1)
      const headers = this.#seeds.isNeeded(target) ? forSeeds(own) : own
      const gave: Exchange['gave'] = (from, bytes) => observer.gave(upstream, from, bytes)
      // An upstream's page must not run as a page of this machine.
      response.setHeader('content-security-policy', 'sandbox')
      const asked = { request, response, target, headers, left, gave }
      await turnOf(response, left)
      const body = request.method === 'POST' ? await readQuery(request) : undefined
      await withMemory(budget, asked, (exchange) => this.#answerOrStandIn(exchange, body))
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

  get readAgain(): Refreshes['readAgain'] {
    return this.#refreshes.readAgain
  }

  close(): void {
    this.#refreshes.close()
    this.#service.close()
    this.#client.close()
  }

  /** Errors: cache-refused, request-refused. */
  async #targetOf(request: IncomingMessage): Promise<CacheTarget> {
    const { method = '', url = '/', headers, socket } = request
    const { upstreams, isLoopback, isOwnUser } = this.#options
    const { host = 'localhost', origin, 'sec-fetch-site': site = 'none', 'cdn-loop': loop = '' } = headers
    if (origin !== undefined || site.endsWith('site') || (isLoopback && url.startsWith('/') && !isLoopbackHost(host)))
      throw fail('request-refused', { reason: 'it comes from a web page, or its Host header is not a loopback address' })
    const isOtherUser = isLoopback && upstreams.some(hasToken) && !(await isOwnUser(request))
    const target = readTarget(upstreams, { target: url, host, ownPort: socket.localPort, isOtherUser })
    if (loop.includes(this.#client.mark)) throw refused(target.url, "the agent's own request came back to it; check its proxy variables")
    requireDownload(method, target)
    const hasSecret =
      (method === 'POST' && isHubLogin(target.url)) || (target.upstream.takesCredentials !== true && hasLogin(target.index ?? target.url))
    if (hasSecret && this.#seeds.isNeeded(target))
      throw refused(target.url, 'only seeds may reach this upstream, and no credential is passed to them')
    return target
  }

  #ask(target: CacheTarget, question: Question, signal: AbortSignal): Promise<UpstreamAnswer> {
    return (this.#seeds.isNeeded(target) ? this.#seeds : this.#client).ask(target, question, signal)
  }

  async #answerOrStandIn(exchange: Exchange, body: Buffer | undefined): Promise<void> {
    const { target, response, memory } = exchange
    let hasGivenUp = false
    const mayGiveUp = async (): Promise<boolean> => (hasGivenUp = (await this.#standIns.find(exchange)) !== undefined)
    try {
      if (target.index !== undefined) await this.#indexes.requireLink(exchange, target.index, mayGiveUp).finally(() => memory.needOnly(0))
      await this.#answer(exchange, { body, mayGiveUp })
    } catch (error) {
      // During an outage the last answer is served without checking again that an index links to the file. A file has a last answer only if
      // a member has already found that link.
      const isOutage = isPolycastError(error, 'source-failed') && !isTlsOrProxyFault(error) && !response.headersSent
      if (!isOutage || !(await this.#standIn(exchange, error.message))) throw error
    } finally {
      // A refresh that began earlier could replace the last answer while that is being read.
      if (hasGivenUp) void this.#refreshes.start(exchange)
    }
  }

  #answer(exchange: Exchange, asked: Pick<Question, 'body' | 'mayGiveUp'>): Promise<void> {
    const remembered = mayShare(exchange) ? this.#hub.take(exchange) : undefined
    if (remembered !== undefined) return this.#serveFile(exchange, remembered)
    return this.#relay.send(exchange, asked, {
      file: (file) => this.#serveFile(exchange, file),
      answer: (got) => this.#passOrStandIn(exchange, got),
      hasBegun: () => exchange.response.headersSent,
    })
  }

  /** Answers with a large file, by its digest for the hub and by its version otherwise. */
  async #serveFile(exchange: Exchange, file: LargeFile): Promise<void> {
    const serve = async (): Promise<void> => {
      if (file.version === undefined) return this.#hub.serve(exchange, file)
      return exchange.request.method === 'HEAD' ? sendHeadOf(exchange, file) : this.#files.serve(exchange, file)
    }
    return file.stale === undefined ? serve() : this.#asStale(exchange, file.stale, serve)
  }

  async #passOrStandIn(exchange: Exchange, got: UpstreamAnswer): Promise<void> {
    const { status } = got.answer
    try {
      if (status === 401 && this.#isLoginWithheld(exchange))
        throw refused(
          exchange.target.url,
          `it asks for a login, and the option cache-credentials does not name the upstream ${exchange.target.upstream.name}`,
        )
      if (isPassing(status) && (await this.#standIn(exchange, `it answers with HTTP ${status}`))) return
      await this.#pass(exchange, await this.#standIns.keeping(exchange, got))
    } finally {
      got.answer.discard()
    }
  }

  #isLoginWithheld({ request, headers, target }: Exchange): boolean {
    return request.headers.authorization !== undefined && headers['authorization'] === undefined && !this.#seeds.isNeeded(target)
  }

  /** Answers with the upstream's last answer. Returns false if there is none, or if the cluster has lost its bytes. */
  async #standIn(exchange: Exchange, reason: string): Promise<boolean> {
    const last = await this.#standIns.find(exchange)
    if (last === undefined) return false
    const { got, file, ageMs, earlierMs } = last
    const stale = { ageMs, earlierMs, reason }
    const gave: Exchange['gave'] = (_, bytes) => exchange.gave('disk', bytes)
    try {
      if (file !== undefined) await this.#serveFile(exchange, { ...file, headers: headFor(exchange.target, got).headers, stale })
      else await this.#asStale(exchange, stale, () => this.#pass({ ...exchange, gave }, got))
      return true
    } catch (error) {
      // An `overloaded` error is rethrown, so that the request waits for memory and starts again.
      if (exchange.response.headersSent || exchange.left.aborted || isPolycastError(error, 'overloaded')) throw error
      this.#options.log.debug({ reason: asPolycastError(error).message }, 'a last answer cannot be given')
      return false
    }
  }

  /** Tells the client, the log and the metrics that `serve` gives a last answer. */
  async #asStale({ target, response }: Exchange, { ageMs, earlierMs = 0, reason }: Staleness, serve: () => Promise<void>): Promise<void> {
    const { name } = target.upstream
    const text = `the upstream ${name} does not answer: this is its answer of ${Math.round(ageMs / 60_000)} min ago`
    response.setHeader('warning', `299 - "${text}"`).setHeader('age', Math.floor((earlierMs + ageMs) / 1000))
    try {
      await serve()
    } finally {
      if (response.headersSent) {
        this.#staleAnswers.note(name, { path: withoutTokens(target.url.pathname), code: 'source-failed', reason })
        this.#options.observer.wasStale()
      } else for (const header of ['warning', 'age']) response.removeHeader(header)
    }
  }

  async #pass(exchange: Exchange, got: UpstreamAnswer): Promise<void> {
    const { request, target } = exchange
    const head = headFor(target, got)
    if (got.next !== undefined) return sendWhole(exchange, head)
    if (head.status !== 200 || !isIndex(exchange, got.answer)) return passOn(exchange, head, got)
    const headers = without(head.headers, ['content-length', 'content-encoding', 'content-md5', 'content-digest', 'accept-ranges'])
    if (request.method === 'HEAD') return passOn(exchange, { status: 200, headers }, got)
    await this.#indexes.send(exchange, { status: 200, headers }, got.answer)
  }

  /** A signal that aborts when a connection closes. A pipelined response that is waiting for its turn gets no close event itself. */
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
    // The query string is left out of the log, because it may hold a signature.
    const fields = { path: withoutTokens(url.split('?')[0]!), code: error.code, reason: error.message }
    if (error.code === 'internal') this.#options.log.error({ logCode: 'polycast-fault', ...fields }, 'a request to the cache failed')
    else this.#failures.note(upstream, fields)
  }
}

/**
 * Resolves when the earlier answers on the connection are over, or the client has left. apt sends requests without waiting for them, and
 * a mirror that limits connections would refuse them if they went out side by side.
 */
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

async function readQuery(request: IncomingMessage): Promise<Buffer> {
  const body = await readBody(request, MAX_QUERY_BYTES)
  if (body === undefined) throw fail('bad-request', { reason: `its body is longer than ${MAX_QUERY_BYTES} bytes` })
  return body
}

/** The HTTP status for an error. A failure of the upstream is a 502. Its own refusals never get here: they are passed on as answers. */
function statusOf({ code, status }: PolycastError): number {
  return code === 'digest-mismatch' || (code.startsWith('source-') && code !== 'source-refused') ? 502 : status
}

function sendError(response: ServerResponse, error: PolycastError): void {
  if (response.headersSent) {
    // Once the headers are sent, the only way to signal an error is to cut the connection. In HTTP/1.0 a normal close can mark the end of
    // the body, so the connection is reset.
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
