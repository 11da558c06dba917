/**
 * Finds the limit of the network that bound a delivery, and compares the delivery's time with the least that this limit allows.
 *
 * F bytes reach N members no sooner than the longest of F / the origin's uplink, F / the slowest downlink, and N·F / the sum of all uplinks
 * (Kumar and Ross, "Peer-Assisted File Distribution: The Minimum Distribution Time", 2006). A link that a site shares adds F / its rate.
 *
 * A rate that was only seen is a lower bound of its link. So a link counts only if it was full: bytes were under way for half of the time,
 * and its packets waited in a queue. A round trip passes the queues of both machines, in both directions. So where the uplinks and the
 * downlinks would look the same, the bound names both. They then allow the same time.
 */
import { formatLinkRate, someNames } from '../../../../core/lib/quantities.ts'
import type { Bound, NetworkLimit, Verdict } from '../why-report.ts'
import type { Witness } from './evidence.ts'
import { isBusy, isSlow, linksOf, MIN_LINK_BYTES, packetsOf, sideOf, SLOW_FACTOR, touches, type MeasuredLink } from './measured-links.ts'
import { transferMs, type Scene } from './scene.ts'
import { crossingOf, MIN_SHARED_QUEUE_MS } from './shared-link.ts'
import { perSecond } from './shares.ts'
import { blame, sideEvidence } from './slow-end.ts'

/** A queue shows a full link if it holds packets for this long, ms, and for this share of the shortest round trip. */
const MIN_QUEUE_MS = 1
const MIN_QUEUE_SHARE = 0.25
/** A rate or a time differs clearly from another by this factor. */
const CLEAR_FACTOR = 1.5
/** The origin has a queue of its own if those of the members explain less than this share of its packets' wait. */
const MAX_EXPLAINED_SHARE = 0.75
/**
 * The origin's uplink is the bound only if the origin sent about one copy of the content. If it sent more, the members could not pass on
 * all that they received.
 */
const MIN_COPIES = 0.9
const MAX_COPIES = 1.25
/** The uplinks as a whole count as full if at least this share of the members had a full uplink. */
const MIN_FULL_SHARE = 0.9
/** The sum of the uplinks is named only if it needs this many times as long as the origin's uplink, because the rates are estimates. */
const MIN_SUM_FACTOR = 1.1

/** A bound before it is compared with the delivery. */
type Least = Pick<Bound, 'limits' | 'leastMs'>

/** A scene with the links that the kernel has measured, and the bytes that each member needed. */
interface Network extends Scene {
  readonly receiver: Witness
  readonly origin: Witness
  readonly links: readonly MeasuredLink[]
  readonly bytes: number
  readonly memberCount: number
}

/**
 * Returns the bound of a delivery. There is none unless the delivery has ended, went by the swarm, and a full link explains half of the
 * transfer's time.
 */
export function boundOf(scene: Scene, verdict: Verdict): Bound | undefined {
  const { delivery, subject, standing, receiver, origin, witnesses, ms } = scene
  if (delivery?.endedAt === undefined || delivery.rollout !== undefined || receiver?.isWhole !== true || origin === undefined)
    return undefined
  if (witnesses.some(({ multicastBytes }) => multicastBytes > 0)) return undefined
  const links = linksOf(witnesses).filter(({ sentBytes, tcp }) => sentBytes >= MIN_LINK_BYTES && tcp !== undefined)
  const bytes = Math.min(receiver.receivedBytes, delivery.totalBytes ?? Infinity)
  const memberCount = delivery.members.filter(({ name, receipt }) => name !== origin.name && (receipt?.receivedBytes ?? 0) > 0).length
  const least = leastOf({ ...scene, receiver, origin, links, bytes, memberCount }, verdict)
  if (least === undefined || least.leastMs < ms / 2) return undefined
  const isAsked = subject.kind === 'member' && subject.name === receiver.name
  const tookMs = (isAsked ? standing?.receipt?.durationMs : undefined) ?? delivery.endedAt - delivery.createdAt
  const ratio = Math.round((100 * tookMs) / least.leastMs) / 100
  const limits = least.limits.map((limit) => ({ ...limit, bytesPerSec: Math.round(limit.bytesPerSec) }))
  const [one, other] = limits.map(limitText)
  const allowed = other === undefined ? `${one} allows` : `the links allow. The limit is ${one} or ${other}: the evidence cannot tell`
  const sentence = `It took ${ratio.toFixed(2)} times the least that ${allowed}.`
  return { limits, leastMs: Math.round(least.leastMs), tookMs: Math.round(tookMs), ratio, sentence }
}

