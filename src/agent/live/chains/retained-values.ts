/** The retained values of all topics as this node sees them: reads the values of keys, and clears values (docs/specs/16-chains.md §11). */
import { clearOf, type Clear } from '../../../core/live/clears.ts'
import { HOLDERS } from '../../../core/live/holders.ts'
import type { LastValues, Value } from '../../../core/live/last-values.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { Queues } from '../../../system/queues.ts'
import type { Chain, ChainHost } from './chain.ts'
import { CHAIN_CLEAR, CHAIN_VALUES, type ClearParams, type Progress, type ValuesParams, type ValuesResult } from './chain-messages.ts'
import type { HeldCopies } from './held-copies.ts'
import { OwnChain } from './own-chain.ts'
import type { PendingClears } from './pending-clears.ts'
import { narrowed, offsetOf, type TimeOffset } from './publisher-time.ts'
import { SealedTables } from './signing/sealed-tables.ts'
import { pageOf, pullValues } from './value-pages.ts'

/** The values of a chain's keys at one moment. */
export interface Snapshot extends TimeOffset {
  /** Oldest first. Expired ones are included, cleared ones are not. */
  readonly values: readonly Value[]
  /** The first message that the values do not reflect. */
  readonly nextSeq: number
  /** See `ValuesState`. */
  readonly lostBelow: number
}

/** A table, with the chain's tip and the publisher's time at the node that gave it, and the clears that this node knew of. */
interface Found extends Pick<Progress, 'tip' | 'now'> {
  readonly table: LastValues
  readonly clears: readonly Clear[]
  /** Set if another node gave it. */
  readonly offset?: TimeOffset
}

const PEEK_TIMEOUT_MS = 3000
const TIMEOUT_MS = 10_000

export class Retained {
  readonly #host: ChainHost
  readonly #held: HeldCopies
  readonly #pending: PendingClears
  /** The tables of the last readers, so that the next ones fetch only the changes. */
  readonly #tables: WeakMap<Chain, WeakRef<LastValues>> = new WeakMap()
  readonly #sealed: SealedTables
  readonly #queues = new Queues()

  constructor(host: ChainHost, held: HeldCopies, pending: PendingClears) {
    this.#host = host
    this.#held = held
    this.#pending = pending
    this.#sealed = new SealedTables(host)
  }

