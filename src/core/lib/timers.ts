/** The timers of a machine, as a table from name to deadline. A machine has no clock, so it needs nothing more. */
export class Timers<Name extends string> {
  readonly #deadlines: Map<Name, number> = new Map()
  #earliest = Infinity

  /** Sets a timer, or moves it. */
  set(name: Name, deadline: number): void {
    const last = this.#deadlines.get(name)
    this.#deadlines.set(name, deadline)
    if (deadline < this.#earliest) this.#earliest = deadline
    else if (last === this.#earliest) this.#findEarliest()
  }

  /** Sets a timer unless it would go off before anyway. */
  setSooner(name: Name, deadline: number): void {
    if (deadline < this.get(name)) this.set(name, deadline)
  }

  /** Cancels a timer. Returns whether it was set. */
  delete(name: Name): boolean {
    const last = this.#deadlines.get(name)
    if (last === undefined) return false
    this.#deadlines.delete(name)
    if (last === this.#earliest) this.#findEarliest()
    return true
  }

  /** A timer's deadline; Infinity if it is not set. */
  get(name: Name): number {
    return this.#deadlines.get(name) ?? Infinity
  }

  isDue(name: Name, now: number): boolean {
    return this.get(name) <= now
  }

  has(name: Name): boolean {
    return this.#deadlines.has(name)
  }

  /** The earliest deadline, ms; Infinity for none. */
  earliest(): number {
    return this.#earliest
  }

  /** Removes a timer that is due and returns its name; undefined if none is due. */
  takeDue(now: number): Name | undefined {
    if (this.#earliest > now) return undefined
    for (const [name, deadline] of this.#deadlines) {
      if (deadline !== this.#earliest) continue
      this.delete(name)
      return name
    }
    return undefined
  }

  #findEarliest(): void {
    let earliest = Infinity
    for (const deadline of this.#deadlines.values()) if (deadline < earliest) earliest = deadline
    this.#earliest = earliest
  }
}
