/**
 * Keeps the join tokens of a cluster in two secrets of Kubernetes, one for seeds and one for nodes. They are two because a kubelet can read
 * the whole of each secret that its pods mount. The manifests create both empty, so rendering them again changes nothing.
 *
 * The seeds' secret also decides which cluster counts. While it has no token, one seed may claim it and create a cluster. Each write names
 * the version that was read, so only one of two seeds succeeds.
 */
import type { ListedToken } from '../../../agent/credentials/certificates/token-log.ts'
import type { NewToken, TokenOrder } from '../../../agent/security/trust/trust-api.ts'

/** `token`, `id` and `authority` describe a token. `founder` is the seed that may create the cluster. */
export type SecretData = Readonly<Partial<Record<'token' | 'id' | 'authority' | 'founder', string>>>

export interface Secret {
  readonly name: string
  readonly data: SecretData
  /** Rejects if the secret has changed since it was read. */
  replace(data: SecretData): Promise<void>
}

/** The seed in whose pod this runs. Authorities are named by their hashes. */
export interface Seed {
  authorities(): Promise<readonly string[]>
  tokens(): Promise<readonly Pick<ListedToken, 'id' | 'expiresAt'>[]>
  create(order: TokenOrder): Promise<Pick<NewToken, 'id' | 'token'> & { readonly authority: string }>
}

const LIFETIME_MS = 30 * 86_400_000
/** A token is replaced when it has less than this left. It stays valid, for the pods that have read it. */
const RENEW_MS = 20 * 86_400_000

/** Whether the seed `name` may create the cluster. The same seed may ask again, since it may have stopped before it created one. */
export async function claimFounding(secret: Secret, name: string): Promise<boolean> {
  const { token, founder } = secret.data
  if (token === undefined && founder === undefined) await secret.replace({ founder: name })
  return token === undefined && (founder ?? name) === name
}

export class TokenRenewer {
  readonly #seed: Seed
  /** Every authority that the seed has trusted. A rotation may end one between two looks, and its token is still this cluster's. */
  readonly #authorities = new Set<string>()

  constructor(seed: Seed) {
    this.#seed = seed
  }

  /**
   * Replaces each token that is missing, removed, ended or old, and returns the names of the changed secrets.
   * Rejects if the secrets are those of another cluster.
   */
  async refresh(secrets: Readonly<Record<'seed' | 'node', Secret>>, now: number): Promise<string[]> {
    for (const one of await this.#seed.authorities()) this.#authorities.add(one)
    const { authority } = secrets.seed.data
    if (authority !== undefined && !this.#authorities.has(authority))
      throw new Error(
        `The secret ${secrets.seed.name} has the token of another cluster. To join that cluster, delete this pod. ` +
          "To keep this seed's cluster, empty the secret, and then delete all other pods.",
      )
    const lasting = new Set((await this.#seed.tokens()).flatMap(({ id, expiresAt }) => (expiresAt > now + RENEW_MS ? id : [])))
    const changed: string[] = []
    // The seeds' secret comes first, so a seed that loses the race for it gives the nodes no token.
    for (const role of ['seed', 'node'] as const) {
      const secret = secrets[role]
      if (lasting.has(secret.data.id ?? '')) continue
      // With a group's token, a machine that has lost its disk takes its name back.
      const made = await this.#seed.create({ role, group: `${role}s`, lifetimeMs: LIFETIME_MS })
      await secret.replace({ token: made.token, id: made.id, authority: made.authority })
      changed.push(secret.name)
    }
    return changed
  }
}
