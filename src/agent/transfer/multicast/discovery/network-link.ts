/**
 * Discovery on one interface and family: the sockets of mDNS and beacons, and the machines that they feed. It makes no protocol decisions.
 * docs/specs/09-discovery.md §2, §4.
 *
 * A socket may fail to open, because another program holds the port or the interface has just gone. It is then retried for as long as the
 * link lasts, while the other sockets keep working.
 */
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import type { Random } from '../../../../core/lib/random.ts'
import {
  DiscoveryBeacon,
  type DiscoveryBeaconInput,
  type DiscoveryBeaconOutput,
} from '../../../../core/multicast/discovery/discovery-beacon.ts'
import type { DnsRecord } from '../../../../core/multicast/discovery/dns-message.ts'
import { MdnsLink, type Browse, type MdnsLinkInput, type MdnsLinkOutput } from '../../../../core/multicast/discovery/mdns-link.ts'
import { MDNS_PORT } from '../../../../core/multicast/discovery/mdns-responder.ts'
import type { ClusterIdentity, Discovered } from '../../../../core/multicast/discovery/membership-proof.ts'
import type { Offer } from '../../../../core/multicast/discovery/service-records.ts'
import { explainError } from '../../../../system/errno.ts'
import type { GossipClock } from '../../../../system/time/gossip-clock.ts'
import { ipBytes } from '../../../../system/network/ip-bytes.ts'
import { MachineDriver } from '../../../../system/time/machine-driver.ts'
import { openGroupSocket, type GroupSocket } from '../sockets/group-socket.ts'
import { hasLostGroup } from '../sockets/joined-groups.ts'
import type { NetworkInterface } from '../../../../system/network/interfaces.ts'
import { EVERYBODY, openBroadcastSocket, openLinkSocket, type LinkSocket } from '../sockets/link-socket.ts'
import type { UdpSocket } from '../sockets/udp-socket.ts'

/** The settings for a link's beacons. */
export interface BeaconMaker {
  readonly identity: ClusterIdentity
  readonly node: string
  readonly id: Uint8Array
  readonly gossipPort: number
  readonly port: number
  readonly isMember: (found: Discovered) => boolean
}

export interface NetworkLinkOptions {
  readonly interface: NetworkInterface
  readonly offer: Offer
  readonly browses: readonly Browse[]
  /** If set, the link does without the port of mDNS. Only legacy browses work then (RFC 6762 §5.1). */
  readonly isOneShot?: boolean
  readonly beacon: BeaconMaker | undefined
  readonly clock: Pick<GossipClock, 'now'>
  readonly random: Random
  readonly isOurs: (record: DnsRecord) => boolean
  readonly onMdns: (output: Exclude<MdnsLinkOutput, { type: 'send' | 'ask' }>) => void
  readonly onBeacon: (output: Exclude<DiscoveryBeaconOutput, { type: 'send' }>) => void
  readonly log: LogFunction
}

/** RFC 6762 §3. */
const GROUPS = { 4: '224.0.0.251', 6: 'ff02::fb' } as const
/** RFC 6762 §11: some hosts drop packets with any other TTL. */
const MDNS_TTL = 255
const RETRY_MS = 10_000

export class NetworkLink {
  readonly interface: NetworkInterface
  readonly #options: NetworkLinkOptions
  #offer: Offer
  /** The machines are created only once their sockets are open, because earlier packets would be lost. */
  #mdns: MachineDriver<MdnsLinkInput, MdnsLinkOutput, MdnsLink> | undefined
  #beacon: MachineDriver<DiscoveryBeaconInput, DiscoveryBeaconOutput, DiscoveryBeacon> | undefined
  #group: GroupSocket | undefined
  #own: LinkSocket | undefined
  #broadcast: UdpSocket | undefined
  readonly #timers: Set<NodeJS.Timeout> = new Set()
  #isClosed = false

  constructor(options: NetworkLinkOptions) {
    this.#options = options
    this.interface = options.interface
    this.#offer = options.offer
    if (options.isOneShot !== true) void this.#open('mDNS', () => this.#openGroup())
    const hasBeacon = options.beacon !== undefined && options.interface.broadcast !== undefined
    if (hasBeacon) void this.#open('beacons', () => this.#openBroadcast())
    if (hasBeacon || options.browses.some(({ isLegacy }) => isLegacy)) void this.#open('beacons', () => this.#openOwn())
  }

  /** All records that it publishes on this link. */
  get records(): readonly DnsRecord[] {
    return this.#mdns?.machine.records ?? []
  }

  stats(): Record<string, number> {
    const beacon = this.#beacon?.machine.counters
    return {
      ...this.#mdns?.machine.stats(),
      ...(beacon === undefined ? {} : { beaconsSent: beacon.sent, beaconsHeard: beacon.heard, droppedBeacons: beacon.dropped }),
    }
  }

