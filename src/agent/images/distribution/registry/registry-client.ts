/**
 * Sends requests to one registry or mirror. Proxies, certificate authorities, the address filter and redirects work as for all sources
 * (src/agent/transfer/sources). This module does not interpret the answers.
 *
 * A credential goes only to the registry's own host, or to a registry to which it redirects the requests for manifests.
 * Each answer is limited in length and time, whatever the registry does.
 */
import { randomBytes } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { fail, isPolycastError, type PolycastError } from '../../../../system/errors.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { onAbort } from '../../../../system/waiting.ts'
import { Connections, type ConnectionOptions } from '../../../transfer/sources/connections.ts'
import { get, post, type HttpAnswer } from '../../../transfer/sources/http-request.ts'
import { TransientError } from '../../../transfer/sources/network-failure.ts'
import { Outages } from '../../../transfer/sources/outages.ts'
import type { BlobPlace } from '../../../deliveries/contents/blobs/blob-supply.ts'
import type { Repository } from '../reference.ts'
import type { Endpoint } from '../settings/registry-route.ts'
import { RegistryTokens } from './registry-tokens.ts'
import type { Credential } from './credential.ts'

/** A request to a registry. */
export interface RegistryQuestion {
  readonly method: 'GET' | 'HEAD'
  readonly repository: Repository
  /** Below the repository: `manifests/latest`. */
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  /** The limit of the answer's body; a longer one is an error. With 0 the body is not read. */
  readonly maxBytes?: number
}

/** A registry's answer, of any status. */
export interface RegistryAnswer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  /** The request that got this answer, if this node has sent it. */
  readonly sent?: BlobPlace
}

interface OwnAnswer extends RegistryAnswer {
  /** The URL that has answered, after all redirects. */
  readonly url: URL
}

export interface RegistryClientOptions extends ConnectionOptions {
  readonly maxRedirects: number
  readonly idleTimeoutMs: number
  readonly headTimeoutMs: number
  readonly endpoint: Endpoint
  readonly clock: Clock
  /** Called with the status of each answer, or with `none` if there was no answer. */
  readonly onAnswer: (code: string) => void
}

/** The longest manifest that registries have to take, and more than any real one. */
export const MAX_MANIFEST_BYTES: number = 4 * 1024 * 1024
/** A whole answer may take this much longer than its head, ms. That ends a server that only sends a byte now and then. */
const BODY_LIMIT_MS = 60_000
/** A request that fails within this time is retried once, ms: the other end may have closed a kept connection. */
const QUICK_MS = 1000
const MAX_REDIRECTED = 1024

/** Marks requests of this agent, so that it notices when it is sent to itself. */
export const OWN_MARK: string = `polycast-${randomBytes(8).toString('hex')}`

export class RegistryClient {
  readonly #options: RegistryClientOptions
  readonly #connections: Connections
  readonly #tokens: RegistryTokens
  readonly #outages: Outages
  readonly #root: URL
  /** The repositories that redirect to a host with a challenge, each with the origin to which its manifests lead, if they do. */
  readonly #redirected: Map<string, string | undefined> = new Map()

  constructor(options: RegistryClientOptions) {
    this.#options = options
    this.#root = new URL(options.endpoint.root)
    this.#connections = new Connections(options)
    this.#outages = new Outages(options.clock, '/v2/')
    this.#tokens = new RegistryTokens((...request) => this.#fetchToken(...request), options.clock)
  }

  /** Ends all connections. */
  close(): void {
    this.#connections.close()
    this.#outages.close()
  }

  /** Whether the registry is known to be down, so that requests to it fail at once. */
  isDown(): boolean {
    return this.#outages.failureOf(this.#root) !== undefined
  }

  /** How long this agent has been trying in vain to make its very first connection to the registry, ms; 0 if it is not. */
  unconnectedMs(): number {
    return this.#outages.unconnectedMs(this.#root)
  }

  /** Whether a repository's blobs may need a token of another host, so that `blobSource` is not enough. */
  isRedirected({ name }: Repository): boolean {
    return this.#redirected.has(name)
  }

