/**
 * Requests to etcd's v3 JSON gateway (https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/): endpoints, TLS and tokens.
 *
 * A request goes to the endpoint that has answered last, and to the next one after a failure. So it may be carried out twice: callers send
 * only requests that can be repeated.
 */
import { Agent as HttpAgent, request as httpRequest } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import { setTimeout as delay } from 'node:timers/promises'
import { z } from 'zod'
import { formatDuration } from '../../../core/lib/quantities.ts'
import { formatAddress } from '../../../system/network/addresses.ts'
import { onAbort } from '../../../system/waiting.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { explainFailure } from '../../../system/network/connection-failure.ts'
import type { Endpoint } from './etcd-address.ts'
import { readTlsFiles, readUser } from './etcd-files.ts'
import type { EtcdFiles } from './etcd-files.ts'

export interface GatewayOptions {
  readonly endpoints: readonly Endpoint[]
  readonly isTls: boolean
  readonly files: EtcdFiles
  readonly closing: AbortSignal
  /** How long one endpoint may take to answer. */
  readonly answerTimeoutMs?: number
  /** No attempt begins after this time, once each endpoint was tried. It outlasts an election. */
  readonly patienceMs?: number
}

const ANSWER_TIMEOUT_MS = 3_000
const PATIENCE_MS = 5_000
/** Between two rounds over all endpoints. */
const PAUSE_MS = 250
const MAX_ANSWER_BYTES = 64 * 1024 * 1024
const MAX_CONNECTIONS = 16
const MAX_REASON_CHARACTERS = 200

/**
 * The gRPC codes of a request that every member of etcd would refuse: invalid argument, not found, permission denied, resource exhausted,
 * failed precondition, out of range, unauthenticated.
 */
const REFUSALS: ReadonlySet<number> = new Set([3, 5, 7, 8, 9, 11, 16])
/** Versions of etcd use different codes for these errors, so they are recognised by their messages. */
const NEEDS_TOKEN = /invalid auth token|revision (of auth store|in header) is old|user name is empty/

const failure = z.object({ code: z.number(), message: z.string() })
const authenticated = z.object({ token: z.string().regex(/^[\x21-\x7e]+$/) })

/** An error that etcd has answered. */
class EtcdError extends Error {
  readonly isRefusal: boolean

  constructor(message: string, isRefusal: boolean) {
    super(message.slice(0, MAX_REASON_CHARACTERS).replace(/\p{Cc}/gu, ' '))
    this.isRefusal = isRefusal
  }
}

export class Gateway {
  readonly #options: GatewayOptions
  readonly #agent: HttpAgent
  #preferred = 0
  /** Resolves with undefined where etcd has no authentication. */
  #token: Promise<string | undefined> | undefined

