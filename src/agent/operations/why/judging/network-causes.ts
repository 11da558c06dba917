/** Finds loss in the network, and transfers that ran at the speed of their links. */
import { formatDuration, formatLinkRate, someNames } from '../../../../core/lib/quantities.ts'
import type { Verdict } from '../why-report.ts'
import type { Witness } from './evidence.ts'
import { isBusy, isHeld, linksOf, MIN_LINK_BYTES, packetsOf, sideOf, type MeasuredLink, type Packets } from './measured-links.ts'
import { suspectsOf, transferMs, type Scene } from './scene.ts'
import { crossingOf } from './shared-link.ts'
import { percent } from './shares.ts'
import { blameBoth, sideEvidence } from './slow-end.ts'

/**
 * A full link loses packets too, when its queue overflows. So a small share of resent packets counts as loss only if packets did not wait
 * in a queue. The large share counts unless the queue was long: random loss of that share would slow TCP until no such queue builds up.
 */
const MIN_LOSS_SHARE = 0.02
const MIN_HEAVY_LOSS_SHARE = 0.1
const MAX_QUEUE_MS = 10
const MAX_HEAVY_LOSS_QUEUE_MS = 100
const MIN_RESENT_PACKETS = 20
/**
 * Healthy links resend a few percent too, when packets are reordered or a busy receiver acknowledges late. So the whole network is blamed
 * only if the worst machine resends at most this many times the share of the other links.
 */
const MAX_EVEN_LOSS_FACTOR = 2
/** Delayed acknowledgements on a crowded machine keep links busy for less than this share of the time. */
const MIN_SURELY_FULL_SHARE = 0.6
/** The links were alike if this share of all bytes went over busy ones, and no member had the content in this share of the time. */
const MIN_HELD_BYTES_SHARE = 0.75
const MAX_EARLY_SHARE = 0.5
/** A link had room to spare if the queues of the busy ones were this many times as long as its own. */
const SPARE_QUEUE_FACTOR = 5

export function loss(scene: Scene): Verdict | undefined {
  const links = linksOf(scene.witnesses)
  const lossy = suspectsOf(scene).flatMap(({ name, end }) => {
    const own = links.filter((link) => link[end] === name)
    const losses = packetsOf(own)
    // Under heavy loss the links stall in turns, so their times add up. Only the kernel counts a stall that has not ended yet.
    const busyMs = own.reduce((sum, link) => sum + (link.tcp?.busyMs ?? 0), 0)
    // Links in the other direction lose their acknowledgements on the same way, and then send packets again too.
    const others = packetsOf(links.filter(({ from, to }) => from !== name && to !== name))
    return isLossy(losses) && busyMs >= scene.ms / 2 ? [{ name, end, losses, others }] : []
  })
  // The fault is at the machine whose links differ most from the rest. The rest alone is as clean without either end of one lossy link.
  const excessOf = (one: { losses: Packets; others: Packets }): number => shareOf(one.losses) - shareOf(one.others)
  const [found] = lossy.toSorted((a, b) => excessOf(b) - excessOf(a))
  if (found === undefined) return undefined
  const { name, end, losses, others } = found
  const { packets, resentPackets, queueMs } = losses
  const isEverywhere = isLossy(others) && shareOf(losses) <= MAX_EVEN_LOSS_FACTOR * shareOf(others)
  // The other links lose as much by their full queues, so this machine is not at fault.
  if (!isEverywhere && others.resentPackets >= MIN_RESENT_PACKETS && shareOf(others) >= shareOf(losses)) return undefined
  const crossing = crossingOf(scene)
  // The queue of a shared link overflows for all members behind it, and one of them may lose more by chance.
  if (crossing !== undefined && (queueMs > MAX_QUEUE_MS || !isLossy(packetsOf(crossing.links)))) return undefined
  const isShared = isEverywhere || crossing !== undefined
  const place = crossing ? `on the way to ${someNames(crossing.far)}` : isEverywhere ? 'in the whole network' : `on the way ${end} ${name}`
  return {
    cause: 'loss',
    member: isShared ? undefined : name,
    sentence: `Packet loss ${place} limited it.`,
    evidence: [
      `${resentPackets} of ${packets} packets ${end} ${name} were sent again (${percent(resentPackets, packets)})`,
      `they waited in queues for ${formatDuration(queueMs)} on average`,
      ...(others.packets > 0 ? [`on the other links it was ${percent(others.resentPackets, others.packets)}`] : []),
    ],
    figures: { packets, resentPackets, queueMs },
    advice: isShared
      ? 'Look for errors and drops at the switches and routers that all these members share.'
      : `Look for errors and drops on ${name} (ip -s link) and at its switch port. Check its cable or its Wi-Fi.`,
  }
}

