/** The causes that lie in the network: loss, one slow link, one slow uplink. Links that were all busy and all alike are no cause. */
import { formatBytes, formatDuration, formatLinkRate } from '../../../core/lib/quantities.ts'
import type { Verdict } from '../why-report.ts'
import { isBusy, isSlow, linksOf, sideOf, type MeasuredLink, type Side } from './measured-links.ts'
import type { Scene } from './scene.ts'
import { bytesIn, percent, perSecond, timeShare } from './shares.ts'

/**
 * A full link loses packets too, when its queue overflows. So a small share of resent packets counts as loss only if packets did not wait
 * in a queue. The large share counts unless the queue was long: random loss of that share would slow TCP until no such queue builds up.
 */
const MIN_LOSS_SHARE = 0.02
const MIN_HEAVY_LOSS_SHARE = 0.1
const MAX_QUEUE_MS = 10
const MAX_HEAVY_LOSS_QUEUE_MS = 100
const MIN_RESENT_PACKETS = 20
/** A multicast session adds some parity without any loss. */
const MIN_REPAIR_SHARE = 0.05
/** Multicast's rate control also backs off on a machine whose threads wait for a processor for more than this share of the time. */
const MAX_QUEUED_SHARE = 0.2

interface Losses {
  readonly packets: number
  readonly resentPackets: number
  readonly queueMs: number
}

export function loss(scene: Scene): Verdict | undefined {
  const links = linksOf(scene.witnesses)
  const sides = [
    ...scene.laggards.map(({ name }) => ({ name, end: 'to' as const })),
    ...scene.suppliers.map(({ name }) => ({ name, end: 'from' as const })),
  ]
  const lossy = sides.flatMap(({ name, end }) => {
    const own = links.filter((link) => link[end] === name)
    const losses = lossesOf(own)
    // Under heavy loss the links stall in turns, so their times add up.
    const busyMs = own.reduce((sum, link) => sum + link.busyMs, 0)
    return isLossy(losses) && busyMs >= scene.ms / 2
      ? [{ name, end, losses, others: lossesOf(links.filter((link) => link[end] !== name)) }]
      : []
  })
  // The fault is at the machine without which the rest is cleanest.
  const [found] = lossy.toSorted((a, b) => shareOf(a.others) - shareOf(b.others))
  if (found === undefined) return undefined
  const { name, end, losses, others } = found
  const { packets, resentPackets, queueMs } = losses
  const isEverywhere = isLossy(others)
  return {
    cause: 'loss',
    ...(isEverywhere ? {} : { member: name }),
    sentence: `Packet loss ${isEverywhere ? 'in the whole network' : `on the way ${end} ${name}`} limited it.`,
    evidence: [
      `${resentPackets} of ${packets} packets ${end} ${name} were sent again (${percent(resentPackets, packets)})`,
      `they waited in queues for ${formatDuration(queueMs)} on average`,
      ...(others.packets > 0 ? [`on the other links it was ${percent(others.resentPackets, others.packets)}`] : []),
    ],
    figures: { packets, resentPackets, queueMs },
    advice: isEverywhere
      ? 'Look for errors and drops at the switches and routers that all these members share.'
      : `Look for errors and drops on ${name} (ip -s link) and at its switch port. Check its cable or its Wi-Fi.`,
  }
}

export function slowLink({ witnesses, laggards, ms }: Scene): Verdict | undefined {
  const links = linksOf(witnesses)
  const side = laggards.map(({ name }) => sideOf(links, name, 'to')).find((one) => isBusy(one, ms) && isSlow(one))
  if (side === undefined) return undefined
  const { name } = side
  // A sender that gave most of the bytes, and was as slow to others, is the cause itself.
  const [main] = links.filter((link) => link.to === name && link.sentBytes > side.bytes / 2)
  const sender = main && sideOf(links, main.from, 'from')
  if (sender !== undefined && sender.partners > 1 && isSlow(sender)) return undefined
  return {
    cause: 'link',
    member: name,
    sentence: `The link of ${name} limited it: it took ${formatLinkRate(side.bytesPerSec)}.`,
    ...sideEvidence(side, 'to', ms),
    advice: `See which speed the interface of ${name} has (ethtool), and what else uses its link or the way to it.`,
  }
}

export function slowUplink({ witnesses, suppliers, ms }: Scene): Verdict | undefined {
  const links = linksOf(witnesses)
  const side = suppliers.map(({ name }) => sideOf(links, name, 'from')).find((one) => isBusy(one, ms) && isSlow(one))
  if (side === undefined) return undefined
  return {
    cause: 'uplink',
    member: side.name,
    sentence: `The uplink of ${side.name} limited it: it sent at ${formatLinkRate(side.bytesPerSec)}.`,
    ...sideEvidence(side, 'from', ms),
    advice: `Send from a member with a faster uplink, or give ${side.name} one. See which speed its interface has (ethtool), and what else uses it.`,
  }
}

