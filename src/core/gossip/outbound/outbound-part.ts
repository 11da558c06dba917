/**
 * Connects outbound members to a `GossipMachine` (docs/specs/22-outbound.md). A node that gossips lists them (`outbound-roster.ts`).
 * A seed serves their links (`vouching.ts`). An outbound node sends up its link all that it would gossip (`outbound-member.ts`).
 */
import type { Random } from '../../lib/random.ts'
import { encodeSerfMessage } from '../codec/serf-codec.ts'
import { SERF_TIMES } from '../serf/serf-profile.ts'
import type { SerfInput, SerfMember, SerfOptions, SerfOutput } from '../serf/serf-types.ts'
import type { StateOutput } from '../state/state-types.ts'
import { VOUCHED_KEY, type ListingChange } from './listing.ts'
import { OutboundMember } from './outbound-member.ts'
import type { OutboundHost, StandingInput } from './outbound-types.ts'
import { Roster } from './outbound-roster.ts'
import { ViewMirror } from './view-mirror.ts'
import { Vouching } from './vouching.ts'

export const DEFAULT_MAX_STANDING_LINKS = 5000

export interface OutboundOptions {
  /** This node does not gossip. It begins to dial seeds at the input `join`. */
  readonly isOutbound?: boolean
  /** This node is a limited member. Its seed enforces that; the node only shows it in its own record. */
  readonly isLimited?: boolean | undefined
  /** The most outbound members that this node takes as a seed. Further ones are refused, and try other seeds. */
  readonly maxStandingLinks?: number | undefined
  /** `Roster.saved` of an earlier run. */
  readonly savedRoster?: readonly (readonly [name: string, value: Uint8Array])[] | undefined
}

type MemberOutput = Extract<SerfOutput, { type: 'member' | 'recalled' }>
type Machine = Pick<OutboundHost, 'serf' | 'state' | 'deliver'> & { emit(output: Parameters<OutboundHost['emit']>[0] | MemberOutput): void }
type Options = OutboundOptions &
  Pick<SerfOptions, 'node' | 'times' | 'wallClockMs'> & { readonly generation: number; readonly random: Random }

export class OutboundPart {
  /** Empty on an outbound node. */
  readonly roster: Roster
  /** A node that gossips has `vouching`, and an outbound node has `own`. */
  readonly vouching: Vouching | undefined
  readonly own: OutboundMember | undefined
  readonly #machine: Machine
  readonly #name: string

  constructor(machine: Machine, options: Options, now: number) {
    this.#machine = machine
    this.#name = options.node
    const host: OutboundHost = {
      ...machine,
      name: options.node,
      wallOffsetMs: options.wallClockMs === undefined ? 0 : options.wallClockMs - now,
      report: (change, member) => this.#report(change, member),
    }
    this.roster = new Roster(host, { ...SERF_TIMES, ...options.times })
    if (options.isOutbound === true)
      this.own = new OutboundMember(host, new ViewMirror(host), options.generation, options.random.fork('outbound'), options.isLimited)
    else this.vouching = new Vouching(host, this.roster, options.maxStandingLinks ?? DEFAULT_MAX_STANDING_LINKS)
    this.vouching?.recall(options.savedRoster ?? [], now)
  }

  /** The number of members that this node knows of without gossip. */
  get count(): number {
    return this.own?.mirror.members.size ?? this.roster.size
  }

  /** Whether the state under this name belongs to an outbound member. */
  hasRecord(name: string): boolean {
    return this.roster.written(name) !== undefined
  }

  nextDeadline(): number {
    return this.own?.nextDeadline() ?? Math.min(this.roster.nextDeadline(), this.vouching!.nextDeadline())
  }

  handleTimeout(now: number): void {
    this.roster.handleTimeout(now)
    ;(this.own ?? this.vouching!).handleTimeout(now)
  }

  handle(input: StandingInput, now: number): void {
    ;(this.own ?? this.vouching!).handle(input, now)
  }

  /** Sends a notice of this node over its standing links. */
  spreadNotice(payload: Uint8Array, now: number): void {
    this.own?.spread(payload, now)
    this.vouching?.spread(() => payload, 0, now)
  }

  /** Inspects an input for Serf's layer. Returns true if the input is fully handled here, and that layer must not get it. */
  takesInput(input: SerfInput, now: number): boolean {
    const { own, vouching } = this
    if (input.type === 'leave') own?.update({ isStopped: input.isStop === true })
    if (input.type === 'join') own?.start(now)
    if (input.type !== 'force-leave' || input.node === this.#name) return own !== undefined && input.type === 'join'
    const { node: name, isPrune } = input
    if (this.roster.member(name) !== undefined)
      vouching!.rewrite(name, { status: 'left', isStopped: false, isPruned: isPrune, changedAt: now }, now)
    return own !== undefined
  }

  /** Inspects an output of Serf's layer. Returns true if it was sent over the standing link instead of the network. */
  takesOutput(output: SerfOutput, now: number): boolean {
    const { own, vouching } = this
    if (output.type === 'event') vouching?.spread(() => encodeSerfMessage(output.event), Infinity, now)
    if (output.type === 'spread') own?.spread(output.bytes, now)
    if (own === undefined || (output.type !== 'send' && output.type !== 'send-stream')) return false
    // On an outbound node Serf's layer knows no other members, so everything that it sends is a reply to a query.
    for (const message of output.type === 'send' ? output.messages : [output.message])
      if (message.type === 'user') own.send({ type: 'response', asker: output.node ?? '', bytes: message.bytes })
    return true
  }

  /**
   * Inspects an output of Serf's layer before the caller gets it. Returns true if it must be withheld: either it is about an earlier life
   * of an outbound member, or this node is outbound and has emitted a completed copy.
   */
  hides(output: SerfOutput, now: number): boolean {
    if (output.type !== 'member' && output.type !== 'recalled') return false
    const { member } = output
    if (this.own !== undefined) {
      if (output.type === 'member' && output.change === 'updated') this.own.update()
      this.#machine.emit({ ...output, member: { ...this.own.self(), ...member } })
      return true
    }
    this.roster.gossipChanged(member.name, now)
    if (this.roster.member(member.name) !== undefined) return true
    this.vouching!.memberChanged(member.name, output.type === 'member' && output.change === 'reaped' ? undefined : member)
    return false
  }

  /** Inspects a change of the state. Returns true if the changed key is the record of an outbound member. */
  takesChange(change: Extract<StateOutput, { type: 'changed' }>, now: number): boolean {
    if (change.key !== VOUCHED_KEY) {
      this.own?.put(change.key, now)
      this.vouching?.stateChanged(change)
      return false
    }
    this.roster.note(change.node, change.value, now)
    this.vouching?.recordChanged(change.node, now)
    return true
  }

  #report(change: ListingChange, member: SerfMember): void {
    this.vouching?.memberChanged(member.name, change === 'reaped' ? undefined : member)
    this.#machine.emit(change === 'recalled' ? { type: change, member } : { type: 'member', change, member, verdict: undefined })
  }
}