/** Links that were busy most of the time, with none much slower than the others. */
export function fullLinks(scene: Scene, minShare = 0): Verdict | undefined {
  const { witnesses, name, origin, laggards, ms } = scene
  if (origin === undefined) return undefined
  const links = linksOf(witnesses)
  const sides = [sideOf(links, origin.name, 'from'), ...laggards.map((one) => sideOf(links, one.name, 'to'))]
  const side = sides.find((one) => isBusy(one, ms) && one.busyMs >= minShare * ms)
  if (side === undefined || !areAlike(links, scene)) return undefined
  if (links.every(({ from, to, sentBytes }) => sentBytes < MIN_LINK_BYTES || (from === origin.name && to === name)))
    return blameBoth({ from: origin.name, to: name }, side.bytesPerSec, sideEvidence(side, ms, ['no other links were measured']))
  return {
    cause: 'nothing',
    sentence: `Nothing held it back: it ran at the speed of the link, ${formatLinkRate(side.bytesPerSec)}.`,
    ...sideEvidence(side, ms),
    advice: 'Only faster links make it faster. If they should be faster than this, look at their speed (ethtool) and their other traffic.',
  }
}

function areAlike(links: readonly MeasuredLink[], { witnesses, receiver, ms }: Scene): boolean {
  const bytesOf = (some: readonly MeasuredLink[]): number => some.reduce((sum, link) => sum + link.sentBytes, 0)
  const isEarly = (one: Witness): boolean =>
    one.receivedBytes > (receiver?.receivedBytes ?? 0) / 2 && transferMs(one) < MAX_EARLY_SHARE * ms
  const held = links.filter((link) => isHeld(link, ms))
  const { queueMs } = packetsOf(held)
  const hadRoom = (link: MeasuredLink): boolean =>
    link.sentBytes > (receiver?.receivedBytes ?? 0) / 4 && link.busyMs < ms / 3 && SPARE_QUEUE_FACTOR * packetsOf([link]).queueMs < queueMs
  if (witnesses.some(isEarly) || (queueMs > MAX_QUEUE_MS && links.some(hadRoom))) return false
  return bytesOf(held) >= MIN_HELD_BYTES_SHARE * bytesOf(links)
}

/** Links that were full by the kernel's account. More processors would not have helped then, however long the threads waited for one. */
export function surelyFullLinks(scene: Scene): Verdict | undefined {
  const isByKernel = linksOf(scene.witnesses).some(({ tcp }) => tcp !== undefined)
  return isByKernel ? fullLinks(scene, MIN_SURELY_FULL_SHARE) : undefined
}

function shareOf({ packets, resentPackets }: Packets): number {
  return resentPackets / Math.max(1, packets)
}

function isLossy(losses: Packets): boolean {
  if (losses.queueMs > MAX_HEAVY_LOSS_QUEUE_MS) return false
  return (
    losses.resentPackets >= MIN_RESENT_PACKETS && shareOf(losses) >= (losses.queueMs > MAX_QUEUE_MS ? MIN_HEAVY_LOSS_SHARE : MIN_LOSS_SHARE)
  )
}