  offer(offer: Offer): void {
    this.#offer = offer
    this.#mdns?.handle({ type: 'offer', offer })
  }

  /** Joins the group of mDNS again if the interface has lost it. After a failure, the next call tries again. */
  checkGroup(): void {
    if (this.#group !== undefined && hasLostGroup(this.interface, this.#group.group)) this.#group.rejoin()
  }

  /** Takes a datagram that came to a broadcast address. */
  heardBeacon(bytes: Uint8Array): void {
    this.#beacon?.handle({ type: 'packet', bytes })
  }

  /** Sends the mDNS goodbye, and closes the sockets. */
  close(): void {
    if (this.#isClosed) return
    this.#mdns?.handle({ type: 'stop' })
    this.#isClosed = true
    this.#mdns?.stop()
    this.#beacon?.stop()
    for (const timer of this.#timers) clearTimeout(timer)
    this.#group?.close()
    this.#own?.close()
    this.#broadcast?.close()
  }

  #beginBeacon(): void {
    const { beacon, interface: via, random, clock } = this.#options
    const address = ipBytes(via.address)
    if (beacon === undefined || address === undefined || via.broadcast === undefined) return
    const { identity, node, id, isMember, gossipPort } = beacon
    const endpoint = { address, port: gossipPort }
    const machine = new DiscoveryBeacon({ identity, node, id, endpoint, isMember, random: random.fork('beacon') }, clock.now())
    this.#beacon = new MachineDriver(machine, clock, (output) => {
      if (output.type !== 'send') return this.#options.onBeacon(output)
      this.#own?.broadcast(output.bytes, beacon.port)
      // Nodes with another netmask hear only this one.
      this.#own?.send(output.bytes, beacon.port, EVERYBODY)
    })
    this.#beacon.flush()
  }

  #carryOut(output: MdnsLinkOutput): void {
    switch (output.type) {
      case 'send':
        if (output.to === undefined) this.#group?.send(output.bytes)
        else this.#group?.socket.send(output.bytes, output.to.port, output.to.address)
        return
      case 'ask':
        return this.#own?.send(output.bytes, MDNS_PORT, GROUPS[this.interface.family])
      case 'found':
      case 'lost':
      case 'renamed':
        return this.#options.onMdns(output)
    }
  }

  // ---- sockets ----

  /** Opens a socket, and retries later if that fails. */
  async #open(what: string, open: () => Promise<void>, isAgain = false): Promise<void> {
    try {
      await open()
      if (isAgain && !this.#isClosed) this.#options.log('info', `discovery by ${what} works now`, { interface: this.interface.name })
    } catch (error) {
      if (this.#isClosed) return
      this.#options.log(isAgain ? 'debug' : 'warn', `discovery by ${what} does not work on an interface; it is tried again`, {
        logCode: 'discovery-failed',
        interface: this.interface.name,
        address: this.interface.address,
        reason: explainError(error),
      })
      const timer = setTimeout(() => {
        this.#timers.delete(timer)
        void this.#open(what, open, true)
      }, RETRY_MS)
      this.#timers.add(timer)
    }
  }

  async #openGroup(): Promise<void> {
    const { interface: via } = this
    const socket = await openGroupSocket({
      interface: via,
      group: GROUPS[via.family],
      port: MDNS_PORT,
      ttl: MDNS_TTL,
      isFromHere: true,
      onPacket: (bytes, { address, port }) => this.#mdns?.handle({ type: 'packet', bytes, from: { address, port } }),
    })
    if (this.#isClosed) return socket.close()
    socket.socket.raw.setTTL(MDNS_TTL)
    this.#group = socket
    this.#beginMdns()
  }

  #beginMdns(): void {
    const { browses, random, isOurs, clock } = this.#options
    const machine = new MdnsLink({ offer: this.#offer, browses, random, isOurs }, clock.now())
    this.#mdns = new MachineDriver(machine, clock, (output) => this.#carryOut(output))
    this.#mdns.flush()
  }

  async #openOwn(): Promise<void> {
    const socket = await openLinkSocket({
      interface: this.interface,
      ttl: MDNS_TTL,
      onPacket: (bytes) => this.#mdns?.handle({ type: 'answer', bytes }),
    })
    if (this.#isClosed) return socket.close()
    this.#own = socket
    if (this.#options.isOneShot === true) this.#beginMdns()
    this.#beginBeacon()
  }

  async #openBroadcast(): Promise<void> {
    const { beacon } = this.#options
    const socket = await openBroadcastSocket(this.interface, beacon!.port, (bytes) => this.heardBeacon(bytes))
    if (this.#isClosed) return socket?.close()
    this.#broadcast = socket
  }
}
