/**
 * Tracks the listeners of a chain that this node publishes, and brings a quiet chain's batches to them. A few listeners get a call each.
 * Many get a notice over the broadcast trees.
 * Its replicator gives two more nodes a topic's retained values, in case the publisher goes down (docs/specs/16-chains.md §5, §11).
 */
import type { Batch } from '../../../core/live/batch.ts'
import type { LastValues } from '../../../core/live/last-values.ts'
import { pause } from '../../../system/waiting.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { Chain, ChainHost } from './chain.ts'
import type { Progress, PushParams } from './chain-messages.ts'
import { CHAIN_PUSH } from './chain-messages.ts'
import { encodeNotice } from './notices.ts'
import { Replicator, type Copies } from './replicator.ts'

/** How many of the other listening nodes have some messages, and which of them do not. */
export interface Report {
  readonly reached: number
  readonly of: number
  readonly missing: readonly string[]
  /** The copies of the topic's retained values. */
  readonly copies?: Copies
}

/** The timeout for a listener's confirmation. */
export const CONFIRM_MS = 10_000

/** Up to this many listeners, calls are cheaper than the trees, which pass every node of the cluster. */
const MAX_CALLED = 8
const MAX_NOTICE_BYTES = 8 * 1024
/** The interval between retries of a failed call. */
const AGAIN_MS = 1000
/** A busy chain counts as paused after this time without a batch. */
const PAUSED_MS = 100
const CONFIRMS_AT_ONCE = 256

export class Audience {
  readonly #host: ChainHost
  readonly #chain: Chain
  /** Other nodes that listen and are up. */
  readonly #listeners: Set<string>
  readonly #pushing: Set<string> = new Set()
  readonly #replicator: Replicator
  readonly #closing = new AbortController()

