/**
 * In which order contents go when room is needed. A decision and nothing else: the store carries it out.
 *
 * First goes what nobody is likely to miss: partial contents that were not used for long, then complete ones, the least recently used first. Then
 * partial ones that may still be gone on with, for what they would save must not keep others out. What makes the next delivery cheap
 * stays longest: the last version at each path of the machine, before it the one before that, and before these the layers of images that the next
 * build of the image is made from. A content whose bytes lie in files of the machine frees next to nothing, and so comes late as well.
 *
 * Pinned contents, those in use and those of deliveries under way stay whatever happens.
 */

/** What the decision needs to know of a content. */
export interface Evictable {
  /** Bytes of disk that it takes. */
  readonly reservedBytes: number
  readonly usedAt: number
  /** Whether nobody needs it. */
  readonly mayGo: boolean
  /** Whether it is complete and durable. */
  readonly stamp: unknown
  /** Where its bytes lie, if not in the store. */
  readonly placedAt: string | undefined
  /** How many versions came after it at the path that it was written to or read from last; undefined for one that never was at any. */
  readonly laterVersions: number | undefined
  /** For contents that are here for container images: `base` for one that others are made from by a difference. */
  readonly image: ImageUse | undefined
}

export type ImageUse = 'layer' | 'base'

/** The classes of contents in the order in which they go. */
const CLASSES = ['used', 'partial', 'image base', 'former version', 'placed', 'last version'] as const
type Class = (typeof CLASSES)[number]
/** What is evicted for more than the room that is needed now: nothing that a delivery would miss, or that frees next to nothing. */
const GENTLE: readonly Class[] = ['used', 'partial', 'image base', 'former version']

/** What room is made for. */
export interface Need {
  readonly bytes: number
  /** So many contents are to go in any case. */
  readonly count?: number | undefined
  /** Partial contents last used before that go first. */
  readonly expiredBefore: number
  /** Whoever asks for room, and so does not make it. */
  readonly for?: Evictable | undefined
}

interface Place<Content> {
  readonly content: Content
  readonly class: Class
  readonly usedAt: number
}

/** All contents that there are, each in its place: finding the next ones to go does not take longer for more of them. */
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

  /** Puts a content into its place: a new one, or one of which something has changed. */
  put(content: Content): void {
    const place = { content, class: classOf(content), usedAt: content.usedAt }
    const before = this.#places.get(content)
    if (before?.class === place.class && before.usedAt === place.usedAt) return
    this.remove(content)
    const row = this.#rows[place.class]
    row.splice(firstAfter(row, place.usedAt), 0, place)
    this.#places.set(content, place)
  }

  /** How many there are. */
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

  /** The contents to remove so that as much becomes free; undefined when all that may go is not enough, and then nothing should. */
  choose(need: Need): Content[] | undefined {
    const { victims, bytes } = this.#take(need, CLASSES)
    return bytes >= need.bytes ? victims : undefined
  }

  /** The same for room that is good to have: as much as there is without a loss for the deliveries to come. */
  chooseGently(need: Need): Content[] {
    return this.#take(need, GENTLE).victims
  }

  /** The same among some contents alone. */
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

/** Where in a row the contents begin that were used after a time, by bisection. */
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
