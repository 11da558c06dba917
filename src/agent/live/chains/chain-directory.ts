/** Knows all chains and their listeners, from the state of all nodes. It also publishes this node's own patterns in that state. */
import type { z } from 'zod'
import { carriedOver, type Clear } from '../../../core/live/clears.ts'
import { ASKED_HOLDERS, type Candidates } from '../../../core/live/holders.ts'
import { covers } from '../../../core/live/topic-names.ts'
import type { Clock } from '../../../system/time/clock.ts'
import type { Calls, ServiceLog } from '../../cluster/calls/member-calls.ts'
import { chainId } from '../../credentials/rights/member-limits.ts'
import { rendezvousOrder, weightOf } from '../../cluster/membership/rendezvous.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { ChainGossip, ChainState } from '../../cluster/gossip/chain-gossip.ts'
import { Listeners } from '../../../system/listeners.ts'
import { Throttle } from '../../../system/time/throttle.ts'
import {
  clears as clearsSchema,
  vouched as vouchedSchema,
  head as headSchema,
  patterns as patternsSchema,
  type ChainKind,
  type Head,
} from './chain-messages.ts'
import { canServeAll, isLimited } from '../../cluster/membership/member.ts'

/** A chain of some node. */
export interface Listed {
  readonly publisher: string
  readonly head: Head
}

export type Named = Pick<Head, 'kind' | 'name'>

const KINDS = ['topic', 'stream'] as const
/** A node keeps listening for this time after its last reader has left, so a page that reloads costs the cluster nothing. */
const LINGER_MS = 5000
/** The shortest interval between updates of a node's patterns. */
const TELL_MS = 200
/** A node with more patterns than this announces that it listens to everything. */
const MAX_TOLD_PATTERNS = 128
/** The prefixes of keys in the node state. An epoch follows them. */
const CLEARS_PREFIX = 'cleared/'
const VOUCH_PREFIX = 'held/'

export class Directory {
  /** A head is new or has changed; with `isGone` it was removed. */
  readonly heads: Listeners<Listed & { readonly isGone: boolean }> = new Listeners()
  /** Called with the name of a node that has come, gone or changed its patterns. */
  readonly nodes: Listeners<string> = new Listeners()
  readonly #gossip: ChainGossip
  readonly #calls: Calls
  readonly #clock: Clock
  readonly #log: ServiceLog
  readonly #listed: Map<string, Listed> = new Map()
  /** Patterns by node, and this node's own with the number of their readers. */
  readonly #patterns: Record<ChainKind, Map<string, readonly string[]>> = { topic: new Map(), stream: new Map() }
  readonly #own: Record<ChainKind, Map<string, number>> = { topic: new Map(), stream: new Map() }
  readonly #telling: Throttle
  /** The epochs that their publishers' own state names, by the keys of `#listed`. */
  readonly #stated: Map<string, string> = new Map()
  /** The announced clears and the vouched chains, by epoch and then by the node that announces them. */
  readonly #clears: Map<string, Map<string, readonly Clear[]>> = new Map()
  readonly #vouched: Map<string, Map<string, Listed>> = new Map()
  /** Whether the publisher has said that it removed this epoch. The part that remembers such removals sets this. */
  isRemoved: (epoch: string) => boolean = () => false

