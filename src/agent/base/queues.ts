/** Work that takes turns: one piece at a time for each key, in the order in which it came. */

export class Queues {
  /** By key: settles when the last piece has ended. */
  readonly #last = new Map<string, Promise<unknown>>()

  /** Does `work` once the earlier work of this key has ended, well or not. */
  run<T>(key: string, work: () => Promise<T> | T): Promise<T> {
    const result = (this.#last.get(key) ?? Promise.resolve()).then(work)
    const last = result.catch(() => undefined) // The caller gets the error.
    this.#last.set(key, last)
    void last.then(() => this.#last.get(key) === last && this.#last.delete(key))
    return result
  }

  /** Resolves when the work that has come so far has ended. */
  async ended(): Promise<void> {
    await Promise.all(this.#last.values())
  }
}
