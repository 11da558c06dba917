/** Requests to an agent's HTTP API. It uses only node:http, because commands have to start fast. */
import { request as httpRequest } from 'node:http'
import type { ClientRequest, IncomingMessage, RequestOptions } from 'node:http'
import type { Readable } from 'node:stream'
import { text as readText } from 'node:stream/consumers'
import type { ErrorBody } from '../../system/errors.ts'
import type { ErrorReply } from '../../agent/api/http/schemas/schemas.ts'
import { Failure, failure } from './failure.ts'
import { guardOfGiven, guardOfRequest, type Guard } from './secret-guard.ts'
import { isOwnHost, tokenNearby } from './token.ts'
import type { AnswerOf, InputOf, LineOf, RouteName } from '../../agent/api/http/route-types.ts'

/** Where the local agent listens unless it is told otherwise. */
export const DEFAULT_API = 'http://127.0.0.1:7948'

/** A proxy's statuses below 500 that are worth another try. Traefik answers 404 while an agent's container is away. */
const PASSING_STATUSES = new Set([404, 408, 429])

/** A watched request ends if the agent leaves a question for its health unanswered for this long, ms. */
export const HEALTH_MS = 30_000

/** The options of a request to any route. */
interface Options {
  /** In place of a body in JSON. */
  readonly bytes?: Uint8Array | Readable
  /** Many similar requests follow, so the connection is kept alive. */
  readonly isFrequent?: boolean
  /** The connection counts as lost if the agent is frozen. The kernel keeps such a connection open for ever. */
  readonly isWatched?: boolean
  readonly headers?: Readonly<Record<string, string>>
  readonly signal?: AbortSignal
}

/** A request to a route. */
export type Request<Name extends RouteName> = InputOf<Name> & Options

/** The request is optional unless the route has a body, or parameters in its path. */
type RequestArgument<Name extends RouteName> = [Request<Name>] | (object extends InputOf<Name> ? [] : never)

interface AnyRequest extends Options {
  readonly path?: Readonly<Record<string, string>>
  readonly query?: object
  readonly body?: unknown
}

/** The connection ended while an answer was awaited: an agent was there, and has gone. */
export class ConnectionLost extends Failure {}

/** An agent's API. */
export class ApiClient {
  readonly url: string
  /** The token that the user gave. Only this one goes to other agents, never an agent's own token. */
  readonly #givenToken: string | undefined
  #token: string | undefined
  /** The file in which the token was found. */
  #tokenFile: string | undefined
  #end: AbortSignal | undefined
  /** A request has succeeded, so an answer that is no agent's comes from a proxy. */
  #hasAnswered = false

  private constructor(url: string, token: string | undefined) {
    this.url = url
    this.#givenToken = token
    this.#token = token
  }

  /** `url` may lack its scheme: `127.0.0.1:7948`. A token that is empty is none. Errors: usage. */
  static async at(url: string, token: string = ''): Promise<ApiClient> {
    const full = /^[a-z]+:\/\//i.test(url) ? url : `http://${url}`
    const parsed = URL.canParse(full) ? new URL(full) : undefined
    if (parsed === undefined || !/^https?:$/.test(parsed.protocol) || parsed.pathname !== '/') {
      throw await failure('usage', { reason: `--api ${url} is not an address such as ${DEFAULT_API}.` })
    }
    const shown = token.trim()
    if (/[^\x21-\x7e]/.test(shown)) throw await failure('usage', { reason: 'The token is not one line without spaces.' })
    if (shown !== '' && parsed.protocol === 'http:' && !isOwnHost(parsed.hostname))
      throw await failure('usage', {
        reason: `The token would go to another machine in plain text; use --api https://${parsed.hostname}:${parsed.port || new URL(DEFAULT_API).port}.`,
      })
    return new ApiClient(parsed.origin, shown === '' ? undefined : shown)
  }

  /** Whether the user gave a token, and did not leave it to the command to find that of this machine's agent. */
  get hasGivenToken(): boolean {
    return this.#givenToken !== undefined
  }

