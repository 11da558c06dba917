/** The last known addresses of a secured cluster's seeds. A node asks there for its certificate and for the other members. */
import type { TrustFiles } from './trust-files.ts'

export interface SeedPlace {
  /** A name or an IP address. */
  readonly host: string
  readonly gossipPort: number
  readonly swarmPort: number
}

/** Further addresses are dropped; a node never needs that many. */
const MAX_PLACES = 16

export async function readSeedPlaces(files: TrustFiles): Promise<readonly SeedPlace[]> {
  const text = await files.read('seeds')
  try {
    const places: unknown = JSON.parse(text)
    return Array.isArray(places) ? (places as SeedPlace[]) : []
  } catch {
    return [] // The file is missing or damaged. The agent writes it anew once it has met a seed.
  }
}

/** Stores the addresses, the most useful first. An empty list leaves the stored ones as they are. */
export async function keepSeedPlaces(files: TrustFiles, places: readonly SeedPlace[]): Promise<void> {
  const text = JSON.stringify(places.slice(0, MAX_PLACES))
  if (places.length > 0 && text !== (await files.read('seeds'))) await files.write('seeds', text)
}
