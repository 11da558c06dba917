/** The ids of the contents that open orders need. An order may name a content before the store has it, and by either of its ids. */
import { addTo, removeFrom } from '../../../core/lib/multimaps.ts'

interface Need {
  /** The name of a user who also refuses a removal by request. */
  readonly user: string | undefined
}

interface Identified {
  readonly id: string
  readonly contentId: string | undefined
}

export class ContentNeeds {
  readonly #byId: Map<string, Set<Need>> = new Map()

  /** The returned function ends the need. */
  add(id: string, user: string | undefined): () => void {
    const need = { user }
    addTo(this.#byId, id, need)
    return () => removeFrom(this.#byId, id, need)
  }

  has({ id, contentId = id }: Identified): boolean {
    return this.#byId.has(id) || this.#byId.has(contentId)
  }

  usersOf({ id, contentId = id }: Identified): string[] {
    return [id, contentId].flatMap((one) => [...(this.#byId.get(one) ?? [])].flatMap(({ user }) => user ?? []))
  }
}
