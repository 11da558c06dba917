/**
 * The addresses of a secured cluster's seeds. A node asks there for its certificate and for the other members.
 *
 * The last known addresses are replaced whenever the node learns newer ones. Those that the operator has given are kept apart and for good:
 * a DNS name or a load balancer still leads to the seeds when all of them have moved.
 */
import { asStrings, parseJson } from '../../../core/lib/unknown-values.ts'
import { formatAddress, parseAddress } from '../../../system/network/addresses.ts'
import type { TrustFiles } from './trust-files.ts'

export interface SeedPlace {
  /** A name or an IP address. */
  readonly host: string
  readonly gossipPort: number
  readonly swarmPort: number
}

/** An address that the operator has given, with the port for deliveries. */
type GivenPlace = { readonly host: string; readonly port: number }

/** The most seed addresses that are stored. Further ones are dropped, since a node never needs that many. */
const MAX_PLACES = 16
const USUAL_GOSSIP_PORT = 7946

/** The last known addresses. None if the file is missing or damaged; the agent writes it anew once it has met a seed. */
export async function readSeedPlaces(files: TrustFiles): Promise<readonly SeedPlace[]> {
  const places = parseJson(await files.read('seeds'))
  return Array.isArray(places) ? (places as SeedPlace[]) : []
}

/** Stores the addresses, the most useful first. An empty list leaves the stored ones as they are. */
export async function keepSeedPlaces(files: TrustFiles, places: readonly SeedPlace[]): Promise<void> {
  const text = JSON.stringify(places.slice(0, MAX_PLACES))
  if (places.length > 0 && text !== (await files.read('seeds'))) await files.write('seeds', text)
}

/** Interleaves the last known addresses with those from the operator, so that a caller that tries only a few gets both kinds. */
export async function allSeedPlaces(files: TrustFiles): Promise<(SeedPlace & { readonly isGiven?: true })[]> {
  const [known, places] = await Promise.all([readSeedPlaces(files), readGiven(files, 'given-seeds')])
  const given = places.flatMap(({ host, port }) => {
    const alike = known.filter(({ swarmPort }) => swarmPort === port)
    if (alike.some((place) => place.host === host)) return []
    // An address from the operator has no gossip port. A known seed with the same port for deliveries most likely has the same gossip port
    // too, so that seed's is used.
    return { host, gossipPort: (alike[0] ?? known[0])?.gossipPort ?? USUAL_GOSSIP_PORT, swarmPort: port, isGiven: true as const }
  })
  return [...known.flatMap((place, index) => [place, ...given.slice(index, index + 1)]), ...given.slice(known.length)]
}

/** The addresses at which a node joins the seeds' gossip. */
export async function seedGossipAddresses(files: TrustFiles): Promise<string[]> {
  return (await allSeedPlaces(files)).flatMap(({ host, gossipPort }) => (gossipPort > 0 ? formatAddress(host, gossipPort) : []))
}

/**
 * Reads the addresses that the operator has given. The file `given-seeds` holds those of `--join`, and the file `address` holds the first
 * seed's own address.
 */
export async function readGiven(files: TrustFiles, file: 'given-seeds' | 'address'): Promise<GivenPlace[]> {
  return asStrings(parseJson(await files.read(file))).flatMap((address) => parseAddress(address, 1) ?? [])
}

/** Stores addresses from the operator, ahead of those that were given earlier. */
export async function keepGiven(files: TrustFiles, file: 'given-seeds' | 'address', places: readonly GivenPlace[]): Promise<void> {
  const addresses = [...places, ...(await readGiven(files, file))].map(({ host, port }) => formatAddress(host, port))
  const text = JSON.stringify([...new Set(addresses)].slice(0, MAX_PLACES))
  if (places.length > 0 && text !== (await files.read(file))) await files.write(file, text)
}
