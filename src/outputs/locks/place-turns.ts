/** Serialises outputs to the same path, or to paths of which one is below the other. */
import { isWithin } from '../../system/files/directory.ts'

/** The paths that outputs are working at. */
export class Turns {
  readonly #taken: Set<{ path: string; ended: Promise<void> }> = new Set()

  /** Runs `work` after all earlier work at, above or below the path has ended. */
  async at<T>(path: string, work: () => Promise<T>): Promise<T> {
    const before = [...this.#taken].filter((other) => isWithin(other.path, path) || isWithin(path, other.path))
    const result = Promise.all(before.map(({ ended }) => ended)).then(work)
    const turn = { path, ended: result.then(nothing, nothing) }
    this.#taken.add(turn)
    try {
      return await result
    } finally {
      this.#taken.delete(turn)
    }
  }
}

/** Those of this thread's outputs. */
export const outputTurns: Turns = new Turns()

const nothing = (): void => undefined
