/** The authority of one command's cluster. Its keys are only ever in memory, so none outlasts the command. */
import { createPublicKey } from 'node:crypto'
import { CLOCK_TOLERANCE_MS, issue, makeAuthority, makeKey, type Authority } from '../../../agent/credentials/certificates/certificates.ts'
import type { TrustMaterial } from '../../../agent/credentials/certificates/material.ts'

/**
 * A host's clock may be wrong, and that must not stop a command, just as it does not stop scp. So the certificates are valid from 1970 on,
 * for centuries.
 */
const VALIDITY = { now: CLOCK_TOLERANCE_MS, lifetimeMs: Date.UTC(2400, 0) }

export class ClusterKeys {
  readonly #authority: Authority = makeAuthority(VALIDITY.now, VALIDITY.lifetimeMs)

  issue(name: string, role: 'seed' | 'node'): TrustMaterial {
    const key = makeKey()
    const certificate = issue(this.#authority, { ...VALIDITY, publicKey: createPublicKey(key), owner: { name, role } })
    return { authorities: [this.#authority.certificate], certificate, key, revoked: [], isTemporary: true }
  }
}
