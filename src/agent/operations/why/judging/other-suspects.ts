/** Keeps a machine from being blamed where a link that it shares with others would look the same. */
import { formatLinkRate, someNames } from '../../../../core/lib/quantities.ts'
import type { Facts, Verdict } from '../why-report.ts'
import { isHeld, linksOf, MIN_LINK_BYTES, SLOW_FACTOR, touches, type MeasuredLink, type Side } from './measured-links.ts'
import type { Scene } from './scene.ts'
import { perSecond } from './shares.ts'

/** A verdict that names all suspects; undefined if this side is the only one. */
export function otherSuspects(side: Side, scene: Scene, facts: Facts): Verdict | undefined {
  const links = linksOf(scene.witnesses).filter(({ sentBytes }) => sentBytes >= MIN_LINK_BYTES)
  const isFast = (link: MeasuredLink): boolean => perSecond(link.sentBytes, link.busyMs) >= SLOW_FACTOR * side.bytesPerSec
  const slow = links.filter((link) => isHeld(link, scene.ms) && !isFast(link))
  const own = slow.filter((link) => link[side.end] === side.name)
  const rivals = slow.filter((link) => !touches(link, side.name))
  const receivers = new Set([...own, ...rivals].map(({ to }) => to))
  // A relay that alone fed some members may have been their only way across a slow link.
  const isFedOtherwise = links.some((link) => receivers.has(link.to) && !receivers.has(link.from) && isFast(link))
  const isSoleRelay = side.end === 'from' && side.name !== scene.origin?.name && receivers.size > 1 && !isFedOtherwise
  if (rivals.length === 0 && !isSoleRelay) return betweenZones(side, own, scene, facts)
  const names = someNames([...receivers].toSorted())
  const instead = rivals.length === 0 ? `the uplink of ${side.name}` : 'a slow link of each'
  return {
    cause: 'unknown',
    sentence: `The ways to ${names} were slow at the same time. It may be a link that they share, or ${instead}: the evidence cannot tell.`,
    ...facts,
    advice: `Send a file from one of ${names} to another. If that is fast, they share a slow link, and need a subnet or a tag zone of their own.`,
  }
}

/** A machine that took part alone in its zone cannot be told from the link of that zone. */
function betweenZones({ name, end, bytesPerSec }: Side, own: readonly MeasuredLink[], scene: Scene, facts: Facts): Verdict | undefined {
  const zone = scene.witnesses.find((one) => one.name === name)?.zone ?? ''
  const [link] = own
  if (link === undefined || zone === '' || scene.witnesses.some((one) => one.name !== name && one.zone === zone)) return undefined
  return {
    cause: 'path',
    member: link.to,
    sender: link.from,
    sentence: `The way ${end} ${name} limited it, at ${formatLinkRate(bytesPerSec)}. It may be its own link or that of the zone ${zone}: the evidence cannot tell.`,
    ...facts,
    advice: `See which speed the interface of ${name} has (ethtool). If it is faster than this, look at the link ${end} the zone ${zone}.`,
  }
}