  constructor(options: GatewayOptions) {
    this.#options = options
    this.#agent = new (options.isTls ? HttpsAgent : HttpAgent)({ keepAlive: true, maxSockets: MAX_CONNECTIONS })
    onAbort(options.closing, () => this.#agent.destroy())
  }

  /** Posts to a path below /v3. Errors: catalog-unreachable, catalog-refused, config-invalid, shutting-down. */
  async call<T>(path: string, body: object, result: z.ZodType<T>): Promise<T> {
    const { endpoints, closing, patienceMs = PATIENCE_MS } = this.#options
    const endsAt = performance.now() + patienceMs
    const first = this.#preferred
    const reasons = new Map<string, string>()
    // Two attempts at least: the first may have met a connection that etcd had closed.
    for (let attempt = 0; attempt < Math.max(2, endpoints.length) || performance.now() < endsAt; attempt++) {
      if (attempt > 0 && attempt % endpoints.length === 0) await delay(PAUSE_MS)
      if (closing.aborted) throw fail('shutting-down', {})
      const index = (first + attempt) % endpoints.length
      const endpoint = endpoints[index]!
      const address = formatAddress(endpoint.host, endpoint.port)
      try {
        const answer = await this.#postAsUser(endpoint, path, body, result)
        this.#preferred = index
        return answer
      } catch (error) {
        if (isPolycastError(error)) throw error
        if (error instanceof EtcdError && error.isRefusal) throw fail('catalog-refused', { address, reason: error.message })
        reasons.set(address, explainFailure(error).trim())
      }
    }
    throw fail('catalog-unreachable', { reason: [...reasons].map(([address, reason]) => `${address}: ${reason}`).join('; ') })
  }

  /** A token ends when it has expired, when etcd restarts, and when users or roles change. Then a new one is fetched, once. */
  async #postAsUser<T>(endpoint: Endpoint, path: string, body: object, result: z.ZodType<T>): Promise<T> {
    const { catalogUserFile = '' } = this.#options.files
    if (catalogUserFile === '') return this.#post(endpoint, path, body, result)
    for (let isRenewed = false; ; isRenewed = true) {
      const asked = (this.#token ??= this.#authenticate(endpoint, catalogUserFile))
      const forget = (): void => {
        if (this.#token === asked) this.#token = undefined
      }
      asked.catch(forget)
      try {
        return await this.#post(endpoint, path, body, result, await asked)
      } catch (error) {
        if (!(error instanceof EtcdError && NEEDS_TOKEN.test(error.message))) throw error
        forget()
        // A new token was refused: this member lags behind the others, or roles are being changed.
        if (isRenewed) throw new EtcdError(error.message, false)
      }
    }
  }

  async #authenticate(endpoint: Endpoint, userFile: string): Promise<string | undefined> {
    try {
      return (await this.#post(endpoint, 'auth/authenticate', await readUser(userFile), authenticated)).token
    } catch (error) {
      // Operators hand out the passwords first, and turn authentication on afterwards.
      if (error instanceof EtcdError && error.message.includes('authentication is not enabled')) return undefined
      throw error
    }
  }

  async #post<T>({ host, port }: Endpoint, path: string, body: object, result: z.ZodType<T>, token?: string): Promise<T> {
    const { isTls, files, answerTimeoutMs = ANSWER_TIMEOUT_MS } = this.#options
    const tls = isTls ? await readTlsFiles(files) : {}
    const headers = {
      'content-type': 'application/json',
      // A member that is cut off from the leader then refuses at once.
      'grpc-metadata-hasleader': 'true',
      ...(token !== undefined && { authorization: token }),
    }
    const signal = AbortSignal.timeout(answerTimeoutMs)
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        const options = { host, port, path: `/v3/${path}`, method: 'POST', headers, agent: this.#agent, signal, ...tls }
        const request = isTls ? httpsRequest(options, resolve) : httpRequest(options, resolve)
        request.on('error', reject).end(JSON.stringify(body))
      })
      return understand(response.statusCode ?? 0, await readText(response), result)
    } catch (error) {
      throw signal.aborted ? new Error(`no answer within ${formatDuration(answerTimeoutMs)}`) : inPlainWords(error)
    }
  }
}

async function readText(response: IncomingMessage): Promise<string> {
  const pieces: Buffer[] = []
  let bytes = 0
  for await (const piece of response as AsyncIterable<Buffer>) {
    bytes += piece.length
    if (bytes > MAX_ANSWER_BYTES) throw new Error(`its answer has more than ${MAX_ANSWER_BYTES} bytes`)
    pieces.push(piece)
  }
  return Buffer.concat(pieces).toString()
}

function understand<T>(status: number, text: string, result: z.ZodType<T>): T {
  let json: unknown
  try {
    json = JSON.parse(text)
  } catch {
    // Proxies and etcd's own HTTP server answer in plain text. The status tells the rest.
  }
  const answer = status === 200 ? result.safeParse(json) : undefined
  if (answer?.success === true) return answer.data
  if (status === 404 && json === undefined)
    throw new Error('it has no JSON gateway: that takes etcd 3.4 or newer, with enable-grpc-gateway')
  if (text.startsWith('CommonName of client'))
    throw new EtcdError('with authentication on, its gateway takes only client certificates without a common name (CN)', true)
  const { code, message } = failure.safeParse(json).data ?? {}
  if (code === undefined || message === undefined) throw new Error(`it does not answer as etcd does (HTTP ${status})`)
  throw new EtcdError(message, (REFUSALS.has(code) && !message.includes('too many requests')) || NEEDS_TOKEN.test(message))
}

/** OpenSSL's messages hold its source files and line numbers. */
function inPlainWords(error: unknown): unknown {
  const [, reason] =
    /:(?:SSL|x509 certificate|PEM|DECODER) routines:[^:]*:([^:\n]+)/.exec(error instanceof Error ? error.message : '') ?? []
  return reason === undefined ? error : new Error(`TLS failed (${reason})`)
}