/** Links that were busy most of the time, with none much slower than the others. */
export function fullLinks({ witnesses, name, origin, receiver, ms }: Scene): Verdict | undefined {
  const links = linksOf(witnesses)
  const sent = origin && sideOf(links, origin.name, 'from')
  const [side, end] = isBusy(sent, ms) ? [sent, 'from' as const] : [sideOf(links, name, 'to'), 'to' as const]
  if (!isBusy(side, ms) || receiver === undefined) return undefined
  const { evidence, figures } = sideEvidence(side, end, ms)
  const alone = side.usualBytesPerSec === undefined ? ['no other links were measured, so either end may be the slower one'] : []
  return {
    cause: 'nothing',
    sentence: `Nothing held it back: it ran at the speed of the link, ${formatLinkRate(side.bytesPerSec)}.`,
    evidence: [...evidence, ...alone],
    figures,
    advice: 'Only faster links make it faster. If they should be faster than this, look at their speed (ethtool) and their other traffic.',
  }
}

/** A receiver that got most of its bytes by multicast. The sender's rate control follows the slowest link of the group. */
export function multicast({ receiver, origin, ms }: Scene): Verdict | undefined {
  if (receiver === undefined || origin?.multicast === undefined || receiver.multicastBytes <= receiver.receivedBytes / 2) return undefined
  const { packets, repairPackets } = origin.multicast
  const bytesPerSec = perSecond(receiver.receivedBytes, ms)
  const figures = { bytesPerSec, packets, repairPackets, totalMs: ms }
  const evidence = [
    `${receiver.name} got ${bytesIn(receiver.receivedBytes, ms)}, ${percent(receiver.multicastBytes, receiver.receivedBytes)} of it by multicast`,
    `${origin.name} sent ${repairPackets} repair packets for ${packets} packets of data (${percent(repairPackets, packets)})`,
  ]
  if (repairPackets > MIN_REPAIR_SHARE * packets) {
    const advice = `Run polycast doctor on ${origin.name}: it names the members that lose multicast packets.`
    return { cause: 'loss', sentence: 'Packet loss limited it: multicast had to repair much.', evidence, figures, advice }
  }
  if ([origin, receiver].some(({ cpu }) => cpu.queuedMs > MAX_QUEUED_SHARE * ms)) return undefined
  return {
    cause: 'nothing',
    sentence: `Nothing held it back: it ran by multicast at the speed of the group's slowest link, ${formatLinkRate(bytesPerSec)}.`,
    evidence,
    figures,
    advice: 'Only faster links make it faster. Multicast does not tell which link is the slowest; a delivery with multicast off does.',
  }
}

function sideEvidence(side: Side, end: 'from' | 'to', ms: number): Pick<Verdict, 'evidence' | 'figures'> {
  const { name, bytes, bytesPerSec, busyMs, usualBytesPerSec } = side
  const usual =
    usualBytesPerSec === undefined ? [] : [`other members ${end === 'to' ? 'took' : 'sent'} ${formatLinkRate(usualBytesPerSec)}`]
  return {
    evidence: [`${formatBytes(bytes)} ${end} ${name} were under way for ${timeShare(busyMs, ms)}`, ...usual],
    figures: { bytes, bytesPerSec, busyMs, totalMs: ms, ...(usualBytesPerSec === undefined ? {} : { usualBytesPerSec }) },
  }
}

function lossesOf(links: readonly MeasuredLink[]): Losses {
  let [packets, resentPackets, weightedQueueMs] = [0, 0, 0]
  for (const tcp of links.flatMap((link) => link.tcp ?? [])) {
    packets += tcp.packets
    resentPackets += tcp.resentPackets
    weightedQueueMs += tcp.packets * Math.max(0, tcp.rttMs - tcp.minRttMs)
  }
  return { packets, resentPackets, queueMs: weightedQueueMs / Math.max(1, packets) }
}

function shareOf({ packets, resentPackets }: Losses): number {
  return resentPackets / Math.max(1, packets)
}

function isLossy(losses: Losses): boolean {
  if (losses.queueMs > MAX_HEAVY_LOSS_QUEUE_MS) return false
  return (
    losses.resentPackets >= MIN_RESENT_PACKETS && shareOf(losses) >= (losses.queueMs > MAX_QUEUE_MS ? MIN_HEAVY_LOSS_SHARE : MIN_LOSS_SHARE)
  )
}
