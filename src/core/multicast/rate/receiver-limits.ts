/**
 * The rates that receivers have left for a content beside their other traffic. A group has one rate, so the lowest counts. But a few
 * receivers must not hold up the others for long, unless the content has the priority low. docs/specs/24-sharing.md.
 */

/** A minority may slow the group for this long. Most urgent deliveries are over sooner. */
const PATIENCE_MS = 5000
/** The limited receivers together report about once in this time. */
const REPORT_MS = 2

export class ReceiverLimits {
  readonly #limits: Map<string, { readonly bytesPerSec: number; readonly since: number }> = new Map()

  /** The time that a receiver is to wait before its next report. */
  get pauseMs(): number {
    return REPORT_MS * this.#limits.size
  }

  /** Records a receiver's limit. Infinity removes it. */
  note(name: string, bytesPerSec: number, now: number): void {
    if (bytesPerSec === Infinity) this.#limits.delete(name)
    else this.#limits.set(name, { bytesPerSec, since: this.#limits.get(name)?.since ?? now })
  }

  /** The lowest limit in a group; Infinity for none. */
  lowestOf(group: ReadonlySet<string>): number {
    let lowest = Infinity
    for (const [name, { bytesPerSec }] of this.#limits) if (group.has(name)) lowest = Math.min(lowest, bytesPerSec)
    return lowest
  }

  /** Whether a receiver has been limited for long, while most of its group are not. */
  isHoldingUp(name: string, group: ReadonlySet<string>, now: number): boolean {
    return 2 * this.#limits.size < group.size && now - (this.#limits.get(name)?.since ?? now) > PATIENCE_MS
  }
}
