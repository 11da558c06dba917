/** Knows the slips that editors, web pages and habits from other formats leave in a configuration file. It fixes or explains them. */

/** A fault in a line, counted from 1. */
export interface Slip {
  readonly line: number
  readonly reason: string
}

/**
 * Removes the differences that an editor does not show. Lines keep their numbers.
 * Tabs count as indentation only where no line is indented by spaces: otherwise the meaning depends on the width of a tab.
 */
export function withoutInvisibles(text: string): string {
  const plain = text
    // Joined files have a byte-order mark in the middle, and text from web pages has spaces without width.
    .replaceAll(/^[\uFEFF\u200B]+/gm, '')
    // Web pages and word processors turn spaces into non-breaking ones. YAML does not accept those around keys.
    .replaceAll(/^[ \u00A0]+|(?<=[:-])[ \u00A0]+/gm, (spaces) => ' '.repeat(spaces.length))
  // The editors of DOS end a file with Ctrl-Z.
  const whole = plain.endsWith('\u001A') ? plain.slice(0, -1) : plain
  return /^\t* [ \t]*[^\s#]/m.test(whole) ? whole : whole.replaceAll(/^\t+/gm, (tabs) => '  '.repeat(tabs.length))
}

const SLIPS: readonly (readonly [RegExp, string])[] = [
  [/^ *\t\s*[^\s#]/, 'it is indented by a tab, and other lines by spaces: use spaces in all'],
  [/^```/, 'it is a fence of Markdown, copied with the text: remove the lines with ```'],
  [/^\s*(?:;|\/\/)/, 'a comment begins with #'],
  [/^\[[\w .-]+\]\s*$/, 'the file has no [sections]: remove the line'],
  [/^(?:export )?[\w-]+\s*=/, 'write "option: value", with a colon in place of the equals sign'],
  [/^[\w-]+:[^\s:](?!.*: )/, 'a space is missing after the colon'],
  [/^\w[\w-]*(?:\s[^:]*)?$/, 'a colon is missing: the file is a map of options, one "option: value" per line'],
]
const WHOLE_OPTION = /^[\w-]+:\s+[^\s#[{|>&"']/
const INDENTED_OPTION = /^\s+[\w-]+:(?:\s|$)/
const BLOCK_START = /[:-]\s+[|>][\d+-]*\s*(?:#.*)?$/

/** Finds the likely cause in a text that YAML has refused. The parser's own messages name its grammar, and often the line before. */
export function findSlip(text: string): Slip | undefined {
  let before = ''
  /** Lines that are indented more than this are the text of a block, such as the script of a hook. */
  let blockDepth = Infinity
  for (const [index, line] of text.split('\n').entries()) {
    if (/^\s*(?:#|$)/.test(line)) continue
    const depth = line.search(/[^ ]/)
    if (depth > blockDepth) continue
    blockDepth = BLOCK_START.test(line) ? depth : Infinity
    if (WHOLE_OPTION.test(before) && INDENTED_OPTION.test(line))
      return { line: index + 1, reason: 'it is indented, but an option begins at the start of its line' }
    const reason = SLIPS.find(([pattern]) => pattern.test(line))?.[1]
    if (reason !== undefined) return { line: index + 1, reason }
    before = line
  }
  return undefined
}

/** Why an unquoted value is surely not meant as YAML reads it. `written` is its text in the file. */
export function slipInValue(written: string): string | undefined {
  if (/^[“”„‘’].*[“”‘’]$/s.test(written)) return 'the value is in typographic quotes: use " or \''
  if (/\n\s*- /.test(written)) return 'the next item of this list is indented more than this one'
  return undefined
}
