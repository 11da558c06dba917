/** The ids of the contents that open orders need. An order may name a content before the store has it, and by either of its ids. */
import { addTo, removeFrom } from '../../../core/lib/multimaps.ts'

export class ContentNeeds {
  readonly #byId: Map<string, Set<symbol>> = new Map()

  /** The returned function ends the need. */
  add(id: string): () => void {
    const need = Symbol(id)
    addTo(this.#byId, id, need)
    return () => removeFrom(this.#byId, id, need)
  }

  has({ id, contentId = id }: { readonly id: string; readonly contentId: string | undefined }): boolean {
    return this.#byId.has(id) || this.#byId.has(contentId)
  }
}
