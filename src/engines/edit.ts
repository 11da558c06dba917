/**
 * Changes of a text, so exact that they can be taken back: each says what stood at a place and what stands there now. Configuration files are
 * changed in no other way, since writing a parsed document anew would lose comments, order and line ends.
 *
 * Texts here have one character for each byte (latin1), so that whatever a file holds comes out of it again.
 */

/** One change, of the text as the changes before it have left it. */
export interface Edit {
  readonly at: number
  readonly removed: string
  readonly added: string
}

/** The text after some changes, one after the other. */
export function apply(text: string, edits: readonly Edit[]): string {
  return edits.reduce((now, { at, removed, added }) => now.slice(0, at) + added + now.slice(at + removed.length), text)
}

/** The text before them. */
export function revert(text: string, edits: readonly Edit[]): string {
  return apply(
    text,
    edits.toReversed().map(({ at, removed, added }) => ({ at, removed: added, added: removed })),
  )
}

/** Places of one text in an order in which each can be changed without moving the next. */
export function fromTheEnd(edits: readonly Edit[]): Edit[] {
  return edits.toSorted((a, b) => b.at - a.at)
}

/**
 * Takes changes back out of a text that somebody has changed since: what was added is looked for near its place, whatever line ends and
 * indentation it has now. Undefined where something of it is not there any more as it was.
 */
export function takeOut(text: string, edits: readonly Edit[]): string | undefined {
  let now = text
  for (const { at, removed, added } of edits.toReversed()) {
    if (added === '') return undefined
    const found = [...now.matchAll(looseMatch(added))].toSorted((a, b) => Math.abs(a.index - at) - Math.abs(b.index - at))[0]
    if (found === undefined) return undefined
    const former = removed.replace(/\r?\n/g, lineEnd(now))
    const [before, after] = [now.slice(0, found.index), now.slice(found.index + found[0].length)]
    // The last line had no end and got one; whatever has been written below needs it.
    const end = former === '' && /^\r?\n/.test(added) && /[^\n]$/.test(before) && /^[^\r\n]/.test(after) ? lineEnd(now) : ''
    now = before + former + end + after
  }
  return now
}

/** The line end that a text uses. */
export function lineEnd(text: string): '\n' | '\r\n' {
  return /\r?\n/.exec(text)?.[0] === '\r\n' ? '\r\n' : '\n'
}

function looseMatch(added: string): RegExp {
  const lines = added.split(/\r?\n/).map((line) => line.trim().replaceAll(/[\\^$.*+?()[\]{}|/-]/g, String.raw`\$&`))
  const blanks = String.raw`[ \t]*`
  // Whole lines go with their indentation. A text that begins in the middle of a line leaves the blanks before it, and one that ends with a line those of the next.
  const [start, end] = [/^[ \t]|^[^\n]*[^\s][^]*\n$/.test(added) ? blanks : '', /[ \t]$/.test(added) ? blanks : '']
  const pattern = lines.map((line, at) => (at === 0 || line === '' ? line : blanks + line)).join(String.raw`[ \t]*\r?\n`)
  return new RegExp(start + pattern + end, 'g')
}
