/** Cuts the output of a running hook into the lines that are shown. Empty lines are dropped, and long ones are wrapped. */
import { StringDecoder } from 'node:string_decoder'

export const MAX_LINE_CHARACTERS = 1000
/** Of one hook. Its receipt still has the end of its output. */
export const MAX_SHOWN_LINES = 10_000
export const NOT_SHOWN = '(further output is not shown)'

const LINE = new RegExp(`[^\\r\\n]{1,${MAX_LINE_CHARACTERS}}`, 'g')

export class OutputLines {
  readonly #decoder = new StringDecoder()
  #rest = ''
  #count = 0

  /** Returns the lines that these bytes complete. */
  push(bytes: Uint8Array): string[] {
    if (this.#count >= MAX_SHOWN_LINES) return []
    const text = this.#rest + this.#decoder.write(bytes)
    const lines: string[] = text.match(LINE) ?? []
    this.#rest = /[\r\n]$/.test(text) ? '' : (lines.pop() ?? '')
    const shown = lines.filter((line) => line.trim() !== '').slice(0, MAX_SHOWN_LINES - this.#count)
    this.#count += shown.length
    return this.#count < MAX_SHOWN_LINES ? shown : [...shown, NOT_SHOWN]
  }

  /** Returns the last line, if it has no line end. */
  end(): string[] {
    return this.push(Buffer.from('\n'))
  }
}