  /** `values` gives the values of the keys; undefined while they are being loaded. */
  constructor(host: ChainHost, chain: Chain, values: () => LastValues | undefined) {
    this.#host = host
    this.#chain = chain
    this.#listeners = new Set(host.directory.listeners(chain.head).filter((node) => host.directory.isUp(node)))
    this.#replicator = new Replicator(host, {
      publisher: chain.publisher,
      name: chain.head.name,
      version: () => {
        const { head, tip } = chain
        const table = head.kind === 'topic' && tip.number > 0 ? values() : undefined
        return table && `${tip.number} ${table.generation} ${head.clearedBelow}`
      },
      offer: async () => {
        const progress = await this.#progressFrom(chain.tip.number - 1)
        const { state, bytes } = values()!
        return { ...progress, publisher: chain.publisher, head: chain.head, now: chain.now(), values: state, valueBytes: bytes }
      },
      canWait: (holders) => values()?.upTo === 1 && this.#isKeptBySwarm(holders),
    })
  }

  get size(): number {
    return this.#listeners.size
  }

  /** Whether each listener gets its own call, which is repeated until it is answered. Other ways may lose the last batches unnoticed. */
  get isCalled(): boolean {
    return this.size <= MAX_CALLED
  }

  /** Whether each listener has answered a call with the last batch. */
  get hasToldAll(): boolean {
    return this.isCalled && this.#pushing.size === 0
  }

  /** Whether these batches can go without the swarm. */
  canTell(batches: readonly Batch[]): boolean {
    return this.isCalled || batches.every(({ body }) => body.length <= MAX_NOTICE_BYTES)
  }

  /** Tells the listeners of new batches, unless the chain is busy: then the swarm carries them. */
  tell(batches: readonly Batch[], isBusy: boolean): void {
    this.#replicator.poke()
    if (isBusy) return
    if (this.isCalled) {
      for (const node of this.#listeners) void this.#pushFrom(node, batches[0]!.number)
      return
    }
    const { calls, proofs } = this.#host
    const needsPlain = proofs === undefined || this.#listeners.values().some((node) => !calls.supports(node, 'signed-chains'))
    for (const batch of batches) {
      proofs?.signBatches(this.#chain, [batch])
      if (proofs !== undefined) this.#notify(batch, proofs.of(batch))
      if (needsPlain) this.#notify(batch)
    }
  }

  /** Handles a node that has come, gone or changed its patterns. True if it is a new listener. */
  changed(node: string): boolean {
    const { directory, calls } = this.#host
    if (node === calls.selfName) return false
    this.#replicator.changed(node)
    const wasListening = this.#listeners.delete(node)
    if (!directory.isUp(node) || !directory.listens(node, this.#chain.head)) return false
    this.#listeners.add(node)
    // The node may have asked for the chain's tip before this node heard that it listens.
    if (!wasListening && this.isCalled) void this.#pushFrom(node, this.#chain.tip.number)
    return !wasListening
  }

  /**
   * Waits until the listeners have the batches from a number on, and the holders have the retained values.
   * A listener that is down is missing, unless it has left in order.
   */
  async report(from: number): Promise<Report> {
    const { directory, calls } = this.#host
    const nodes = directory.listeners(this.#chain.head).filter((node) => calls.member(node)?.status !== 'left')
    const params = { head: this.#chain.head, tip: this.#chain.tip, batches: [], confirm: from }
    const missing: string[] = []
    const waiting = nodes.values()
    const confirm = async (): Promise<void> => {
      for (const node of waiting) if (!directory.isUp(node) || !(await this.#call(node, params))) missing.push(node)
    }
    const [copies] = await Promise.all([this.#replicator.keep(CONFIRM_MS), ...nodes.slice(0, CONFIRMS_AT_ONCE).map(confirm)])
    return { reached: nodes.length - missing.length, of: nodes.length, missing: missing.toSorted(), copies }
  }

  /** Updates the holders of a topic's retained values now. Never rejects. */
  async keep(): Promise<void> {
    await this.#replicator.keep()
  }

  close(): void {
    this.#closing.abort()
    this.#replicator.close()
  }

  #notify(batch: Batch, proof?: string): void {
    const notified = this.#host.gossip.notify(encodeNotice(this.#chain.head.epoch, batch, proof))
    this.#chain.note(notified, 'batch-not-broadcast', 'a batch was not broadcast')
  }

  /** Holders that listen to a flowing chain get it anyway. They are called at its next pause, unless it has values of keys. */
  #isKeptBySwarm(holders: readonly string[]): boolean {
    const { head, tip } = this.#chain
    const isFlowing = head.parts.length > 0 && this.#chain.now() - tip.time < PAUSED_MS
    return isFlowing && holders.length > 0 && holders.every((node) => this.#listeners.has(node))
  }

  /** Pushes batches to a node, one call at a time. Each call carries all batches since the last one. */
  async #pushFrom(node: string, first: number): Promise<void> {
    if (this.#pushing.has(node)) return
    this.#pushing.add(node)
    const { signal } = this.#closing
    for (let from = first; this.#listeners.has(node) && !signal.aborted;) {
      const told = await this.#push(node, from)
      if (told === undefined) await pause(this.#host.clock, AGAIN_MS, signal)
      else if (told >= this.#chain.tip.number || this.#chain.head.parts.length > 0 || !this.isCalled) break
      // A node that knows the tip asks for the rest itself.
      from = told ?? this.#chain.tip.number
    }
    this.#pushing.delete(node)
  }

  /** Returns the number of the tip that the node was told, or undefined if the call failed. */
  async #push(node: string, number: number): Promise<number | undefined> {
    const { tip, batches, proofs } = await this.#progressFrom(number)
    return (await this.#call(node, { head: this.#chain.head, tip, batches, proofs })) ? tip.number : undefined
  }

  /** If the disk fails, only the tip is given. A node gets the error when it asks for the batches. */
  #progressFrom(number: number): Promise<Omit<Progress, 'now'>> {
    const chain = this.#chain
    return chain.serve({ number, count: Infinity }).catch(() => ({ tip: chain.tip, batches: [] }))
  }

  async #call(name: string, params: Omit<PushParams, 'now'>): Promise<boolean> {
    try {
      await this.#host.calls.call({ name }, CHAIN_PUSH, { ...params, now: this.#chain.now() }, { timeoutMs: CONFIRM_MS })
      return true
    } catch (error) {
      this.#host.log.debug({ member: name, reason: asPolycastError(error).message }, 'a member was not told of new messages')
      return false
    }
  }
}
