/** Measures a publisher's steady time from this node. An answer tells that time as it was at some moment of the call. */
import type { ChainHost } from './chain.ts'
import { CHAIN_VALUES } from './chain-messages.ts'

export interface TimeOffset {
  /** The publisher's steady time minus this node's. The true value is at least this, and at most `slackMs` more. */
  readonly offsetMs: number
  readonly slackMs: number
}

/** A measurement that is less exact than this is repeated. */
export const EXACT_MS = 250
const TIMEOUT_MS = 3000

/** The offset by an answer that has just come, to a call that began at `askedAt`. */
export function offsetOf({ time }: Pick<ChainHost, 'time'>, now: number, askedAt: number): TimeOffset {
  return { offsetMs: now - time.now(), slackMs: time.now() - askedAt }
}

/** Narrows a rough offset by asking a node that has the chain once more. That answer has no values, so it is quick on a slow line too. */
export async function narrowed(
  host: Pick<ChainHost, 'time' | 'calls'>,
  name: string,
  epoch: string,
  rough: TimeOffset,
): Promise<TimeOffset> {
  if (rough.slackMs <= EXACT_MS) return rough
  const askedAt = host.time.now()
  const params = { epoch, start: { seq: 0, skip: 0 }, end: 0 }
  // Without an answer the rough offset still holds.
  const answer = await host.calls.call({ name }, CHAIN_VALUES, params, { timeoutMs: TIMEOUT_MS }).catch(() => null)
  if (answer === null) return rough
  const both = [rough, offsetOf(host, answer.now, askedAt)]
  const offsetMs = Math.max(...both.map((one) => one.offsetMs))
  return { offsetMs, slackMs: Math.max(0, Math.min(...both.map((one) => one.offsetMs + one.slackMs)) - offsetMs) }
}
