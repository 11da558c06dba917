/** Answers the calls of other members about chains and topics. */
import type { Chains, ChainsOptions } from '../chains/chains.ts'
import { CHAIN_CLEAR, CHAIN_FIGURES, CHAIN_KEEP, CHAIN_PUSH, CHAIN_READ, CHAIN_SEGMENTS, CHAIN_VALUES } from '../chains/chain-messages.ts'
import { TOPIC_BOOKMARK, TOPIC_FATE, TOPIC_REMOVALS } from '../topics/topic-calls.ts'
import type { Topics } from '../topics/topics.ts'

export function answerLiveCalls({ calls }: ChainsOptions, open: () => Promise<{ chains: Chains; topics: Topics }>): void {
  const chains = async (): Promise<Chains> => (await open()).chains
  calls.handle(CHAIN_READ, async (params) => (await chains()).read(params))
  calls.handle(CHAIN_PUSH, async (params, from) => (await chains()).push(params, from.name))
  calls.handle(CHAIN_KEEP, async (params, from) => (await chains()).keep(params, from.name))
  calls.handle(CHAIN_VALUES, async (params) => (await chains()).values(params))
  calls.handle(CHAIN_CLEAR, async (params) => (await chains()).clear(params))
  calls.handle(CHAIN_SEGMENTS, async ({ epoch }) => (await chains()).segments(epoch))
  calls.handle(CHAIN_FIGURES, async () => (await chains()).figures())
  calls.handle(TOPIC_FATE, async ({ epoch }) => (await open()).topics.fate(epoch))
  calls.handle(TOPIC_REMOVALS, async ({ since }) => (await open()).topics.removals(since))
  calls.handle(TOPIC_BOOKMARK, async ({ bookmark }) => (await open()).topics.bookmark(bookmark))
}
