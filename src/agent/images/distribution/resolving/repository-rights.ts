/** Caches which credentials may read which repository, by the registry's last answers. Only a hash of each credential is kept. */
import type { Clock } from '../../../../system/time/clock.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { credentialKey, type Credential } from '../registry/credential.ts'

/** How long a registry's answer stays valid, ms. */
export const FRESH_MS = 300_000
const MAX_RIGHTS = 16_384

export class Rights {
  readonly #clock: Clock
  /** The time at which each right was proved. */
  readonly #proven: Map<string, number> = new Map()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Notes that the registry let this credential (or an anonymous client) read the repository, `ageMs` ago. */
  prove(repository: string, credential: Credential, ageMs: number = 0): void {
    const key = credentialKey(repository, credential)
    const at = Math.max(this.#clock.now() - ageMs, this.#proven.get(key) ?? 0)
    remember(this.#proven, key, at, MAX_RIGHTS)
  }

  revoke(repository: string, credential: Credential): void {
    this.#proven.delete(credentialKey(repository, credential))
  }

  /** Whether a credential may read a repository, by an answer of at most `maxAgeMs`. Every credential may read a public repository. */
  may(repository: string, credential: Credential, maxAgeMs: number = FRESH_MS): boolean {
    return [credential, undefined].some((one) => this.isProven(repository, one, maxAgeMs))
  }

  /** Whether the registry has accepted this very credential. */
  isProven(repository: string, credential: Credential, maxAgeMs: number = FRESH_MS): boolean {
    return (this.#proven.get(credentialKey(repository, credential)) ?? -Infinity) > this.#clock.now() - maxAgeMs
  }
}
