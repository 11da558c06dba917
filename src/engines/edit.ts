/**
 * Reversible edits of a text: each has an offset, the removed text and the added text. Configuration files are changed only this way,
 * because writing a parsed document anew would lose comments, order and line ends.
 *
 * Texts here have one character for each byte (latin1), so every byte of a file is preserved.
 */

/** One edit. Its offset refers to the text after the edits before it. */
export interface Edit {
  readonly at: number
  readonly removed: string
  readonly added: string
}

/** Applies edits in order. */
export function apply(text: string, edits: readonly Edit[]): string {
  return edits.reduce((now, { at, removed, added }) => now.slice(0, at) + added + now.slice(at + removed.length), text)
}

/** Reverts edits that `apply` has made. */
export function revert(text: string, edits: readonly Edit[]): string {
  return apply(
    text,
    edits.toReversed().map(({ at, removed, added }) => ({ at, removed: added, added: removed })),
  )
}

/** Sorts edits of one text from the end, so that applying one does not move the offset of the next. */
export function fromTheEnd(edits: readonly Edit[]): Edit[] {
  return edits.toSorted((a, b) => b.at - a.at)
}

/**
 * Reverts edits in a text that has been changed since. Each added text is searched for near its offset, with any line ends and indentation.
 * Undefined if one of them is no longer there.
 */
export function takeOut(text: string, edits: readonly Edit[]): string | undefined {
  let now = text
  for (const { at, removed, added } of edits.toReversed()) {
    if (added === '') return undefined
    const found = [...now.matchAll(looseMatch(added))].toSorted((a, b) => Math.abs(a.index - at) - Math.abs(b.index - at))[0]
    if (found === undefined) return undefined
    const former = removed.replace(/\r?\n/g, lineEnd(now))
    const [before, after] = [now.slice(0, found.index), now.slice(found.index + found[0].length)]
    // The edit added a line end to the last line. Lines that were written below it since need that line end.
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
  // Whole lines are matched with their indentation. A text that begins in mid-line leaves the blanks before it, and a text that ends with a
  // line end leaves the blanks of the next line.
  const [start, end] = [/^[ \t]|^[^\n]*[^\s][^]*\n$/.test(added) ? blanks : '', /[ \t]$/.test(added) ? blanks : '']
  const pattern = lines.map((line, at) => (at === 0 || line === '' ? line : blanks + line)).join(String.raw`[ \t]*\r?\n`)
  return new RegExp(start + pattern + end, 'g')
}
