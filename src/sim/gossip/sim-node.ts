/**
 * The interface by which the simulator drives a node, and its adapter for a bare `SwimMachine`. The adapter for a node with all its layers
 * is in `whole-node.ts`. Both use the same world and checks.
 */
import type { Random } from '../../core/lib/random.ts'
import type { MemberSnapshot } from '../../core/gossip/swim/member-snapshot.ts'
import type { Endpoint, MemberState, ProtocolVersions } from '../../core/gossip/codec/memberlist-messages.ts'
import type { GossipProfile } from '../../core/gossip/swim/profile.ts'
import type { SerfOutput } from '../../core/gossip/serf/serf-types.ts'
import { SwimMachine } from '../../core/gossip/swim/swim.ts'
import type { SwimInput, SwimOutput, SwimStatus } from '../../core/gossip/swim/swim-types.ts'
import { partBytes } from './message-bytes.ts'

/** The inputs that come from the network. */
export type TransportInput = Extract<SwimInput, { type: 'packet' | 'send-failed' | 'stream-opened' | 'stream-answered' | 'stream-failed' }>

export type SimOutput =
  | SwimOutput
  /** An event, which each node must deliver exactly once. */
  | { readonly type: 'event'; readonly key: string }
  /** A key in some node's state has changed. `key` is that node's name, a space, and the key. */
  | { readonly type: 'state'; readonly key: string }
  /** Something that must never happen among honest nodes. */
  | { readonly type: 'wrong'; readonly what: string }
  | Extract<SerfOutput, { readonly type: 'send-stream' }>

export interface SimNode {
  handle(input: TransportInput, now: number): void
  handleTimeout(now: number): void
  nextDeadline(): number
  drain(): readonly SimOutput[]
  join(endpoints: readonly Endpoint[], now: number): void
  leave(now: number): void
  /** Changes the node's metadata. */
  change(meta: Uint8Array, now: number): void
  status(): SwimStatus
  stateOf(node: string): MemberState | undefined
}

export interface SimNodeOptions {
  readonly node: string
  readonly endpoint: Endpoint
  readonly meta: Uint8Array
  readonly profile: GossipProfile
  readonly random: Random
  readonly members: MemberSnapshot | undefined
}

export type CreateSimNode = (options: SimNodeOptions, now: number) => SimNode

export const VERSIONS: ProtocolVersions = [1, 5, 5, 2, 5, 5]
/** A packet of 1400 bytes, less its framing. */
export const PACKET_BYTES = 1393
/** The interval at which the layer above SWIM retries a dead member, as in Serf. */
const RECONNECT_MS = 30_000
/** The most dead members that it remembers. */
const MAX_RECONNECTS = 4096

/** A `SwimMachine` plus one feature of the layer above it: retrying dead members. Without that, no partition would ever heal. */
export class SwimNode implements SimNode {
  readonly #machine: SwimMachine
  readonly #random: Random
  readonly #dead: Map<string, Endpoint> = new Map()
  #reconnectAt: number

  constructor({ members, ...options }: SimNodeOptions, now: number) {
    const given = { ...options, versions: VERSIONS, messageBytes: partBytes, packetBytes: PACKET_BYTES, isPeer: () => true }
    this.#machine = new SwimMachine(members === undefined ? given : { ...given, members }, now)
    this.#random = options.random.fork('reconnect')
    this.#reconnectAt = now + this.#random.float() * RECONNECT_MS
  }

  handle(input: TransportInput, now: number): void {
    this.#machine.handle(input, now)
  }

  handleTimeout(now: number): void {
    if (now >= this.#machine.nextDeadline()) this.#machine.handleTimeout(now)
    if (now >= this.#reconnectAt) this.#reconnect(now)
  }

  nextDeadline(): number {
    return Math.min(this.#machine.nextDeadline(), this.#reconnectAt)
  }

  drain(): readonly SimOutput[] {
    const outputs = this.#machine.drain()
    for (const output of outputs) {
      if (output.type === 'failed' && this.#dead.size < MAX_RECONNECTS) {
        const { node, address, port } = output.member
        this.#dead.set(node, { address, port })
      } else if (output.type === 'joined' || output.type === 'left') this.#dead.delete(output.member.node)
    }
    return outputs
  }

  join(endpoints: readonly Endpoint[], now: number): void {
    this.#machine.handle({ type: 'join', endpoints }, now)
  }

  leave(now: number): void {
    this.#machine.handle({ type: 'leave' }, now)
    this.#reconnectAt = Infinity
  }

  change(meta: Uint8Array, now: number): void {
    this.#machine.handle({ type: 'meta', meta }, now)
  }

  status(): SwimStatus {
    return this.#machine.status()
  }

  stateOf(node: string): MemberState | undefined {
    return this.#machine.member(node)?.state
  }

  /** The chance of a retry is the ratio of dead to live members. So the whole cluster makes about one try per dead member. */
  #reconnect(now: number): void {
    this.#reconnectAt = now + RECONNECT_MS
    if (this.#dead.size === 0) return
    const { alive } = this.#machine.status()
    if (this.#random.float() >= this.#dead.size / Math.max(alive, 1)) return
    this.join([this.#random.pick([...this.#dead.values()])], now)
  }
}