  constructor({ gossip, calls, clock, log }: { gossip: ChainGossip; calls: Calls; clock: Clock; log: ServiceLog }) {
    this.#gossip = gossip
    this.#calls = calls
    this.#clock = clock
    this.#log = log
    this.#telling = new Throttle(clock, TELL_MS, () => this.#tellPatterns())
    gossip.follow((state) => this.#take(state))
    calls.onChange(({ name }) => this.nodes.call(name))
  }

  /** The chains that match a pattern. */
  find(kind: ChainKind, pattern: string): Listed[] {
    return [...this.#listed.values()].filter(({ head }) => head.kind === kind && covers(pattern, head.name))
  }

  /** Announces one of this node's chains to all nodes. */
  announce(head: Head): void {
    this.#list(this.#calls.selfName, keyOf(head), head)
    this.#set(keyOf(head), head)
  }

  withdraw(named: Named): void {
    this.#list(this.#calls.selfName, keyOf(named), undefined)
    this.#set(keyOf(named), undefined)
  }

  /**
   * The listed chain of a head that its publisher has sent directly, which is quicker than gossip. Such a call may also be slower than the
   * news of the chain's removal. It then lists nothing, because no later change would take the chain off the list again.
   */
  heard(publisher: string, head: Head): Listed | undefined {
    const key = `${publisher}\n${keyOf(head)}`
    if (!isOwnEpoch(publisher, head)) return undefined
    if (!this.#listed.has(key) && !this.isRemoved(head.epoch)) this.#list(publisher, keyOf(head), head)
    return this.#listed.get(key)
  }

  /** Listens to a pattern until the returned function is called. */
  listen(kind: ChainKind, pattern: string): () => void {
    this.#countListeners(kind, pattern, 1)
    return () => void this.#clock.schedule(LINGER_MS, () => this.#countListeners(kind, pattern, -1))
  }

  /** The nodes that say that they listen, with their patterns; also those that are down. */
  patterns(kind: ChainKind): ReadonlyMap<string, readonly string[]> {
    return this.#patterns[kind]
  }

  listens(node: string, { kind, name }: Named): boolean {
    return this.#patterns[kind].get(node)?.some((pattern) => covers(pattern, name)) === true
  }

  /** The other nodes that listen to a chain; also those that are down. */
  listeners(named: Named): string[] {
    return [...this.#patterns[named.kind].keys()].filter((node) => node !== this.#calls.selfName && this.listens(node, named))
  }

  /** The listeners that are up and can be asked for batches. A limited member could invent some, so it is left out. */
  witnesses(named: Named): string[] {
    return this.listeners(named).filter((node) => this.isUp(node) && !isLimited(this.#calls.member(node)))
  }

  /** The nodes that may hold a copy of a topic's retained values, the likeliest first. This node may be among them. */
  replicas(publisher: string, { name }: Named): string[] {
    const all = [...this.candidates(publisher, name).all()].map((node) => ({ name: node }))
    const ranked = rendezvousOrder(all, `${publisher} ${name}`).map((one) => one.name)
    const withProofs = ranked.values().filter((node) => this.keepsProofs(node))
    return [...new Set([...ranked.slice(0, ASKED_HOLDERS), ...withProofs.take(ASKED_HOLDERS)])]
  }

  /** The nodes among which the holders of a topic are chosen. */
  candidates(publisher: string, topic: string): Candidates {
    const calls = this.#calls
    return {
      all: () => [calls.self, ...calls.live()].map(({ name }) => name).filter((node) => node !== publisher && this.canHold(node)),
      weightOf: (node) => weightOf(node, `${publisher} ${topic}`),
    }
  }

  /** Whether a node can hold copies. */
  canHold(node: string): boolean {
    const calls = this.#calls
    const member = calls.member(node)
    return (member === undefined || canServeAll(member)) && (node === calls.selfName || (this.isUp(node) && calls.isAgent(node)))
  }

  /** Whether a node keeps the proofs of a copy. Readers of a secured cluster cannot use a copy without them. */
  keepsProofs(node: string): boolean {
    return this.#calls.supports(node, 'signed-chains')
  }

  listed(publisher: string, named: Named): Listed | undefined {
    return this.#listed.get(`${publisher}\n${keyOf(named)}`)
  }

  /** Whether the publisher's own state names this epoch. Otherwise it is known only by a call, or by a holder's word. */
  isStated({ publisher, head }: Listed): boolean {
    return this.#stated.get(`${publisher}\n${keyOf(head)}`) === head.epoch
  }

  /** Takes a chain off the list, unless its publisher's state names it. */
  doubt(one: Listed): void {
    const { publisher, head } = one
    if (!this.isStated(one) && this.listed(publisher, head)?.head.epoch === head.epoch) this.#list(publisher, keyOf(head), undefined)
  }

  /** Starts or stops announcing a chain to all nodes on behalf of its publisher. */
  vouch({ publisher, head }: Listed, isVouched: boolean): void {
    this.#set(VOUCH_PREFIX + head.epoch, isVouched ? { publisher, head } : undefined)
  }

  /** The clears of a chain that its publisher may not have applied yet. */
  clears({ epoch, before }: Head): Clear[] {
    const of = (one: string): Clear[] => [...(this.#clears.get(one)?.values() ?? [])].flat()
    return before === undefined ? of(epoch) : [...of(epoch), ...carriedOver(of(before.epoch), before.seq)]
  }

  /** Tells all nodes of the clears that this node carries for a chain. */
  announceClears(epoch: string, clears: readonly Clear[] | undefined): void {
    put(this.#clears, epoch, this.#calls.selfName, clears)
    this.#set(CLEARS_PREFIX + epoch, clears)
  }

  /** Sets a key of this node's state other than a chain's head. */
  tell(key: string, value: unknown): void {
    this.#set(key, value)
  }

  isUp(node: string): boolean {
    return this.#calls.isLive(node)
  }

  #countListeners(kind: ChainKind, pattern: string, more: number): void {
    const own = this.#own[kind]
    const before = own.get(pattern) ?? 0
    if (before + more === 0) own.delete(pattern)
    else own.set(pattern, before + more)
    if (before === 0 || before + more === 0) this.#telling.poke()
  }

  #take({ node, key, value }: ChainState): void {
    const kind = KINDS.find((one) => key === patternsKey(one))
    if (kind !== undefined) {
      const patterns = parse(patternsSchema, value)
      if (patterns === undefined) this.#patterns[kind].delete(node)
      else this.#patterns[kind].set(node, patterns)
      return this.nodes.call(node)
    }
    if (key.startsWith(VOUCH_PREFIX)) return this.#takeVouch(node, key.slice(VOUCH_PREFIX.length), parse(vouchedSchema, value))
    if (node === this.#calls.selfName) return
    if (key.startsWith(CLEARS_PREFIX)) return put(this.#clears, key.slice(CLEARS_PREFIX.length), node, parse(clearsSchema, value))
    const head = parse(headSchema, value)
    if (head !== undefined && (keyOf(head) !== key || !isOwnEpoch(node, head))) return
    const full = `${node}\n${key}`
    if (head === undefined) this.#stated.delete(full)
    else this.#stated.set(full, head.epoch)
    // When a publisher is forgotten, a holder may be vouching for its chain already, and would not say so again.
    if (head === undefined && !this.isUp(node) && this.#vouched.has(this.#listed.get(full)?.head.epoch ?? '')) return
    this.#list(node, key, head)
  }

  #takeVouch(node: string, epoch: string, one: Listed | undefined): void {
    const before = this.#vouched.get(epoch)?.get(node)
    if (one?.publisher === this.#calls.selfName) return
    put(this.#vouched, epoch, node, one)
    if (one !== undefined) this.heard(one.publisher, one.head)
    else if (before !== undefined && !this.#vouched.has(epoch)) this.doubt(before)
  }

  #list(publisher: string, key: string, head: Head | undefined): void {
    const full = `${publisher}\n${key}`
    const before = this.#listed.get(full)
    if (before !== undefined && before.head.epoch !== head?.epoch) {
      this.#listed.delete(full)
      this.heads.call({ ...before, isGone: true })
    }
    if (head === undefined) return
    this.#listed.set(full, { publisher, head })
    this.heads.call({ publisher, head, isGone: false })
  }

  #tellPatterns(): void {
    for (const kind of KINDS) {
      const own = this.#own[kind]
      this.#set(patternsKey(kind), own.size === 0 ? undefined : own.size > MAX_TOLD_PATTERNS ? ['**'] : [...own.keys()])
    }
  }

  #set(key: string, value: unknown): void {
    this.#gossip.set(key, value === undefined ? undefined : new TextEncoder().encode(JSON.stringify(value))).catch((error: unknown) => {
      const { code, message } = asPolycastError(error)
      if (code !== 'shutting-down')
        this.#log.error({ logCode: 'chain-not-announced', key, reason: message }, 'other nodes cannot be told of a topic or stream')
    })
  }
}

/** The key of a chain among those of its publisher. */
export function keyOf({ kind, name }: Named): string {
  return `${kind}/${name}`
}

/** Readers find a chain by its epoch alone. So with the epoch of another's chain, a member would publish in that one's name. */
function isOwnEpoch(publisher: string, head: Head): boolean {
  return head.epoch.startsWith(chainId(publisher, keyOf(head)))
}

/** Sets or removes one node's entry for an epoch. */
function put<T>(byEpoch: Map<string, Map<string, T>>, epoch: string, node: string, value: T | undefined): void {
  const byNode = byEpoch.get(epoch) ?? new Map<string, T>()
  if (value === undefined) byNode.delete(node)
  else byNode.set(node, value)
  if (byNode.size === 0) byEpoch.delete(epoch)
  else byEpoch.set(epoch, byNode)
}

function patternsKey(kind: ChainKind): string {
  return `listens/${kind}`
}

export function parse<T>(schema: z.ZodType<T>, value: Uint8Array | undefined): T | undefined {
  if (value === undefined) return undefined
  try {
    return schema.safeParse(JSON.parse(new TextDecoder().decode(value))).data
  } catch {
    return undefined // invalid JSON counts as absent
  }
}
