/** What a node of a secured cluster does before it starts, while nobody else uses its files. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { formatAddress } from '../addresses.ts'

/** A seed that was off for long renews its own certificate. Gives the addresses of gossip at which seeds were last. Errors: data-dir-unusable, no-space. */
export async function prepareTrust(dataDirectory: string): Promise<string[]> {
  if (!existsSync(join(dataDirectory, 'trust', 'node.pem'))) return []
  const [{ Issuer }, { readSeedPlaces }] = await Promise.all([import('./issuer.ts'), import('./seed-places.ts')])
  const issuer = new Issuer(dataDirectory)
  if (await issuer.isSeed()) await issuer.renewOwn()
  return (await readSeedPlaces(issuer.files))
    .filter(({ gossipPort }) => gossipPort > 0)
    .map(({ host, gossipPort }) => formatAddress(host, gossipPort))
}
