/**
 * Turns the observations of beacons into findings on multicast at this node, each with a cause and a remedy. This is a pure function;
 * `reach-service.ts` makes the observations.
 *
 * Multicast, broadcast and unicast take different paths through the same switches. The beacons show which of them arrive, up to which size,
 * on which interface, and for how long. That tells a switch that forgets group members from a port that filters, and both from this
 * machine's own settings.
 *
 * All findings are warnings, since the swarm carries any data that multicast does not.
 */
import { MAX_BEACON_BYTES, REACH_LIMITS, type PeerView } from '../../../../core/multicast/reach/reach-types.ts'
import { someNames } from '../../../../core/lib/quantities.ts'
import type { Finding } from './findings.ts'
import { isInSubnet, type NetworkInterface } from '../../../../system/network/interfaces.ts'
import type { LinkObservation, MulticastObservation } from '../../../transfer/multicast/reach/multicast-observation.ts'

/**
 * A receive buffer that is enough for sessions, which ask for twice as much. It holds 40 ms of a gigabit, about the length of an occasional
 * stall.
 */
export const WANTED_BUFFER_BYTES: number = 4 * 1024 * 1024
/** Without a querier, a switch forgets a group's members after this time (RFC 9776 §8.4), give or take some seconds. */
const MEMBERSHIP_MS: readonly [number, number] = [200_000, 290_000]
/** A shorter silence means nothing yet. */
const SETTLED_MS = 6000
/** A single revival may be chance. */
const MIN_REVIVALS = 2
const LOSSY_SHARE = 0.05
const MAX_NAMED = 8

type Cause = Omit<Finding, 'severity'>

/** All findings, each cause before its consequences. */
export function diagnoseMulticast(observation: MulticastObservation): Finding[] {
  const { links, problems, unused, maxReceiveBufferBytes } = observation
  const causes: (Cause | undefined)[] = [
    ...problems.map(unusable),
    beyondLimit(unused),
    ...links.flatMap((link) => {
      const incoming = unheard(link, observation) ?? forgotten(link)
      return [routeless(link), incoming, voiceless(link), feedbackLost(link, observation.port), smaller(link), lossy(link)]
    }),
    smallBuffer(maxReceiveBufferBytes),
  ]
  return causes.flatMap((cause) => (cause === undefined ? [] : [{ severity: 'warning', ...cause }]))
}

function unusable({ interface: via, error }: MulticastObservation['problems'][number]): Cause {
  return {
    code: error.code === 'multicast-no-route' ? 'multicast-no-route' : 'multicast-unusable',
    sentence: `Multicast cannot be used on ${nameOf(via)}: ${error.message}`,
    evidence: [`opening its sockets failed with ${error.code}; it is tried again every 3 s`],
    advice: error.advice,
  }
}

function beyondLimit(unused: readonly NetworkInterface[]): Cause | undefined {
  if (unused.length === 0) return undefined
  return {
    code: 'multicast-too-many-interfaces',
    sentence: `Multicast is not used on ${someNames(unused.map(nameOf))}: this machine has more interfaces than the agent uses.`,
    evidence: [
      `the limit is ${REACH_LIMITS.maxLinks}, and IPv4 and IPv6 of an interface count as two; ${unused.length} are left out`,
      'interfaces with members in their subnet come before the others, and bridges of containers last',
    ],
    advice: 'Nothing, if no member is there. Otherwise remove unused interfaces, or start the agent with --bind and its address there.',
  }
}

function routeless({ interface: via, sendError, sentPackets }: LinkObservation): Cause | undefined {
  if (sendError === undefined) return undefined
  return {
    code: sendError.code === 'multicast-no-route' ? 'multicast-no-route' : 'multicast-unusable',
    sentence: `Beacons cannot be sent on ${nameOf(via)}: ${sendError.message}`,
    evidence: [`${sentPackets} were sent or tried since the start; the last failure was ${sendError.code}`],
    advice: sendError.advice,
  }
}

