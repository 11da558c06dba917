/** `GossipMachine`s with all their layers on a virtual network. It counts the encoded bytes that they send. */
import { Random } from '../../lib/random.ts'
import { GossipMachine, type GossipInput, type GossipOptions, type GossipOutput } from '../gossip-machine.ts'
import { POLYCAST_TAG } from '../polycast-tag.ts'
import { encodePacketMessage } from '../codec/memberlist-codec.ts'
import type { PacketMessage } from '../codec/memberlist-messages.ts'
import { composePacket, PART_OVERHEAD_BYTES } from '../codec/packet.ts'
import { GOSSIP_PROFILES, type GossipProfile } from '../swim/profile.ts'
import { composeStream } from '../codec/memberlist-stream.ts'
import { VERSIONS } from './virtual-cluster.ts'
import { VirtualNetwork } from './virtual-network.ts'

const PLAIN = { label: new Uint8Array(0), encryption: undefined, isCompressing: false }

export class VirtualGossipCluster extends VirtualNetwork<GossipInput, GossipOutput, GossipMachine> {
  /** The traffic since the last `resetTraffic`. */
  packets = 0
  packetBytes = 0
  streamBytes = 0
  readonly #profile: GossipProfile

  constructor(seed: number | string, profile: GossipProfile = GOSSIP_PROFILES.lan) {
    super(seed, 0)
    this.#profile = profile
    this.onPacket = (_from, _to, messages): void => {
      this.packets++
      this.packetBytes += composePacket(messages.map(encodePacketMessage), PLAIN, true).length
    }
    this.onStream = (message): void => {
      this.streamBytes += composeStream(message, PLAIN, true).length
    }
  }

  /** Starts a node. Without `isPolycast` it lacks the tag, so the others treat it as a Serf agent. */
  add(node: string, isPolycast = true, options: Partial<GossipOptions> = {}): void {
    const { endpoint = this.freeEndpoint() } = options
    const machine = new GossipMachine(
      {
        node,
        endpoint,
        tags: new Map([...(isPolycast ? [[POLYCAST_TAG, '7947'] as const] : []), ['role', 'web']]),
        versions: VERSIONS,
        profile: this.#profile,
        random: new Random(`${node}/${this.randomFor(node).uint32()}`),
        generation: 1,
        wallClockMs: 0,
        messageBytes: (message: PacketMessage) => PART_OVERHEAD_BYTES + encodePacketMessage(message).length,
        packetBytes: 1393,
        keyring: undefined,
        ...options,
      },
      this.now,
    )
    this.start(node, endpoint, machine)
  }

  join(node: string, seed: string): void {
    this.input(node, { type: 'join', endpoints: [this.host(seed).endpoint], ignoreOldEvents: true })
  }

  resetTraffic(): void {
    this.packets = 0
    this.packetBytes = 0
    this.streamBytes = 0
  }

  /** Whether all running members see exactly each other as alive. */
  isWhole(): boolean {
    const up = [...this.hosts.values()].filter((host) => host.isUp)
    return up.every(({ machine }) => machine.serf.members().filter(({ status }) => status === 'alive').length === up.length)
  }
}
