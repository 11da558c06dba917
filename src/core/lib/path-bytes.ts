/**
 * Converts file names and paths between bytes, as Linux has them, and JavaScript strings, as the rest of the code has them. Other text does
 * not go through here: it is either UTF-8 or refused.
 *
 * Each byte that is not part of valid UTF-8 becomes the lone surrogate U+DC00 + byte. So a name in Latin-1 keeps its bytes, and every other
 * name looks as usual. This is Python's `surrogateescape` (PEP 383). No path contains NUL.
 */
import { concatBytes, utf8Decode, utf8Encode } from './bytes.ts'

/** An escaped byte. The flag `u` keeps it from matching half of a real surrogate pair. */
const LONE_BYTE = /([\udc80-\udcff])/u

/** The bytes of `path`. A lone surrogate that stands for no byte becomes U+FFFD, as in `utf8Encode`. */
export function pathToBytes(path: string): Uint8Array {
  if (!LONE_BYTE.test(path)) return utf8Encode(path)
  const parts = path.split(LONE_BYTE)
  return concatBytes(parts.map((part, i) => (i % 2 === 0 ? utf8Encode(part) : Uint8Array.of(part.charCodeAt(0) - 0xdc00))))
}

/** The canonical string for these bytes. `pathToBytes` returns them unchanged, and equal bytes give equal strings. */
export function pathFromBytes(bytes: Uint8Array): string {
  const text = utf8Decode(bytes)
  if (text !== undefined) return text
  let path = ''
  for (let at = 0; at < bytes.length;) {
    const lead = bytes[at] as number
    const length = lead < 0x80 ? 1 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4
    const character = utf8Decode(bytes.subarray(at, at + length))
    path += character ?? String.fromCharCode(0xdc00 + lead)
    at += character === undefined ? 1 : length
  }
  return path
}
