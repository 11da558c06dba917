/**
 * Chooses the nodes that hold a copy of a topic's retained values, and tracks which of them are up to date (docs/specs/16-chains.md §11).
 * Nodes are ranked by a weight that all nodes compute alike. Readers ask the first `ASKED_HOLDERS`, so no copy is placed beyond these.
 */

export const HOLDERS = 2
export const ASKED_HOLDERS: number = 3 * HOLDERS

export interface Candidates {
  /** All nodes that could hold a copy now. It is called only when the ranking has to be made anew. */
  all(): Iterable<string>
  /** A heavier node ranks first. */
  weightOf(node: string): bigint
}

interface Ranked {
  readonly node: string
  readonly weight: bigint
  /** The version of the copy that the node has confirmed. */
  version?: string
  /** The number of the node's last failure among all failures; 0 if it has not failed. */
  failure?: number
}

export class Holders {
  readonly #candidates: Candidates
  #ranked: Ranked[] = []
  #isStale = true
  #failures = 0

  constructor(candidates: Candidates) {
    this.#candidates = candidates
  }

  /** The nodes that are to hold a copy. Nodes that have failed are chosen only for lack of others, and then in turn. */
  get chosen(): string[] {
    return this.#chosen().map(({ node }) => node)
  }

  /** The chosen nodes that have not confirmed this version. */
  lacking(version: string): string[] {
    return this.#chosen().flatMap((one) => (one.version === version ? [] : [one.node]))
  }

  confirmed(node: string, version: string): void {
    this.#update(node, { version, failure: 0 })
  }

  failed(node: string): void {
    this.#update(node, { version: undefined, failure: ++this.#failures })
  }

  /** Handles a node that has come, gone or restarted. True if copies may be due. Cost: one weight at most. */
  changed(node: string, isCandidate: boolean): boolean {
    if (this.#isStale) return true
    if (this.#update(node, { version: undefined, failure: 0 })) {
      this.#isStale = !isCandidate
      return true
    }
    if (!isCandidate) return false
    this.#rank([...this.#ranked, { node, weight: this.#candidates.weightOf(node) }])
    return this.chosen.includes(node)
  }

  #update(node: string, change: Partial<Ranked>): boolean {
    const found = this.#ranked.find((one) => one.node === node)
    if (found !== undefined) Object.assign(found, change)
    return found !== undefined
  }

  #chosen(): Ranked[] {
    if (this.#isStale) {
      // Nodes may have restarted unnoticed while the ranking was stale, so their confirmations do not count.
      this.#rank([...this.#candidates.all()].map((node) => ({ node, weight: this.#candidates.weightOf(node) })))
      this.#isStale = false
    }
    return this.#ranked.toSorted((a, b) => (a.failure ?? 0) - (b.failure ?? 0)).slice(0, HOLDERS)
  }

  #rank(nodes: readonly Ranked[]): void {
    this.#ranked = nodes.toSorted((a, b) => (a.weight < b.weight ? 1 : -1)).slice(0, ASKED_HOLDERS)
  }
}

/** The facts that decide what a holder does with its copy. */
export interface CopyFacts {
  readonly isPublisherUp: boolean
  /** Whether this node has the publisher's gossip state, and whether that names the chain now or has ever done so. */
  readonly isStateKnown: boolean
  readonly isStated: boolean
  readonly wasStated: boolean
  /** Whether this node has seen the chain go from the list while its publisher was up, since it last got a copy. */
  readonly isWithdrawn: boolean
  /** For how long this node has not found the chain in the publisher's state, in this process and in all. */
  readonly unstatedMs: number
  readonly orphanedMs: number
  /** Whether all its values are cleared or have expired, or its place in this node's list is needed. It is asked only of an old copy. */
  readonly mayGo: () => boolean
}

/** Gossip gets this time to bring the publisher's state, before a holder announces a chain or gives it up. */
const ANNOUNCE_MS = 3000
export const SETTLE_MS = 10_000
/** A copy whose publisher nobody knows stays for at least this time. */
const MIN_ORPHANED_MS = 7 * 86_400_000

/**
 * Decides on a copy. `announce`: the holder lists the chain for its publisher, whose own word is lost. `verify`: it asks the publisher
 * whether the chain still exists.
 */
export function fateOfCopy(facts: CopyFacts): 'keep' | 'announce' | 'verify' | 'drop' {
  if (facts.isStated || facts.unstatedMs < ANNOUNCE_MS) return 'keep'
  if (facts.isPublisherUp) return 'verify'
  if (facts.isWithdrawn || (facts.wasStated && facts.isStateKnown)) return facts.unstatedMs < SETTLE_MS ? 'keep' : 'drop'
  return facts.orphanedMs > MIN_ORPHANED_MS && facts.mayGo() ? 'drop' : 'announce'
}