/** Corrects a verdict that compares single connections. In a mesh those say little, because each link is shared by many. */
export function verdictWith({ limits }: Bound, verdict: Verdict, { witnesses, origin, ms }: Scene): Verdict {
  const { kind, member } = limits[0]!
  const isOpen = verdict.cause === 'unknown' || (verdict.cause === 'nothing' && kind !== 'origin-uplink')
  if (!isOpen || kind === 'shared-link') return verdict
  const links = linksOf(witnesses)
  if (kind === 'downlink') {
    const side = sideOf(links, member!, 'to')!
    return blame(side, sideEvidence(side, ms))
  }
  const advice =
    kind === 'uplinks'
      ? `If the downlinks are faster than this, send from a member with a faster uplink than ${origin!.name}, or let multicast reach the members.`
      : 'Only faster links make it faster.'
  const facts = sideEvidence(sideOf(links, origin!.name, 'from')!, ms)
  return { cause: 'nothing', sentence: 'Nothing held it back but the links: they were full.', ...facts, advice }
}

/** A bound never contradicts the verdict. So it is sought only for a cause in the links, and at the member that the verdict names. */
function leastOf(network: Network, { cause, member }: Verdict): Least | undefined {
  if (cause === 'shared-link') return bySharedLink(network)
  if (cause === 'link') return member === network.name ? byDownlink(network) : undefined
  if (cause === 'uplink') return member === network.origin.name ? byUplinks(network) : undefined
  if ((cause !== 'nothing' && cause !== 'unknown') || crossingOf(network) !== undefined) return undefined
  return byDownlink(network) ?? byUplinks(network)
}

function bySharedLink(network: Network): Least | undefined {
  const crossing = crossingOf(network)
  if (crossing === undefined || packetsOf(crossing.links).queueMs < MIN_SHARED_QUEUE_MS) return undefined
  const { bytesPerSec } = crossing
  return { limits: [{ kind: 'shared-link', members: crossing.far, bytesPerSec }], leastMs: msFor(network.bytes, bytesPerSec) }
}

/**
 * The receiver's downlink is the bound if the receiver fell behind, all its packets were queued, and one of its senders had no similar
 * queue.
 */
function byDownlink({ name, links, witnesses, bytes, ms }: Network): Least | undefined {
  const side = sideOf(links, name, 'to')
  const inbound = links.filter(({ to }) => to === name)
  if (!isBusy(side, ms) || !hasQueue(inbound)) return undefined
  const isAhead = (one: Witness): boolean => one.receivedBytes > bytes / 2 && CLEAR_FACTOR * transferMs(one) <= ms
  if (!isSlow(side) && !witnesses.some(isAhead)) return undefined
  const queueMs = ownQueueMs(name, links)
  const isQueued = (other: string): boolean => SLOW_FACTOR * ownQueueMs(other, links) > queueMs
  if (inbound.every(({ from }) => isQueued(from))) return undefined
  // If other members show the same queue, it may be that of a link which they all share. Only traffic between them and the receiver can
  // rule that out.
  const rivals = [...new Set(links.map(({ to }) => to))].filter((other) => other !== name && isQueued(other))
  if (rivals.length > 0 && !links.some((link) => touches(link, name) && rivals.some((other) => touches(link, other)))) return undefined
  return { limits: [{ kind: 'downlink', member: name, bytesPerSec: side.bytesPerSec }], leastMs: msFor(bytes, side.bytesPerSec) }
}

/** Returns the bound that the origin's uplink or the sum of all uplinks sets. In both cases, the origin's uplink must have been full. */
function byUplinks(network: Network): Least | undefined {
  const { origin, links, bytes, memberCount, ms } = network
  const side = sideOf(links, origin.name, 'from')
  if (!isBusy(side, ms) || !hasQueue(links.filter(({ from }) => from === origin.name)) || hasQueueBetween(links)) return undefined
  if (fedOnlyQueued(network)) return undefined
  // A member lists only its largest links, so its own count of bytes may be higher.
  const sentBytes = Math.max(side.bytes, origin.sentBytes)
  const bytesPerSec = perSecond(sentBytes, side.busyMs)
  const sum = bytesPerSec + memberCount * (usualUplink(network) ?? Infinity)
  const isSum = MIN_SUM_FACTOR * sum < memberCount * bytesPerSec
  if (sentBytes < MIN_COPIES * bytes || (!isSum && sentBytes > MAX_COPIES * bytes)) return undefined
  const limit: NetworkLimit = isSum ? { kind: 'uplinks', bytesPerSec: sum } : { kind: 'origin-uplink', member: origin.name, bytesPerSec }
  const eachBytesPerSec = isSum ? sum / memberCount : bytesPerSec
  const rival: NetworkLimit[] = hadDownlinksRoom(network, eachBytesPerSec) ? [] : [{ kind: 'downlink', bytesPerSec: eachBytesPerSec }]
  return { limits: [limit, ...rival], leastMs: msFor(bytes, eachBytesPerSec) }
}