  /** Errors: registry-failed if there is no answer, source-refused. */
  async ask(question: RegistryQuestion, credential: Credential): Promise<RegistryAnswer> {
    const { repository, path } = question
    const home = this.#redirected.get(repository.name)
    // If the repository redirects to another registry, a client's token is meant for that one, and is not sent here.
    const shown = home !== undefined && typeof credential === 'string' ? undefined : credential
    const answer = await this.#askAt(this.#urlOf(repository, path), question, shown)
    const { origin, host } = answer.url
    if (answer.status !== 401 || origin === this.#root.origin) return answer
    const isHome = path.startsWith('manifests/') || origin === home
    remember(this.#redirected, repository.name, isHome ? origin : home, MAX_REDIRECTED)
    const moved = { ...question, repository: { host, name: repository.name } }
    // A host to which only blob requests are redirected is a storage server and not a registry, so it gets no credential.
    return isHome ? this.#askAt(answer.url, moved, credential) : withoutChallenge(await this.#askAt(answer.url, moved, undefined))
  }

  /** Answers a challenge only if it comes from the origin of `url`. */
  async #askAt(url: URL, question: RegistryQuestion, credential: Credential): Promise<OwnAnswer> {
    const { repository } = question
    const send = (authorization: string | undefined): Promise<OwnAnswer> =>
      this.#request({ ...question, url, authorization, host: repository.host })
    if (typeof credential === 'string') return send(credential)
    const first = await send(await this.#tokens.header(repository, credential))
    if (first.status !== 401 || first.url.origin !== url.origin) return first
    const authorization = await this.#tokens.answer(first.headers['www-authenticate'], repository, credential)
    const second = authorization === undefined ? first : await send(authorization)
    if (second.url.origin !== url.origin) return second
    // The first answer has the more useful challenge. Clients show their secret only after a 401, not after an anonymous token's 403.
    return second.status === 401 || (second.status === 403 && credential === undefined) ? first : second
  }

  /** The URL of a blob, with headers that are only for the registry. Errors: as `ask`. */
  async blobSource(repository: Repository, digest: string, credential: Credential): Promise<BlobPlace> {
    const failure = this.#outages.failureOf(this.#root)
    if (failure !== undefined) throw failureOf(failure, repository.host)
    const authorization = typeof credential === 'string' ? credential : await this.#tokens.header(repository, credential)
    return this.#placeOf(this.#urlOf(repository, `blobs/${digest}`), authorization)
  }

  async #fetchToken(url: URL, authorization: string | undefined, form?: URLSearchParams): Promise<unknown> {
    const answer = await this.#request({ method: 'GET', url, authorization, form, host: url.host })
    if (answer.status === 429 || answer.status >= 500) {
      throw fail('registry-failed', { host: url.host, reason: `it gives no token (HTTP ${answer.status})` })
    }
    // Some gateways answer with an HTML page.
    return answer.status === 200 ? parseJson(answer.body.toString()) : undefined
  }

  async #request(request: SentRequest): Promise<OwnAnswer> {
    const begunAt = performance.now()
    try {
      return await this.#outages.watch(request.url, this.#options, (down) =>
        this.#once(request, down).catch((error: unknown) => {
          if (error instanceof TransientError && performance.now() - begunAt < QUICK_MS) return this.#once(request, down)
          throw error
        }),
      )
    } catch (error) {
      this.#options.onAnswer('none')
      throw failureOf(error, request.host)
    }
  }

  async #once(request: SentRequest, down: AbortSignal): Promise<OwnAnswer> {
    const { method, url, authorization, host, headers = {}, maxBytes = MAX_MANIFEST_BYTES } = request
    const { maxRedirects, idleTimeoutMs, headTimeoutMs } = this.#options
    const limitMs = headTimeoutMs + BODY_LIMIT_MS
    const late = new AbortController()
    const unlisten = onAbort(down, () => late.abort())
    const timer = setTimeout(
      () => late.abort(fail('registry-failed', { host, reason: `its answer was not whole after ${limitMs / 1000} s` })),
      limitMs,
    )
    const sent = this.#placeOf(url, authorization)
    const client = {
      url,
      privateHeaders: sent.headers,
      connections: this.#connections,
      maxRedirects,
      idleTimeoutMs,
      headTimeoutMs,
      signal: late.signal,
      close: () => undefined,
    }
    try {
      const answer = await (request.form === undefined ? get(client, headers, method) : post(client, request.form))
      const body = maxBytes === 0 ? Buffer.alloc(0) : await bodyOf(answer, maxBytes, host)
      if (maxBytes === 0) answer.discard()
      this.#options.onAnswer(String(answer.status))
      return { status: answer.status, headers: answer.headers, body, url: answer.url, sent }
    } finally {
      clearTimeout(timer)
      unlisten()
    }
  }

  #urlOf({ name }: Repository, path: string): URL {
    const { root, namespace } = this.#options.endpoint
    const url = new URL(`${root}/${name}/${path}`)
    if (namespace !== undefined) url.searchParams.set('ns', namespace)
    return url
  }

  /** The headers of the settings may be secret, so they do not go to a token server on another host. */
  #placeOf(url: URL, authorization: string | undefined): BlobPlace {
    const { headers, tls, memberSources } = this.#options.endpoint
    const own = url.origin === this.#root.origin ? headers : {}
    return {
      url: url.href,
      headers: { ...own, via: `1.1 ${OWN_MARK}`, ...(authorization !== undefined && { authorization }) },
      tls,
      memberSources,
    }
  }
}

/** Removes the challenge from an answer, so that no client responds to it with its secret. */
export function withoutChallenge(answer: RegistryAnswer): RegistryAnswer {
  const { 'www-authenticate': _, ...headers } = answer.headers
  return { ...answer, headers }
}

interface SentRequest extends Omit<RegistryQuestion, 'repository' | 'path'> {
  readonly url: URL
  readonly authorization: string | undefined
  /** If set, this form is sent by POST, whatever `method` says. */
  readonly form?: URLSearchParams
  /** Named in errors. */
  readonly host: string
}

async function bodyOf(answer: HttpAnswer, maxBytes: number, host: string): Promise<Buffer> {
  const pieces: Uint8Array[] = []
  let bytes = 0
  const overlong = (): PolycastError =>
    fail('registry-failed', { host, reason: `its answer is longer than ${maxBytes} bytes or than it announced` })
  for await (const piece of answer.body(overlong)) {
    bytes += piece.length
    if (bytes > maxBytes) throw overlong()
    pieces.push(piece)
  }
  return Buffer.concat(pieces)
}

/** A server without TLS sends an answer that OpenSSL takes for a wrong version, or hangs up. */
const NO_TLS = /wrong version number|packet length too long|EPROTO/i

function failureOf(error: unknown, host: string): PolycastError {
  if (isPolycastError(error) && error.code !== 'source-failed') return error
  const reason = isPolycastError(error) ? String(error.params['reason']) : error instanceof Error ? error.message : String(error)
  const hint = NO_TLS.test(reason) ? `; it seems to speak plain HTTP, which the option mirror-insecure ${host} allows` : ''
  return fail('registry-failed', { host, reason: `${reason}${hint}` }, error)
}
