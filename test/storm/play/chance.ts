/** The random choices of a storm, beyond those of `Random`. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '#src/core/lib/random.js'

export function chance(random: Random, share: number): boolean {
  return random.float() < share
}

export function between(random: Random, least: number, most: number): number {
  return least + random.below(most - least + 1)
}

/** Resolves after that time, or as soon as the signal aborts. */
export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await sleep(ms, undefined, { signal }).catch(() => undefined) // The caller looks at the signal.
}

/** Deals cards in a random order, each once before any comes again. So a short storm has every kind of scene and fault. */
export class Deck<Card> {
  readonly #cards: readonly Card[]
  readonly #random: Random
  #left: Card[] = []
  #dealt = 0

  constructor(cards: readonly Card[], random: Random) {
    this.#cards = cards
    this.#random = random
  }

  /** The next card, its number, and its own random numbers. None of them depends on who asks, or when. */
  deal(): { readonly card: Card; readonly number: number; readonly random: Random } {
    if (this.#left.length === 0) this.#left = this.#random.shuffle([...this.#cards])
    const number = ++this.#dealt
    return { card: this.#left.pop()!, number, random: this.#random.fork(String(number)) }
  }
}
