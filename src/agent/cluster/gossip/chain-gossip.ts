/**
 * The part of gossip that topics and streams use: keys of the node state that users can neither see nor set, and notices over the broadcast
 * trees. Values are kept as bytes, so an agent without topics or streams never loads their code.
 */
import { Listeners } from '../../../system/listeners.ts'
import type { StateChange } from './gossip.ts'

/** The prefix of these keys in the node state. */
export const CHAIN_PREFIX = '_polycast/'

/** A key without the prefix, and its value; undefined once it is removed. */
export type ChainState = Pick<StateChange, 'node' | 'key' | 'value'>

export interface ChainCarrier {
  /** Sets or removes a key of this node's state. */
  set(key: string, value: Uint8Array | undefined): Promise<void>
  /** Sends bytes to all other members. They may be lost or reordered. */
  notify(bytes: Uint8Array): Promise<void>
}

export class ChainGossip implements ChainCarrier {
  readonly notices: Listeners<Uint8Array> = new Listeners()
  readonly #changes: Listeners<ChainState> = new Listeners()
  readonly #byNode: Map<string, Map<string, Uint8Array>> = new Map()
  readonly #carrier: ChainCarrier

  constructor(carrier: ChainCarrier) {
    this.#carrier = carrier
  }

  set(key: string, value: Uint8Array | undefined): Promise<void> {
    return this.#carrier.set(CHAIN_PREFIX + key, value)
  }

  notify(bytes: Uint8Array): Promise<void> {
    return this.#carrier.notify(bytes)
  }

  /** Calls back with every key that is known, and then with each change. */
  follow(listener: (state: ChainState) => void): void {
    for (const [node, values] of this.#byNode) for (const [key, value] of values) listener({ node, key, value })
    this.#changes.add(listener)
  }

  /** Applies a change if it is about one of these keys. Returns whether it was. */
  take({ node, key: full, value }: ChainState): boolean {
    if (!full.startsWith(CHAIN_PREFIX)) return false
    const key = full.slice(CHAIN_PREFIX.length)
    const values = this.#byNode.get(node) ?? new Map<string, Uint8Array>()
    if (value === undefined) values.delete(key)
    else values.set(key, value)
    if (values.size === 0) this.#byNode.delete(node)
    else this.#byNode.set(node, values)
    this.#changes.call({ node, key, value })
    return true
  }

  forget(node: string): void {
    for (const key of this.#byNode.get(node)?.keys() ?? []) this.take({ node, key: CHAIN_PREFIX + key, value: undefined })
  }
}
