/**
 * Finds the cluster's other agents on this machine's networks and joins them. It uses DNS-SD, beacons, and Serf's own mDNS service. There
 * is one `NetworkLink` for each interface and family, and all of them feed one `JoinCandidates`. docs/specs/09-discovery.md.
 */
import { randomBytes } from 'node:crypto'
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import { toHex } from '../../../../core/lib/bytes.ts'
import { Random } from '../../../../core/lib/random.ts'
import type { DiscoveryBeaconOutput } from '../../../../core/multicast/discovery/discovery-beacon.ts'
import { recordKey, type DnsRecord } from '../../../../core/multicast/discovery/dns-message.ts'
import { JoinCandidates } from '../../../../core/multicast/discovery/join-candidates.ts'
import type { CandidateInput, CandidateOutput, DiscoveredBy } from '../../../../core/multicast/discovery/join-candidates.ts'
import type { FoundService } from '../../../../core/multicast/discovery/mdns-browser.ts'
import type { Browse, MdnsLinkOutput } from '../../../../core/multicast/discovery/mdns-link.ts'
import { describeNode, POLYCAST_SERVICE, readNode, spokenName } from '../../../../core/multicast/discovery/membership-proof.ts'
import type { ClusterIdentity, Discovered, DiscoveredEndpoint, Stranger } from '../../../../core/multicast/discovery/membership-proof.ts'
import type { Offer, OfferedService } from '../../../../core/multicast/discovery/service-records.ts'
import { formatAddress, isUnspecified } from '../../../../system/network/addresses.ts'
import { explainError } from '../../../../system/errno.ts'
import type { GossipClock } from '../../../../system/time/gossip-clock.ts'
import { ipBytes, ipText } from '../../../../system/network/ip-bytes.ts'
import { MachineDriver } from '../../../../system/time/machine-driver.ts'
import { followInterfaces } from '../../../../system/network/interface-watch.ts'
import { rankInterfaces } from '../../../../system/network/interface-rank.ts'
import { isInSubnet, keyOf, listInterfaces, readDefaultInterface, type NetworkInterface } from '../../../../system/network/interfaces.ts'
import { EVERYBODY } from '../sockets/link-socket.ts'
import { UdpSocket } from '../sockets/udp-socket.ts'
import { NetworkLink, type BeaconMaker } from './network-link.ts'

/** The configuration of discovery. */
export interface DiscoverySettings {
  /** Whether agents of this cluster are looked for. */
  readonly isOn: boolean
  readonly beaconPort: number
  /** The name given to Serf agents as `-discover`; undefined if Serf agents are not looked for. */
  readonly serfName: string | undefined
  /** On a seed of a secured cluster: the port at which it admits machines. It is announced for `polycast up`. */
  readonly joinPort?: number
}

export interface DiscoveryOptions {
  readonly settings: DiscoverySettings
  readonly identity: ClusterIdentity
  readonly node: string
  /** The address that gossip is bound to; not a loopback one. */
  readonly bind: string
  readonly gossipPort: number
  readonly clock: Pick<GossipClock, 'now'>
  readonly isMember: (found: Discovered) => boolean
  readonly memberCount: () => number
  /** Joins an endpoint. Resolves to the reason for a failure, or undefined. */
  readonly join: (endpoint: DiscoveredEndpoint) => Promise<string | undefined>
  readonly log: LogFunction
}

/** Limit for the strangers that are remembered, so that each is logged only once. */
const MAX_KNOWN_STRANGERS = 256
/** Time between two checks that the interfaces still have the group of mDNS. */
const GROUP_CHECK_MS = 10_000

export class Discovery {
  readonly #options: DiscoveryOptions
  readonly #random: Random = new Random(randomBytes(16).toString('hex'))
  readonly #id: Uint8Array = new Uint8Array(randomBytes(8))
  readonly #links: Map<string, NetworkLink> = new Map()
  readonly #candidates: MachineDriver<CandidateInput, CandidateOutput, JoinCandidates>
  /** Nodes by the instance that named them. */
  readonly #nodes: Map<string, string> = new Map()
  readonly #strangers: Set<string> = new Set()
  #everybody: UdpSocket | undefined
  #unwatch: (() => void) | undefined
  #groupTimer: NodeJS.Timeout | undefined
  #isClosed = false
  #joinPort: number | undefined

