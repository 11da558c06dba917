/**
 * Takes the decisions away from all judges of this thread, for tests in real time. A judge reads rates and waits, so there the machine's
 * load would decide. The judges still get their inputs, but their verdicts are dropped.
 */
import type { ForestNode } from '../../planning/stripe-forest.ts'
import type { Probe, Verdict } from '../../planning/tracker-types.ts'
import { SwarmJudge } from '../swarm-judge.ts'

/** The decisions in place of the judge's. Where a method is missing or returns undefined, the trees stay, and no probe is sent. */
export interface Rulings {
  announced?(node: ForestNode): Verdict | undefined
  nextProbe?(): Probe | undefined
  probed?(id: string, canTakeMore: boolean): Verdict | undefined
}

const KEEP: Verdict = { type: 'keep' }

/** Returns the function that lets the judges decide again. */
export function overruleJudges(rulings: Rulings = {}): () => void {
  const { prototype } = SwarmJudge
  // oxlint-disable-next-line typescript/unbound-method -- they are called with their objects below
  const { joined, announced, nextProbe, probed } = prototype
  prototype.joined = function (...input): Verdict {
    joined.apply(this, input)
    return KEEP
  }
  prototype.announced = function (...input): Verdict {
    announced.apply(this, input)
    return rulings.announced?.(input[0]) ?? KEEP
  }
  prototype.nextProbe = () => rulings.nextProbe?.()
  prototype.probed = (id, canTakeMore) => rulings.probed?.(id, canTakeMore) ?? KEEP
  return () => void Object.assign(prototype, { joined, announced, nextProbe, probed })
}
