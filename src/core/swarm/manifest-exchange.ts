/**
 * How a peer gets the manifest and passes it on. It gets it from one neighbour at a time, and sends it to all that ask.
 *
 * The parent of the first stripe sends it. Another neighbour takes over if that parent is gone or silent. No chunk arrives before its
 * entry: `clear` tells parents how many entries are known, and they send nothing beyond.
 */
import { isWireError, type WireError } from '../wire/wire-error.ts'
import type { ManifestPart } from './frames.ts'
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'

/**
 * If the manifest does not grow for `STALL_MS`, another neighbour is asked. On slow links the timeout is longer: `STALL_TIMES` the time
 * until any neighbour had a chunk. There a page takes long on each step down the tree, and asking another neighbour delays that one's own
 * children.
 */
const STALL_MS = 500
const STALL_TIMES = 3
const MAX_STALL_MS = 30_000
/** The timeouts when no neighbour is known to be ahead, ms. A source that reads slowly is no reason to change the neighbour. */
const QUIET_STALL_MS = 3000
const BEGINNING_STALL_MS = 5000

export class ManifestExchange {
  readonly #state: PeerState
  readonly #subscribe: (neighbour: Neighbour, now: number) => void
  #parent: string | undefined
  /** The planned parent that was silent. It is not preferred until entries arrive again. */
  #silent: string | undefined
  #grewAt: number

  /** @param subscribe sends a neighbour a new subscription, if it has changed */
  constructor(state: PeerState, subscribe: (neighbour: Neighbour, now: number) => void, now: number) {
    this.#state = state
    this.#subscribe = subscribe
    this.#grewAt = now
  }

  // ---- getting it ----

  isWantedFrom(neighbour: Neighbour): boolean {
    const { content, options, parents } = this.#state
    // Every parent of a live content sends the manifest, so that a silent parent does not hold up the other's stripe.
    return !content.isComplete && (this.#parent === neighbour.id || (options.isLive === true && parents.includes(neighbour.id)))
  }

  /** Called when plan or neighbours change. Chooses the parent of the first stripe, or the first neighbour if that stripe has none. */
  prefer(neighbour: Neighbour, now: number): void {
    const { parents, neighbours } = this.#state
    if (parents.length === 0 || neighbour.id === this.#silent) return
    const isServed = this.#parent !== undefined && neighbours.has(this.#parent)
    if (parents[0] === neighbour.id || (parents[0] === undefined && !isServed)) this.#choose(neighbour.id, now)
  }

  accept(part: ManifestPart): WireError | undefined {
    const error = this.#state.content.acceptManifest(part)
    return isWireError(error) && error.disposition !== 'ignore' ? error : undefined
  }

  grew(now: number): void {
    this.#grewAt = now
    this.#silent = undefined
  }

  neighbourGone(neighbour: Neighbour, now: number): void {
    if (this.#parent === neighbour.id) this.#replace(now)
  }

  tick(now: number): void {
    if (this.#state.content.isComplete || now - this.#grewAt <= STALL_MS) return
    if (now - this.#grewAt <= this.#patienceMs()) return
    this.#silent = this.#state.parents[0]
    this.#replace(now)
  }

  #patienceMs(): number {
    const { content, neighbours, options, pace } = this.#state
    if (this.#ahead().length > 0) return Math.min(MAX_STALL_MS, Math.max(STALL_MS, STALL_TIMES * pace.firstMs))
    // If the origin is quiet, so is its source. No other neighbour would get the next entries sooner.
    if (options.isLive === true || neighbours.get(this.#parent ?? '')?.isOrigin === true) return Infinity
    return content.knownChunks === 0 ? BEGINNING_STALL_MS : QUIET_STALL_MS
  }

  /** Neighbours that must know more of the manifest, judging by their chunks. The origin always does, and is left out. */
  #ahead(): Neighbour[] {
    const known = this.#state.content.knownChunks
    return [...this.#state.neighbours.values()].filter(
      ({ announced, isOrigin }) => !isOrigin && announced.nextSet(known) < announced.length,
    )
  }

  #choose(id: string, now: number): void {
    if (this.#state.options.isOrigin || this.#state.content.isComplete || id === this.#parent) return
    const last = this.#parent === undefined ? undefined : this.#state.neighbours.get(this.#parent)
    this.#parent = id
    this.#grewAt = now
    if (last !== undefined) this.#subscribe(last, now)
  }

  #replace(now: number): void {
    const { neighbours, random } = this.#state
    const isOther = ({ id }: Neighbour): boolean => id !== this.#parent
    const others = [...neighbours.values()].filter(isOther)
    const list = [this.#ahead().filter(isOther), others.filter(({ isOrigin }) => isOrigin), others].find(({ length }) => length > 0) ?? []
    this.#grewAt = now
    if (list.length === 0) {
      if (this.#parent !== undefined && !neighbours.has(this.#parent)) this.#parent = undefined
      return
    }
    const chosen = random.pick(list)
    this.#choose(chosen.id, now)
    this.#subscribe(chosen, now)
  }

  // ---- passing it on ----

  sendTo(neighbour: Neighbour): void {
    const { content } = this.#state
    for (;;) {
      const { parts, next, hasHead, hasSeal } = content.manifestParts(
        neighbour.manifestFrom,
        neighbour.hasManifestHead,
        neighbour.hasManifestSeal,
      )
      neighbour.hasManifestHead = hasHead
      neighbour.hasManifestSeal = hasSeal
      if (parts.length === 0) return
      for (const part of parts) this.#state.send(neighbour.id, { type: 'manifest', part })
      neighbour.manifestFrom = next
    }
  }

  sendToAll(): void {
    for (const neighbour of this.#state.neighbours.values()) if (neighbour.manifestFrom >= 0) this.sendTo(neighbour)
  }
}
