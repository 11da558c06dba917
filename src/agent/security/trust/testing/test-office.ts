/** A seed among fake members, for tests of an operator's orders and of the changes that a seed learns. */
import { join } from 'node:path'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { Gossip } from '../../../cluster/gossip/gossip.ts'
import type { Records } from '../../../cluster/records/records.ts'
import { beginCluster } from '../secure-node.ts'
import { Tokens } from '../tokens.ts'
import { CertificateRenewer } from '../certificate-renewer.ts'
import { TrustOffice } from '../trust-office.ts'
import { fakeFleet } from './fake-fleet.ts'

export async function testOffice(directory: string, gossip: Gossip, records: Records): Promise<TrustOffice> {
  const dataDirectory = join(directory, 'secured')
  await beginCluster(dataDirectory, gossip.self.name, { host: '127.0.0.1', gossipPort: 1, swarmPort: 2 })
  const renewer = testRenewer(dataDirectory, gossip)
  const tokens = new Tokens(records, renewer.issuer, fakeFleet(renewer.issuer, gossip.self.name))
  return new TrustOffice(renewer, tokens, gossip, 2)
}

/** A renewer whose calls to members fail, so that its answers list the members that a change did not reach. */
export function testRenewer(dataDirectory: string, gossip: Pick<Gossip, 'self' | 'members'>): CertificateRenewer {
  return new CertificateRenewer({
    dataDirectory,
    gossip: {
      self: gossip.self,
      members: () => gossip.members(),
      replaceKeys: async () => undefined,
      forget: async () => undefined,
      onMemberEvent: () => () => undefined,
    },
    dataPlane: { swarmPort: 2, setTrust: async () => undefined },
    calls: { call: () => Promise.reject(new Error('nobody is there')), handle: () => undefined },
    clock: new ManualClock(Date.now()),
    log: { debug: () => undefined, info: () => undefined, warn: () => undefined },
    onMaterial: () => undefined,
    onSeedRole: async () => undefined,
    api: () => ({ names: [] }),
  })
}
