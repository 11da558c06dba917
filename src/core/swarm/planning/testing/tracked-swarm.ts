/** Drives a tracker with made-up announcements, for the tests of the tracker and its judge. */
import { assert } from '../../../lib/assert.ts'
import { Random } from '../../../lib/random.ts'
import type { AnnounceMessage, PlanMessage } from '../../frames.ts'
import type { OriginLoad, TrackerLimits, TrackerOptions } from '../tracker-types.ts'
import { SwarmTracker } from '../tracker.ts'

export const RUN_BYTES: number = 64 * 1024
/** The bytes that a peer of the usual rate gets in one period. */
export const STEP_BYTES: number = 50 * RUN_BYTES
export const STEP_MS = 200
export const LIVE = { isLive: true } as const

export function trackerWith(limits: Partial<TrackerLimits> = {}, options: Partial<TrackerOptions> = {}): SwarmTracker {
  return new SwarmTracker({
    originId: 'origin',
    originAddress: 'origin:1',
    originZone: '',
    runChunks: 4,
    runBytes: RUN_BYTES,
    random: new Random('tracker'),
    canMesh: true,
    limits,
    ...options,
  })
}

export function announce(
  tracker: SwarmTracker,
  id: string,
  now: number,
  what: Partial<AnnounceMessage> = {},
  load?: Partial<OriginLoad>,
): void {
  const message: AnnounceMessage = {
    type: 'announce',
    address: `${id}:1`,
    zone: '',
    haveBytes: 0,
    isComplete: false,
    lateStripes: [],
    slowPeers: [],
    lostPeers: [],
    ...what,
  }
  const origin = { cpuWaitMs: 0, haveBytes: 0, isHeldUp: false, sentBytes: Infinity, uplinkBytes: 0, ...load }
  tracker.handle({ type: 'announce', from: id, message, ...(load && { origin }) }, now)
}

export function join(tracker: SwarmTracker, count: number): string[] {
  const ids = Array.from({ length: count }, (_, peer) => `p${peer}`)
  for (const id of ids) announce(tracker, id, 0)
  return ids
}

export function rootsOf(tracker: SwarmTracker): string[] {
  return tracker.forest().origin.children.flatMap((children) => [...children].map(({ id }) => id))
}

/** All peers announce their progress `steps` times, at a relative rate of 1 unless another is given. */
export function progress(
  tracker: SwarmTracker,
  ids: readonly string[],
  from: number,
  steps: number,
  rateOf: (id: string) => number = () => 1,
): number {
  const have = new Map(tracker.peers().map((peer) => [peer.id, peer.haveBytes]))
  let now = from
  for (let step = 0; step < steps; step++) {
    now += STEP_MS
    for (const id of ids) {
      have.set(id, (have.get(id) ?? 0) + STEP_BYTES * rateOf(id))
      announce(tracker, id, now, { haveBytes: have.get(id)! })
    }
  }
  return now
}

/** The last plan of each peer since the last call. */
export function plansOf(tracker: SwarmTracker): Map<string, PlanMessage> {
  return new Map(tracker.drain().map(({ to, message }) => [to, message]))
}

export function parentsIn(plan: PlanMessage): (string | undefined)[] {
  return plan.parents.map((index) => (index < 0 ? undefined : plan.peers[index]!.id))
}

export function childrenOf(tracker: SwarmTracker, id: string): string[] {
  const nodes = [...tracker.forest().nodes.values()]
  return nodes.filter((node) => node.parents.some((parent) => parent?.id === id)).map((node) => node.id)
}

/** Finds a parent that gets a stripe straight from the origin, and one of its children in that stripe. */
export function innerEdge(tracker: SwarmTracker): { parent: string; child: string; stripe: number } {
  for (const node of tracker.forest().nodes.values()) {
    const stripe = node.parents.findIndex((parent, index) => parent?.parents[index]?.isOrigin)
    if (stripe >= 0) return { parent: node.parents[stripe]!.id, child: node.id, stripe }
  }
  assert(false, 'some peer has a peer as parent')
}

/** Turns the trees of any tracker into a mesh. Two temporary peers join for that, and one stays far behind the other. */
export function forceMesh(tracker: SwarmTracker, now: number, ahead: string = 'ahead', behind: string = 'behind'): void {
  announce(tracker, ahead, now, { haveBytes: 1e12, isComplete: true })
  for (const at of [now - 10_000, now]) announce(tracker, behind, at)
  for (const id of [ahead, behind]) tracker.handle({ type: 'gone', id }, now)
}
