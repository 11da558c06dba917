/** The last lines of the log, for `polycast support`. In a container that command cannot read the agent's standard error. */

/** Beyond this size the oldest lines go. It holds some thousand usual lines. */
const MAX_CHARACTERS = 512 * 1024

export class RecentLines {
  readonly #lines: string[] = []
  #characters = 0

  add(line: string): void {
    this.#lines.push(line)
    this.#characters += line.length
    while (this.#characters > MAX_CHARACTERS) this.#characters -= this.#lines.shift()!.length
  }

  /** Oldest first. */
  get all(): readonly string[] {
    return this.#lines
  }
}