/** The mean uplink of the members that were asked, bytes/s; undefined unless those uplinks were full. */
function usualUplink({ witnesses, origin, links, ms }: Network): number | undefined {
  const members = witnesses.filter((one) => one !== origin && one.receivedBytes > 0)
  const rates = members.flatMap(({ name, sentBytes }) => {
    const own = links.filter(({ from }) => from === name)
    // Connections take turns on a slow uplink. Only the kernel's busy time, which includes the member's requests, covers all of the
    // uplink's work.
    const busyMs = Math.min(ms, Math.max(0, ...own.map(({ tcp }) => tcp!.busyMs)))
    return busyMs >= ms / 2 && hasQueue(own) ? [perSecond(sentBytes, busyMs)] : []
  })
  if (rates.length === 0 || rates.length < MIN_FULL_SHARE * members.length) return undefined
  return rates.reduce((sum, rate) => sum + rate, 0) / rates.length
}

/**
 * Whether the members' downlinks had spare capacity. Full downlinks would keep the origin's links busy too. They are ruled out if a member
 * received much faster, or if the queue was at the origin.
 */
function hadDownlinksRoom({ name, origin, links }: Network, eachBytesPerSec: number): boolean {
  if ((sideOf(links, name, 'to')?.bytesPerSec ?? 0) >= CLEAR_FACTOR * eachBytesPerSec) return true
  const relayed = links.filter((link) => !touches(link, origin.name))
  const memberQueueMs = packetsOf(relayed).queueMs / 2
  return relayed.length > 0 && memberQueueMs < MAX_EXPLAINED_SHARE * packetsOf(links.filter(({ from }) => from === origin.name)).queueMs
}

/** Whether some packets waited much longer than the queues of their two machines explain. Then a link between the machines was full. */
function hasQueueBetween(links: readonly MeasuredLink[]): boolean {
  const queues = new Map([...new Set(links.flatMap(({ from, to }) => [from, to]))].map((name) => [name, ownQueueMs(name, links)]))
  return links.some((link) => packetsOf([link]).queueMs > MIN_SHARED_QUEUE_MS + 2 * (queues.get(link.from)! + queues.get(link.to)!))
}

/** Whether all members that the origin fed had a queue that others lacked. The origin's packets may then have waited there. */
function fedOnlyQueued({ origin, links }: Network): boolean {
  const leastOfReceivers = (some: readonly MeasuredLink[]): number => Math.min(...some.map(({ to }) => ownQueueMs(to, links)))
  const fedMs = leastOfReceivers(links.filter(({ from }) => from === origin.name))
  return fedMs > Math.max(MIN_SHARED_QUEUE_MS, SLOW_FACTOR * leastOfReceivers(links))
}

/** The most that packets can have waited at this machine, because each of its round trips passes its queues. */
function ownQueueMs(name: string, links: readonly MeasuredLink[]): number {
  return Math.min(...links.filter((link) => touches(link, name)).map((link) => packetsOf([link]).queueMs))
}

/** Whether packets waited in a queue on these links. Being busy is not enough: a long path keeps a connection busy without being full. */
function hasQueue(links: readonly MeasuredLink[]): boolean {
  const tripMs = Math.min(...links.map(({ tcp }) => tcp!.minRttMs))
  return packetsOf(links).queueMs >= Math.max(MIN_QUEUE_MS, MIN_QUEUE_SHARE * tripMs)
}

function msFor(bytes: number, bytesPerSec: number): number {
  return (1000 * bytes) / Math.max(1, bytesPerSec)
}

function limitText({ kind, member, members = [], bytesPerSec }: NetworkLimit): string {
  const rate = formatLinkRate(bytesPerSec)
  switch (kind) {
    case 'origin-uplink':
      return `the origin's uplink of ${rate}`
    case 'uplinks':
      return `the sum of all uplinks (${rate})`
    case 'downlink':
      return member === undefined ? `the members' downlinks (${rate} each)` : `the downlink of ${member} (${rate})`
    case 'shared-link':
      return `the shared link to ${someNames(members)} (${rate})`
  }
}
