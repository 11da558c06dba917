/**
 * Asks the upstreams of a repository in their order, as its engine would (docs/specs/12-images.md §6).
 *
 * The next upstream is asked if one is down, busy or lacks the thing. A request for a tag ends at an upstream that refuses this agent or
 * whose certificate is unknown here: the engine may get in there, and the next upstream may have another image under that tag.
 */
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { BlobPlace, BlobSource } from '../../../deliveries/contents/blobs/blob-supply.ts'
import { isTlsOrProxyFault } from '../../../transfer/sources/network-failure.ts'
import { formatImage, isDigest, type Repository } from '../reference.ts'
import type { Route, Upstream } from '../settings/registry-route.ts'
import type { Routes } from '../settings/route-choice.ts'
import type { Credential } from './credential.ts'
import {
  RegistryClient,
  withoutChallenge,
  type RegistryAnswer,
  type RegistryClientOptions,
  type RegistryQuestion,
} from './registry-client.ts'
import type { SeedRelay } from './seed-relay.ts'
import { remember } from '../../../../core/lib/remember.ts'

export interface RegistriesOptions extends Omit<RegistryClientOptions, 'endpoint'> {
  readonly routes: Routes
  readonly relay: SeedRelay
}

/** Endpoints with connections and tokens. The least recently used one is closed first. */
const MAX_CLIENTS = 1024

export class Registries {
  readonly #options: RegistriesOptions
  readonly #clients: Map<string, RegistryClient> = new Map()

  constructor(options: RegistriesOptions) {
    this.#options = options
  }

  /** Ends all connections. */
  close(): void {
    for (const client of this.#clients.values()) client.close()
  }

  /** Whether all upstreams are known to be down, so that requests fail at once. */
  isDown(repository: Repository): boolean {
    return this.#options.routes.of(repository).upstreams.every((upstream) => this.#clientOf(upstream).isDown())
  }

  /** The longest time for which the very first connection to an upstream has been tried in vain, ms. */
  unconnectedMs(repository: Repository): number {
    return Math.max(...this.#options.routes.of(repository).upstreams.map((upstream) => this.#clientOf(upstream).unconnectedMs()))
  }

  /** Errors: registry-failed if there is no answer, source-refused, and those of `Routes`. */
  async ask(question: RegistryQuestion, credential: Credential): Promise<RegistryAnswer> {
    const { routes, relay } = this.#options
    const route = routes.of(question.repository)
    return relay.isNeeded(route) ? relay.ask(question, route) : this.#askInOrder(route, question, credential)
  }

  /** The place of a blob. If it takes a request to find, that is left until the blob is really read. Errors: as `ask`. */
  async blobSource(repository: Repository, digest: string, credential: Credential): Promise<BlobSource> {
    const { routes, relay } = this.#options
    const route = routes.of(repository)
    if (relay.isNeeded(route)) throw fail('registry-failed', { host: repository.host, reason: 'only seeds may reach it' })
    const [first, ...others] = capableOf(route, repository, 'pull')
    const client = this.#clientOf(first)
    if (others.length === 0 && !client.isRedirected(first.repository))
      return client.blobSource(first.repository, digest, (first.takesCredentials ? credential : undefined) ?? first.login)
    const url = `${first.endpoint.root}/${first.repository.name}/blobs/${digest}`
    return { url, headers: {}, locate: () => this.#locate(route, { repository, digest, url }, credential) }
  }

  async #locate(route: Route, blob: { repository: Repository; digest: string; url: string }, credential: Credential): Promise<BlobPlace> {
    const { repository, digest, url } = blob
    const question = { method: 'GET', repository, path: `blobs/${digest}`, headers: { range: 'bytes=0-0' }, maxBytes: 0 } as const
    const { status, sent } = await this.#askInOrder(route, question, credential).catch((error: unknown) => {
      throw isPolycastError(error, 'registry-failed')
        ? fail('source-failed', { url, reason: String(error.params['reason']) }, error)
        : error
    })
    if (isFound(status)) return sent!
    if (isRefused(status) || status === 404) throw fail(status === 404 ? 'source-not-found' : 'source-forbidden', { url, status })
    throw fail('source-failed', { url, reason: `it answered with HTTP ${status}` })
  }

