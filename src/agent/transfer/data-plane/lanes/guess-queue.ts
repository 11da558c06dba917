/** Keeps the guessed chunks of a download until their blocks are cut. They take about as much memory as their entries in the manifest. */
import type { GuessedChunks } from '../../sources/ranges/guessed-chunks.ts'

/** The bytes without a guess are scanned while the other cutters wait for their turn. So guesses must cover this share of a block. */
const MIN_GUESSED_SHARE = 3 / 4

export class GuessQueue {
  /** In the content's order. */
  readonly #guesses: GuessedChunks[] = []

  add(guessed: GuessedChunks): void {
    this.#guesses.splice(this.#guesses.findLastIndex(({ position }) => position < guessed.position) + 1, 0, guessed)
  }

  /** The guesses for the block from `offset` to `end` and for its lead from `from` on, if they are enough. Forgets all earlier ones. */
  forBlock(from: number, offset: number, end: number): GuessedChunks[] | undefined {
    const guesses = this.#guesses
    while (guesses.length > 0 && guesses[0]!.end <= from) guesses.shift()
    const after = guesses.findIndex(({ position }) => position >= end)
    const near = guesses.slice(0, after < 0 ? undefined : after)
    const guessedBytes = near.reduce((sum, one) => sum + Math.max(0, Math.min(end, one.end) - Math.max(offset, one.position)), 0)
    return guessedBytes > MIN_GUESSED_SHARE * (end - offset) ? near : undefined
  }
}
