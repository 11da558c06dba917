/** Runs tasks one at a time for each key, in the order of their arrival. */

export class Queues {
  /** For each key, a promise that settles when its last task has ended. */
  readonly #last = new Map<string, Promise<unknown>>()

  /** Runs `work` once the earlier tasks of this key have succeeded or failed. */
  run<T>(key: string, work: () => Promise<T> | T): Promise<T> {
    const result = (this.#last.get(key) ?? Promise.resolve()).then(work)
    const last = result.catch(() => undefined) // The caller gets the error.
    this.#last.set(key, last)
    void last.then(() => this.#last.get(key) === last && this.#last.delete(key))
    return result
  }

  /** Resolves when all tasks queued so far have ended. */
  async ended(): Promise<void> {
    await Promise.all(this.#last.values())
  }
}
