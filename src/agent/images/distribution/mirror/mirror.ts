/**
 * The pull side of the distribution specification, for the container engine of this machine: images, charts, models and signatures of any
 * registry.
 *
 * An answer may begin late, while its data is being found, but a body that has begun does not stall. Pushes are refused.
 */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { ENGINE_HEADER } from '../../../../core/lib/mirror/registry-settings.ts'
import { planAnswer, serveBlob } from '../../../deliveries/contents/blobs/serve-blob.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { within } from '../../../../system/waiting.ts'
import { checkCaller } from '../../../../system/serving/guard.ts'
import { openBlobStream, type BlobStream, type BlobStreamParts } from './blob-stream.ts'
import { sentAnswer, type SentAnswer, type SentImageParts } from './sent-images.ts'
import { FailureLog } from '../../../../system/serving/failure-log.ts'
import type { Refusal, Resolved } from '../resolving/image-access.ts'
import type { BlobOrigin, Target } from '../metadata/image-knowledge.ts'
import type { RegistryResponse } from '../registry/registry-response.ts'
import type { MirrorCallers } from './mirror-callers.ts'
import { toldError, toldRefusal, type MirrorError, type RequestKind } from './mirror-errors.ts'
import { readRequest, type MirrorRequest, type RequestTarget } from './mirror-request.ts'
import type { PullNotes } from '../metadata/pull-notes.ts'
import { isSchema1 } from '../oci-manifest.ts'
import { formatImage, imageAt, registryHost, type Repository } from '../reference.ts'
import { isOutage, isPassing } from '../registry/registry-queries.ts'
import { loginOf, type Credential } from '../registry/credential.ts'
import type { Registries } from '../registry/routed-registries.ts'
import { OWN_MARK } from '../registry/registry-client.ts'
import type { Routes } from '../settings/route-choice.ts'

/** The events that feed the metrics. */
export interface MirrorObserver {
  answered(kind: RequestKind, status: number): void
  gave(from: BlobOrigin, bytes: number): void
  /** A client got a blob or its ranges. The times from its request to the first and the last byte are in ms. */
  gaveBlob(firstMs: number, lastMs: number): void
  wasStale(): void
  refused(): void
}

export interface MirrorOptions extends BlobStreamParts, SentImageParts, Omit<RequestTarget, 'target' | 'hasHost'> {
  readonly registry: Registries
  readonly routes: Routes
  readonly callers: MirrorCallers
  readonly pulls: PullNotes
  readonly observer: MirrorObserver
  /** Only this machine reaches the mirror, so a request with another host name comes from a web page. */
  readonly isLoopback: boolean
}

/** One request with its response. */
interface Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** Set once the request is parsed. */
  readonly repository?: Repository
  readonly credential: Credential
  readonly isHead: boolean
  /** Aborts when the client has left. */
  readonly left: AbortSignal
}

type Asked<Kind extends MirrorRequest['kind']> = Extract<MirrorRequest, { kind: Kind }>

/** The size limit of a list. It is high because lists of tags grow long. */
const MAX_LIST_BYTES = 32 * 1024 * 1024
/** A client waits this long for the agent's first connection to a registry, ms. */
const FIRST_CONNECTION_MS = 2000
const INDEX_TYPE = 'application/vnd.oci.image.index.v1+json'
const PASSED_HEADERS = ['content-type', 'oci-filters-applied', 'warning', 'retry-after', 'www-authenticate']

export class Mirror {
  readonly #options: MirrorOptions
  readonly #failures: FailureLog

