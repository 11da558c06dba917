/**
 * The clears that this node carries for publishers that could not be reached (docs/specs/16-chains.md §11). They are on the disk and in the
 * node's gossip state, where all readers heed them, until the publisher has taken them.
 */
import { withClear, type Clear } from '../../../core/live/clears.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import type { ChainHost } from './chain.ts'
import { CHAIN_CLEAR, type ClearParams } from './chain-messages.ts'
import type { KeptTable } from './kept-table.ts'

/** The clears of one chain. */
export type Pending = Required<Omit<ClearParams, 'key'>>

/** The most bytes of JSON for one chain, and for all. The first is the limit of a value in the gossip state. */
const MAX_CHAIN_BYTES = 64 * 1024
const MAX_BYTES = 192 * 1024
/** The pause after a publisher that is up has not taken its clears. */
const RETRY_MS = 10_000

export class PendingClears {
  readonly #host: ChainHost
  /** By epoch, oldest first. */
  readonly #table: KeptTable<Pending>
  readonly #retryAt: Map<string, number> = new Map()

  constructor(host: ChainHost, table: KeptTable<Pending>) {
    this.#host = host
    this.#table = table
    for (const { epoch, clears } of table.values.values()) host.directory.announceClears(epoch, clears)
  }

  get size(): number {
    return this.#table.values.size
  }

  /** Resolves once the clears survive a power loss. Errors: too-many-clears, no-space, data-dir-unusable. */
  async add({ publisher, name, epoch, clears: added }: Pending): Promise<void> {
    const clears = added.reduce<readonly Clear[]>(withClear, this.#table.values.get(epoch)?.clears ?? [])
    const pending = { publisher, name, epoch, clears }
    const others = [...this.#table.values.values()].filter((one) => one.epoch !== epoch)
    let bytes = bytesOf([...others, pending])
    // Publishers that the cluster has forgotten are the least likely to come back.
    const forgotten = others.filter((one) => this.#host.directory.listed(one.publisher, { kind: 'topic', name: one.name }) === undefined)
    const dropped = forgotten.filter((one) => bytes > MAX_BYTES && (bytes -= bytesOf(one)) >= 0)
    if (bytes > MAX_BYTES || bytesOf(clears) > MAX_CHAIN_BYTES) throw fail('too-many-clears', { publisher })
    this.#host.directory.announceClears(epoch, clears)
    await Promise.all([this.#table.set(epoch, pending), ...dropped.map((one) => this.#remove(one.epoch))])
    await this.#table.sync()
  }

  /** Called periodically. Hands clears to the publishers that are back. */
  sweep(): void {
    const { directory, time } = this.#host
    for (const pending of this.#table.values.values())
      if (directory.isUp(pending.publisher) && time.now() >= (this.#retryAt.get(pending.epoch) ?? 0)) void this.#hand(pending)
  }

  close(): Promise<void> {
    return this.#table.close()
  }

  async #hand(pending: Pending): Promise<void> {
    const { calls, log, time } = this.#host
    const { publisher, epoch } = pending
    this.#retryAt.set(epoch, time.now() + RETRY_MS)
    try {
      await calls.call({ name: publisher }, CHAIN_CLEAR, pending, { timeoutMs: RETRY_MS })
      if (this.#table.values.get(epoch) === pending) await this.#remove(epoch)
    } catch (error) {
      log.debug({ member: publisher, reason: asPolycastError(error).message }, 'a publisher did not take the clears of its topic')
    }
  }

  #remove(epoch: string): Promise<void> {
    this.#retryAt.delete(epoch)
    this.#host.directory.announceClears(epoch, undefined)
    return this.#table.set(epoch, undefined)
  }
}

function bytesOf(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value))
}
