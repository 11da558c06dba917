/**
 * One whole gossiping node. It is made of four parts, which this file connects. It has no protocol rules of its own.
 *
 * - Serf's layer (`serf/`) runs membership (SWIM) and adds tags, events, queries and keys. It is compatible with HashiCorp's Serf, so Serf
 *   agents and Polycast nodes can form one cluster.
 * - The state machine (`state/`) lets each node publish keys that all others can read.
 * - The broadcast machine (`broadcast/`) carries events between Polycast nodes along a tree, faster and more cheaply than gossip.
 * - Outbound members (`outbound/`) do not gossip. A seed vouches for each, and passes it the news over a standing link.
 *
 * Serf's layer is the base. It tells the state and the trees which Polycast nodes are up, and carries their messages as
 * extensions. An extension is a user message that begins with 0x50, and Serf agents never get one:
 *
 *   extension = 50, u8 part, bytes         part: 1 state (docs/specs/05-state.md), 2 trees (docs/specs/06-broadcast.md)
 *
 * Only the trees use multicast, so their datagrams go out without this wrapping.
 *
 * An event or query of this node enters the tree in Serf's encoding. A payload that the tree delivers goes to Serf's rules, just like one
 * that came by gossip. So a single place decides whether an event is new.
 */
import { concatBytes, copyBytes } from '../lib/bytes.ts'
import { BroadcastMachine } from './broadcast/broadcast-machine.ts'
import type { BroadcastOutput } from './broadcast/broadcast-types.ts'
import { isPolycast } from './polycast-tag.ts'
import { OutboundPart, type OutboundOptions } from './outbound/outbound-part.ts'
import { EXTENSION, type StandingInput, type StandingOutput } from './outbound/outbound-types.ts'
import { SerfMachine } from './serf/serf.ts'
import type { SerfInput, SerfMember, SerfOptions, SerfOutput } from './serf/serf-types.ts'
import { StateMachine } from './state/state-machine.ts'
import type { StateOutput } from './state/state-types.ts'

const PART_STATE = 1
const PART_BROADCAST = 2
/**
 * A node that joins while an event is under way may get it neither from its seed nor from the tree. The next push/pull would bring it, but
 * up to minutes later. So a newcomer asks the tree for the events of the last seconds. Serf's rules drop those that are too old for it.
 */
const NEWCOMER_MS = 5000

export type GossipInput =
  | Exclude<SerfInput, { type: 'event' | 'spread' | 'send-extension' | 'pass-response' | 'witness' }>
  | StandingInput
  /** Send an event to all; `event` is the caller's own number for the report. */
  | {
      readonly type: 'event'
      readonly event: number
      readonly name: string
      readonly payload: Uint8Array
      readonly canCoalesce: boolean
      readonly wantsReport: boolean
      readonly sender?: string | undefined
      readonly proof?: Uint8Array | undefined
    }
  /** Send bytes to all other Polycast nodes, by the trees only. A notice is not an event. Versions without notices just pass it on. */
  | { readonly type: 'notice'; readonly bytes: Uint8Array }
  /** Another node's `multicast` output has arrived. The machine keeps no reference to the bytes. */
  | { readonly type: 'multicast'; readonly bytes: Uint8Array }
  /** The members that multicast reaches from here, the largest datagram, and whether it is lossless. `names` must not be changed. */
  | { readonly type: 'reached'; readonly names: ReadonlySet<string>; readonly maxBytes: number; readonly isLossless?: boolean }
  /** Set a key of this node's state. `state.check` tells beforehand whether that is allowed. */
  | { readonly type: 'set-state'; readonly key: string; readonly value: Uint8Array; readonly ttlMs: number | undefined }
  | { readonly type: 'remove-state'; readonly key: string }
  /** Write new tags into the record of a limited member. That ends its link, so that its seed checks its tags again. */
  | { readonly type: 'retag'; readonly node: string; readonly tags: ReadonlyMap<string, string> }

