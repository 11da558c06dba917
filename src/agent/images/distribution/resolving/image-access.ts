/**
 * Resolves tags and checks access to repositories. The registry decides both, and is asked as rarely as possible.
 *
 * A client without a credential gets the public answer, for which one node asks on behalf of all (shared-queries.ts). A client's credential
 * is tried at the registry once for each repository, and a success is cached for some minutes. A client that may read a repository may have
 * the manifests and blobs that are known to be in it, wherever their bytes come from. For anything else the registry is asked.
 *
 * While a registry is silent, busy or broken, its last answers about tags and rights are used, for a limited time (known-logins.ts).
 *
 * In a secured cluster the claim of a registry or a member opens no private bytes: a client may run a registry, and a member may lie. A
 * private manifest is given only in a repository that has shown its bytes, and only to clients that this registry has accepted at this
 * node. For blobs see blob-orders.ts.
 */
import { remember } from '../../../../core/lib/remember.ts'
import type { ImageBook } from '../metadata/image-book.ts'
import type { EncodedManifest, KnownManifest, KnownReference, Target } from '../metadata/image-knowledge.ts'
import { MAX_SHARED_CHARACTERS, type RegistryResponse } from '../registry/registry-response.ts'
import type { Route } from '../settings/registry-route.ts'
import { askerOf } from './member-questions.ts'
import type { OwnCredentials, OwnCredentialsParts } from './own-credentials.ts'
import { MANIFEST, SharedQueries } from './shared-queries.ts'
import { hasDigest } from '../oci-manifest.ts'
import { isDigest, type ImageName, type Repository } from '../reference.ts'
import { credentialKey, type Credential } from '../registry/credential.ts'
import { isRateLimit, refusalError } from '../registry/refusal-error.ts'
import { isOutage, isPassing } from '../registry/registry-queries.ts'
import { KnownLogins, type ToldLogin } from './known-logins.ts'
import { FRESH_MS, Rights } from './repository-rights.ts'

/** A registry's refusal. */
export interface Refusal {
  readonly refusal: RegistryResponse
}

/** The manifest that a reference resolves to. */
export interface Resolved extends Target {
  /** Set if the registry did not answer: the age of its last answer in ms, and the reason. */
  readonly stale?: { readonly ageMs: number; readonly reason: string }
}

/** A client's access to a repository. */
export interface Right {
  /** The credential with which manifests and blobs are read for this client. */
  readonly shown: Credential
  /** Whether everything that is read with `shown` is public. */
  readonly isPublic: boolean
  /** Whether the client may have the data that this node got from the repository earlier. */
  readonly isLetIn: boolean
}

/** The methods of `KnownLogins` for one repository. */
export interface RepositoryLogins {
  tell(credential: Credential): ToldLogin | undefined
  learn(login: ToldLogin, digests: readonly string[]): void
  challenge(mayInvent: boolean): string | undefined
  credentialOf(header: string | undefined): Credential
}

export interface ImageAccessOptions extends OwnCredentialsParts {
  readonly book: ImageBook
  readonly own: OwnCredentials
  /** How long the last answers of a silent registry stay valid, ms. */
  readonly staleMs: number
}

/** After a repository has failed, it is not asked about manifests and blobs that are known for this long, ms. */
const SPARE_MS = 30_000
const MAX_FAILED = 1024
/** The record that a repository is public is renewed after this time, ms. */
const PUBLIC_AGAIN_MS = 60_000
/** The size of the cache of blobs whose access was checked one by one. */
const MAX_PROVEN_BLOBS = 4096

/** Longer manifests are fetched by each node for itself. */
const MAX_SHARED_BYTES = (MAX_SHARED_CHARACTERS / 4) * 3

const HEAD = 'head '

