/** Numbers and tables as people read them. */
import { offsetAt } from '../../system/time/local-time.ts'
import { formatBytes, formatDuration, formatLinkRate } from '../../core/lib/quantities.ts'
import { widthOf } from './text-width.ts'

export { formatBytes, formatDuration, formatLinkRate }

/** Formats a rate, such as `30.5 MiB/s`. Returns an empty string if the time was too short to measure. */
export function formatRate(bytes: number, ms: number): string {
  return ms < 1 ? '' : `${formatBytes((bytes * 1000) / ms)}/s`
}

/** `2026-01-31 23:59:59+01:00`, in this machine's time zone. No space comes before the offset, so that scripts can count the columns. */
export function formatTime(ms: number): string {
  if (Number.isNaN(new Date(ms).getTime())) return 'not known'
  const offsetMs = offsetAt(ms)
  const offset = `${offsetMs < 0 ? '-' : '+'}${new Date(Math.abs(offsetMs)).toISOString().slice(11, 16)}`
  return `${new Date(ms + offsetMs).toISOString().replace('T', ' ').slice(0, -5)}${offset}`
}

/** Formats rows as a table with aligned columns. A column whose heading begins with `>` is right-aligned, which suits numbers. */
export function formatTable(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const isRight = headings.map((heading) => heading.startsWith('>'))
  const all = [headings.map((heading) => heading.replace(/^>/, '')), ...rows.map((row) => row.map(printable))]
  const widths = headings.map((_, column) => Math.max(...all.map((row) => widthOf(row[column] ?? ''))))
  return all
    .map((row) => {
      const cells = row.map((cell, column) => {
        const padding = ' '.repeat(Math.max(0, (widths[column] ?? 0) - widthOf(cell)))
        return isRight[column] === true ? padding + cell : cell + padding
      })
      return `${cells.join('  ').trimEnd()}\n`
    })
    .join('')
}

/** Labels and their values, one pair a line, with the values aligned. */
export function formatFacts(facts: readonly (readonly [label: string, value: string])[]): string {
  const width = Math.max(...facts.map(([label]) => label.length))
  return formatLines(facts.map(([label, value]) => `${label.padEnd(width)}  ${value}`))
}

/** Ends each line, and makes it safe for a terminal. */
export function formatLines(lines: readonly string[]): string {
  return lines.map((line) => `${printable(line)}\n`).join('')
}

/** Makes a text from other nodes safe for a terminal. */
export function printable(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, '?')
}

/** Returns the first digits of a content id, which commands accept in place of the full id. */
export function shortId(id: string): string {
  return id.slice(0, 16)
}

/** `3 members`, `1 member`. */
export function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`
}

/** A round-trip time: `0.24 ms`, `12.5 ms`, `3.4 s`. */
export function formatRtt(ms: number): string {
  if (ms >= 1000) return formatDuration(ms)
  return `${ms.toFixed(ms < 10 ? 2 : 1)} ms`
}

/** Returns the compressed size as a phrase to put after the word "received". It is empty if both sizes would read the same. */
export function compressedText(plainBytes: number, wireBytes: number = plainBytes): string {
  return formatBytes(wireBytes) === formatBytes(plainBytes) ? '' : ` as ${formatBytes(wireBytes)} compressed`
}

const MAX_SELECTOR_COLUMNS = 200

/** A selector for a table or a heading. A long list of names is cut, and its length is given. */
export function shortSelector(selector: string): string {
  if (selector.length <= MAX_SELECTOR_COLUMNS) return selector
  const terms = selector.split(',')
  return `${terms.slice(0, 2).join(',').slice(0, MAX_SELECTOR_COLUMNS)},… (${terms.length} in all)`
}
