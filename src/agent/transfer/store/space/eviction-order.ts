/**
 * Decides in which order contents are evicted when room is needed. The store carries the decision out.
 *
 *  1. Partial contents that were not used for long.
 *  2. Complete contents, the least recently used first.
 *  3. Partial contents that may still be resumed. The transfer that they could save must not keep other contents out.
 *  4. Image layers from which the next build of the image is made.
 *  5. The previous version at each path of the machine.
 *  6. Contents whose bytes lie in files of the machine, because evicting them frees almost nothing.
 *  7. The last version at each path of the machine.
 *
 * Nobody is likely to miss 1 and 2. Classes 4, 5 and 7 come late because they make the next delivery cheap.
 * Pinned contents, those in use and those of running deliveries are never evicted.
 */

/** The properties of a content that decide its eviction. */
export interface Evictable {
  /** Bytes of disk that it takes. */
  readonly reservedBytes: number
  readonly usedAt: number
  /** Whether nobody needs it. */
  readonly mayGo: boolean
  /** Defined when the content is complete and durable. */
  readonly stamp: unknown
  /** Where its bytes lie, if not in the store. */
  readonly placedAt: string | undefined
  /** The number of later versions at the path that the content was last written to or read from. Undefined if it never was at a path. */
  readonly laterVersions: number | undefined
  /** Set for contents of container images. `base` marks one from which others are made by a difference. */
  readonly image: ImageUse | undefined
}

export type ImageUse = 'layer' | 'base'

/** The classes of contents in the order in which they go. */
const CLASSES = ['used', 'partial', 'image base', 'former version', 'placed', 'last version'] as const
type Class = (typeof CLASSES)[number]
/** The classes that may be evicted for spare room. Left out are those that a delivery would miss, or that free almost nothing. */
const GENTLE: readonly Class[] = ['used', 'partial', 'image base', 'former version']

/** A request for room. */
export interface Need {
  readonly bytes: number
  /** At least this many contents are to be evicted. */
  readonly count?: number
  /** Partial contents that were last used before this time go first. */
  readonly expiredBefore: number
  /** The content that asks for room. It is never chosen itself. */
  readonly for?: Evictable
}

interface Place<Content> {
  readonly content: Content
  readonly class: Class
  readonly usedAt: number
}

/** Keeps all contents in the order of eviction, so the cost of finding the next victims does not grow with their number. */
export class EvictionOrder<Content extends Evictable> {
  /** The least recently used first. */
  readonly #rows: Readonly<Record<Class, Place<Content>[]>> = {
    used: [],
    partial: [],
    'image base': [],
    'former version': [],
    placed: [],
    'last version': [],
  }
  readonly #places: Map<Content, Place<Content>> = new Map()

  /** Inserts a new content, or moves one that has changed. */
  put(content: Content): void {
    const place = { content, class: classOf(content), usedAt: content.usedAt }
    const before = this.#places.get(content)
    if (before?.class === place.class && before.usedAt === place.usedAt) return
    this.remove(content)
    const row = this.#rows[place.class]
    row.splice(firstAfter(row, place.usedAt), 0, place)
    this.#places.set(content, place)
  }

  /** The number of contents. */
  get size(): number {
    return this.#places.size
  }

  remove(content: Content): void {
    const place = this.#places.get(content)
    if (place === undefined) return
    const row = this.#rows[place.class]
    let at = firstAfter(row, place.usedAt) - 1
    while (row[at] !== place) at--
    row.splice(at, 1)
    this.#places.delete(content)
  }

  /** Chooses contents that free the needed bytes. Undefined if all evictable contents are not enough; then none should be evicted. */
  choose(need: Need): Content[] | undefined {
    const { victims, bytes } = this.#take(need, CLASSES)
    return bytes >= need.bytes ? victims : undefined
  }

  /** Like `choose`, for optional room: frees as much of it as is possible without a loss for later deliveries. */
  chooseGently(need: Need): Content[] {
    return this.#take(need, GENTLE).victims
  }

  /** Chooses among the contents that `isMeant` accepts, even if they free less than is needed. */
  chooseOf(isMeant: (content: Evictable) => boolean, need: Need): Content[] {
    return this.#take(need, CLASSES, isMeant).victims
  }

  /** Bytes that could be freed at most. */
  evictableBytes(without?: Evictable): number {
    return this.#take({ bytes: Infinity, expiredBefore: 0, for: without }, CLASSES).bytes
  }

  #take(
    need: Need,
    classes: readonly Class[],
    isMeant: (content: Evictable) => boolean = () => true,
  ): { victims: Content[]; bytes: number } {
    const victims: Content[] = []
    let bytes = 0
    const { count = 0 } = need
    if (need.bytes <= 0 && count <= 0) return { victims, bytes }
    for (const content of this.#inOrder(classes, need.expiredBefore)) {
      if (bytes >= need.bytes && victims.length >= count) break
      if (content === need.for || !isMeant(content) || !content.mayGo || content.reservedBytes === 0) continue
      victims.push(content)
      bytes += content.reservedBytes
    }
    return { victims, bytes }
  }

  *#inOrder(classes: readonly Class[], expiredBefore: number): Generator<Content> {
    const { partial } = this.#rows
    const expired = firstAfter(partial, expiredBefore - 1)
    for (let at = 0; at < expired; at++) yield partial[at]!.content
    for (const name of classes) {
      const row = this.#rows[name]
      for (let at = name === 'partial' ? expired : 0; at < row.length; at++) yield row[at]!.content
    }
  }
}

function classOf({ stamp, placedAt, laterVersions, image }: Evictable): Class {
  if (stamp === undefined) return 'partial'
  if (laterVersions === 0) return 'last version'
  if (placedAt !== undefined) return 'placed'
  if (laterVersions !== undefined) return 'former version'
  return image === 'base' ? 'image base' : 'used'
}

/** The index of the first content in `row` that was used after `usedAt`, by bisection. */
function firstAfter(row: readonly Place<unknown>[], usedAt: number): number {
  let low = 0
  let high = row.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (row[middle]!.usedAt <= usedAt) low = middle + 1
    else high = middle
  }
  return low
}
