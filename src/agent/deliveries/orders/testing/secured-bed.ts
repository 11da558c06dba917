/** A secured cluster on the fakes. Nodes whose names begin with `seed` have a seed's certificate. */
import type { TestContext } from 'node:test'
import type { Identity } from '../../../credentials/certificates/material.ts'
import { identityOf } from '../../../credentials/certificates/peer-check.ts'
import { readAccessToken } from '../../../security/access/access-token.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { OrderGuard } from '../../../security/access/order-guard.ts'
import { TrustFixture } from '../../../security/access/testing/trust-fixture.ts'
import { Bed } from './test-bed.ts'

interface Secured {
  readonly bed: Bed
  readonly trust: TrustFixture
  /** Nodes that take orders from every member. */
  readonly open: Set<string>
  readonly signer: (owner: Omit<Identity, 'serial'>, lifetimeMs?: number) => OrderSigner
}

export async function secured(t: TestContext, nodes: Record<string, Record<string, string>>): Promise<Secured> {
  const bed = await Bed.open(t, [])
  const trust = new TrustFixture(bed.clock.now())
  const open = new Set<string>()
  for (const [name, tags] of Object.entries(nodes)) {
    const material = trust.material(name, name.startsWith('seed') ? 'seed' : 'node')
    bed.guards.set(name, new OrderGuard(material, { now: () => bed.clock.now(), takesFromMembers: () => open.has(name) }))
    if (tags['role'] === 'seed') bed.cluster.seedRoles.add(name)
    await bed.start(name, tags)
  }
  const signer = (owner: Omit<Identity, 'serial'>, lifetimeMs?: number): OrderSigner => {
    const credential = readAccessToken(trust.token(owner, lifetimeMs))!
    return { ...credential, identity: identityOf(credential.certificate)! }
  }
  return { bed, trust, open, signer }
}

export const WEB_AND_DB = { seed1: { role: 'seed' }, web1: { role: 'web' }, web2: { role: 'web' }, db1: { role: 'db' } }
