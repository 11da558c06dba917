/** A secured cluster for tests: certificates of members, and tokens with roles. */
import { createPublicKey } from 'node:crypto'
import { issue, makeAuthority, makeKey } from '../../../credentials/certificates/certificates.ts'
import type { Authority } from '../../../credentials/certificates/certificates.ts'
import type { Identity, TrustMaterial } from '../../../credentials/certificates/material.ts'
import { writeAccessToken } from '../access-token.ts'

export class TrustFixture {
  /** The time at which certificates are issued. */
  now: number
  readonly authority: Authority
  readonly revoked: string[] = []

  constructor(now: number) {
    this.now = now
    this.authority = makeAuthority(now)
  }

  /** The trust material of one member. */
  material(name: string, role: 'node' | 'seed' = 'node'): TrustMaterial {
    return { authorities: [this.authority.certificate], ...this.#issued({ name, role }), revoked: this.revoked }
  }

  /** A token that is valid for a day. */
  token(owner: Omit<Identity, 'serial'>, lifetimeMs: number = 86_400_000): string {
    const { certificate, key } = this.#issued(owner, lifetimeMs)
    return writeAccessToken(certificate, key, this.authority.certificate)
  }

  #issued(owner: Omit<Identity, 'serial'>, lifetimeMs?: number): { certificate: string; key: string } {
    const key = makeKey()
    const grant = { publicKey: createPublicKey(key), owner, now: this.now, lifetimeMs }
    return { certificate: issue(this.authority, grant), key }
  }
}
