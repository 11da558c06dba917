/** The time between two sources of a stream: whether viewers wait, and the numbers that the next source takes over. */
import { hasUntoldSegments, latestOf, type Numbering } from '../../../core/live/segmenter.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { ChainHost } from '../chains/chain.ts'
import type { Directory, Listed } from '../chains/chain-directory.ts'
import { CHAIN_SEGMENTS } from '../chains/chain-messages.ts'
import { hasPieces } from './viewer.ts'

/** How long viewers wait for the next source. */
export const SOURCE_MS = 30_000

/** All listeners have the same pieces but for the last few, so some of them are enough. */
const LISTENERS_ASKED = 8
const ANSWER_MS = 4000

/** The chain of a stream's latest source, also if its node is down. */
export function latestChain(directory: Directory, name: string): Listed | undefined {
  return latestOf(directory.find('stream', name).filter(({ head }) => hasPieces(head)))
}

/** Whether a stream's latest source has stopped or was lost with its node, and viewers still wait for the next one. */
export function isAwaited({ directory, calls }: ChainHost, name: string): boolean {
  const latest = latestChain(directory, name)
  if (latest === undefined) return false
  const { publisher, head } = latest
  if (directory.isUp(publisher)) return head.isAwaited === true
  return (head.isLive || head.isAwaited === true) && calls.goneForMs(publisher) < SOURCE_MS
}

/** Asks the nodes that may hold a chain's last pieces for its next segment, unless its head tells. Never rejects. */
export async function askForSegments({ directory, calls, log }: ChainHost, { publisher, head }: Listed): Promise<Numbering[]> {
  if (!hasUntoldSegments(head)) return []
  const listeners = directory.witnesses(head)
  const nodes = new Set([calls.selfName, ...(directory.isUp(publisher) ? [publisher] : []), ...listeners.slice(0, LISTENERS_ASKED)])
  const ask = (name: string): Promise<Numbering | null> =>
    calls.call({ name }, CHAIN_SEGMENTS, { epoch: head.epoch }, { timeoutMs: ANSWER_MS }).catch((error: unknown) => {
      log.debug({ member: name, stream: head.name, reason: asPolycastError(error).message }, 'a member did not tell its segments')
      return null
    })
  return (await Promise.all([...nodes].map(ask))).filter((answer) => answer !== null)
}