export class ImageAccess {
  readonly shared: SharedQueries
  readonly #logins: KnownLogins
  readonly #options: ImageAccessOptions
  readonly #rights: Rights
  /** Running requests with a credential. They are shared, because a client often asks for many blobs at once. */
  readonly #asking: Map<string, Promise<RegistryResponse>> = new Map()
  /** The sizes of blobs that a registry gave although no known manifest lists them, by repository, blob and credential. */
  readonly #provenBlobs: Map<string, number | undefined> = new Map()
  /** When the registry was last silent, busy or broken, by repository. */
  readonly #failedAt: Map<string, number> = new Map()

  constructor(options: ImageAccessOptions) {
    this.#options = options
    this.shared = new SharedQueries(options, {
      recall: (key) => this.#recall(key),
      remember: (key, given) => this.#remember(key, given),
      askerOf: (key) => askerOf(options, key),
    })
    this.#rights = new Rights(options.clock)
    this.#logins = new KnownLogins(options)
    for (const [repository, at] of options.book.known.publicRepositories)
      this.#rights.prove(repository, undefined, options.clock.now() - at)
  }

  /** A client's access to a manifest or blob. */
  rightOf(repository: Repository, credential: Credential, digest: string): Right {
    const { isSecured, isOpen, own } = this.#options
    if (!isSecured || isOpen(repository.host)) return { shown: credential, isPublic: true, isLetIn: true }
    const name = this.#scopeOf(repository)
    const isProven = (maxAgeMs?: number): boolean => credential !== undefined && this.#rights.isProven(name, credential, maxAgeMs)
    if (isProven()) return { shown: credential, isPublic: false, isLetIn: true }
    const staleMs = this.#staleMsOf(name, digest)
    // Only a member may have claimed that the repository is public. Reading it without a credential puts that to the test.
    const isSaidPublic = this.#rights.may(name, undefined) || this.#rights.may(name, undefined, staleMs)
    const isOwn = own.isPrivate(repository)
    if (credential === undefined || isSaidPublic) return { shown: undefined, isPublic: !isOwn, isLetIn: isOwn && isSaidPublic }
    return { shown: credential, isPublic: false, isLetIn: isProven(staleMs) || this.#logins.opens(name, credential, digest) }
  }

  /** The logins of a repository that this node recognises while its registry is down. See `KnownLogins`. */
  loginsOf(repository: Repository): RepositoryLogins {
    const name = this.#scopeOf(repository)
    return {
      tell: (credential) => this.#logins.tell(name, credential),
      learn: (login, digests) => this.#logins.learn(name, login, digests),
      challenge: (mayInvent) => this.#logins.challenge(name, mayInvent),
      credentialOf: (header) => this.#logins.credentialOf(name, header),
    }
  }

  /** Resolves a tag for a client with this credential. For a digest it only checks the access, and gives undefined if that is allowed. */
  async resolve(repository: Repository, reference: string, credential: Credential): Promise<Resolved | Refusal | undefined> {
    await this.#options.own.examine(repository, { kind: 'manifest', reference })
    if (isDigest(reference)) return this.#checkManifest(repository, reference, credential)
    const response = await this.#head(repository, reference, credential)
    const target = targetOf(response)
    if (target !== undefined) return target
    const last = isOutage(response) ? await this.#lastOf(repository, reference, credential, response) : undefined
    // A limit on anonymous requests is no outage: after a refusal the engine asks the registry with its own login, and gets the newest
    // image. Only a pin says that the last one is good enough.
    const isLimited = credential === undefined && isRateLimit(response)
    const isTaken =
      last !== undefined && (!isLimited || this.#options.book.known.pinOf(this.#scopeOf(repository), last.digest) !== undefined)
    return isTaken ? last : { refusal: response }
  }

  /** Whether this node or the cluster has an answer about a tag, manifest or blob, which could stand in while the registry is down. */
  async isRemembered(repository: Repository, reference: string): Promise<boolean> {
    const { known } = this.#options.book
    const name = this.#scopeOf(repository)
    if (known.reference(name, reference) !== undefined || known.has(name, reference) || known.isNamed(name, reference)) return true
    return (
      known.blobIn(this.#scopeOf(repository), reference) !== undefined ||
      (await this.shared.last(`${HEAD}${name} ${reference}`)) !== undefined
    )
  }

  /**
   * Checks a client's access to a manifest, or to a blob that it lists. Returns the refusal, or undefined if access is allowed. The
   * registry is asked again for a manifest that it has not named lately, since that may have been deleted there.
   */
  async #checkManifest(repository: Repository, digest: string, credential: Credential, blob?: string): Promise<Refusal | undefined> {
    const { isOpen, book, clock } = this.#options
    const name = this.#scopeOf(repository)
    if (isOpen(repository.host)) return undefined
    const isKnown = book.known.has(name, digest) || book.known.isNamed(name, digest)
    const isRecent = blob !== undefined || clock.now() - book.known.confirmedAt(name, digest) < FRESH_MS
    const isBelieved = book.known.isNamed(name, digest) || this.#isListingEnough(repository, digest)
    if (isKnown && isBelieved && isRecent && this.#rights.may(name, credential)) return undefined
    const mayInOutage = (): boolean =>
      isKnown && (isBelieved || book.known.confirmedAt(name, digest) > -Infinity) && this.#mayInOutage(name, credential, blob ?? digest)
    if (mayInOutage() && clock.now() - (this.#failedAt.get(name) ?? -Infinity) < SPARE_MS) return undefined
    const response = await this.#head(repository, digest, credential)
    if (response.status === 200) return undefined
    if (!isOutage(response)) return { refusal: response }
    return mayInOutage() || (await this.#lastOf(repository, digest, credential, response)) !== undefined ? undefined : { refusal: response }
  }

  /** Checks a client's access to a blob. Returns the refusal, or the blob's size as far as it is known. */
  async blob(repository: Repository, digest: string, credential: Credential): Promise<{ readonly size: number | undefined } | Refusal> {
    const listed = this.#options.book.known.blobIn(this.#scopeOf(repository), digest)
    if (this.#options.isOpen(repository.host)) return { size: listed?.size }
    await this.#options.own.examine(repository, { kind: 'blob', reference: digest })
    const byListing = async ({ manifest, size }: NonNullable<typeof listed>) =>
      (await this.#checkManifest(repository, manifest, credential, digest)) ?? { size }
    if (listed !== undefined && this.#isListingEnough(repository, listed.manifest)) return byListing(listed)
    const key = credentialKey(`${this.#scopeOf(repository)} ${digest}`, credential)
    if (this.#provenBlobs.has(key) && this.#rights.may(this.#scopeOf(repository), credential)) return { size: this.#provenBlobs.get(key) }
    const response = await this.registryOnBlob(repository, digest, credential)
    // A registry accepts a manifest only if it has its blobs, except for foreign layers.
    if (isOutage(response) && listed !== undefined && listed.urls === undefined) return byListing(listed)
    if (response.status !== 200) return { refusal: response }
    remember(this.#provenBlobs, key, response.size, MAX_PROVEN_BLOBS)
    return { size: response.size }
  }

  /**
   * Whether this node's own records may say that a manifest and its blobs belong to a repository. A guest needs the registry's word where
   * no key guards them: the manifest may be that of a sent image, or one that the guest has pushed with the digests of others.
   */
  #isListingEnough(repository: Repository, manifest: string): boolean {
    const { isSecured, book } = this.#options
    return !this.routeOf(repository).isForGuest || (isSecured && book.known.isOpen(manifest))
  }

  /** Asks the registry itself whether it gives a blob for this credential. */
  async registryOnBlob(repository: Repository, digest: string, credential: Credential): Promise<RegistryResponse> {
    const { queries } = this.#options
    const ask = (): Promise<RegistryResponse> => queries.blob(repository, digest, credential)
    const response =
      credential === undefined
        ? await this.#askForAll(repository, `blob ${this.#scopeOf(repository)} ${digest}`, ask)
        : await this.#once(`blob ${digest}`, repository, credential, ask)
    await this.#judge(repository, credential, response)
    return response
  }

  /** As `registryOnBlob`, but no other node answers in this one's place. So a token that the registry refuses is replaced. */
  async renewToken(repository: Repository, digest: string, credential: Credential): Promise<RegistryResponse> {
    const ask = (): Promise<RegistryResponse> => this.#options.queries.blob(repository, digest, credential)
    const response = await this.#once(`blob ${digest}`, repository, credential, ask)
    await this.#judge(repository, credential, response)
    return response
  }

  /** Gets a manifest for a client whose access was checked: from this node, from its coordinator, or from the registry. */
  async fetch(repository: Repository, digest: string, credential: Credential, size: number = 0): Promise<KnownManifest | Refusal> {
    await this.#options.own.examine(repository, { kind: 'manifest', reference: digest })
    const { shown, isPublic, isLetIn } = this.rightOf(repository, credential, digest)
    const here = isLetIn || this.#isForAll(digest) ? this.known(repository, digest) : undefined
    if (here !== undefined) return here
    const ask = (one: Credential): Promise<RegistryResponse> => this.#options.queries.manifest(repository, digest, one)
    const isShared = ({ status, manifest }: RegistryResponse): boolean =>
      status === 200 ? manifest !== undefined && manifest.length <= MAX_SHARED_CHARACTERS : shown === undefined
    const isAskedForAll = isPublic && size <= MAX_SHARED_BYTES
    // Other upstreams may refuse where these do not.
    const key = `${MANIFEST}${digest} ${this.routeOf(repository).id}`.trimEnd()
    let response = isAskedForAll ? await this.shared.ask(key, () => ask(shown), isShared) : await ask(shown)
    // A refusal of other nodes says nothing about this credential.
    const isAskedAgain = response.status !== 200 && credential !== undefined && (isPublic || shown === undefined)
    if (isAskedAgain) response = await ask(credential)
    if (!this.#keep(digest, response, isPublic && (!isAskedAgain || shown === credential))) return { refusal: response }
    return this.#given(repository, digest)!
  }

  /** A manifest that is here and may count as part of the repository. */
  known(repository: Repository, digest: string): KnownManifest | undefined {
    const isOwn = this.#isForAll(digest) || this.#options.book.known.isGiven(this.#scopeOf(repository), digest)
    return isOwn ? this.#given(repository, digest) : undefined
  }

  /** The upstreams of a repository. Nodes whose routes have the same id have the same ones. */
  routeOf(repository: Repository): Route {
    return this.#options.routes.of(repository)
  }

  #scopeOf(repository: Repository): string {
    return this.#options.routes.scopeOf(repository)
  }

  #isForAll(digest: string): boolean {
    return !this.#options.isSecured || this.#options.book.known.isOpen(digest)
  }

  /** Returns a manifest that is here, and notes that it belongs to the repository. */
  #given(repository: Repository, digest: string): KnownManifest | undefined {
    const { book } = this.#options
    const found = book.known.manifest(digest)
    const name = this.#scopeOf(repository)
    if (found !== undefined && !book.known.isGiven(name, digest)) book.note({ t: 'in', repository: name, digest })
    return found
  }

  /** Stores a manifest of a repository that another node has sent. */
  learnManifest(repository: Repository, { digest, mediaType, base64 }: EncodedManifest, isPublic: boolean): void {
    const isForAll = isPublic || this.#options.isOpen(repository.host)
    if (this.#keep(digest, { status: 200, mediaType, manifest: base64 }, isForAll) && !this.#isForAll(digest))
      this.#given(repository, digest)
  }

  /** Stores the target of a reference that another node got from the registry `ageMs` ago, by the route with the id `route`. */
  learnReference(
    repository: Repository,
    reference: string,
    target: Target,
    response: { isPublic: boolean; ageMs: number; route?: string },
  ): void {
    const { book, clock, routes } = this.#options
    const name = routes.scopeOf(repository, response.route)
    const at = clock.now() - response.ageMs
    if ((book.known.reference(name, reference)?.at ?? -Infinity) > at) return
    book.note({ t: 'reference', repository: name, reference, at, ...target, isPublic: response.isPublic ? true : undefined })
    if (!response.isPublic) return
    this.#rights.prove(name, undefined, response.ageMs)
    book.note({ t: 'public', repository: name, at })
  }

  async #head(repository: Repository, reference: string, credential: Credential): Promise<RegistryResponse> {
    const { queries, book, clock, own } = this.#options
    const name = this.#scopeOf(repository)
    if (credential !== undefined && this.#rights.may(name, undefined)) {
      const response = await this.#head(repository, reference, undefined)
      // A login may have a higher limit of requests.
      if (response.status === 200 || (isPassing(response) && response.status !== 429)) return response
    }
    const isNew = this.#lastHere(name, reference) === undefined && book.known.manifest(reference) === undefined
    const ask = (): Promise<RegistryResponse> => queries.head(repository, reference, credential, isNew)
    const response =
      credential === undefined
        ? await this.#askForAll(repository, `${HEAD}${name} ${reference}`, ask)
        : isDigest(reference)
          ? await this.#once(reference, repository, credential, ask)
          : await ask()
    await this.#judge(repository, credential, response)
    const target = targetOf(response)
    if (target !== undefined) {
      const isPublic = credential === undefined && !own.isPrivate(repository)
      this.#keep(target.digest, response, isPublic)
      const who = isPublic ? { isPublic } : {}
      book.note({ t: 'reference', repository: name, reference, at: clock.now(), ...target, ...who })
    }
    return response
  }

  /** A node that knows of an outage does not queue behind one that has yet to find out. */
  #askForAll(repository: Repository, key: string, ask: () => Promise<RegistryResponse>): Promise<RegistryResponse> {
    const { queries, own } = this.#options
    return queries.isDown(repository) || own.isPrivate(repository) ? ask() : this.shared.ask(key, ask)
  }

  #mayInOutage(repository: string, credential: Credential, digest: string): boolean {
    return (
      this.#rights.may(repository, credential, this.#staleMsOf(repository, digest)) || this.#logins.opens(repository, credential, digest)
    )
  }

  #lastHere(repository: string, reference: string): KnownReference | undefined {
    const { known } = this.#options.book
    return isDigest(reference) ? known.naming(repository, reference) : known.reference(repository, reference)
  }

  /** The last known target of a reference, from this node or from the reference's coordinators. */
  async #lastOf(
    repository: Repository,
    reference: string,
    credential: Credential,
    response: RegistryResponse,
  ): Promise<Resolved | undefined> {
    const { reason, status } = response
    const { book, clock, staleMs } = this.#options
    const name = this.#scopeOf(repository)
    const findOwn = () => {
      // A pin does not say by which route its image came.
      const pinned = book.known.pinnedTarget(name, reference)
      const isOfRoute = pinned !== undefined && (!this.routeOf(repository).isForGuest || book.known.isNamed(name, pinned.digest))
      const own = [this.#lastHere(name, reference), isOfRoute ? pinned : undefined].find(
        (one) => one !== undefined && (clock.now() - one.at <= staleMs || book.known.pinOf(name, one.digest) !== undefined),
      )
      return own !== undefined && this.#mayInOutage(name, credential, own.digest) ? own : undefined
    }
    const last = response.last ?? (await this.shared.last(`${HEAD}${name} ${reference}`, findOwn() !== undefined))
    if (last !== undefined && last.ageMs <= staleMs) {
      const { ageMs, ...target } = last
      // Read coordinators remember only public answers, so the repository is public.
      this.#rights.prove(name, undefined, ageMs)
      this.learnReference(repository, reference, target, { isPublic: true, ageMs })
    }
    const own = findOwn()
    if (own === undefined) return undefined
    const { digest, mediaType, size, at } = own
    return { digest, mediaType, size, stale: { ageMs: Math.max(0, clock.now() - at), reason: reason ?? `HTTP ${status}` } }
  }

  /** How long answers about a manifest or blob stay valid in an outage. A pin lifts the limit. */
  #staleMsOf(repository: string, digest: string): number {
    return this.#options.book.known.pinOf(repository, digest) === undefined ? this.#options.staleMs : Infinity
  }

  /** Notes from a registry's answer whether this credential may read the repository. */
  async #judge(repository: Repository, credential: Credential, response: RegistryResponse): Promise<void> {
    const { book, clock } = this.#options
    const { status } = response
    const name = this.#scopeOf(repository)
    if (isOutage(response)) remember(this.#failedAt, name, clock.now(), MAX_FAILED)
    else this.#failedAt.delete(name)
    if (status === 401 || status === 403) this.#rights.revoke(name, credential)
    if ((status === 401 || status === 403) && credential === undefined && book.known.publicRepositories.has(name))
      book.note({ t: 'not-public', repository: name })
    if (status === 200) this.#rights.prove(name, credential)
    await this.#logins.judge(name, credential, response)
    if (
      status === 200 &&
      credential === undefined &&
      clock.now() - (book.known.publicRepositories.get(name) ?? -Infinity) > PUBLIC_AGAIN_MS
    ) {
      book.note({ t: 'public', repository: name, at: clock.now() })
    }
  }

  #once(what: string, repository: Repository, credential: Credential, ask: () => Promise<RegistryResponse>): Promise<RegistryResponse> {
    const key = credentialKey(`${what} ${this.#scopeOf(repository)}`, credential)
    const running = this.#asking.get(key) ?? ask().finally(() => this.#asking.delete(key))
    this.#asking.set(key, running)
    return running
  }

  // ---- as a coordinator ----

  #recall(key: string): RegistryResponse | undefined {
    const manifest = key.startsWith(MANIFEST) ? this.#options.book.known.manifest(digestIn(key)) : undefined
    if (manifest === undefined || manifest.size > MAX_SHARED_BYTES || !this.#isForAll(manifest.digest)) return undefined
    const { digest, mediaType, size, bytes } = manifest
    return { status: 200, digest, mediaType, size, manifest: bytes.toString('base64') }
  }

  #remember(key: string, response: RegistryResponse): RegistryResponse {
    const { book, clock } = this.#options
    if (key.startsWith(MANIFEST)) this.#keep(digestIn(key), response, true)
    if (!key.startsWith(HEAD)) return response
    const [repository = '', reference = ''] = key.slice(HEAD.length).split(' ')
    const target = targetOf(response)
    if (target !== undefined) book.note({ t: 'reference', repository, reference, at: clock.now(), isPublic: true, ...target })
    const last = isPassing(response) ? this.#lastHere(repository, reference) : undefined
    if (last?.isPublic !== true) return response
    const { digest, mediaType, size, at } = last
    return { ...response, last: { digest, mediaType, size, ageMs: Math.max(0, clock.now() - at) } }
  }

  /** Stores the manifest in an answer, if its bytes match the digest. */
  #keep(digest: string, { status, mediaType = '', manifest: base64 }: RegistryResponse, isForAll: boolean): boolean {
    const { book } = this.#options
    if (status !== 200 || base64 === undefined || !hasDigest(Buffer.from(base64, 'base64'), digest)) return false
    if (book.known.manifest(digest) === undefined) book.note({ t: 'manifest', digest, mediaType, base64 })
    if (isForAll && !this.#isForAll(digest)) book.note({ t: 'open', digest })
    return true
  }
}

/** Errors: those of `refusalError`. */
export function unlessRefused<T extends object>(repository: ImageName, result: T | Refusal): T {
  if ('refusal' in result) throw refusalError(repository, result.refusal)
  return result
}

function digestIn(key: string): string {
  return key.split(' ')[1] ?? ''
}

function targetOf({ status, digest, mediaType, size }: RegistryResponse): Target | undefined {
  return status === 200 && digest !== undefined && mediaType !== undefined && size !== undefined ? { digest, mediaType, size } : undefined
}