  /** Another agent's API. Errors: usage. */
  other(url: string): Promise<ApiClient> {
    return ApiClient.at(url, this.#givenToken)
  }

  /** Sets the signal that aborts later requests which have none of their own. */
  endWith(signal: AbortSignal): void {
    this.#end = signal
  }

  /** A request that is answered with one JSON document. Errors: api-unreachable, proxy-refused, and those that the agent answers. */
  async json<Name extends RouteName>(route: Name, ...[request]: RequestArgument<Name>): Promise<AnswerOf<Name>> {
    const response = await this.#open(route, request)
    const text = await readText(response).catch(async (error: unknown) => {
      throw await this.#lost(`it ended in the middle of its answer (${reasonOf(error)})`)
    })
    return JSON.parse(text) as AnswerOf<Name>
  }

  /**
   * A request that is answered with JSON lines. Errors: api-unreachable (also if the answer breaks off), and those that the agent answers.
   */
  async *lines<Name extends RouteName>(route: Name, request: Request<Name>): AsyncGenerator<LineOf<Name>> {
    const response = await this.#open(route, request)
    // A long line may come in thousands of pieces, so each piece is scanned only once.
    let begun: string[] = []
    response.setEncoding('utf8')
    try {
      for await (const piece of response as AsyncIterable<string>) {
        const [first = '', ...others] = piece.split('\n')
        begun.push(first)
        for (const next of others) {
          const line = begun.join('')
          begun = [next]
          yield JSON.parse(line) as LineOf<Name>
        }
      }
    } catch (error) {
      if (request.signal?.aborted === true) return
      throw await this.#lost(`it ended in the middle of its answer (${reasonOf(error)})`)
    }
  }

  /** A request that is answered with bytes. Errors: api-unreachable, and those that the agent answers. */
  async bytes<Name extends RouteName>(route: Name, ...[request]: RequestArgument<Name>): Promise<IncomingMessage> {
    return this.#open(route, request)
  }

  /**
   * Reads a content's bytes. Each piece is valid only until the next one is asked for. With `isEager`, no byte waits for more to come.
   * If the body breaks off, the error is the socket's.
   */
  async *pieces(id: string, { headers = {}, signal = this.#end }: Options, isEager = false): AsyncGenerator<Uint8Array, void> {
    const route = 'GET /v1/contents/{id}/data'
    const request = { path: { id }, headers, signal }
    const { DirectBody } = await import('./direct-body.ts')
    const direct = this.url.startsWith('http:')
      ? await DirectBody.open(new URL(targetOf(route, request), this.url), {
          headers: { ...this.#commonHeaders(), ...headers },
          isEager,
          guard: this.#guardOf(route, request),
          signal,
        })
      : undefined
    yield* direct?.pieces() ?? (await this.bytes(route, request))
  }

  #commonHeaders(): Record<string, string> {
    return {
      // Counted from the start of the process, so that commands started together count as orders given together.
      'polycast-age': String(Math.floor(performance.now())),
      ...(this.#token === undefined ? {} : { authorization: `Bearer ${this.#token}` }),
    }
  }

  async #open(route: RouteName, request: AnyRequest = {}): Promise<IncomingMessage> {
    // Another request may find the token while this one is under way.
    const hadToken = this.#token !== undefined
    const response = await this.#ask(route, request)
    if ((response.statusCode ?? 0) < 400) {
      this.#hasAnswered = true
      return response
    }
    const error = await this.#failureOf(response)
    // The agent of this machine says where its token file is. A user who can read that file needs nothing else.
    const found = hadToken ? undefined : await tokenNearby(this.url, error.body)
    if (found === undefined) throw error
    this.#token = found.token
    this.#tokenFile = found.file
    return this.#open(route, request)
  }

  /** Over TLS the agent proves itself. */
  #guardOf(route: RouteName, request: AnyRequest): Guard | undefined {
    if (this.url.startsWith('https:')) return undefined
    if (this.hasGivenToken) return guardOfGiven(this.url, this.url === DEFAULT_API)
    return guardOfRequest(this.url, { ...request, route }, this.#tokenFile)
  }

  async #ask(route: RouteName, given: AnyRequest): Promise<IncomingMessage> {
    const { body, bytes, isFrequent, isWatched, headers: further, signal = this.#end } = given
    const [method, url] = [route.split(' ')[0], this.url + targetOf(route, given)]
    const text = body === undefined ? undefined : JSON.stringify(body)
    const common = this.#commonHeaders()
    const headers =
      text === undefined ? common : { ...common, 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) }
    const guard = this.#guardOf(route, given)
    let isConnected = false
    const begin = this.url.startsWith('https:') ? await sealedRequest(this.#token) : httpRequest
    return await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { method, headers: { ...headers, ...further }, agent: isFrequent === true ? undefined : false, signal }
      const request = begin(url, options, resolve)
      request.on('error', reject)
      if (isWatched === true) this.#watch(request)
      if (!(bytes instanceof Uint8Array)) bytes?.on('error', (error) => request.destroy(error))
      const send = (): void => {
        if (bytes === undefined || bytes instanceof Uint8Array) return void request.end(bytes ?? text)
        // The agent may refuse a stream in the middle. It must not close the connection then, or its answer is lost.
        request.setHeader('connection', 'keep-alive').setNoDelay(true)
        request.flushHeaders()
        request.once('response', (response) => response.once('end', () => request.destroy()))
        bytes.pipe(request)
      }
      request.once('socket', (socket) => {
        const onConnect = (): void => {
          isConnected = true
          void guard?.(socket).then(send, (error: Error) => request.destroy(error))
        }
        if (request.reusedSocket || (guard !== undefined && !socket.connecting)) onConnect()
        else socket.once(this.url.startsWith('https:') ? 'secureConnect' : 'connect', onConnect)
      })
      if (guard === undefined) send()
    }).catch(async (error: unknown) => {
      if (error instanceof Failure && error.body.code === 'api-of-another-user') throw error
      if (isConnected && !codeOf(error).startsWith('HPE_')) throw await this.#lost(reasonOf(error))
      const { certificateFailure } = await import('./certificate-failure.ts')
      throw (
        (await certificateFailure(this.url, error)) ?? (await failure('api-unreachable', { url: this.url, reason: this.#explain(error) }))
      )
    })
  }

  #watch(request: ClientRequest): void {
    const over = new AbortController()
    let isAsking = false
    const timer = setInterval(() => {
      if (isAsking) return void request.destroy(new Error('it does not answer'))
      isAsking = true
      // Any answer or failure will do: the request itself notices an agent that has gone.
      void this.json('GET /healthz', { signal: over.signal })
        .catch(() => undefined)
        .then(() => (isAsking = false))
    }, HEALTH_MS)
    request.once('close', () => {
      clearInterval(timer)
      over.abort()
    })
  }

  /** The reason why no agent answers, with its usual cause. */
  #explain(error: unknown): string {
    const code = codeOf(error)
    if (code === 'EPROTO' && isOwnHost(new URL(this.url).hostname))
      return 'the server there does not speak TLS; an agent whose http-bind is a loopback address takes http://'
    if (code.startsWith('HPE_') || code === 'EPROTO' || code.startsWith('ERR_SSL_'))
      return `the server there is not an agent's API, whose port is ${new URL(DEFAULT_API).port} by default (${code})`
    const isClosed = code === 'ECONNREFUSED' && !isOwnHost(new URL(this.url).hostname)
    return `${reasonOf(error)}${isClosed ? '; an agent answers other machines only if its option http-bind allows that' : ''}`
  }

  async #lost(reason: string): Promise<ConnectionLost> {
    return new ConnectionLost((await failure('api-unreachable', { url: this.url, reason })).body)
  }

