/**
 * Judges a receiver that got most of its bytes by multicast. The sender's rate control follows the slowest link that stays in the group,
 * and all receivers then look alike. Only the speeds of their interfaces can tell which link that was.
 *
 * Also judges a receiver that got nothing by multicast, because its feedback did not reach the sender.
 */
import { formatLinkRate } from '../../../../core/lib/quantities.ts'
import type { Verdict } from '../why-report.ts'
import { multicastSpeed, SLOW_FACTOR } from './measured-links.ts'
import type { Scene } from './scene.ts'
import { bytesIn, median, percent, perSecond } from './shares.ts'
import { blame } from './slow-end.ts'

/** A multicast session adds some parity without any loss. */
const MIN_REPAIR_SHARE = 0.05
/** The rate control also backs off on a machine whose threads wait for a processor for more than this share of the time. */
const MAX_QUEUED_SHARE = 0.2
/** An interface was full if the payload reached this share of its speed. */
const MIN_FULL_SHARE = 0.7

export function lostFeedback({ witnesses, receiver, origin, ms }: Scene): Verdict | undefined {
  if (receiver === undefined || receiver.multicastBytes > 0 || origin === undefined) return undefined
  // If the session sent nothing at all, another receiver's word is enough.
  const unanswered = [receiver, ...(origin.multicast?.packets === 0 ? witnesses : [])].find((one) => one.isMulticastUnanswered === true)
  if (unanswered === undefined) return undefined
  return {
    cause: 'feedback',
    member: origin.name,
    sentence: `Multicast carried nothing to ${receiver.name}, because feedback did not reach ${origin.name}. Probably a firewall drops it.`,
    evidence: [
      `${unanswered.name} heard the session of ${origin.name}, and its requests to join got no answer`,
      `${receiver.name} got ${bytesIn(receiver.receivedBytes, ms)} by the swarm instead`,
    ],
    figures: { bytes: receiver.receivedBytes, totalMs: ms },
    advice: `Let unicast to UDP port 7949 (multicast-port) in at ${origin.name}, and run polycast doctor there.`,
  }
}

export function multicast(scene: Scene): Verdict | undefined {
  const { witnesses, receiver, origin, ms } = scene
  if (receiver === undefined || origin?.multicast === undefined || multicastSpeed(receiver) === undefined) return undefined
  const { packets, repairPackets, outpaced = [] } = origin.multicast
  if (outpaced.includes(receiver.name)) return undefined
  const bytesPerSec = perSecond(receiver.receivedBytes, ms)
  const rate = formatLinkRate(bytesPerSec)
  const figures = { bytesPerSec, packets, repairPackets, totalMs: ms }
  const evidence = [
    `${receiver.name} got ${bytesIn(receiver.receivedBytes, ms)}, ${percent(receiver.multicastBytes, receiver.receivedBytes)} of it by multicast`,
    `${origin.name} sent ${repairPackets} repair packets for ${packets} packets of data (${percent(repairPackets, packets)})`,
  ]
  const group = [origin, ...witnesses.filter((one) => multicastSpeed(one) !== undefined)]
  const speeds = group.flatMap(({ name, interfaceBytesPerSec: speed }) => (speed === undefined ? [] : [{ name, speed }]))
  // Virtual interfaces may state less than they carry.
  const [full] = speeds.filter(({ speed }) => bytesPerSec >= MIN_FULL_SHARE * speed && bytesPerSec <= speed)
  if (full !== undefined) {
    evidence.push(`the interface of ${full.name} has ${formatLinkRate(full.speed)}`)
    const usual = median(speeds.filter((one) => one !== full).map(({ speed }) => speed)) ?? 0
    if (usual >= SLOW_FACTOR * full.speed)
      return blame({ name: full.name, end: full.name === origin.name ? 'from' : 'to', bytesPerSec }, { evidence, figures })
    const sentence = `Nothing held it back: it ran by multicast at the speed of the interfaces, ${rate}.`
    return { cause: 'nothing', sentence, evidence, figures, advice: 'Only faster links make it faster.' }
  }
  // The repairs for a receiver that was later expelled say nothing about the others.
  if (repairPackets > MIN_REPAIR_SHARE * packets && outpaced.length === 0) {
    const advice = `Run polycast doctor on ${origin.name}: it names the members that lose multicast packets.`
    return { cause: 'loss', sentence: 'Packet loss limited it: multicast had to repair much.', evidence, figures, advice }
  }
  if ([origin, receiver].some(({ cpu }) => cpu.queuedMs > MAX_QUEUED_SHARE * ms)) return undefined
  return {
    cause: 'unknown',
    sentence: `Multicast brought it at ${rate}. The evidence cannot tell what limited that: the uplink of ${origin.name}, a receiver's link, or chunks that were repeated for a receiver that joined late.`,
    evidence,
    figures,
    advice: `Nothing, if that is the speed of your network. Otherwise send from another member: if that is faster, it is the uplink of ${origin.name}.`,
  }
}
