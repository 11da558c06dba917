/** The destination of a simulated member. It survives crashes, like the link `current` and the history beside it. */

/** One change of the destination, by the order with that id. */
export interface Switch {
  readonly id: string
  readonly contentId: string
  readonly undoes?: string
  /** Its hook has passed. */
  isDone?: true
}

/** The release that the founders run before the first order. No history of the cluster has it. */
export const FIRST_RELEASE = 'first'

export class MemberDestination {
  /** All switches whose hook has passed, even if their files are gone. */
  readonly everDone: Switch[] = []
  #switches: Switch[]
  #isLost = false

  constructor(isFounder: boolean) {
    this.#switches = isFounder ? [{ id: FIRST_RELEASE, contentId: FIRST_RELEASE, isDone: true }] : []
  }

  get inUse(): Switch | undefined {
    return this.#switches.at(-1)
  }

  /** Whether somebody has removed the files, and no order has brought any since. */
  get isLost(): boolean {
    return this.#isLost
  }

  /** Begins a switch, and gives up one that a crash has interrupted. */
  begin(next: Switch): void {
    this.#switches = [...this.#switches.filter(({ isDone }) => isDone), next]
  }

  /** Keeps the switch under way, or goes back. */
  end(hasPassed: boolean): void {
    if (!hasPassed) return void this.#switches.pop()
    this.everDone.push(Object.assign(this.inUse!, { isDone: true }))
    this.#isLost = false
  }

  lose(): void {
    this.#switches = []
    this.#isLost = true
  }

  /** The content that an undo without a target returns to. `stay`: the release has never run here, or was taken back already. */
  wayBack(id: string): { readonly contentId: string } | 'stay' | 'impossible' {
    const done = this.#switches.filter(({ isDone }) => isDone)
    const index = done.findLastIndex((one) => one.id === id)
    const undone = done[index]?.contentId
    if (index < 0 || done.slice(index).some(({ undoes, contentId }) => undoes === id && contentId !== undone)) return 'stay'
    if (done.at(-1)!.contentId !== undone) return 'impossible'
    return done.slice(0, index).findLast(({ contentId }) => contentId !== undone) ?? 'impossible'
  }
}
