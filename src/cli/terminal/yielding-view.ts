/** Shows that a transfer yields: in the redrawn lines on a terminal, and otherwise in one line for each cause, as for a CI log. */
import type { YieldingMembers } from '../../agent/deliveries/orders/yielding-fields.ts'
import { yieldingText } from '../../core/lib/yielding-words.ts'
import { printable } from './formatting.ts'

export class YieldingView {
  /** The lines that the caller draws together with the progress. */
  lines: string[] = []
  readonly #note: (text: string) => void
  readonly #told: Set<string> = new Set()

  constructor(note: (text: string) => void) {
    this.#note = note
  }

  take(members: YieldingMembers = []): void {
    const cause = members[0]?.to
    this.lines = cause === undefined ? [] : [printable(yieldingText(members))]
    if (cause === undefined || process.stderr.isTTY || this.#told.has(cause)) return
    this.#told.add(cause)
    this.#note(`polycast: ${this.lines[0]}\n`)
  }
}