  /** The values of a chain, from its publisher or else from a holder; undefined if none answers. Errors: data-dir-unusable. */
  snapshot(chain: Chain): Promise<Snapshot | undefined> {
    return this.#queues.run(chain.head.epoch, async () => {
      const found = await this.#find(chain)
      if (found === undefined) return undefined
      const { table, tip, now, offset = { offsetMs: now - this.#host.time.now(), slackMs: 0 } } = found
      const clears = [...found.clears, ...this.#host.directory.clears(chain.head)]
      const below = (key: string | undefined): number => Math.max(0, ...clears.flatMap((one) => (one.key === key ? [one.below] : [])))
      const [allBelow, keys] = [below(undefined), new Set(clears.map(({ key }) => key))]
      return {
        values: table.all().filter(({ key, seq }) => seq >= allBelow && (!keys.has(key) || seq >= below(key))),
        nextSeq: Math.max(tip.seq, table.upTo),
        lostBelow: table.lostBelow > allBelow ? table.lostBelow : 0,
        ...offset,
      }
    })
  }

  /** Answers `chain.values`. `own` is the chain, if this node publishes it. */
  async serve(params: ValuesParams, own: OwnChain | undefined): Promise<ValuesResult | null> {
    const found = own === undefined ? this.#fromCopy(params.epoch) : await this.#fromOwn(own)
    if (found === undefined) return null
    const { table, tip, now, clears } = found
    return { tip, now, clears, ...(own === undefined ? pageOf(table, params) : this.#sealed.page(own, table, params)) }
  }

  /** Called periodically. */
  sweep(): void {
    this.#sealed.sweep()
  }

  /**
   * Clears a key, or all values, of a chain. False if its publisher could not be reached: then this node and the holders carry the clear.
   * Errors: too-many-clears, no-space, data-dir-unusable.
   */
  async clear(chain: Chain, key: string | undefined): Promise<boolean> {
    const { calls, directory } = this.#host
    const { publisher, head } = chain
    const named = { publisher, name: head.name, epoch: head.epoch }
    if (chain instanceof OwnChain) return chain.clearNow(key).then(() => true)
    if (await this.#tell(publisher, { ...named, key })) return true
    const found = await this.#queues.run(head.epoch, () => this.#fromHolders(chain))
    const nextSeq = Math.max(chain.tip.seq, found?.tip.seq ?? 0, found?.table.upTo ?? 0)
    const pending = { ...named, clears: [clearOf(key, nextSeq, key === undefined ? undefined : found?.table.get(key)?.seq)] }
    await this.#pending.add(pending)
    const holders = directory.replicas(publisher, head).filter((node) => node !== calls.selfName)
    await Promise.all(holders.slice(0, HOLDERS).map((node) => this.#tell(node, pending)))
    return false
  }

  async #find(chain: Chain): Promise<Found | undefined> {
    if (chain instanceof OwnChain) return this.#fromOwn(chain)
    const found = await this.#pull(chain, chain.publisher).catch((error: unknown) => this.#noteSilence(chain.publisher, error))
    return found ?? this.#fromHolders(chain)
  }

  async #fromOwn(chain: OwnChain): Promise<Found> {
    const table = await chain.values()
    return { table, tip: chain.tip, now: chain.now(), clears: this.#host.directory.clears(chain.head) }
  }

  #fromCopy(epoch: string): Found | undefined {
    const copy = this.#held.get(epoch)
    return copy && { table: copy.values, tip: copy.tip, now: copy.now, clears: this.#host.directory.clears(copy.head) }
  }

  /** An agent of 0.6.0 may have stored this node's copy unchecked, so it needs its seal like that of any other holder. */
  async #fromProvenCopy(chain: Chain): Promise<Found | undefined> {
    const table = this.#held.get(chain.head.epoch)?.values
    if (table === undefined || (await this.#host.proofs?.admitsValues(chain, table)) === false) return undefined
    const found = this.#fromCopy(chain.head.epoch)
    return found && { ...found, table }
  }

  /** Asks all holders how far they are, and takes the values from the one that is furthest. */
  async #fromHolders(chain: Chain): Promise<Found | undefined> {
    const { calls, directory } = this.#host
    const params = { epoch: chain.head.epoch, start: { seq: 0, skip: 0 }, end: 0 }
    const peek = async (name: string): Promise<(ValuesResult & { name: string })[]> => {
      const asked =
        name === calls.selfName ? this.serve(params, undefined) : calls.call({ name }, CHAIN_VALUES, params, { timeoutMs: PEEK_TIMEOUT_MS })
      const answer = await asked.catch((error: unknown) => this.#noteSilence(name, error))
      return answer ? [{ ...answer, name }] : []
    }
    const names = new Set([calls.selfName, ...directory.replicas(chain.publisher, chain.head)])
    const answers = (await Promise.all([...names].map(peek))).flat()
    const sealedFirst = answers.toSorted((a, b) => Number(a.state.seal === undefined) - Number(b.state.seal === undefined))
    for (const { name } of sealedFirst.toSorted((a, b) => b.state.generation - a.state.generation || b.tip.number - a.tip.number)) {
      const found =
        name === calls.selfName
          ? await this.#fromProvenCopy(chain)
          : await this.#pull(chain, name).catch((error: unknown) => this.#noteSilence(name, error))
      if (found !== undefined) return { ...found, clears: answers.flatMap(({ clears }) => clears) }
    }
    return undefined
  }

  async #pull(chain: Chain, name: string): Promise<Found | undefined> {
    const { directory, time } = this.#host
    if (!directory.isUp(name)) return undefined
    const askedAt = time.now()
    const pulled = await pullValues(this.#host, name, chain, this.#tables.get(chain)?.deref())
    if (pulled === undefined) return undefined
    const { table, first } = pulled
    this.#tables.set(chain, new WeakRef(table))
    const offset = await narrowed(this.#host, name, chain.head.epoch, offsetOf(this.#host, first.now, askedAt))
    return { table, tip: first.tip, now: first.now, clears: first.clears, offset }
  }

  async #tell(name: string, params: ClearParams): Promise<boolean> {
    if (!this.#host.directory.isUp(name)) return false
    try {
      await this.#host.calls.call({ name }, CHAIN_CLEAR, params, { timeoutMs: TIMEOUT_MS })
      return true
    } catch (error) {
      this.#noteSilence(name, error)
      return false
    }
  }

  #noteSilence(member: string, error: unknown): undefined {
    this.#host.log.debug({ member, reason: asPolycastError(error).message }, 'a member did not answer about retained values')
  }
}
