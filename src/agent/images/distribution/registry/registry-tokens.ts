/**
 * Authenticates this agent at a registry when no client supplies a header. It uses a bearer token, or user and password directly. The token
 * comes from the server that the registry's challenge names: anonymously for public images, with a login for private ones.
 *
 * Tokens are cached in memory until they expire. The password goes to the server of the challenge, as with every client.
 */
import { IDENTITY_TOKEN_USER, REGISTRY_TOKEN_USER } from '../../../../core/lib/mirror/token-users.ts'
import { asRecord } from '../../../../core/lib/unknown-values.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { parseChallenges, type Challenge } from './challenge.ts'
import { credentialKey, type Login } from './credential.ts'
import { formatImage, type Repository } from '../reference.ts'

/** Asks a token server, by POST if there is a form. Returns the JSON of its answer, or undefined if it refuses. */
export type FetchToken = (url: URL, authorization: string | undefined, form?: URLSearchParams) => Promise<unknown>

interface Token {
  readonly challenge: Challenge
  readonly authorization: string
  readonly until: number
}

/** A token must be valid in a header. */
const HEADER_TEXT = /^[\x21-\x7e]+$/
const MAX_TOKENS = 2048
/** The lifetime of a token whose server names none, by the token specification, ms. */
const DEFAULT_LIFE_MS = 60_000
/** A token is renewed when this share of its lifetime is left, because a request with it may take a while to begin. */
const RESERVE = 1 / 4

export class RegistryTokens {
  readonly #fetch: FetchToken
  readonly #clock: Clock
  readonly #tokens: Map<string, Token> = new Map()
  readonly #running: Map<string, Promise<string | undefined>> = new Map()

  constructor(fetch: FetchToken, clock: Clock) {
    this.#fetch = fetch
    this.#clock = clock
  }

  /** The header that the repository last accepted for this login; undefined if it asked for none. */
  async header(repository: Repository, login?: Login): Promise<string | undefined> {
    const token = this.#tokens.get(credentialKey(formatImage(repository), login))
    if (token === undefined || token.until > this.#clock.now()) return token?.authorization
    return this.#renew(token.challenge, repository, login)
  }

  /** The header that answers a challenge; undefined if this login cannot answer it. */
  async answer(header: string | undefined, repository: Repository, login?: Login): Promise<string | undefined> {
    const challenges = parseChallenges(header)
    const challenge =
      challenges.find(({ scheme }) => scheme === 'bearer') ??
      (login === undefined ? undefined : challenges.find(({ scheme }) => scheme === 'basic'))
    return challenge === undefined ? undefined : this.#renew(challenge, repository, login)
  }

  /** Concurrent callers that need the same token share one request. */
  #renew(challenge: Challenge, repository: Repository, login: Login | undefined): Promise<string | undefined> {
    const key = credentialKey(formatImage(repository), login)
    const running = this.#running.get(key) ?? this.#get(key, challenge, repository, login).finally(() => this.#running.delete(key))
    this.#running.set(key, running)
    return running
  }

  async #get(key: string, challenge: Challenge, repository: Repository, login: Login | undefined): Promise<string | undefined> {
    this.#tokens.delete(key)
    const ready = login === undefined ? undefined : readyHeader(challenge, login)
    if (ready !== undefined) {
      remember(this.#tokens, key, { challenge, authorization: ready, until: Infinity }, MAX_TOKENS)
      return ready
    }
    const given = await this.#ask(challenge, repository, login)
    if (given === undefined) return undefined
    const authorization = `Bearer ${given.token}`
    remember(this.#tokens, key, { challenge, authorization, until: this.#clock.now() + given.lifeMs * (1 - RESERVE) }, MAX_TOKENS)
    return authorization
  }

  /** An identity token is exchanged by OAuth's refresh grant. A server without that grant may take it as a password. */
  async #ask({ parameters }: Challenge, repository: Repository, login: Login | undefined): Promise<ReturnType<typeof tokenOf>> {
    const realm = URL.parse(parameters['realm'] ?? '')
    if (realm === null || (realm.protocol !== 'http:' && realm.protocol !== 'https:')) return undefined
    const { service, scope = `repository:${repository.name}:pull` } = parameters
    if (login?.user === IDENTITY_TOKEN_USER) {
      const grant = { grant_type: 'refresh_token', refresh_token: login.password, client_id: 'polycast', scope }
      const given = tokenOf(await this.#fetch(realm, undefined, new URLSearchParams(service === undefined ? grant : { ...grant, service })))
      if (given !== undefined) return given
    }
    const url = new URL(realm)
    if (service !== undefined) url.searchParams.set('service', service)
    if (login !== undefined && login.user !== IDENTITY_TOKEN_USER) url.searchParams.set('account', login.user)
    url.searchParams.delete('scope')
    for (const one of scope.split(' ')) url.searchParams.append('scope', one)
    return tokenOf(await this.#fetch(url, login && basicHeader(login)))
  }
}

/** The header with which a login answers a challenge by itself; undefined if it takes a token server. */
function readyHeader({ scheme }: Challenge, login: Login): string | undefined {
  if (login.user === REGISTRY_TOKEN_USER && HEADER_TEXT.test(login.password)) return `Bearer ${login.password}`
  return scheme === 'basic' ? basicHeader(login) : undefined
}

function basicHeader({ user, password }: Login): string {
  return `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`
}

function tokenOf(answer: unknown): { token: string; lifeMs: number } | undefined {
  const { token, access_token: accessToken, expires_in: lifeSeconds } = asRecord(answer)
  const text = typeof token === 'string' && token !== '' ? token : accessToken
  if (typeof text !== 'string' || !HEADER_TEXT.test(text)) return undefined
  return { token: text, lifeMs: typeof lifeSeconds === 'number' && lifeSeconds > 0 ? lifeSeconds * 1000 : DEFAULT_LIFE_MS }
}
