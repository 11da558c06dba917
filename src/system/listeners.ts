/** The listeners for one kind of event. */
export class Listeners<T> {
  readonly #listeners: Set<(value: T) => void> = new Set()

  get count(): number {
    return this.#listeners.size
  }

  /** Adds a listener. The returned function removes it. */
  add(listener: (value: T) => void): () => void {
    this.#listeners.add(listener)
    return () => {
      this.#listeners.delete(listener)
    }
  }

  /** Calls all current listeners, including those that are removed during this call. */
  call(value: T): void {
    for (const listener of [...this.#listeners]) listener(value)
  }
}
