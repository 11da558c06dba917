/**
 * Recognises a user and password while the registry cannot, for as long as `stale-tags` allows (docs/specs/12-images.md §4).
 *
 * A login that the registry has accepted is kept as an scrypt hash, salted with its repository and user. So it outlasts a restart, and an
 * order can tell its members of it. Tokens are not kept: a client gets a new one for each pull, and nothing ties that to the last one.
 */
import { scrypt } from 'node:crypto'
import { Queues } from '../../../../system/queues.ts'
import { remember } from '../../../../core/lib/remember.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import type { KnownLogin } from '../metadata/access-knowledge.ts'
import type { ImageBook } from '../metadata/image-book.ts'
import { parseChallenges } from '../registry/challenge.ts'
import { credentialKey, loginOf, type Credential, type Login } from '../registry/credential.ts'
import type { RegistryResponse } from '../registry/registry-response.ts'

/** A login as an order tells of it: its hash, and how long ago the registry accepted it. */
export interface ToldLogin {
  readonly hash: string
  readonly ageMs: number
}

interface Parts {
  readonly book: ImageBook
  readonly clock: Clock
  readonly staleMs: number
}

/** The record of a login is renewed after this time, ms. */
const AGAIN_MS = 60_000
const MAX_HASHES = 4096
const MAX_INVENTED = 1024
/** A longer challenge is not kept. */
const MAX_CHALLENGE_CHARACTERS = 1024
const HASH_BYTES = 32
/** Part of the protocol: all nodes must get the same hash. */
const COST = { N: 16_384, r: 8, p: 1 }

export class KnownLogins {
  readonly #parts: Parts
  /** By repository and credential. */
  readonly #hashes: Map<string, string> = new Map()
  /** The repositories for which a challenge was invented. */
  readonly #invented: Map<string, true> = new Map()
  /** One hash is computed at a time, so that wrong passwords cannot occupy all threads that serve files. */
  readonly #hashing = new Queues()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Notes a registry's answer to a credential. The other methods know a credential only after this one has seen it. */
  async judge(repository: string, credential: Credential, { status, challenge }: RegistryResponse): Promise<void> {
    const { book, clock, staleMs } = this.#parts
    const { access } = book.known
    if (staleMs === 0) return
    const isKept = status === 401 && credential === undefined && challenge !== undefined && challenge.length <= MAX_CHALLENGE_CHARACTERS
    if (isKept && access.challenge(repository) !== challenge) book.note({ t: 'challenge', repository, challenge })
    const login = loginOf(credential)
    if (login === undefined || (status !== 200 && this.#valid(repository).length === 0)) return
    const hash = await this.#hash(repository, login)
    const known = this.#valid(repository).filter((one) => one.hash === hash)
    if ((status === 401 || status === 403) && known.length > 0) book.note({ t: 'no-login', repository, hash })
    if (status === 200 && !known.some(({ at, digests }) => digests === undefined && clock.now() - at < AGAIN_MS))
      book.note({ t: 'login', repository, hash, at: clock.now() })
  }

  /** Whether a credential is a login that may have this manifest or blob while the registry is down. */
  opens(repository: string, credential: Credential, digest: string): boolean {
    const { book, clock, staleMs } = this.#parts
    const isPinned = book.known.pinOf(repository, digest) !== undefined
    return this.#matching(repository, credential).some(
      ({ at, digests }) => (isPinned || clock.now() - at < staleMs) && (digests?.includes(digest) ?? true),
    )
  }

  /** A login that the registry has accepted at this node, for the members of an order. */
  tell(repository: string, credential: Credential): ToldLogin | undefined {
    const own = this.#matching(repository, credential).find(({ digests }) => digests === undefined)
    return own && { hash: own.hash, ageMs: Math.max(0, this.#parts.clock.now() - own.at) }
  }

  /** Notes the login of an order, once the order has proved its access to these manifests and blobs by bringing them. */
  learn(repository: string, { hash, ageMs }: ToldLogin, digests: readonly string[]): void {
    const { book, clock, staleMs } = this.#parts
    if (ageMs < staleMs) book.note({ t: 'login', repository, hash, at: clock.now() - ageMs, digests: digests.toSorted() })
  }

  /**
   * The challenge that makes a client show its password; undefined if no login could be recognised. A registry with tokens has no such
   * challenge. With `mayInvent` the client gets one nevertheless, since the token server is usually down too.
   */
  challenge(repository: string, mayInvent: boolean): string | undefined {
    if (this.#valid(repository).length === 0) return undefined
    const last = this.#basicChallenge(repository)
    if (last !== undefined || !mayInvent) return last
    remember(this.#invented, repository, true, MAX_INVENTED)
    return 'Basic realm="polycast"'
  }

  /** The credential of a client's header. A password that answers an invented challenge becomes a login, to get tokens with. */
  credentialOf(repository: string, header: string | undefined): Credential {
    const isInvited = this.#invented.has(repository) && this.#basicChallenge(repository) === undefined
    return (isInvited ? loginOf(header) : undefined) ?? header
  }

  #basicChallenge(repository: string): string | undefined {
    const challenge = this.#parts.book.known.access.challenge(repository)
    const schemes = parseChallenges(challenge).map(({ scheme }) => scheme)
    return schemes.includes('basic') && !schemes.includes('bearer') ? challenge : undefined
  }

  #valid(repository: string): KnownLogin[] {
    const { book, clock, staleMs } = this.#parts
    const hasPin = book.known.pinOf(repository) !== undefined
    return book.known.access.logins(repository).filter(({ at }) => staleMs > 0 && (hasPin || clock.now() - at < staleMs))
  }

  #matching(repository: string, credential: Credential): KnownLogin[] {
    const login = loginOf(credential)
    const hash = login && this.#hashes.get(credentialKey(repository, login))
    return hash === undefined ? [] : this.#valid(repository).filter((one) => one.hash === hash)
  }

  async #hash(repository: string, login: Login): Promise<string> {
    const key = credentialKey(repository, login)
    const compute = async (): Promise<string> => {
      const hash = this.#hashes.get(key) ?? (await hashOf(repository, login))
      remember(this.#hashes, key, hash, MAX_HASHES)
      return hash
    }
    return this.#hashes.get(key) ?? this.#hashing.run('', compute)
  }
}

function hashOf(repository: string, { user, password }: Login): Promise<string> {
  const salt = JSON.stringify(['polycast login 1', repository, user])
  return new Promise((resolve, reject) => {
    scrypt(password, salt, HASH_BYTES, COST, (error, hash) => (error === null ? resolve(hash.toString('hex')) : reject(error)))
  })
}
