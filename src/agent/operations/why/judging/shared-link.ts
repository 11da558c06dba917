/**
 * Finds a slow link that several members share, such as the one between two sites. It needs no zones.
 *
 * Members that exchanged bytes without hindrance are at one site. If all slow connections run between two such sites, and both ends of one
 * did well with other partners, the fault lies between the machines. Speed alone does not show an unhindered connection, because a relay
 * passes on short bursts. The queue does: a full link delays every round trip through it, and no other.
 */
import { formatBytes, formatDuration, formatLinkRate, someNames } from '../../../../core/lib/quantities.ts'
import type { Verdict } from '../why-report.ts'
import type { Witness } from './evidence.ts'
import { isHeld, linksOf, MIN_LINK_BYTES, multicastSpeed, packetsOf, SLOW_FACTOR, touches, type MeasuredLink } from './measured-links.ts'
import { isSimultaneous, type Scene } from './scene.ts'
import { perSecond, timeShare } from './shares.ts'

/** On a busy machine, a queueing delay below this many ms is no sign of a full link. */
export const MIN_SHARED_QUEUE_MS = 20
/** A connection with a queueing delay above this many ms passes a full link itself, however long the delays of the others are. */
const MAX_CLEAR_QUEUE_MS = 50
/** A member that got this share of its bytes at its own site did not depend on a link between sites. */
const MIN_LOCAL_SHARE = 3 / 4
/** A member that received for this share of the time was as slow as the judged one. */
const MIN_AS_SLOW_SHARE = 0.9
/**
 * A connection that is busy for more than this share of the time does not count as unhindered, however short its queue. A mesh keeps all
 * connections in use.
 */
const MAX_CLEAR_SHARE = 1 / 2

/** The bytes of several connections, and the time during which some were under way. */
interface Traffic {
  readonly bytes: number
  readonly busyMs: number
  readonly bytesPerSec: number
}

/** The slow connections that lead into one site from the other sites. */
export interface Crossing extends Traffic {
  /** The members of the receiving site, and of the sending ones. */
  readonly far: readonly string[]
  readonly near: readonly string[]
  readonly links: readonly MeasuredLink[]
  /** The unhindered connections within the sites. */
  readonly clear: readonly MeasuredLink[]
  /** The one machine that may be at fault instead, if the evidence does not clear it. */
  readonly suspect: string | undefined
}

export function sharedLink(scene: Scene): Verdict | undefined {
  const crossing = crossingOf(scene)
  if (crossing === undefined) return undefined
  const { far, near, links, clear, suspect, bytes, busyMs, bytesPerSec } = crossing
  const { queueMs } = packetsOf(links)
  const [from, to] = [zoneOf(near, scene), zoneOf(far, scene)]
  const hasZones = from !== undefined && to !== undefined && from !== to
  const link = hasZones ? `link from the zone ${from} to the zone ${to}` : `link that ${someNames(far)} share`
  const evidence = [
    `${formatBytes(bytes)} from ${someNames(near)} to ${someNames(far)} were under way for ${timeShare(busyMs, scene.ms)}`,
    queueMs >= MIN_SHARED_QUEUE_MS && clear.length > 0
      ? `they waited in queues for ${formatDuration(queueMs)}, and packets within each group for ${formatDuration(packetsOf(clear).queueMs)}`
      : 'the members of each group were much faster with each other',
  ]
  const figures = { bytes, bytesPerSec, busyMs, queueMs, totalMs: scene.ms }
  const rate = formatLinkRate(bytesPerSec)
  if (suspect !== undefined) {
    const sentence = `The way to ${someNames(far)} limited it, at ${rate}. It may be a ${link}, or that of ${suspect}: the evidence cannot tell.`
    const advice = `Send a file between ${suspect} and a member at its own site. If that is fast, the link between the sites is the limit.`
    return { cause: 'unknown', sentence, evidence, figures, advice }
  }
  const faster = 'Look at the speed and the other traffic of the link between the two groups: a WAN, a VPN or the uplink of a switch.'
  return {
    cause: 'shared-link',
    members: far,
    sentence: `The ${link} limited it: it carried ${rate}.`,
    evidence,
    figures,
    advice: hasZones
      ? faster
      : `${faster} If the groups are in one subnet, give each its own tag zone, so that a content crosses that link only once.`,
  }
}

