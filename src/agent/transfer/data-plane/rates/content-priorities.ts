/** The priority that the users on this node give each content: the highest of its deliveries and fetches. */
import { PRIORITIES, type Priority } from '../../../../core/lib/priority.ts'

interface Prioritised {
  priority: Priority
  readonly users: Set<{ readonly priority: Priority }>
}

export class ContentPriorities {
  readonly #contents: Map<string, Prioritised> = new Map()

  /** Undefined if no user has named one. */
  of(swarmId: string): Priority | undefined {
    return this.#contents.get(swarmId)?.priority
  }

  /** Adds a user until the returned function is called. The last user's priority stays until `forget`, because peers may not be done. */
  begin(swarmId: string, priority: Priority): () => void {
    const content = this.#contents.get(swarmId) ?? { priority, users: new Set() }
    const user = { priority }
    const update = (): void => {
      content.priority = PRIORITIES.findLast((one) => [...content.users].some((other) => other.priority === one)) ?? content.priority
    }
    this.#contents.set(swarmId, content)
    content.users.add(user)
    update()
    return () => {
      content.users.delete(user)
      update()
    }
  }

  /** Forgets a content, unless it has users. */
  forget(swarmId: string): void {
    if (this.#contents.get(swarmId)?.users.size === 0) this.#contents.delete(swarmId)
  }
}
