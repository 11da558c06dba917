/**
 * Keeps positions short, however many chains they cover (docs/specs/16-chains.md §7).
 *
 * A position that fits into a header stays whole, because any node can read that without asking another. A longer one gets a bookmark.
 * A trail is a list of steps. The first step is a whole position, and each further one has the entries that have moved since. A bookmark
 * names a trail and a step. A subscriber gets a bookmark and the few entries since, so a message costs the same with any number of chains.
 */
import { MAX_SENT_ENTRIES, Position, positionText, type Mark } from './position.ts'

/** All trails of a node have at most this many characters. Beyond that, the trail that has rested longest goes. */
export const MAX_TRAIL_CHARACTERS: number = 32 * 1024 * 1024
/** A subscription keeps two trails, so a client may be one whole trail behind it. The more trails a node has, the shorter they are. */
const MAX_STEPS = 512
const MIN_STEPS = 8
const STEP_CHARACTERS = 512
/** The memory that a step takes beside its text. */
const OVERHEAD_CHARACTERS = 100
/** The longest whole position, and the length up to which a client may add entries. nginx allows 8 KiB for a line of a request's head. */
const MAX_WHOLE_CHARACTERS = 7400
const MAX_SENT_CHARACTERS = 7900
const ENTRY_CHARACTERS = 40

/** The trails of a node. */
export class Trails {
  /** In the order of their last step. */
  readonly #trails: Map<string, string[]> = new Map()
  readonly #save: (bookmark: string, text: string | undefined) => void
  readonly #maxCharacters: number
  #characters = 0

  /** `saved` has the steps that were given to `save` earlier, in their order. `save` gets undefined for a step that has gone. */
  constructor(
    saved: Iterable<readonly [string, string]>,
    save: (bookmark: string, text: string | undefined) => void,
    maxCharacters: number = MAX_TRAIL_CHARACTERS,
  ) {
    this.#save = save
    this.#maxCharacters = maxCharacters
    for (const [bookmark, text] of [...saved]) {
      const [trail, step] = partsOf(bookmark)
      // A step is worthless without the one before it, which a full disk may have cost.
      if (step === (this.#trails.get(trail)?.length ?? 0)) this.#push(trail, text)
      else save(bookmark, undefined)
    }
  }

  /** Whether a trail is still kept, and has room for a step. */
  canExtend(trail: string): boolean {
    const share = this.#maxCharacters / 2 / this.#trails.size / STEP_CHARACTERS
    return (this.#trails.get(trail)?.length ?? Infinity) < Math.max(MIN_STEPS, Math.min(MAX_STEPS, share))
  }

  /** Adds a step, and returns its bookmark. */
  extend(trail: string, text: string): string {
    const bookmark = `${trail}.${this.#push(trail, text)}`
    this.#save(bookmark, text)
    for (const oldest of this.#trails.keys()) {
      if (this.#characters <= this.#maxCharacters || oldest === trail) break
      this.drop(oldest)
    }
    return bookmark
  }

  drop(trail: string): void {
    for (const [step, text] of (this.#trails.get(trail) ?? []).entries()) {
      this.#characters -= text.length + OVERHEAD_CHARACTERS
      this.#save(`${trail}.${step}`, undefined)
    }
    this.#trails.delete(trail)
  }

  /** The entries that a bookmark stands for. If a crash has cost its last steps, they are those of an earlier step, and not exact. */
  resolve(bookmark: string): { text: string; isExact: boolean } {
    const [trail, step] = partsOf(bookmark)
    const steps = this.#trails.get(trail) ?? []
    const position = new Position()
    for (const text of steps.slice(0, step + 1)) position.add(text)
    return { text: position.text(), isExact: step < steps.length }
  }

  #push(trail: string, text: string): number {
    const steps = this.#trails.get(trail) ?? []
    this.#trails.delete(trail)
    this.#trails.set(trail, steps)
    this.#characters += text.length + OVERHEAD_CHARACTERS
    return steps.push(text) - 1
  }
}

/** The position of one subscription, whole and in the short form that its client gets. */
export class ShortPosition {
  readonly whole: Position
  readonly #trails: Trails
  readonly #newTrail: () => string
  #maxEntries = Infinity
  /** The entries since the last checkpoint, and its bookmark if it has one. */
  #moved = new Position()
  /** The most entries of `#moved`. */
  #room = Infinity
  #trail: string | undefined
  #trailBefore: string | undefined

  /** `newTrail` gives 24 hex digits that nobody can guess. */
  constructor(whole: Position, trails: Trails, newTrail: () => string) {
    this.whole = whole
    this.#trails = trails
    this.#newTrail = newTrail
  }

  /** The number of entries in the short form. */
  get size(): number {
    return this.#shown.size
  }

  /** Sets the most entries beside a bookmark. With Infinity the position always stays whole. */
  limit(maxEntries: number): void {
    this.#maxEntries = maxEntries
    if (maxEntries < Infinity) this.#checkpoint(this.whole.size)
  }

  /** Call this before a chain moves. True at a checkpoint: the client must then replace all that it has by `text()`. */
  makeRoom(epoch: string): boolean {
    if (this.#room === Infinity) return false
    const { size } = this.whole
    const isOutgrown = this.#trail === undefined && size >= MAX_SENT_ENTRIES && this.whole.of(epoch) === undefined
    if (!isOutgrown && (this.#moved.size < this.#room || this.#moved.of(epoch) !== undefined)) return false
    this.#checkpoint(size + Number(isOutgrown))
    return true
  }

  set(epoch: string, seq: number): void {
    this.whole.set(epoch, seq)
    if (this.#room < Infinity) this.#moved.set(epoch, seq)
  }

  close(epoch: string): void {
    this.whole.close(epoch)
    if (this.#room < Infinity) this.#moved.put(this.whole.of(epoch)!)
  }

  /** The short form. The caller may leave out one epoch, to append an entry of its own. */
  text({ worker, without }: { readonly worker?: string; readonly without?: string } = {}): string {
    const isShown = ({ epoch }: Mark): boolean => epoch !== without
    const { since, heardAt } = this.whole
    return positionText({ since, heardAt, bookmark: this.#moved.bookmark, worker }, this.#shown.marks().filter(isShown))
  }

  get #shown(): Position {
    return this.#trail === undefined ? this.whole : this.#moved
  }

  #checkpoint(entries: number): void {
    let moved = this.#moved
    this.#moved = new Position()
    const length = this.#trail === undefined && entries <= MAX_SENT_ENTRIES ? this.whole.text().length : Infinity
    const isWhole = length <= MAX_WHOLE_CHARACTERS
    this.#room = isWhole ? Math.floor((MAX_SENT_CHARACTERS - length) / ENTRY_CHARACTERS) : this.#maxEntries
    if (isWhole) return
    if (this.#trail === undefined || !this.#trails.canExtend(this.#trail)) {
      if (this.#trailBefore !== undefined) this.#trails.drop(this.#trailBefore)
      this.#trailBefore = this.#trail
      this.#trail = this.#newTrail()
      moved = this.whole
    }
    this.#moved.bookmark = this.#trails.extend(this.#trail, positionText({}, moved.marks()))
  }
}

function partsOf(bookmark: string): [trail: string, step: number] {
  const [trail = '', step] = bookmark.split('.')
  return [trail, Number(step)]
}