  constructor(options: MirrorOptions) {
    this.#options = options
    this.#failures = new FailureLog(options.clock, (registry, fields) =>
      options.log.warn({ logCode: 'mirror-request-failed', registry, ...fields }, 'a request for an image failed'),
    )
  }

  /** Answers a request, also when it fails. Never rejects. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const left = new AbortController()
    response.once('close', () => {
      if (!response.writableFinished) left.abort(fail('cancelled', { reason: 'the client has left' }))
    })
    const { authorization: credential } = request.headers
    let exchange: Exchange = { request, response, credential, isHead: request.method === 'HEAD', left: left.signal }
    let kind: RequestKind = 'other'
    try {
      response.setHeader('docker-distribution-api-version', 'registry/2.0')
      this.#check(request)
      const { defaultHost, ownHosts } = this.#options
      // The library of podman and CRI-O sends this header with every request, and docker never does.
      const hasHost = request.headers['docker-distribution-api-version'] !== undefined
      const target = request.url ?? '/'
      const asked = readRequest({ target, ownHosts, defaultHost, hasHost })
      // The specification asks a mirror to confirm that it has used `ns`.
      const namespace = URL.parse(target, 'http://mirror.invalid')?.searchParams.get('ns') ?? ''
      if ('repository' in asked && registryHost(namespace) === asked.repository.host) response.setHeader('oci-namespace', namespace)
      kind = asked.kind
      const isGuest = asked.kind === 'ping' || (await this.#options.callers.isGuest(request))
      const sent = sentAnswer(this.#options, asked, isGuest)
      const routed = sent === undefined ? this.#routed(asked, request, isGuest) : asked
      if (routed.kind !== 'ping' && sent === undefined) {
        const { repository } = routed
        exchange = { ...exchange, repository, credential: this.#options.access.loginsOf(repository).credentialOf(credential) }
      }
      await (sent === undefined ? this.#answer(routed, exchange) : this.#answerSent(sent, exchange))
    } catch (raw) {
      const error = asPolycastError(raw)
      if (!left.signal.aborted) {
        const { log } = this.#options
        const fields = { path: request.url, code: error.code, reason: error.message }
        const message = 'a request for an image failed'
        if (error.code === 'internal') log.error({ logCode: 'polycast-fault', ...fields }, message)
        else if (error.status >= 500) this.#failures.note(exchange.repository?.host, fields)
        else log.debug(fields, message)
      }
      sendError(exchange, toldError(error))
    }
    this.#options.observer.answered(kind, left.signal.aborted ? 499 : response.statusCode)
  }

  /** Refuses requests that no container engine would send. Errors: request-refused, mirror-unsupported, registry-failed. */
  #check(request: IncomingMessage): void {
    const { method = 'GET', headers, url = '' } = request
    const isProxied = /^https?:\/\//i.test(url)
    if (this.#options.isLoopback && !isProxied) checkCaller(request)
    else if (headers.origin !== undefined || headers['sec-fetch-site'] !== undefined)
      throw fail('request-refused', { reason: 'it comes from a web page' })
    if (headers.via?.includes(OWN_MARK) === true)
      throw fail('registry-failed', { host: headers.host ?? '', reason: 'it is this mirror itself' })
    if (method !== 'GET' && method !== 'HEAD')
      throw fail('mirror-unsupported', { reason: `it is read-only and does not accept ${method.slice(0, 16)}` })
  }

  /**
   * Gives the repository the upstreams of the engine that asks. A guest cannot choose the host: it would reach any address with the agent's
   * rights, and a registry of its own could claim the blobs of others.
   * Errors: registry-blocked, registry-settings-unusable, request-refused.
   */
  #routed(asked: MirrorRequest, { headers }: IncomingMessage, isGuest: boolean): MirrorRequest {
    if (asked.kind === 'ping') return asked
    const { routes, isOpen } = this.#options
    const { repository } = asked
    const own = routes.forRequest(repository, asked.naming, headers[ENGINE_HEADER]?.toString())
    const route = isGuest && !isOpen(repository.host) ? own.forGuest() : own
    if (route.isForGuest && !route.isNamed) {
      const fix = "Name the registry in the agent's registries-file, or this user with: sudo polycast image setup --user NAME"
      throw fail('request-refused', { reason: `the agent's settings name neither ${repository.host} nor the caller. ${fix}` })
    }
    return { ...asked, repository: { ...repository, route } }
  }

  #answer(asked: MirrorRequest, exchange: Exchange): Promise<void> | void {
    switch (asked.kind) {
      case 'ping':
        return send(exchange, { 'content-type': 'application/json' }, Buffer.from('{}'))
      case 'manifest':
        return this.#manifest(asked, exchange)
      case 'blob':
        return this.#blob(asked, exchange)
      case 'tags':
      case 'referrers':
        return this.#list(asked, exchange)
    }
  }

  #answerSent(sent: SentAnswer, exchange: Exchange): Promise<void> | void {
    const { isHead, left } = exchange
    if (sent.kind === 'blob') return this.#giveBlob(sent, () => sent.open(left), exchange)
    if (sent.kind === 'manifest') return send(exchange, manifestHeaders(sent.manifest), isHead ? undefined : sent.manifest.bytes)
    const noReferrers = Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType: INDEX_TYPE, manifests: [] }))
    send(exchange, { 'content-type': INDEX_TYPE }, isHead ? undefined : noReferrers)
  }

  async #manifest({ repository, reference }: Asked<'manifest'>, exchange: Exchange): Promise<void> {
    const { access, pulls } = this.#options
    const { credential, isHead } = exchange
    const target = await this.#unlessUnreachable(repository, reference, access.resolve(repository, reference, credential))
    if (target !== undefined) {
      const name = formatImage(imageAt(repository, reference))
      if ('refusal' in target) {
        // The registry was asked by HEAD, so its answer has no message.
        const missing =
          target.refusal.status === 404 ? { reason: target.refusal.reason ?? `there is no image ${name} at its registry` } : {}
        return this.#refuse({ ...target.refusal, ...missing }, 'manifest', exchange)
      }
      if (target.stale !== undefined) this.#warnOfStale(name, target.stale, exchange)
      // The digest of a schema 1 manifest is not the hash of its bytes. Clients that still support it go on at the registry.
      if (isSchema1(target.mediaType)) throw fail('image-not-found', { name, where: 'here: manifests of schema 1 are not mirrored' })
      if (isHead) {
        pulls.resolved(repository, reference, target.digest)
        return send(exchange, manifestHeaders(target))
      }
    }
    const manifest = await access.fetch(repository, target?.digest ?? reference, credential, target?.size)
    if ('refusal' in manifest) return this.#refuse(manifest.refusal, 'manifest', exchange)
    if (!isHead) pulls.gave(repository, reference, manifest.digest)
    send(exchange, manifestHeaders(manifest), isHead ? undefined : manifest.bytes)
  }

  async #blob({ repository, digest }: Asked<'blob'>, exchange: Exchange): Promise<void> {
    const { access } = this.#options
    const { credential, isHead, left } = exchange
    const permitted = await this.#unlessUnreachable(repository, digest, access.blob(repository, digest, credential))
    if ('refusal' in permitted) return this.#refuse(permitted.refusal, 'blob', exchange)
    const size = permitted.size ?? (isHead ? (await access.registryOnBlob(repository, digest, credential)).size : undefined)
    const request = { repository, digest, size, credential }
    return this.#giveBlob(request, () => openBlobStream({ ...this.#options, request }, left), exchange)
  }

  async #giveBlob(
    { digest, size }: { digest: string; size: number | undefined },
    open: () => Promise<BlobStream | Refusal>,
    exchange: Exchange,
  ): Promise<void> {
    const { pulls, observer, clock, log } = this.#options
    const { request, isHead, left } = exchange
    const headers = { 'docker-content-digest': digest, etag: `"${digest}"`, 'accept-ranges': 'bytes' }
    if (isHead) {
      const length = size === undefined ? {} : { 'content-length': size }
      return send(exchange, { ...headers, 'content-type': 'application/octet-stream', ...length })
    }
    const begunAt = performance.now()
    const given: Partial<Record<BlobOrigin, number>> = {}
    const onBytes = ({ from }: { readonly from: BlobOrigin }, bytes: number): void => {
      given[from] = (given[from] ?? 0) + bytes
      observer.gave(from, bytes)
    }
    const stream = await open()
    if ('refusal' in stream) return this.#refuse(stream.refusal, 'blob', exchange)
    const totalBytes = stream.first.totalBytes ?? size
    const plan = planAnswer(request.headers, headers, totalBytes)
    if (plan === undefined) {
      stream.first.release()
      const body = toldRefusal({ status: 416, reason: `the blob has ${totalBytes} bytes, and none in the range asked for` }, 'blob')
      return sendError(exchange, { ...body, headers: { 'content-range': `bytes */${totalBytes}` } })
    }
    const firstMs = await serveBlob(exchange.response, stream.first, { ...stream, plan, headers, onBytes, clock, log }, left)
    if (left.aborted) return
    const took = { firstMs: firstMs - begunAt, ms: performance.now() - begunAt }
    pulls.gaveBlob(digest, { ...took, from: given })
    observer.gaveBlob(took.firstMs, took.ms)
  }

  /** Passes a request for a list on to the registry, with the client's credential. Lists are not cached. */
  async #list({ repository, path, query }: Asked<'tags' | 'referrers'>, exchange: Exchange): Promise<void> {
    const { credential, isHead, request } = exchange
    const text = query.size === 0 ? path : `${path}?${query.toString()}`
    const question = { method: isHead ? 'HEAD' : 'GET', repository, path: text, maxBytes: MAX_LIST_BYTES } as const
    const answer = await this.#options.registry.ask(question, credential)
    const passed = Object.entries(answer.headers).filter(([name]) => PASSED_HEADERS.includes(name))
    const link = nextLink(answer.headers.link, request.url ?? '')
    exchange.response.statusCode = answer.status
    if (isPassing(answer)) {
      const reason = `the registry answered with HTTP ${answer.status}`
      this.#failures.note(repository.host, { path: request.url, code: 'registry-failed', reason })
    }
    if ((answer.status === 401 && credential !== undefined) || answer.status === 403) this.#options.observer.refused()
    send(exchange, { ...Object.fromEntries(passed), ...(link === undefined ? {} : { link }) }, isHead ? undefined : answer.body)
  }

  #refuse(response: RegistryResponse, kind: RequestKind, exchange: Exchange): void {
    // A 401 to a client without a credential is a challenge, not a refusal.
    if (response.status === 403 || (response.status === 401 && exchange.credential !== undefined)) this.#options.observer.refused()
    const { status, reason = `the registry answered with HTTP ${status}` } = response
    const path = exchange.request.url
    if (isPassing(response)) this.#failures.note(exchange.repository?.host, { path, code: 'registry-failed', reason })
    else if (status === 403) this.#failures.note(exchange.repository?.host, { path, code: 'image-forbidden', reason })
    else this.#options.log.debug({ path, status, reason }, 'a registry refused a request for an image')
    const told = toldRefusal(this.#challengeInOutage(response, exchange) ?? response, kind)
    // When the agent's own anonymous requests hit the registry's rate limit, the client gets a 502. An engine would retry a 429 for half a
    // minute, but after a 502 it uses its own login at once.
    const isAgentLimited = told.status === 429 && kind === 'manifest' && exchange.credential === undefined
    sendError(exchange, isAgentLimited ? { ...told, status: 502, headers: {} } : told)
  }

  /** Clients send a password only when they are challenged. While the registry is down, the mirror sends the challenge in its place. */
  #challengeInOutage(response: RegistryResponse, { repository, credential }: Exchange): RegistryResponse | undefined {
    const { access, isLoopback } = this.#options
    if (repository === undefined || !isOutage(response) || loginOf(credential) !== undefined) return undefined
    // A password that would have gone to a token server over TLS must not cross the network in plain text.
    const challenge = access.loginsOf(repository).challenge(isLoopback)
    if (challenge === undefined) return undefined
    return { status: 401, challenge, reason: 'the registry is down, and the mirror gives this image only for a login that it knows' }
  }

  /**
   * Waits for the registry's answer about a manifest or blob. If this agent has never reached that registry and cannot connect to it soon,
   * the request fails so that the client tries the registry itself, unless the cluster has an answer to fall back on. Errors:
   * registry-failed.
   */
  async #unlessUnreachable<T>(repository: Repository, reference: string, asking: Promise<T>): Promise<T> {
    const { registry, access, clock } = this.#options
    const settled = asking.then(
      () => true,
      () => true,
    )
    if (await within(clock, Math.max(0, FIRST_CONNECTION_MS - registry.unconnectedMs(repository)), settled)) return asking
    const isUnconnected = (): boolean => registry.unconnectedMs(repository) > 0
    if (!isUnconnected() || (await access.isRemembered(repository, reference)) || !isUnconnected()) return asking
    throw fail('registry-failed', { host: repository.host, reason: `it could not be connected to within ${FIRST_CONNECTION_MS / 1000} s` })
  }

  #warnOfStale(image: string, { ageMs, reason }: NonNullable<Resolved['stale']>, { response }: Exchange): void {
    const { log, observer } = this.#options
    const minutes = Math.round(ageMs / 60_000)
    log.warn({ logCode: 'tag-stale', image, reason, minutes }, 'a registry does not say what a tag stands for: its last answer is given')
    observer.wasStale()
    // The specification prescribes this form for warnings to users.
    response.setHeader('warning', `299 - "the registry does not answer: this is what ${image} stood for ${minutes} min ago"`)
  }
}