  async #failureOf(response: IncomingMessage): Promise<Failure> {
    const text = await readText(response).catch(() => '') // An answer that is cut off is no agent's.
    try {
      const { error } = JSON.parse(text) as ErrorReply
      if (typeof error.code === 'string') return new Failure(withOlderAgent(error, this.url))
    } catch {
      // Not an agent's answer, which is reported below.
    }
    const { url } = this
    const status = response.statusCode ?? 0
    if (status === 431) return failure('usage', { reason: 'A name, a key or a header of this command is too long (HTTP 431).' })
    if (status === 413) return failure('proxy-refused', { url, reason: "its body is over the proxy's limit (HTTP 413)" })
    if (this.#hasAnswered && status < 500 && !PASSING_STATUSES.has(status))
      return failure('proxy-refused', { url, reason: `HTTP ${status}` })
    return failure('api-unreachable', { url, reason: `the server there is not a Polycast agent (HTTP ${status})` })
  }
}

/** The path and query of a request, as they stand in its URL. */
export function targetOf(route: RouteName, { path = {}, query = {} }: AnyRequest): string {
  const pairs = Object.entries(query).flatMap(([name, value]) => [value ?? []].flat().map((one): [string, string] => [name, String(one)]))
  const pathname = route.replace(/^\w+ /, '').replace(/\{(\w+)\}/g, (_, name: string) => encodeURIComponent(path[name]!))
  return pairs.length === 0 ? pathname : `${pathname}?${new URLSearchParams(pairs).toString()}`
}

/** An agent refuses the fields of a request that only a later version knows. This gives that refusal words for the user of a command. */
function withOlderAgent(error: ErrorBody, url: string): ErrorBody {
  const fields = error.code === 'bad-request' ? /Unrecognized keys?: ("[^"]+"(?:, "[^"]+")*)/.exec(error.message)?.[1] : undefined
  if (fields === undefined) return error
  const message = `The agent at ${url} is an older version than this command, and does not know ${fields}.`
  return { ...error, message, advice: 'Upgrade that agent, ask a newer one with --api, or leave out what it does not know.' }
}

type BeginRequest = (url: string, options: RequestOptions, answer: (response: IncomingMessage) => void) => ClientRequest

/** Makes requests over TLS that trust the authority named in the token. Without a token, the machine's authorities are trusted. */
async function sealedRequest(token: string | undefined): Promise<BeginRequest> {
  const [{ request }, { authorityOf }] = await Promise.all([import('node:https'), import('../../agent/security/access/access-token.ts')])
  const ca = token === undefined ? undefined : authorityOf(token)
  // Without the token's authority, the agent's certificate would get the blame.
  if (token !== undefined && ca === undefined && !token.startsWith('pcl1.'))
    throw await failure('usage', {
      reason: token.startsWith('pc1.')
        ? 'This is a token for joining. Commands need one of: polycast token create --role read, deliver, live or admin.'
        : 'The token is cut off or altered. A whole one begins with pca1. and has about 1,000 characters.',
    })
  return (url, options, answer) => request(url, { ...options, ca }, answer)
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'the connection was reset',
  ENOTFOUND: 'there is no such host',
  EHOSTUNREACH: 'no route to the host',
  ABORT_ERR: 'interrupted',
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : ''
}

function reasonOf(error: unknown): string {
  return REASONS[codeOf(error)] ?? (error instanceof Error && error.message !== '' ? error.message : String(error))
}