/** The finding if no multicast arrives. */
function unheard(link: LinkObservation, observation: MulticastObservation): Cause | undefined {
  const { interface: via, state, sinceMs, livedMs, peers, family, group } = { ...link, family: link.link.family }
  const elsewhere = observation.links.find(
    (other) =>
      // A node bound to all interfaces also hears the others on an interface that it does not use.
      !other.link.isSending &&
      other.link.interface !== link.link.interface &&
      other.link.family === family &&
      other.peers.some(({ heardBytes }) => heardBytes > 0),
  )
  const neighbours = observation.members.filter(({ address }) => isInSubnet(address, via))
  if (!link.link.isSending) return undefined
  if (state === 'open' || (state === 'listening' && (sinceMs < SETTLED_MS || (neighbours.length === 0 && elsewhere === undefined))))
    return undefined
  const where = nameOf(via)
  if (livedMs === undefined && elsewhere !== undefined && peers.every(({ heardBytes }) => heardBytes === 0)) {
    const heard = elsewhere.peers.filter(({ heardBytes }) => heardBytes > 0)
    return {
      code: 'multicast-wrong-interface',
      sentence: `The cluster's multicast comes in on ${elsewhere.link.interface}, and this node uses ${where}, where nothing comes.`,
      evidence: [
        `on ${elsewhere.link.interface} (${elsewhere.interface.address}) beacons of ${named(heard)} are heard`,
        `on ${via.name} (${via.address}) none came in ${seconds(sinceMs)}`,
      ],
      advice: `Start the agent with --bind ${elsewhere.interface.address}, or connect ${via.name} to the network of the others.`,
    }
  }
  const broadcasts = peers.filter(({ isBroadcastHeard }) => isBroadcastHeard)
  const deafness = [
    ...(broadcasts.length > 0 ? [`broadcasts of ${named(broadcasts)} arrive on the same interface`] : []),
    ...(neighbours.length > 0 ? [`${neighbours.length} other members of its subnet are alive by gossip`] : []),
    `the group ${group} is joined there, and has been joined again and again`,
  ]
  if (livedMs !== undefined) {
    const isForgotten = isMembershipTime(livedMs)
    return {
      code: isForgotten || link.revivals >= MIN_REVIVALS ? 'multicast-no-querier' : 'multicast-stopped',
      sentence: isForgotten
        ? `Multicast to ${where} stopped ${seconds(livedMs)} after the group was joined: that is when a switch with IGMP or MLD snooping forgets who joined, if no querier asks.`
        : `Multicast to ${where} came for ${seconds(livedMs)} and then stopped, ${seconds(sinceMs)} ago; joining again does not bring it back.`,
      evidence: deafness,
      advice:
        'Turn on an IGMP and MLD querier in the switch or router of this network, or turn snooping off there; if it has one, look for a filter of multicast on the port of this machine. Deliveries to this node go by the swarm meanwhile.',
    }
  }
  return {
    code: 'multicast-filtered',
    sentence: `Multicast has never reached this node on ${where}${broadcasts.length > 0 ? ', though broadcast does' : ''}: probably a switch, an access point or a firewall drops it.`,
    evidence: deafness,
    advice: `Let UDP port ${observation.port} and the groups 224.0.0.0/4 (for IPv6 ff00::/8) in, in this machine's firewall and on its port of the switch; on Wi-Fi turn off client isolation. If the others run with --no-multicast, there is nothing to hear.`,
  }
}

/** The finding if multicast only keeps coming because the group is rejoined each time it stops. */
function forgotten({ interface: via, revivals, livedMs }: LinkObservation): Cause | undefined {
  if (revivals < MIN_REVIVALS && !(revivals > 0 && isMembershipTime(livedMs))) return undefined
  return {
    code: 'multicast-no-querier',
    sentence: `Multicast to ${nameOf(via)} stops again and again and comes back when the group is rejoined: probably the switch forgets who joined, as no querier asks.`,
    evidence: [`it came back ${times(revivals)} that way; before it last stopped it had come for ${seconds(livedMs ?? 0)}`],
    advice: 'Turn on an IGMP and MLD querier in the switch or router of this network, or turn snooping off there.',
  }
}

/** The finding if other nodes do not hear this one, or hear no multicast at all. */
function voiceless({ interface: via, peers, sinceMs, link, state, sendError }: LinkObservation): Cause | undefined {
  if (!link.isSending || sendError !== undefined || (state !== 'blocked' && sinceMs < SETTLED_MS)) return undefined
  const telling = peers.filter(({ hearsBytes }) => hearsBytes !== undefined)
  const deaf = telling.filter(({ isDeaf }) => isDeaf)
  const missing = telling.filter(({ isDeaf, hearsBytes }) => !isDeaf && hearsBytes === 0)
  if (missing.length > 0 && missing.length === telling.length) {
    return {
      code: 'multicast-unheard',
      sentence: `Nobody hears the multicast of this node on ${nameOf(via)}, though they hear others: probably its own port of the switch, or its own firewall, drops what it sends.`,
      evidence: [`${named(missing)} say that they hear none of it`],
      advice: 'Look for a filter or storm control of multicast on the port of this machine, and at the outgoing rules of its firewall.',
    }
  }
  const cut = [...deaf, ...missing]
  if (cut.length === 0) return undefined
  return {
    code: 'multicast-peers-deaf',
    sentence: `On ${nameOf(via)}, multicast does not reach ${named(cut)}; it reaches ${telling.length - cut.length} others.`,
    evidence: cut.slice(0, MAX_NAMED).map(({ member, isDeaf, hearsBroadcast }) => {
      const what = isDeaf ? 'hears no multicast of anybody' : 'hears no multicast of this node'
      return `${member ?? 'a node without name'} ${what}${hearsBroadcast ? ', and hears its broadcasts' : ''}`
    }),
    advice: 'Ask the doctor there: the cause is at their port or in what lies between; deliveries to them go by the swarm meanwhile.',
  }
}

