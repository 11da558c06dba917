/** Who may read which repository, as its registry said last. Of a credential only a hash is kept, whose key is this process's own. */
import { createHmac, randomBytes } from 'node:crypto'
import type { Clock } from '../clock.ts'
import { remember } from '../remember.ts'
import type { Credential } from './registry-client.ts'

/** How long the word of a registry holds, ms. */
const FRESH_MS = 300_000
const MAX_RIGHTS = 16_384

export class Rights {
  readonly #clock: Clock
  readonly #secret = randomBytes(32)
  /** When they were proven. */
  readonly #proven: Map<string, number> = new Map()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The registry let this credential, or somebody without one, read the repository, `ageMs` ago. */
  prove(repository: string, credential: Credential, ageMs: number = 0): void {
    const key = this.key(repository, credential)
    const at = Math.max(this.#clock.now() - ageMs, this.#proven.get(key) ?? 0)
    remember(this.#proven, key, at, MAX_RIGHTS)
  }

  revoke(repository: string, credential: Credential): void {
    this.#proven.delete(this.key(repository, credential))
  }

  /** Whether somebody may read a repository by the word of its registry, which may be so old; what everybody may read, he may too. */
  may(repository: string, credential: Credential, maxAgeMs: number = FRESH_MS): boolean {
    return [credential, undefined].some((one) => this.isProven(repository, one, maxAgeMs))
  }

  /** Whether the registry has let in this very credential. */
  isProven(repository: string, credential: Credential, maxAgeMs: number = FRESH_MS): boolean {
    return (this.#proven.get(this.key(repository, credential)) ?? -Infinity) > this.#clock.now() - maxAgeMs
  }

  /** Names a credential at a repository without telling it. */
  key(repository: string, credential: Credential): string {
    const shown = typeof credential === 'object' ? JSON.stringify([credential.user, credential.password]) : credential
    const who = shown === undefined ? '' : createHmac('sha256', this.#secret).update(shown).digest('base64')
    return `${repository} ${who}`
  }
}