/** Finds the slow connections that lead from one group of members into another. Returns undefined if they do not follow that pattern. */
export function crossingOf(scene: Scene): Crossing | undefined {
  const { witnesses, origin, ms } = scene
  const links = linksOf(witnesses).filter(({ sentBytes }) => sentBytes >= MIN_LINK_BYTES)
  const { queueMs } = packetsOf(links.filter((link) => isHeld(link, ms)))
  const isUnqueued = (link: MeasuredLink): boolean =>
    queueMs >= MIN_SHARED_QUEUE_MS &&
    link.tcp !== undefined &&
    packetsOf([link]).queueMs <= Math.min(queueMs / SLOW_FACTOR, MAX_CLEAR_QUEUE_MS) &&
    link.busyMs < MAX_CLEAR_SHARE * ms &&
    isSimultaneous(link.to, scene)
  const held = links.filter((link) => isHeld(link, ms) && !isUnqueued(link))
  if (held.length === 0 || origin === undefined) return undefined
  const fastBytesPerSec = SLOW_FACTOR * together(held).bytesPerSec
  const clear = links.filter((link) => isUnqueued(link) || perSecond(link.sentBytes, link.busyMs) >= fastBytesPerSec)
  const served = witnesses.filter((one) => isServedEarly(one, fastBytesPerSec, ms)).map(({ name }) => ({ from: origin.name, to: name }))
  const siteOf = sitesOf([...clear, ...served])
  if (held.some(({ from, to }) => siteOf(from) === siteOf(to))) return undefined
  const isBetweenSites = ({ from, to }: MeasuredLink): boolean =>
    siteOf(from) !== siteOf(to) && siteOf(from).length > 1 && siteOf(to).length > 1
  const into = (site: readonly string[]): MeasuredLink[] =>
    links.filter((link) => siteOf(link.to) === site && siteOf(link.from) !== site && (isBetweenSites(link) || held.includes(link)))
  const sites = [...new Set(held.filter(isBetweenSites).map(({ to }) => siteOf(to)))]
  const trafficInto = (site: readonly string[]): Traffic => throughOneLink(into(site), witnesses)
  const [far] = sites.toSorted((a, b) => trafficInto(b).busyMs - trafficInto(a).busyMs)
  if (far === undefined || trafficInto(far).busyMs < ms / 2) return undefined
  const home = siteOf(origin.name)
  if (witnesses.some((one) => home.includes(one.name) && isSlowAtHome(one, home, links, ms))) return undefined
  // A short connection shows the hindrance too if its packets stood in the same queue.
  const hindered = into(far).filter(
    (link) => held.includes(link) || 2 * packetsOf([link]).queueMs >= Math.max(queueMs, MIN_SHARED_QUEUE_MS),
  )
  const suspectAt = (end: 'from' | 'to'): string | undefined => {
    const [name, ...others] = new Set(hindered.map((link) => link[end]))
    const isCleared =
      [...clear, ...served].some((link) => link[end] === name) || clear.some((link) => touches(link, name!) && isUnqueued(link))
    return others.length > 0 || isCleared ? undefined : name
  }
  const near = [...new Set(hindered.flatMap(({ from }) => siteOf(from)))].toSorted()
  return { ...trafficInto(far), far: far.toSorted(), near, links: into(far), clear, suspect: suspectAt('to') ?? suspectAt('from') }
}

/** Whether a member at the origin's site was as slow as the judged one, with links that were busy within that site. */
function isSlowAtHome(
  { name, receivedBytes, receivingMs }: Witness,
  home: readonly string[],
  links: readonly MeasuredLink[],
  ms: number,
): boolean {
  const local = links.filter(({ from, to }) => to === name && home.includes(from))
  const busyMs = local.reduce((sum, link) => sum + link.busyMs, 0)
  return together(local).bytes > MIN_LOCAL_SHARE * receivedBytes && busyMs >= ms / 2 && receivingMs >= MIN_AS_SLOW_SHARE * ms
}

/**
 * Whether multicast served a member quickly or early. On a busy machine, multicast is slower than the links, so a member that had
 * everything early also counts as being on the origin's side.
 */
function isServedEarly(witness: Witness, fastBytesPerSec: number, ms: number): boolean {
  const bytesPerSec = multicastSpeed(witness)
  return bytesPerSec !== undefined && (bytesPerSec >= fastBytesPerSec || witness.receivingMs <= ms / 2)
}

/** Groups the members that the links connect. The result gives the same array for all members of a group. */
function sitesOf(links: readonly Pick<MeasuredLink, 'from' | 'to'>[]): (name: string) => readonly string[] {
  const sites = new Map<string, string[]>()
  const siteOf = (name: string): string[] => sites.get(name) ?? sites.set(name, [name]).get(name)!
  for (const { from, to } of links) {
    const [one, other] = [siteOf(from), siteOf(to)]
    if (one === other) continue
    one.push(...other)
    for (const name of other) sites.set(name, one)
  }
  return siteOf
}

/**
 * The traffic of connections that pass one link. In a mesh they take turns, so a link can be full all the time although each connection is
 * mostly idle. Their overlap is not measured. If a queue shows that the link was full, they count as independent of each other during
 * the time in which their receivers got bytes.
 */
function throughOneLink(links: readonly MeasuredLink[], witnesses: readonly Witness[]): Traffic {
  const simultaneous = together(links)
  const receivers = witnesses.filter(({ name }) => links.some(({ to }) => to === name))
  const movingMs = Math.max(0, ...receivers.map(({ receivingMs, pausedMs }) => receivingMs - pausedMs))
  if (movingMs <= simultaneous.busyMs || packetsOf(links).queueMs < MIN_SHARED_QUEUE_MS) return simultaneous
  const idleShare = links.reduce((share, link) => share * (1 - link.busyMs / movingMs), 1)
  const busyMs = (1 - idleShare) * movingMs
  return { bytes: simultaneous.bytes, busyMs, bytesPerSec: perSecond(simultaneous.bytes, busyMs) }
}

/** Adds up the traffic of several connections. They belong to one transfer, so they count as simultaneous. */
function together(links: readonly MeasuredLink[]): Traffic {
  const bytes = links.reduce((sum, link) => sum + link.sentBytes, 0)
  const busyMs = Math.max(0, ...links.map((link) => link.busyMs))
  return { bytes, busyMs, bytesPerSec: perSecond(bytes, busyMs) }
}

/** The zone that all these members have, if there is one. */
function zoneOf(names: readonly string[], { witnesses }: Scene): string | undefined {
  const [zone, ...others] = new Set(witnesses.filter(({ name }) => names.includes(name)).map((one) => one.zone))
  return zone === '' || others.length > 0 ? undefined : zone
}