/** The finding if members hear this node, and their answers do not arrive. They then cannot join its sessions. */
function feedbackLost({ interface: via, unanswered, feedbackPort }: LinkObservation, port: number): Cause | undefined {
  if (unanswered.length === 0) return undefined
  const ports = feedbackPort === port ? `UDP port ${port}` : "this system's ephemeral UDP ports"
  return {
    code: 'multicast-feedback-lost',
    sentence: `On ${nameOf(via)}, no feedback comes from ${named(unanswered)}, so multicast cannot carry contents there: probably a firewall drops it.`,
    evidence: [`they hear the beacons of this node; asked to answer by unicast to ${via.address}, UDP port ${feedbackPort}, none did`],
    advice: `Let unicast to ${ports} in at this machine, and out at theirs. Deliveries to them go by the swarm meanwhile.`,
  }
}

/** The finding if small datagrams arrive and large ones do not. */
function smaller({ interface: via, peers, link, state, sinceMs }: LinkObservation): Cause | undefined {
  // Small beacons are sent more often, so a link that has just come up hears them before the first large one.
  if (sinceMs < SETTLED_MS) return undefined
  const own = link.isSending && state === 'open' ? Math.min(link.maxBytes, MAX_BEACON_BYTES) : 0
  const lines: string[] = []
  const affected: PeerView[] = []
  for (const peer of peers) {
    const { member = 'a node without name', hearsBytes, heardBytes, sentBytes, isDeaf } = peer
    const isTheirs = !isDeaf && hearsBytes !== undefined && hearsBytes > 0 && hearsBytes < own
    const isOurs = heardBytes > 0 && heardBytes < sentBytes
    if (isTheirs) lines.push(`${member} gets ${hearsBytes} bytes of this node in one datagram, and not ${own}`)
    if (isOurs) lines.push(`this node gets ${heardBytes} bytes of ${member} in one datagram, and not ${sentBytes}`)
    if (isTheirs || isOurs) affected.push(peer)
  }
  if (affected.length === 0) return undefined
  return {
    code: 'multicast-mtu-mismatch',
    sentence: `Large datagrams are lost between ${nameOf(via)} (MTU ${via.mtu ?? 'unknown'}) and ${named(affected)}: probably some port or tunnel between has a smaller MTU, and drops them without a word.`,
    evidence: lines.slice(0, 2 * MAX_NAMED),
    advice: `Give all ports and machines of this network one MTU: compare ip link show ${via.name} here and there, and the ports of the switch. Sessions use what gets through meanwhile.`,
  }
}

function lossy({ interface: via, peers }: LinkObservation): Cause | undefined {
  const lines: string[] = []
  for (const { member = 'a node without name', lossShare, hearsLossShare, heardBytes, hearsBytes } of peers) {
    if (heardBytes > 0 && lossShare > LOSSY_SHARE) lines.push(`${percent(lossShare)} of the beacons of ${member} are lost on the way here`)
    if ((hearsBytes ?? 0) > 0 && hearsLossShare > LOSSY_SHARE)
      lines.push(`${percent(hearsLossShare)} of this node's are lost on the way to ${member}`)
  }
  if (lines.length === 0) return undefined
  return {
    code: 'multicast-lossy',
    sentence: `More multicast is lost between ${nameOf(via)} and some members than on a healthy wired network.`,
    evidence: lines.slice(0, MAX_NAMED),
    advice:
      'Wi-Fi, overloaded ports and small buffers of switches lose multicast first; it costs repairs, up to half of all being lost. The cause may be at either end: if only some members are named, look there first. Use a wired port, or --no-multicast on that node.',
  }
}

function smallBuffer(maxReceiveBufferBytes: number | undefined): Cause | undefined {
  if (maxReceiveBufferBytes === undefined || maxReceiveBufferBytes >= WANTED_BUFFER_BYTES) return undefined
  return {
    code: 'multicast-small-buffer',
    sentence: `This machine gives a socket a receive buffer of ${kib(maxReceiveBufferBytes)} KiB at the most: fast multicast overflows it whenever the process does not get to run for a millisecond or two.`,
    evidence: [`net.core.rmem_max is ${maxReceiveBufferBytes}; ${WANTED_BUFFER_BYTES} are enough for a gigabit`],
    advice: `sysctl -w net.core.rmem_max=${WANTED_BUFFER_BYTES} (and the same in /etc/sysctl.d/ to keep it)`,
  }
}

function isMembershipTime(ms: number | undefined): boolean {
  return ms !== undefined && ms >= MEMBERSHIP_MS[0] && ms <= MEMBERSHIP_MS[1]
}

function nameOf({ name, family }: NetworkInterface): string {
  return `${name} (IPv${family})`
}

function named(peers: readonly PeerView[]): string {
  const names = peers.map(({ member }) => member ?? 'a node without name')
  const shown = names.slice(0, MAX_NAMED).join(', ')
  return names.length > MAX_NAMED ? `${shown} and ${names.length - MAX_NAMED} others` : shown
}

function seconds(ms: number): string {
  return ms < 120_000 ? `${Math.round(ms / 1000)} s` : `${Math.floor(ms / 60_000)} min ${Math.round((ms % 60_000) / 1000)} s`
}

function times(count: number): string {
  return count === 1 ? 'once' : `${count} times`
}

function percent(share: number): string {
  return `${Math.round(100 * share)} %`
}

function kib(bytes: number): number {
  return Math.floor(bytes / 1024)
}
