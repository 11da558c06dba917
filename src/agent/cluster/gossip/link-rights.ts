/**
 * Turns the limits of a limited member into its rights on its standing link (docs/specs/22-outbound.md §7). Gossip's machine does not know
 * the keys and notices of topics and streams (docs/specs/16-chains.md §5), so they are judged here.
 */
import type { LinkRights } from '../../../core/gossip/outbound/outbound-types.ts'
import type { ForeignEntry } from '../../../core/gossip/state/state-types.ts'
import { toHex, utf8Decode, utf8Encode } from '../../../core/lib/bytes.ts'
import { parseJson } from '../../../core/lib/unknown-values.ts'
import { CHAIN_DIGITS, chainOf } from '../../../core/live/position.ts'
import { allowsLive, chainId, mayRead, mayWrite, type LimitedMember } from '../../credentials/rights/member-limits.ts'
import { remember } from '../../../core/lib/remember.ts'
import { CHAIN_PREFIX } from './chain-gossip.ts'
import { VERSION_KEY } from './published-values.ts'

/** The most chains that are remembered. A limited member gets no notice of a chain that was dropped, and asks its publisher instead. */
const MAX_CHAINS = 200_000

interface KnownChain {
  readonly publisher: string
  readonly kind: 'topic' | 'stream'
  readonly name: string
}

export class LimitedLinks {
  /** Notices and some keys name a chain only by its epoch. */
  readonly #chains: Map<string, KnownChain> = new Map()

  /** Takes a key of any node's state, at the start and when it changes. */
  note(node: string, key: string, value: Uint8Array | undefined): void {
    const [kind, name] = partsOf(key)
    if (isChainKind(kind)) this.#remember({ publisher: node, kind, name })
    if (kind !== 'held') return
    // A holder announces the chain of a publisher that may be forgotten.
    const { publisher, head } = objectIn(value)
    const held = Object(head) as Record<string, unknown>
    if (typeof publisher === 'string' && isChainKind(held['kind']) && typeof held['name'] === 'string')
      this.#remember({ publisher, kind: held['kind'], name: held['name'] })
  }

  rightsOf(member: string, { tags, limits }: LimitedMember): LinkRights {
    const chainIn = (notice: Uint8Array): KnownChain | undefined => this.#chains.get(toHex(notice.subarray(0, CHAIN_DIGITS / 2)))
    const isRead = (chain: Omit<KnownChain, 'publisher'> | undefined): boolean => chain !== undefined && mayRead(limits, chain)
    return {
      tags,
      sees: (key) => {
        const [kind, name] = partsOf(key)
        if (isChainKind(kind)) return isRead({ kind, name })
        if (kind === 'held' || kind === 'cleared') return isRead(this.#chains.get(chainOf(name)))
        // A publisher has to know who listens.
        if (kind === 'listens') return limits[name === 'topic' ? 'publish' : 'sendStreams'] !== undefined
        return key === VERSION_KEY
      },
      allowed: (entry) => allowedEntry(member, limits, entry),
      hears: (notice) => isRead(chainIn(notice)),
      mayNotify: (notice) => chainIn(notice)?.publisher === member,
    }
  }

  #remember(chain: KnownChain): void {
    remember(this.#chains, chainId(chain.publisher, `${chain.kind}/${chain.name}`), chain, MAX_CHAINS)
  }
}

function allowedEntry(member: string, limits: LimitedMember['limits'], entry: ForeignEntry): ForeignEntry | undefined {
  const { key, value } = entry
  const [kind, name] = partsOf(key)
  if (value === undefined || !key.startsWith(CHAIN_PREFIX) || (kind === 'removed' && limits.publish !== undefined)) return entry
  if (isChainKind(kind)) return mayWrite(limits, member, { kind, name, epoch: String(objectIn(value)['epoch']) }) ? entry : undefined
  if (kind !== 'listens' || !isChainKind(name)) return undefined
  // Publishers send to all that announce a pattern. A node with many patterns announces `**`, which then stands for all that it may read.
  const action = name === 'topic' ? 'subscribe' : 'playStreams'
  const wished = Object.values(objectIn(value))
  const patterns = wished.includes('**') && name === 'topic' ? (limits.subscribe ?? []) : wished
  const kept = patterns.filter((pattern) => typeof pattern === 'string' && allowsLive(limits, action, pattern))
  return { ...entry, value: utf8Encode(JSON.stringify(kept)) }
}

/** Splits a key of chains at its first slash. Both parts are empty for any other key. */
function partsOf(key: string): [kind: string, name: string] {
  const slash = key.startsWith(CHAIN_PREFIX) ? key.indexOf('/', CHAIN_PREFIX.length) : -1
  return slash < 0 ? ['', ''] : [key.slice(CHAIN_PREFIX.length, slash), key.slice(slash + 1)]
}

function isChainKind(kind: unknown): kind is KnownChain['kind'] {
  return kind === 'topic' || kind === 'stream'
}

/** An empty object if the value is no JSON. */
function objectIn(value: Uint8Array | undefined): Record<string, unknown> {
  return Object(parseJson((value && utf8Decode(value)) ?? '')) as Record<string, unknown>
}