export type GossipOutput =
  | Exclude<SerfOutput, { type: 'extension' | 'spread' }>
  | StandingOutput
  /** Bytes for all Polycast nodes that multicast reaches, in one datagram. */
  | { readonly type: 'multicast'; readonly bytes: Uint8Array }
  /** A notice of another node. */
  | { readonly type: 'notice'; readonly bytes: Uint8Array }
  /** The report on which Polycast nodes have an event. */
  | {
      readonly type: 'report'
      readonly event: number
      readonly reached: number
      readonly of: number
      readonly missing: readonly string[]
    }
  /** A key of a node's state has changed. An undefined value means that it was removed. */
  | Extract<StateOutput, { type: 'changed' }>
  /** A member sent a message that no honest member sends. */
  | { readonly type: 'refused'; readonly from: string; readonly reason: string }

export interface GossipOptions extends Omit<SerfOptions, 'isPolycast' | 'outboundHooks'>, OutboundOptions {
  /** Grows with each start of the node. If the clock is right, it is the time of the start in ms since 1970. */
  readonly generation: number
  /** Milliseconds since 1970 at the start. */
  readonly wallClockMs: number | undefined
}

export class GossipMachine {
  readonly serf: SerfMachine
  readonly state: StateMachine
  readonly broadcast: BroadcastMachine
  readonly outbound: OutboundPart
  readonly #node: string
  /** The other Polycast nodes that are up. */
  readonly #peers: Set<string> = new Set()
  readonly #outputs: GossipOutput[] = []
  /** The event that is being sent. */
  #sending: { readonly event: number; readonly wantsReport: boolean } | undefined

  constructor(options: GossipOptions, now: number) {
    const { node, random, generation, wallClockMs } = options
    this.#node = node
    const outboundHooks: SerfOptions['outboundHooks'] = {
      count: () => this.outbound.count,
      queried: (query, at) => this.outbound.vouching?.queried(query, at),
      responded: (response) => this.outbound.vouching?.responded(response) === true,
    }
    this.serf = new SerfMachine({ ...options, isPolycast, outboundHooks }, now)
    const slowdown = (): number => this.serf.slowdown
    this.state = new StateMachine({ node, generation, wallClockMs, slowdown, random: random.fork('state') }, now)
    this.broadcast = new BroadcastMachine({ node, slowdown, random: random.fork('broadcast'), settings: { newcomerMs: NEWCOMER_MS } })
    const deliver = (payload: Uint8Array, isForAll: boolean, at: number): void => {
      if (isForAll) this.broadcast.handle({ type: 'broadcast', broadcast: 0, payload, wantsReport: false }, at)
      this.#deliver(payload, at)
    }
    const { serf, state } = this
    this.outbound = new OutboundPart({ serf, state, deliver, emit: (output) => this.#outputs.push(output) }, options, now)
    if (options.members !== undefined) for (const member of this.serf.members()) this.#memberChanged(member, false, now)
    this.#route(now)
  }

  drain(): GossipOutput[] {
    return this.#outputs.splice(0)
  }

  nextDeadline(): number {
    return Math.min(this.serf.nextDeadline(), this.state.nextDeadline(), this.broadcast.nextDeadline(), this.outbound.nextDeadline())
  }

  handleTimeout(now: number): void {
    if (this.serf.nextDeadline() <= now) this.serf.handleTimeout(now)
    if (this.state.nextDeadline() <= now) this.state.handleTimeout(now)
    if (this.broadcast.nextDeadline() <= now) this.broadcast.handleTimeout(now)
    if (this.outbound.nextDeadline() <= now) this.outbound.handleTimeout(now)
    this.#route(now)
  }

  handle(input: GossipInput, now: number): void {
    switch (input.type) {
      case 'event': {
        const { event, name, payload, canCoalesce, wantsReport, sender, proof } = input
        if (wantsReport && !this.broadcast.canReport) {
          const reason = 'too many event reports are in progress: wait for one to finish, or send the event without a report'
          this.#outputs.push({ type: 'rejected', input: 'event', reason, query: undefined })
          break
        }
        this.#sending = { event, wantsReport }
        this.serf.handle({ type: 'event', name, payload, canCoalesce, sender, proof }, now)
        break
      }
      case 'notice': {
        const payload = concatBytes([Uint8Array.of(EXTENSION), input.bytes])
        this.broadcast.handle({ type: 'broadcast', broadcast: 0, payload, wantsReport: false }, now)
        this.outbound.spreadNotice(payload, now)
        break
      }
      case 'multicast':
      case 'reached':
        this.broadcast.handle(input, now)
        break
      case 'set-state':
        this.state.handle({ type: 'set', key: input.key, value: input.value, ttlMs: input.ttlMs }, now)
        break
      case 'remove-state':
        this.state.handle({ type: 'remove', key: input.key }, now)
        break
      case 'retag':
        this.outbound.vouching?.rewrite(input.node, { tags: input.tags }, now)
        break
      case 'standing-opened':
      case 'standing-message':
      case 'standing-closed':
        this.outbound.handle(input, now)
        break
      default:
        if (!this.outbound.takesInput(input, now)) this.serf.handle(input, now)
    }
    this.#route(now)
    this.#sending = undefined
  }

  // ---- between the parts ----

  /** Passes the outputs of each part on, to another part or to the caller, until no part has any left. */
  #route(now: number): void {
    for (;;) {
      const serf = this.serf.drain()
      const state = this.state.drain()
      const broadcast = this.broadcast.drain()
      if (serf.length + state.length + broadcast.length === 0) return
      for (const output of serf) if (!this.outbound.takesOutput(output, now)) this.#serfOutput(output, now)
      for (const output of state) this.#stateOutput(output, now)
      for (const output of broadcast) this.#broadcastOutput(output, now)
    }
  }

  #serfOutput(output: SerfOutput, now: number): void {
    switch (output.type) {
      case 'extension':
        return this.#extension(output.from, output.bytes, now)
      case 'spread': {
        const { event = 0, wantsReport = false } = this.#sending ?? {}
        return this.broadcast.handle({ type: 'broadcast', broadcast: event, payload: output.bytes, wantsReport }, now)
      }
      case 'member':
        this.#memberChanged(output.member, output.change === 'reaped', now)
        break
      default:
    }
    if (!this.outbound.hides(output, now)) this.#outputs.push(output)
  }

