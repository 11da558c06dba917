/** Answers the calls of other members about chains and topics. */
import { beyondLimits, mayRead, mayWrite, type MemberLimits } from '../../credentials/rights/member-limits.ts'
import type { Listed } from '../chains/chain-directory.ts'
import type { Chains, ChainsOptions } from '../chains/chains.ts'
import {
  CHAIN_CLEAR,
  CHAIN_FIGURES,
  CHAIN_KEEP,
  CHAIN_KEY,
  CHAIN_PUSH,
  CHAIN_READ,
  CHAIN_SEGMENTS,
  CHAIN_VALUES,
} from '../chains/chain-messages.ts'
import { TOPIC_BOOKMARK, TOPIC_FATE, TOPIC_REMOVALS } from '../topics/topic-calls.ts'
import type { Topics } from '../topics/topics.ts'

interface Caller {
  readonly name: string
  readonly limits?: MemberLimits
}

export function answerLiveCalls({ calls }: ChainsOptions, open: () => Promise<{ chains: Chains; topics: Topics }>): void {
  const chains = async (): Promise<Chains> => (await open()).chains
  /** The chains, once a caller is found to be allowed to read one. An unknown epoch has nothing to protect. */
  const toRead = async (epoch: string, { name, limits }: Caller): Promise<Chains> => {
    const all = await chains()
    const chain = all.known(epoch)
    if (limits === undefined || chain === undefined || chain.publisher === name || mayRead(limits, chain.head)) return all
    throw beyondLimits(name, `read this ${chain.head.kind}`)
  }
  const toWrite = async ({ publisher, head }: Listed, { name, limits }: Caller): Promise<Chains> => {
    if (limits === undefined || (publisher === name && mayWrite(limits, name, head))) return chains()
    throw beyondLimits(name, `write to this ${head.kind}`)
  }
  calls.handle(CHAIN_READ, async (params, from) => (await toRead(params.epoch, from)).read(params))
  calls.handle(CHAIN_PUSH, async (params, from) => (await toWrite({ ...params, publisher: from.name }, from)).push(params, from.name))
  calls.handle(CHAIN_KEEP, async (params, from) => (await toWrite(params, from)).keep(params, from.name))
  calls.handle(CHAIN_VALUES, async (params, from) => (await toRead(params.epoch, from)).values(params))
  calls.handle(CHAIN_CLEAR, async (params) => (await chains()).clear(params))
  calls.handle(CHAIN_SEGMENTS, async ({ epoch }, from) => (await toRead(epoch, from)).segments(epoch))
  calls.handle(CHAIN_KEY, async ({ name }, { name: caller, limits }) => {
    if (limits !== undefined && (limits.subscribe ?? limits.playStreams) === undefined) throw beyondLimits(caller, 'ask about publishers')
    return (await chains()).host.proofs?.keys.certificateOf(name) ?? null
  })
  calls.handle(CHAIN_FIGURES, async () => (await chains()).figures())
  calls.handle(TOPIC_FATE, async ({ epoch }) => (await open()).topics.fate(epoch))
  calls.handle(TOPIC_REMOVALS, async ({ since }) => (await open()).topics.removals(since))
  calls.handle(TOPIC_BOOKMARK, async ({ bookmark }) => (await open()).topics.bookmark(bookmark))
}
