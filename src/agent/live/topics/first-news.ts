/** Lets a node that has just started hear from the others, which may have replaced or cleared its retained values while it was off. */
import { pause } from '../../../system/waiting.ts'
import type { ChainHost } from '../chains/chain.ts'

/** A node that is alone, or has members that do not answer, goes on after this time. */
const MAX_WAIT_MS = 2500
const LOOK_MS = 50

/** Resolves once the state of all live members has come, or the time since `startedAt` (steady time) is over. */
export async function firstNews({ calls, clock, time }: Pick<ChainHost, 'calls' | 'clock' | 'time'>, startedAt: number): Promise<void> {
  const isKnown = (): boolean => calls.live().length > 0 && calls.live().every(({ name }) => calls.agentVersion(name) !== undefined)
  while (time.now() - startedAt < MAX_WAIT_MS && !isKnown()) await pause(clock, LOOK_MS, new AbortController().signal)
}