  #memberChanged(member: SerfMember, isReaped: boolean, now: number): void {
    const { name: node } = member
    if (node === this.#node) return
    const isPeer = !isReaped && isPolycast(member) && (member.status === 'alive' || member.status === 'leaving')
    if (isPeer !== this.#peers.has(node)) {
      if (isPeer) this.#peers.add(node)
      else this.#peers.delete(node)
      const type = isPeer ? 'member-up' : 'member-down'
      this.state.handle({ type, node }, now)
      this.broadcast.handle({ type, node }, now)
    }
    if (isReaped && !this.outbound.hasRecord(node)) this.state.handle({ type: 'member-forgotten', node }, now)
  }

  #extension(from: string, bytes: Uint8Array, now: number): void {
    const message = { type: 'message', from, bytes: bytes.subarray(2) } as const
    if (bytes[1] === PART_STATE) this.state.handle(message, now)
    else if (bytes[1] === PART_BROADCAST) this.broadcast.handle(message, now)
  }

  #stateOutput(output: StateOutput, now: number): void {
    if (output.type === 'send') return this.#sendExtension(output.to, PART_STATE, output.bytes, now)
    if (output.type !== 'changed' || !this.outbound.takesChange(output, now)) this.#outputs.push(output)
  }

  #broadcastOutput(output: BroadcastOutput, now: number): void {
    switch (output.type) {
      case 'send':
        return this.#sendExtension(output.to, PART_BROADCAST, output.bytes, now)
      case 'deliver':
        return this.#deliver(output.payload, now)
      case 'report': {
        const { broadcast: event, reached, of, missing } = output
        this.#outputs.push({ type: 'report', event, reached, of, missing })
        return
      }
      case 'multicast':
      case 'refused':
        this.#outputs.push(output)
    }
  }

  #deliver(payload: Uint8Array, now: number): void {
    if (payload[0] !== EXTENSION) return this.serf.handle({ type: 'spread', bytes: payload }, now)
    this.#outputs.push({ type: 'notice', bytes: copyBytes(payload.subarray(1)) })
    this.outbound.vouching?.spread(() => payload, 0, now)
  }

  #sendExtension(to: string, part: number, bytes: Uint8Array, now: number): void {
    this.serf.handle({ type: 'send-extension', to, bytes: concatBytes([Uint8Array.of(EXTENSION, part), bytes]) }, now)
  }
}
