/** Finds the deflate streams within any bytes by the headers before them: those of gzip members, and of a zip's entries. */
import { gzipHeaderBytes } from './gzip-header.ts'

/** A longer header is not taken for one. */
export const MAX_FOUND_HEADER_BYTES = 4096
/** A zip's local file header has its method at 8, and the lengths of its name and extra field at 26 and 28 (APPNOTE.TXT §4.3.7). */
const ZIP_HEADER_BYTES = 30
const DEFLATED = 8
const IS_SPECIAL = Uint8Array.from({ length: 256 }, (_, byte) => Number([0x1f, 0x8b, 0x50, 0x4b].includes(byte)))

/**
 * The offset behind the first header that begins from `from` on and before `to`, or undefined if there is none. A header may be there by
 * chance, so the bytes behind it need not be valid deflate.
 */
export function findDeflate(bytes: Uint8Array, from: number, to: number): number | undefined {
  for (let at = nextSuspect(bytes, from, to); at < to; at = nextSuspect(bytes, at + 1, to)) {
    const first = bytes[at]
    if (!((first === 0x1f && bytes[at + 1] === 0x8b) || (first === 0x50 && bytes[at + 1] === 0x4b))) continue
    const header = bytes.subarray(at, at + MAX_FOUND_HEADER_BYTES)
    const length = first === 0x1f ? gzipHeaderBytes(header) : zipHeaderBytes(header)
    if (typeof length === 'number') return at + length
  }
  return undefined
}

/** Whether a file that begins with these bytes is gzip or zip. An edit of such a file changes more than the bytes around it. */
export function isArchive(beginning: Uint8Array): boolean {
  return [
    [0x1f, 0x8b, 8],
    [0x50, 0x4b, 3, 4],
  ].some((magic) => magic.every((byte, at) => beginning[at] === byte))
}

/** Skips the bytes at which no header begins. A header's first two bytes are both special, so it is enough to look at every second byte. */
function nextSuspect(bytes: Uint8Array, from: number, to: number): number {
  let at = from + 1
  while (at <= to && IS_SPECIAL[bytes[at] ?? 0] === 0) at += 2
  return at - 1
}

function zipHeaderBytes(header: Uint8Array): number | undefined {
  const u16 = (at: number): number => header[at]! + 256 * header[at + 1]!
  if (header.length < ZIP_HEADER_BYTES || !isArchive(header) || u16(8) !== DEFLATED) return undefined
  const length = ZIP_HEADER_BYTES + u16(26) + u16(28)
  return length <= header.length ? length : undefined
}
