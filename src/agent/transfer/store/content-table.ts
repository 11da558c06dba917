/**
 * Looks up the contents of a store by id. Each content has the swarm id that it was created with. A growing content gets a second id, its
 * content id, when it is sealed.
 */
import { addTo, removeFrom } from '../../../core/lib/multimaps.ts'
import { fail } from '../../../system/errors.ts'
import type { Content } from './stored-content.ts'

const MIN_PREFIX_DIGITS = 8
const ID_DIGITS = 64

/** All contents of a store. */
export class ContentTable {
  readonly #contents: Map<string, Content> = new Map()
  /** Contents by content id. Several growing contents may be sealed to the same id. */
  readonly #byContentId: Map<string, Set<Content>> = new Map()
  readonly #partial: Set<Content> = new Set()

  get size(): number {
    return this.#contents.size
  }

  /** Whether a content of that swarm id is there. */
  has(id: string): boolean {
    return this.#contents.has(id)
  }

  /** All contents, in the order in which they were added. */
  values(): MapIterator<Content> {
    return this.#contents.values()
  }

  /** The contents that are not yet complete and durable. */
  partial(): Iterable<Content> {
    return this.#partial
  }

  /** Adds a content. */
  add(content: Content): void {
    this.#contents.set(content.id, content)
    this.update(content)
  }

  /** Records the current content id of a content, and whether it is complete. */
  update(content: Content): void {
    const { contentId } = content
    if (content.stamp === undefined) this.#partial.add(content)
    else this.#partial.delete(content)
    if (contentId !== undefined) addTo(this.#byContentId, contentId, content)
  }

  /** The content is no longer known by its content id. */
  forgetContentId(content: Content): void {
    removeFrom(this.#byContentId, content.contentId ?? '', content)
    content.contentId = undefined
  }

  /** Other complete contents with the same content id. */
  twins(content: Content): Content[] {
    return this.ofContentId(content.contentId).filter((other) => other !== content && other.stamp !== undefined)
  }

  /** All contents with a content id. */
  ofContentId(contentId: string | undefined): Content[] {
    return contentId === undefined ? [] : [...(this.#byContentId.get(contentId) ?? [])]
  }

  /** All contents with that swarm id or content id. */
  ofEitherId(id: string): Content[] {
    const known = this.#contents.get(id)
    return [...new Set([...(known === undefined ? [] : [known]), ...this.ofContentId(id)])]
  }

  /** Takes a content out. */
  remove(content: Content): void {
    const { id, contentId = '' } = content
    this.#contents.delete(id)
    this.#partial.delete(content)
    removeFrom(this.#byContentId, contentId, content)
  }

  /**
   * Finds a content by an id, or by a prefix of at least 8 digits. Among contents with the same content id, a complete one is preferred.
   * Throws `content-ambiguous` for a prefix that matches different contents.
   */
  find(idOrPrefix: string): Content | undefined {
    const id = idOrPrefix.toLowerCase()
    const known = this.#contents.get(id)
    const sealed = this.ofContentId(id)
    const exact = known?.stamp === undefined ? (sealed.find(({ stamp }) => stamp !== undefined) ?? known ?? sealed.at(-1)) : known
    if (exact !== undefined || id.length < MIN_PREFIX_DIGITS || id.length >= ID_DIGITS) return exact
    const matches = new Map<string, Content>()
    for (const content of this.#contents.values()) {
      if (!content.id.startsWith(id) && content.contentId?.startsWith(id) !== true) continue
      const same = content.contentId ?? content.id
      if (matches.get(same)?.stamp === undefined) matches.set(same, content)
    }
    if (matches.size > 1) throw fail('content-ambiguous', { id: idOrPrefix, count: matches.size })
    const [match] = matches.values()
    return match
  }
}
