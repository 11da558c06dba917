/**
 * Brings the retained values of a topic to their holders, and to new ones when members come and go (docs/specs/16-chains.md §11).
 * The publisher has a replicator for each topic. While it is down, each holder has one.
 */
import { Holders } from '../../../core/live/holders.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { Throttle } from '../../../system/time/throttle.ts'
import type { ChainHost } from './chain.ts'
import { CHAIN_KEEP, type KeepParams } from './chain-messages.ts'

/** The node that has the values. */
export interface ReplicationSource {
  readonly publisher: string
  readonly name: string
  /** Changes whenever the holders need an update; undefined while there is nothing to hold. */
  version(): string | undefined
  /** Never rejects. */
  offer(): Promise<KeepParams>
  /** Whether these holders get the newest batches anyway, so that their update can wait. */
  canWait?(holders: readonly string[]): boolean
}

/** How many of the copies that are due are stored. Two are due, or one for each other node that is up if those are fewer. */
export interface Copies {
  readonly stored: number
  readonly of: number
  /** The nodes that were asked and have not stored a copy. Others may have taken their place. */
  readonly failures: readonly { readonly node: string; readonly reason: string }[]
}

/** The shortest interval between updates of the holders. */
const AGAIN_MS = 1000
const TIMEOUT_MS = 3000

export class Replicator {
  readonly #host: ChainHost
  readonly #source: ReplicationSource
  readonly #holders: Holders
  /** In a secured cluster: the holders among the nodes that keep proofs. They are the same as `#holders` unless some run 0.6.0. */
  readonly #provers: Holders | undefined
  readonly #throttle: Throttle
  #isClosed = false

  constructor(host: ChainHost, source: ReplicationSource) {
    this.#host = host
    this.#source = source
    const candidates = host.directory.candidates(source.publisher, source.name)
    const provers = (): string[] => [...candidates.all()].filter((node) => host.directory.keepsProofs(node))
    this.#holders = new Holders(candidates)
    this.#provers = host.proofs && new Holders({ ...candidates, all: provers })
    this.#throttle = new Throttle(host.clock, AGAIN_MS, () => (source.canWait?.(this.#chosen) === true ? this.poke() : void this.keep()))
  }

  /** Whether other nodes have been chosen as the holders, and have all that this node has. */
  get isRelieved(): boolean {
    const version = this.#source.version()
    return version !== undefined && !this.#chosen.includes(this.#host.calls.selfName) && this.#lacking(version).length === 0
  }

  /** Updates the holders soon. */
  poke(): void {
    if (!this.#isClosed && this.#source.version() !== undefined) this.#throttle.poke()
  }

  /** Handles a node that has come, gone or restarted. */
  changed(node: string): void {
    if (node === this.#source.publisher) return
    const { directory } = this.#host
    const canHold = directory.canHold(node)
    const areDue = [this.#holders.changed(node, canHold), this.#provers?.changed(node, canHold && directory.keepsProofs(node))]
    if (areDue.includes(true)) this.poke()
  }

  /**
   * Updates the holders now. Where one fails, the next in rank is tried, and the rest is left for later. A holder that is still fetching
   * the values is asked again for `patienceMs`. Gives undefined while there is nothing to hold. Never rejects.
   */
  async keep(patienceMs: number = 0): Promise<Copies | undefined> {
    const version = this.#source.version()
    if (version === undefined) return undefined
    const until = this.#host.time.now() + patienceMs
    // Updates run side by side and overwrite each other's confirmations, so each one counts for itself.
    const reasons = new Map<string, string | undefined>()
    while (!this.#isClosed) {
      const lacking = this.#lacking(version)
      for (const node of this.#chosen) if (!lacking.includes(node)) reasons.set(node, undefined)
      const nodes = lacking.filter((node) => !reasons.has(node))
      if (nodes.length === 0) break
      const offer = await this.#source.offer()
      await Promise.all(nodes.map(async (node) => reasons.set(node, await this.#give(node, offer, version, until))))
    }
    if (this.#lacking(version).length > 0) this.poke()
    const failures = [...reasons].flatMap(([node, reason]) => (reason === undefined ? [] : [{ node, reason }]))
    const of = this.#chosen.length
    return { stored: Math.min(of, reasons.size - failures.length), of, failures: failures.toSorted((a, b) => (a.node < b.node ? -1 : 1)) }
  }

  close(): void {
    this.#isClosed = true
    this.#throttle.close()
  }

  get #chosen(): string[] {
    return [...new Set([...this.#holders.chosen, ...(this.#provers?.chosen ?? [])])]
  }

  #lacking(version: string): string[] {
    const lacking = new Set([...this.#holders.lacking(version), ...(this.#provers?.lacking(version) ?? [])])
    return [...lacking].filter((node) => node !== this.#host.calls.selfName)
  }

  /** Returns the reason why the node has no copy, or undefined if it has one. */
  async #give(name: string, offer: KeepParams, version: string, until: number): Promise<string | undefined> {
    const { calls, log, time } = this.#host
    const options = { timeoutMs: TIMEOUT_MS }
    try {
      if (!(await calls.call({ name }, CHAIN_KEEP, offer, options)).isKept) {
        if (this.#isClosed || time.now() >= until) return 'It is still fetching or writing the values.'
        // An offer has the publisher's time, so a repeated one is made anew.
        return await this.#give(name, await this.#source.offer(), version, until)
      }
      this.#holders.confirmed(name, version)
      this.#provers?.confirmed(name, version)
      return undefined
    } catch (error) {
      this.#holders.failed(name)
      this.#provers?.failed(name)
      const reason = asPolycastError(error).message
      log.debug({ member: name, reason }, 'a member did not take a copy of retained values')
      return reason
    }
  }
}
