/**
 * Finds a slow receiver whose tag `zone` does not say where it is. The swarm feeds a member from its own zone, so such a member pulls a
 * copy of its own over the link between two sites.
 *
 * Two signs show the wrong place: the other members of its subnet are in another zone, or its own zone is much farther from it than the
 * members of that zone are from each other. A wrong tag on a member that was not slow is no cause.
 */
import { formatBytes, formatLinkRate, someNames } from '../../../../core/lib/quantities.ts'
import { isInSubnet } from '../../../../system/network/interfaces.ts'
import type { Verdict } from '../why-report.ts'
import type { Place, Witness } from './evidence.ts'
import { isBusy, isHeld, isSlow, linksOf, sideOf, touches, withMulticast, type MeasuredLink } from './measured-links.ts'
import type { Scene } from './scene.ts'
import { median, percent } from './shares.ts'

/** So many members of a subnet that agree on a zone are believed, even if most of that zone is elsewhere. */
const MIN_AGREEING = 3
/** A zone is far if the shortest round trip to it is this many times the usual one within it, and at least so many ms longer. */
const FAR_FACTOR = 5
const MIN_FAR_MS = 1

interface Sign {
  readonly evidence: readonly string[]
  readonly figures: Verdict['figures']
  /** The zone that it should have, where the sign tells. */
  readonly zone?: string
}

export function wrongZone(scene: Scene): Verdict | undefined {
  const links = linksOf(scene.witnesses)
  const zones = new Map([...scene.places, ...scene.witnesses].map(({ name, zone }) => [name, zone]))
  const places = scene.places.map((place) => ({ ...place, zone: zones.get(place.name)! }))
  // The misplaced member shares the link between the sites, so it need not be the very slowest.
  for (const witness of scene.witnesses) {
    // It may get a few late runs quickly from a neighbour at its own site. Those say nothing of the way to its zone.
    const telling = links.filter((link) => link.to !== witness.name || isHeld(link, scene.ms))
    const measured = sideOf(telling, witness.name, 'to')
    const side = measured && withMulticast(measured, scene.witnesses)
    if (!isBusy(side, scene.ms) || !isSlow(side)) continue
    const sign = bySubnet(witness, places) ?? byRoundTrip(witness, links, zones)
    if (sign === undefined) continue
    const { name, zone } = witness
    return {
      cause: 'zone',
      member: name,
      sentence: `A wrong zone limited it: ${name} has ${zone === '' ? 'no zone' : `the zone ${zone}`}, and so it was fed from far away.`,
      evidence: [...sign.evidence, `it took ${formatLinkRate(side.bytesPerSec)}, other members ${formatLinkRate(side.usualBytesPerSec!)}`],
      figures: { ...sign.figures, bytesPerSec: side.bytesPerSec, usualBytesPerSec: side.usualBytesPerSec! },
      advice: `On ${name}, run polycast tags --set zone=${sign.zone ?? 'ZONE with the zone of the site where it is'}`,
    }
  }
  return undefined
}

function bySubnet({ name, zone, prefixBits, links, receivedBytes }: Witness, places: readonly Place[]): Sign | undefined {
  const own = places.find((place) => place.name === name)
  if (own === undefined || prefixBits === undefined) return undefined
  const subnet = { name: '', scopeId: 0, address: own.address, prefixBits }
  const mates = places.filter((place) => place !== own && isInSubnet(place.address, subnet))
  const usual = mates.map((mate) => mate.zone).toSorted()[Math.floor(mates.length / 2)]
  const agreeing = mates.filter((mate) => mate.zone === usual).map((mate) => mate.name)
  if (usual === undefined || usual === '' || usual === zone || agreeing.length <= mates.length / 2) return undefined
  if (agreeing.length < MIN_AGREEING && agreeing.length <= places.filter((place) => place.zone === usual).length / 2) return undefined
  const near = new Set(mates.map((mate) => mate.name))
  const farBytes = links.filter(({ peer }) => !near.has(peer)).reduce((sum, link) => sum + link.receivedBytes, 0)
  if (farBytes <= receivedBytes / 2) return undefined
  return {
    zone: usual,
    evidence: [
      `its subnet (${own.address}/${prefixBits}) is that of the zone ${usual}: ${someNames(agreeing)}`,
      `it got ${formatBytes(farBytes)} from other subnets (${percent(farBytes, receivedBytes)} of its bytes)`,
    ],
    figures: { farBytes, receivedBytes },
  }
}

function byRoundTrip({ name, zone }: Witness, links: readonly MeasuredLink[], zones: ReadonlyMap<string, string>): Sign | undefined {
  const within = links.filter(({ from, to }) => zones.get(from) === zone && zones.get(to) === zone)
  const trips = (isOwn: boolean): number[] =>
    within.filter((link) => touches(link, name) === isOwn).flatMap(({ tcp }) => tcp?.minRttMs ?? [])
  const usualRttMs = median(trips(false))
  const rttMs = Math.min(...trips(true))
  if (zone === '' || usualRttMs === undefined || rttMs === Infinity) return undefined
  if (rttMs < Math.max(FAR_FACTOR * usualRttMs, usualRttMs + MIN_FAR_MS)) return undefined
  return {
    evidence: [`a round trip to its zone takes ${rttMs.toFixed(1)} ms, and within that zone ${usualRttMs.toFixed(2)} ms`],
    figures: { rttMs, usualRttMs },
  }
}