function manifestHeaders({ digest, mediaType, size }: Target): Record<string, string | number> {
  return { 'content-type': mediaType, 'content-length': size, 'docker-content-digest': digest, etag: `"${digest}"` }
}

function send({ response }: Exchange, headers: OutgoingHttpHeaders, body?: Buffer): void {
  response.writeHead(response.statusCode, { ...headers, ...(body === undefined ? {} : { 'content-length': body.length }) })
  response.end(body)
}

function sendError({ response, request, isHead }: Exchange, { status, headers, body }: MirrorError): void {
  // After the head was sent, the only way to signal an error is to cut the body short.
  if (response.headersSent) return void response.destroy()
  // The body of a push is not read, so the connection must be closed.
  const closing = request.method === 'GET' || isHead ? {} : { connection: 'close' }
  response.writeHead(status, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body), ...headers, ...closing })
  response.end(isHead ? undefined : body)
}

/** The link to the next page of a list: the path of the client's request with the query of the registry's link. */
function nextLink(header: string | string[] | undefined, target: string): string | undefined {
  const next = /<([^>]*)>\s*;\s*rel="?next"?/i.exec(String(header ?? ''))?.[1]
  const from = next === undefined ? null : URL.parse(next, 'http://registry.invalid')
  const to = URL.parse(target, 'http://mirror.invalid')
  if (from === null || to === null) return undefined
  const { searchParams } = from
  const registry = to.searchParams.get('ns')
  if (registry !== null) searchParams.set('ns', registry)
  return `<${to.pathname}?${searchParams.toString()}>; rel="next"`
}
