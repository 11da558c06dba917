/** Keeps transfers that yielded out of the search for slow links. They are slow on purpose, and only the end that yielded knows that. */
import type { TransferFacts } from '../../transfer/data-plane/meters/transfer-facts.ts'
import { MIN_YIELDED_SHARE, yieldedMs } from '../../transfer/data-plane/meters/yield-meter.ts'
import type { Reply } from './consultation.ts'
import type { LinkSpeed } from './report.ts'
import { beginOf } from './slow-links.ts'

/** The part of a member's reply that tells of its transfers that yielded. */
export function lastYielded(transfers: readonly TransferFacts[], now: number): Pick<Reply, 'yieldedAgoMs'> {
  const ends = transfers.filter((one) => yieldedMs(one) > MIN_YIELDED_SHARE * one.activeMs).map((one) => one.begunAt + one.activeMs)
  return ends.length === 0 ? {} : { yieldedAgoMs: Math.max(0, Math.round(now - Math.max(...ends))) }
}

/** Keeps only the links on which neither end has yielded since the transfer began. `replies` is keyed by member name. */
export function withoutYielded(links: readonly LinkSpeed[], replies: ReadonlyMap<string, Reply>, now: number): LinkSpeed[] {
  return links.filter((link) => [link.from, link.to].every((name) => now - (replies.get(name)?.yieldedAgoMs ?? Infinity) < beginOf(link)))
}
