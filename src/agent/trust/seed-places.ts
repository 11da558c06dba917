/** Where seeds of a secured cluster were last: whom a node asks for its certificate, and for the other members. */
import type { TrustFiles } from './trust-files.ts'

export interface SeedPlace {
  /** A name or an IP address. */
  readonly host: string
  readonly gossipPort: number
  readonly swarmPort: number
}

/** More are of no use. */
const MAX_PLACES = 16

export async function readSeedPlaces(files: TrustFiles): Promise<readonly SeedPlace[]> {
  const text = await files.read('seeds')
  return text === '' ? [] : (JSON.parse(text) as SeedPlace[])
}

/** Notes where they are, the most useful first; with nobody there those of before are kept. */
export async function keepSeedPlaces(files: TrustFiles, places: readonly SeedPlace[]): Promise<void> {
  const text = JSON.stringify(places.slice(0, MAX_PLACES))
  if (places.length > 0 && text !== (await files.read('seeds'))) await files.write('seeds', text)
}
