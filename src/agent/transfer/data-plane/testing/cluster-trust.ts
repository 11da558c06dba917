/** Trust material of a cluster that exists for a test alone. */
import { createPublicKey } from 'node:crypto'
import { issue, makeAuthority, makeKey, type Authority, type Grant } from '../../../credentials/certificates/certificates.ts'
import type { Identity, TrustMaterial } from '../../../credentials/certificates/material.ts'

export class ClusterTrust {
  readonly authority: Authority = makeAuthority(Date.now())

  /** The trust material of a member, without revocations. */
  material(name: string, options: { readonly role?: Identity['role'] } & Partial<Pick<Grant, 'now' | 'lifetimeMs'>> = {}): TrustMaterial {
    const { role = 'node', now = Date.now(), ...rest } = options
    const key = makeKey()
    const certificate = issue(this.authority, { publicKey: createPublicKey(key), owner: { name, role }, now, ...rest })
    return { authorities: [this.authority.certificate], certificate, key, revoked: [] }
  }
}
