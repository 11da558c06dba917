/**
 * The two kinds of simulated outbound members. A whole one is a `GossipMachine`. A light one is the real `OutboundMember` without a view of
 * its own, since a view of 5,000 members takes megabytes. Its hello has the hashes that a whole member of its last seed had.
 */
import type { GossipOutput } from '../../core/gossip/gossip-machine.ts'
import { ClusterView } from '../../core/gossip/outbound/cluster-view.ts'
import { OutboundMember, type MemberHost } from '../../core/gossip/outbound/outbound-member.ts'
import type { StandingInput } from '../../core/gossip/outbound/outbound-types.ts'
import { POLYCAST_TAG } from '../../core/gossip/polycast-tag.ts'
import type { SerfMember } from '../../core/gossip/serf/serf-types.ts'
import { GOSSIP_PROFILES } from '../../core/gossip/swim/profile.ts'
import type { Random } from '../../core/lib/random.ts'
import { VERSIONS } from './sim-node.ts'
import { EPOCH_MS, GossipNode, metaOf } from './whole-node.ts'

export interface MemberMachine {
  readonly own: OutboundMember
  handle(input: StandingInput, now: number): void
  handleTimeout(now: number): void
  nextDeadline(): number
  drain(): GossipOutput[]
}

export interface MemberOptions {
  readonly name: string
  readonly tags: Readonly<Record<string, string>>
  readonly random: Random
}

/** The view and the members of all light members that have lost one seed. */
export interface SharedView {
  readonly view: ClusterView
  readonly members: Map<string, SerfMember>
}

const ENDPOINT = { address: Uint8Array.of(192, 168, 1, 10), port: 7946 }
const NO_VIEW: SharedView = { view: new ClusterView(), members: new Map() }

export function wholeMember({ name, tags, random }: MemberOptions, now: number): MemberMachine {
  const options = { node: name, endpoint: ENDPOINT, meta: metaOf(tags), profile: GOSSIP_PROFILES.lan, random, members: undefined }
  const { machine } = new GossipNode({ ...options, isOutbound: true }, now)
  return Object.assign(machine, { own: machine.outbound.own! })
}

export class LightMember implements MemberMachine {
  readonly own: OutboundMember
  readonly #mirror = { ...NO_VIEW, take: ignore, endPage: ignore, report: ignore, cutOff: ignore }
  readonly #outputs: GossipOutput[] = []

  constructor({ name, tags, random }: MemberOptions, now: number) {
    const self: SerfMember = {
      ...{ name, ...ENDPOINT, tags: new Map([[POLYCAST_TAG, '7947'], ...Object.entries(tags)]), versions: VERSIONS, status: 'alive' },
      ...{ isSuspect: false, isStopped: false, incarnation: 1, statusTime: 0, changedAt: now, lastRttMs: undefined },
    }
    const host: MemberHost = {
      ...{ name, wallOffsetMs: EPOCH_MS, report: ignore, deliver: ignore },
      serf: { self: () => self, handle: ignore },
      state: { foreignEntries: () => [] },
      emit: (output) => this.#outputs.push(output),
    }
    this.own = new OutboundMember(host, this.#mirror, EPOCH_MS + Math.floor(now), random)
  }

  share(shared: SharedView): void {
    Object.assign(this.#mirror, shared)
  }

  handle(input: StandingInput, now: number): void {
    this.own.handle(input, now)
  }

  handleTimeout(now: number): void {
    this.own.handleTimeout(now)
  }

  nextDeadline(): number {
    return this.own.nextDeadline()
  }

  drain(): GossipOutput[] {
    return this.#outputs.splice(0)
  }
}

/** The hashes of a whole member's view as they are now. */
export function viewOf({ own: { mirror } }: MemberMachine): SharedView {
  const view = new ClusterView()
  Object.assign(view.hashes, mirror.view.hashes)
  return { view, members: mirror.members }
}

function ignore(): void {}