  constructor(options: DiscoveryOptions) {
    this.#options = options
    this.#joinPort = options.settings.joinPort
    const { clock, isMember, memberCount } = options
    const candidates = new JoinCandidates({ random: this.#random.fork('candidates'), isMember, memberCount })
    this.#candidates = new MachineDriver(candidates, clock, (output) => void this.#join(output))
  }

  start(): void {
    this.#candidates.flush()
    this.#reconcile(listInterfaces())
    this.#unwatch = followInterfaces(({ all }) => this.#reconcile(all))
    this.#groupTimer = setInterval(() => {
      for (const link of this.#links.values()) link.checkGroup()
    }, GROUP_CHECK_MS)
    this.#groupTimer.unref()
    if (this.#options.settings.isOn) void this.#hearEverybody()
  }

  /** The counters of all links together. */
  stats(): Record<string, number> {
    const stats: Record<string, number> = {
      links: this.#links.size,
      candidates: this.#candidates.machine.size,
      droppedCandidates: this.#candidates.machine.dropped,
    }
    for (const link of this.#links.values()) {
      for (const [key, value] of Object.entries(link.stats())) stats[key] = (stats[key] ?? 0) + value
    }
    return stats
  }

  /** The gossip keys have changed, so the proofs must be renewed. */
  keysChanged(): void {
    this.#reconcile(listInterfaces())
  }

  /** Announces another port for joining, or none, because this node has become a seed or a plain member. */
  setJoinPort(port: number | undefined): void {
    if (port === this.#joinPort) return
    this.#joinPort = port
    this.#reconcile(listInterfaces())
  }

  /** Withdraws this node's records and stops joining. */
  close(): void {
    this.#isClosed = true
    this.#unwatch?.()
    clearInterval(this.#groupTimer)
    this.#candidates.stop()
    for (const link of this.#links.values()) link.close()
    this.#links.clear()
    this.#everybody?.close()
  }

  // ---- interfaces ----

  #reconcile(all: readonly NetworkInterface[]): void {
    // Keys may change while this node is leaving.
    if (this.#isClosed) return
    const wanted = wantedLinks(all, this.#options.bind)
    for (const [key, link] of this.#links) {
      if (wanted.has(key)) continue
      this.#links.delete(key)
      link.close()
      this.#options.log('debug', 'an interface is no longer used for discovery', { interface: link.interface.name })
    }
    for (const [key, { via, addresses }] of wanted) {
      const offer = this.#offer(addresses)
      const link = this.#links.get(key)
      link?.offer(offer)
      // The links are kept in the order of their rank.
      this.#links.delete(key)
      this.#links.set(key, link ?? this.#openLink(via, offer))
    }
  }

  #openLink(via: NetworkInterface, offer: Offer): NetworkLink {
    const { clock, log, identity, node, gossipPort, settings, isMember } = this.#options
    log('debug', 'an interface is used for discovery', { interface: via.name, address: via.address })
    const beacon: BeaconMaker = { identity, node, id: this.#id, gossipPort, port: settings.beaconPort, isMember }
    return new NetworkLink({
      interface: via,
      offer,
      browses: this.#browses(via),
      beacon: settings.isOn ? beacon : undefined,
      clock,
      random: this.#random.fork(keyOf(via)),
      isOurs: (record) => this.#isOurs(record),
      onMdns: (output) => this.#heardMdns(output, via),
      onBeacon: (output) => this.#heardBeacon(output, via),
      log,
    })
  }

  #isOurs(record: DnsRecord): boolean {
    const key = recordKey(record)
    for (const link of this.#links.values()) if (link.records.some((own) => recordKey(own) === key)) return true
    return false
  }

  /** This node's offer on a link where it has these addresses. */
  #offer(addresses: readonly Uint8Array[]): Offer {
    const { settings, identity, node, gossipPort: port } = this.#options
    const name = spokenName(node, identity)
    const services: OfferedService[] = []
    if (settings.isOn) {
      const endpoints = addresses.map((address) => ({ address, port }))
      const txt = [...describeNode(node, endpoints, identity), ...(this.#joinPort === undefined ? [] : [`join=${this.#joinPort}`])]
      services.push({ type: POLYCAST_SERVICE, instance: name, port, txt })
    }
    if (settings.serfName !== undefined) {
      services.push({ type: serfType(settings.serfName), instance: node, port, txt: [`Serf '${settings.serfName}' cluster`] })
    }
    return { host: hostLabel(name, this.#id), addresses, services }
  }

  #browses(via: NetworkInterface): Browse[] {
    const { settings, isMember } = this.#options
    const isNeeded = (instance: string): boolean =>
      !isMember({ node: this.#nodes.get(`${via.name} ${instance}`) ?? instance, endpoints: [] })
    const browses: Browse[] = []
    if (settings.isOn) browses.push({ type: POLYCAST_SERVICE, isLegacy: false, isNeeded })
    // Serf answers only to the port that asked, and asks from such a port itself.
    if (settings.serfName !== undefined) browses.push({ type: serfType(settings.serfName), isLegacy: true, isNeeded })
    return browses
  }

  /** Listens on 255.255.255.255, to hear nodes whose netmask differs from this machine's. */
  async #hearEverybody(): Promise<void> {
    const onPacket = (bytes: Uint8Array, from: { readonly address: string }): void => {
      for (const link of this.#links.values()) {
        if (link.interface.family === 4 && isInSubnet(from.address, link.interface)) return link.heardBeacon(bytes)
      }
      for (const link of this.#links.values()) if (link.interface.family === 4) return link.heardBeacon(bytes)
    }
    try {
      const { settings } = this.#options
      const place = { family: 4, address: EVERYBODY, port: settings.beaconPort, isShared: true } as const
      const socket = await UdpSocket.open({ ...place, group: EVERYBODY, interface: 'any', onPacket })
      if (this.#isClosed) socket.close()
      else this.#everybody = socket
    } catch (error) {
      this.#options.log('debug', 'beacons to 255.255.255.255 cannot be heard, those to the subnets can', { reason: explainError(error) })
    }
  }

  // ---- discovered nodes ----

  #heardMdns(output: Exclude<MdnsLinkOutput, { type: 'send' | 'ask' }>, via: NetworkInterface): void {
    switch (output.type) {
      case 'found': {
        const { serviceType, service } = output
        if (serviceType !== typeText(POLYCAST_SERVICE)) return this.#found(nodeOfSerf(service), 'serf', via)
        const read = readNode(service, this.#options.identity)
        if (typeof read === 'string') return this.#stranger(read, service.instance, via)
        this.#nodes.set(`${via.name} ${service.instance}`, read.node)
        return this.#found(read, 'dns-sd', via)
      }
      case 'lost': {
        const key = `${via.name} ${output.instance}`
        const by = output.serviceType === typeText(POLYCAST_SERVICE) ? 'dns-sd' : 'serf'
        this.#candidates.handle({ type: 'lost', by, node: this.#nodes.get(key) ?? output.instance })
        if (by === 'dns-sd') this.#nodes.delete(key)
        return
      }
      case 'renamed':
        return this.#options.log('warn', 'another host on the network has this name; this one is announced by another', {
          logCode: 'discovery-name-taken',
          name: output.from,
          as: output.to,
          interface: via.name,
        })
    }
  }

  #heardBeacon(output: Exclude<DiscoveryBeaconOutput, { type: 'send' }>, via: NetworkInterface): void {
    if (output.type === 'found') this.#found(output.found, 'beacon', via)
    else this.#stranger(output.stranger, 'beacons', via)
  }

  #found(found: Discovered, by: DiscoveredBy, via: NetworkInterface): void {
    const endpoints = found.endpoints.filter(({ address }) => canReach(this.#options.bind, address))
    if (endpoints.length === 0) {
      this.#once(`family ${found.node}`, 'an agent was discovered whose address is of the other IP family than this one listens on', {
        agent: found.node,
        by,
      })
      return
    }
    const isNew = !this.#options.isMember(found)
    this.#candidates.handle({ type: 'found', by, found: { node: found.node, endpoints } })
    if (isNew) this.#options.log('debug', 'discovered an agent', { agent: found.node, by, interface: via.name })
  }

  #stranger(stranger: Stranger, name: string, via: NetworkInterface): void {
    const fields = { name, interface: via.name, reason: stranger }
    if (stranger === 'another key') {
      this.#once(`key ${via.name} ${name}`, 'an agent of a cluster of this name has other keys of gossip, and is left alone', fields)
    } else this.#options.log('debug', 'a discovered agent belongs to another cluster', fields)
  }

  #once(key: string, message: string, fields: Record<string, unknown>): void {
    if (this.#strangers.has(key) || this.#strangers.size >= MAX_KNOWN_STRANGERS) return
    this.#strangers.add(key)
    this.#options.log('info', message, fields)
  }

  async #join({ node, by, endpoint, attempt }: CandidateOutput): Promise<void> {
    const fields = { agent: node, by, address: formatAddress(ipText(endpoint.address), endpoint.port) }
    this.#options.log(attempt === 1 ? 'info' : 'debug', 'an agent was discovered on the network; joining it', fields)
    const reason = await this.#options.join(endpoint)
    if (reason !== undefined) this.#options.log('debug', 'an agent that was discovered does not answer', { ...fields, reason })
    this.#candidates.handle({ type: 'outcome', node, isJoined: reason === undefined })
  }
}

/** The links to open, the best first: one for each interface and family on which this node can be reached, with its addresses there. */
export function wantedLinks(
  all: readonly NetworkInterface[],
  bind: string,
): Map<string, { readonly via: NetworkInterface; readonly addresses: readonly Uint8Array[] }> {
  const wanted = new Map<string, { readonly via: NetworkInterface; readonly addresses: readonly Uint8Array[] }>()
  const bound = isUnspecified(bind) ? undefined : ipBytes(bind)
  const ranked = rankInterfaces(all, { bind, defaultInterface: readDefaultInterface() })
  for (const name of new Set(ranked.map((one) => one.name))) {
    const usable = all.filter((one) => one.name === name && !one.isLoopback)
    // One address per family is enough, as all lead to this node. Link-local ones are useless, because gossip has no zones.
    const reached = ([4, 6] as const).flatMap((family) => {
      const own = usable.filter((one) => one.family === family && !one.isLinkLocal)
      const chosen = bound === undefined ? own[0] : own.find(({ address }) => ipText(ipBytes(address)!) === ipText(bound))
      return chosen === undefined || !canReach(bind, ipBytes(chosen.address)!) ? [] : [chosen]
    })
    const addresses = reached.map(({ address }) => ipBytes(address)!)
    for (const { family, address } of reached) {
      // IPv6 packets go out from the link-local address, which stays when the others change.
      const via = usable.find((one) => one.family === family && (family === 6 ? one.isLinkLocal : one.address === address))
      const chosen = via ?? usable.find((one) => one.address === address)!
      wanted.set(keyOf(chosen), { via: chosen, addresses })
    }
  }
  return wanted
}

/** Whether a node that is bound to `bind` can send to this address. */
function canReach(bind: string, address: Uint8Array): boolean {
  const isBoundToV4 = ipBytes(bind)?.length === 4
  return isUnspecified(bind) && !isBoundToV4 ? true : isBoundToV4 === (address.length === 4)
}

function nodeOfSerf({ instance, port, addresses }: FoundService): Discovered {
  return { node: instance, endpoints: addresses.map((address) => ({ address, port })) }
}

function serfType(name: string): readonly string[] {
  return [`_serf_${name}`, '_tcp']
}

function typeText(type: readonly string[]): string {
  return type.join('.')
}

/** A private host name. Another responder on this machine may announce the machine's own name, with other addresses. */
function hostLabel(node: string, id: Uint8Array): string {
  return `${node.replaceAll(/[^A-Za-z0-9-]/g, '-').slice(0, 40)}-${toHex(id).slice(0, 8)}`
}
