/** Measures text in the columns of a terminal, where East Asian letters and most emoji take two and combining marks none (UAX #11). */
import { eastAsianWidth } from 'get-east-asian-width'

/** The columns that a printable text takes. */
export function widthOf(text: string): number {
  let width = 0
  for (const character of text) width += /[\p{Mn}\p{Me}]/u.test(character) ? 0 : eastAsianWidth(character.codePointAt(0)!)
  return width
}

/** A printable text, cut to so many columns. An ellipsis marks the cut. */
export function cutTo(text: string, columns: number): string {
  if (widthOf(text) <= columns) return text
  let [start, left] = ['', columns - 1]
  for (const character of text) {
    if ((left -= widthOf(character)) < 0) break
    start += character
  }
  return columns > 0 ? `${start}…` : ''
}
