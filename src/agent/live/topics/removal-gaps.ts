/**
 * Notices removals that this node has not heard of, and asks their publishers for them (docs/specs/16-chains.md §7).
 *
 * The node state has only the last removals of each publisher, so a node that was away may lack earlier ones. It asks only once a
 * subscriber needs them.
 */
import { asPolycastError } from '../../../system/errors.ts'
import type { ChainHost } from '../chains/chain.ts'
import { TOPIC_REMOVALS, type Removal } from './topic-calls.ts'

/** Takes the things that are found out about a gap. */
export interface GapOwner {
  learn(publisher: string, removal: Removal): void
  /** Nobody knows any more which topics the publisher has removed up to this time. */
  giveUp(publisher: string, at: number): void
}

interface Gap {
  /** It lies between these times. */
  readonly from: number
  readonly to: number
  /** The removals from this time on have been fetched. */
  fetchedSince: number
}

const CALL_TIMEOUT_MS = 10_000
const MAX_CALLS = 32

export class RemovalGaps {
  readonly #host: ChainHost
  readonly #owner: GapOwner
  readonly #heardAt: number
  /** By publisher: the number of its last removal, and when that came. */
  readonly #last: Map<string, { readonly number: number; readonly at: number }> = new Map()
  readonly #gaps: Map<string, Gap> = new Map()
  readonly #asking: Set<string> = new Set()

  /** `heardAt` is the last time at which this node is known to have followed removals before its start. */
  constructor(host: ChainHost, owner: GapOwner, heardAt: number) {
    this.#host = host
    this.#owner = owner
    this.#heardAt = heardAt
  }

  /** Notes the number of a removal from the node state. True if it shows a gap. */
  heard(publisher: string, number: number): boolean {
    const last = this.#last.get(publisher)
    const now = this.#host.clock.now()
    this.#last.set(publisher, { number, at: now })
    if (number === 0 || number - 1 === last?.number) return false
    const from = this.#gaps.get(publisher)?.from ?? last?.at ?? this.#heardAt
    this.#gaps.set(publisher, { from, to: now, fetchedSince: Infinity })
    return true
  }

  /** Asks for the removals from a time on. Returns whether any are still lacking; call it again later then. */
  fill(since: number): boolean {
    const open = [...this.#gaps].filter(([, { to, fetchedSince }]) => since <= to && since < fetchedSince)
    for (const [publisher, gap] of open)
      if (!this.#asking.has(publisher) && this.#asking.size < MAX_CALLS && this.#host.directory.isUp(publisher))
        void this.#ask(publisher, gap, since)
    return open.length > 0
  }

  forgotten(publisher: string): void {
    const gap = this.#gaps.get(publisher)
    this.#gaps.delete(publisher)
    this.#last.delete(publisher)
    if (gap !== undefined && gap.from < gap.fetchedSince) this.#owner.giveUp(publisher, Math.min(gap.to, gap.fetchedSince - 1))
  }

  async #ask(name: string, gap: Gap, since: number): Promise<void> {
    const { calls, log } = this.#host
    this.#asking.add(name)
    try {
      for (let next: number | undefined = since; next !== undefined;) {
        const asked: number = next
        const page = await calls.call({ name }, TOPIC_REMOVALS, { since: asked }, { timeoutMs: CALL_TIMEOUT_MS })
        for (const removal of page.removals) this.#owner.learn(name, removal)
        if (page.droppedAt !== undefined && page.droppedAt > gap.from) this.#owner.giveUp(name, page.droppedAt)
        next = page.next === undefined ? undefined : Math.max(page.next, asked + 1)
      }
      gap.fetchedSince = since
    } catch (error) {
      log.debug({ member: name, reason: asPolycastError(error).message }, 'a member did not answer about its removals')
    } finally {
      this.#asking.delete(name)
    }
  }
}
