/** The doctor's view of this node's trust files. It is loaded only in a secured cluster, when somebody asks the doctor. */
import { listAddresses } from '../../../system/network/interfaces.ts'
import { Issuer } from '../../credentials/certificates/issuer.ts'
import { introduce } from '../../credentials/certificates/join-client.ts'
import { allSeedPlaces } from '../../credentials/certificates/seed-places.ts'
import type { DoctorTrust } from './introductions.ts'

export async function ownTrust(dataDirectory: string): Promise<DoctorTrust> {
  const issuer = new Issuer(dataDirectory, Date.now)
  const [material, seeds] = await Promise.all([issuer.material(), allSeedPlaces(issuer.files)])
  return {
    seeds: seeds.map(({ host, swarmPort }) => ({ host, port: swarmPort })),
    revokedNames: material.revokedNames ?? new Map(),
    addresses: listAddresses().map(({ address }) => address),
    introduce: (place) => introduce(place, material),
  }
}
