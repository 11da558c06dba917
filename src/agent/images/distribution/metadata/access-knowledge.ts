/**
 * A node's knowledge of who may read private images, for the time when their registry is down (docs/specs/12-images.md §4). It is part of
 * image-knowledge.ts. Each list has a limit, and evicts its oldest entry first.
 */
import { remember } from '../../../../core/lib/remember.ts'

/** A login that a registry has accepted. `hash` stands for user and password (known-logins.ts). */
export interface KnownLogin {
  readonly t: 'login'
  readonly repository: string
  readonly hash: string
  readonly at: number
  /** Set if an order has told of the login: the manifests and blobs that it brought. The login opens nothing else. */
  readonly digests?: readonly string[]
}

export type AccessRecord =
  | KnownLogin
  /** The registry has refused this login. */
  | { readonly t: 'no-login'; readonly repository: string; readonly hash: string }
  /** The registry's last header WWW-Authenticate. */
  | { readonly t: 'challenge'; readonly repository: string; readonly challenge: string }
  /** The key of a blob in a repository, `REPOSITORY@DIGEST`. The blob's bytes on the same disk give it too. */
  | { readonly t: 'key'; readonly blob: string; readonly key: string }
  /** An order of a limited token has brought this blob. See `Preload.owner`. */
  | { readonly t: 'owned'; readonly owner: string; readonly digest: string }

const MAX_REPOSITORIES = 1024
const MAX_LOGINS_OF_REPOSITORY = 32
/** Enough for a thousand images. */
const MAX_KEYS = 16_384

export class AccessKnowledge {
  readonly #logins: Map<string, readonly KnownLogin[]> = new Map()
  readonly #challenges: Map<string, string> = new Map()
  readonly #keys: Map<string, string> = new Map()
  readonly #owned: Map<string, AccessRecord> = new Map()

  apply(record: AccessRecord): void {
    switch (record.t) {
      case 'login': {
        const isReplaced = ({ hash, digests }: KnownLogin): boolean => hash === record.hash && digests?.join() === record.digests?.join()
        const logins = [...this.logins(record.repository).filter((login) => !isReplaced(login)), record]
        return remember(this.#logins, record.repository, logins.slice(-MAX_LOGINS_OF_REPOSITORY), MAX_REPOSITORIES)
      }
      case 'no-login': {
        const logins = this.logins(record.repository).filter(({ hash }) => hash !== record.hash)
        return remember(this.#logins, record.repository, logins, MAX_REPOSITORIES)
      }
      case 'challenge':
        return remember(this.#challenges, record.repository, record.challenge, MAX_REPOSITORIES)
      case 'key':
        return remember(this.#keys, record.blob, record.key, MAX_KEYS)
      case 'owned':
        return remember(this.#owned, `${record.owner} ${record.digest}`, record, MAX_KEYS)
    }
  }

  *records(): Generator<AccessRecord> {
    for (const logins of this.#logins.values()) yield* logins
    for (const [repository, challenge] of this.#challenges) yield { t: 'challenge', repository, challenge }
    for (const [blob, key] of this.#keys) yield { t: 'key', blob, key }
    yield* this.#owned.values()
  }

  logins(repository: string): readonly KnownLogin[] {
    return this.#logins.get(repository) ?? []
  }

  challenge(repository: string): string | undefined {
    return this.#challenges.get(repository)
  }

  isOwned(owner: string, digest: string): boolean {
    return this.#owned.has(`${owner} ${digest}`)
  }

  key(blob: string): string | undefined {
    return this.#keys.get(blob)
  }
}