  /** Without a success it reports the first challenge, or else the first failure that is not a 404. */
  async #askInOrder(route: Route, question: RegistryQuestion, given: Credential): Promise<RegistryAnswer> {
    const { repository, path } = question
    const isTag = path.startsWith('tags/') || (path.startsWith('manifests/') && !isDigest(path.slice('manifests/'.length)))
    const upstreams = capableOf(route, repository, isTag ? 'resolve' : 'pull')
    const isShared = upstreams.filter(({ takesCredentials }) => takesCredentials).length > 1
    // A client's token is for the upstream whose challenge it got, which is the first that refuses an anonymous request.
    const isToken = isShared && typeof given === 'string' && !/^basic /i.test(given)
    let credential = given
    const failures: (RegistryAnswer | Error)[] = []
    let answered: Upstream | undefined
    for (const [at, upstream] of upstreams.entries()) {
      if (isFallback(answered, upstream)) continue
      const ask = (shown: Credential): Promise<RegistryAnswer | Error> =>
        this.#clientOf(upstream)
          .ask({ ...question, repository: upstream.repository }, shown ?? upstream.login)
          .catch((error: Error) => error)
      const { takesCredentials } = upstream
      let outcome = await ask(takesCredentials && !isToken ? credential : undefined)
      if (outcome instanceof Error && isFallback(upstream, upstreams[at + 1])) continue
      answered = upstream
      if (takesCredentials && isToken && credential !== undefined && statusOf(outcome) !== 404) {
        if (isRefused(statusOf(outcome))) outcome = await ask(credential)
        credential = undefined
      }
      if (!(outcome instanceof Error) && isFound(outcome.status)) return outcome
      // A client would answer the challenge with its secret.
      if (!(outcome instanceof Error) && !takesCredentials) outcome = withoutChallenge(outcome)
      const isOutage = outcome instanceof Error && isPolycastError(outcome, 'registry-failed') && !isTlsOrProxyFault(outcome)
      if (isTag && (outcome instanceof Error ? !isOutage : isRefused(outcome.status))) return settle(outcome)
      failures.push(outcome)
    }
    const challenge = failures.find((one) => !(one instanceof Error) && one.status === 401 && 'www-authenticate' in one.headers)
    return settle(challenge ?? failures.find((one) => statusOf(one) !== 404) ?? failures[0]!)
  }

  #clientOf({ endpoint }: Upstream): RegistryClient {
    const key = JSON.stringify(endpoint)
    const client =
      this.#clients.get(key) ?? new RegistryClient({ ...this.#options, tls: endpoint.tls, memberSources: endpoint.memberSources, endpoint })
    remember(this.#clients, key, client, MAX_CLIENTS, (unused) => unused.close())
    return client
  }
}

function capableOf({ upstreams }: Route, repository: Repository, capability: 'pull' | 'resolve'): [Upstream, ...Upstream[]] {
  const [first, ...others] = upstreams.filter(({ capabilities }) => capabilities.includes(capability))
  if (first !== undefined) return [first, ...others]
  throw fail('image-not-found', { name: formatImage(repository), where: `here: none of its upstreams has the capability ${capability}` })
}

/** Whether the second upstream is the first one by plain HTTP. Engines ask an insecure registry that way if it speaks no TLS. */
function isFallback(first: Upstream | undefined, second: Upstream | undefined): boolean {
  if (first === undefined || second === undefined || !first.endpoint.root.startsWith('https:')) return false
  return first.endpoint.root.replace('https:', 'http:') === second.endpoint.root && first.repository.name === second.repository.name
}

function settle(outcome: RegistryAnswer | Error): RegistryAnswer {
  if (outcome instanceof Error) throw outcome
  return outcome
}

function statusOf(outcome: RegistryAnswer | Error): number {
  return outcome instanceof Error ? 0 : outcome.status
}

/** An empty blob has no first byte, and gives 416. */
function isFound(status: number): boolean {
  return status < 300 || status === 416
}

function isRefused(status: number): boolean {
  return status === 401 || status === 403
}
