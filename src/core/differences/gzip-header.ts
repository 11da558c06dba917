/** The header of a gzip member (RFC 1952 §2.3). */

const FIXED_BYTES = 10
const HAS_HEADER_CRC = 2
const HAS_EXTRA = 4
const HAS_NAME = 8
const HAS_COMMENT = 16

/**
 * The length of the header at the start of `bytes`. `short` means that it may be a header but is incomplete. `none` means that it is no
 * header, or has undefined flags.
 */
export function gzipHeaderBytes(bytes: Uint8Array): number | 'short' | 'none' {
  for (const [at, value] of [0x1f, 0x8b, 8].entries()) if (at < bytes.length && bytes[at] !== value) return 'none'
  if (bytes.length < FIXED_BYTES) return 'short'
  const flags = bytes[3] as number
  if ((flags & 0xe0) !== 0) return 'none'
  let at = FIXED_BYTES
  if ((flags & HAS_EXTRA) !== 0) {
    if (bytes.length < at + 2) return 'short'
    at += 2 + (bytes[at] as number) + (bytes[at + 1] as number) * 256
  }
  for (const flag of [HAS_NAME, HAS_COMMENT]) {
    if ((flags & flag) === 0) continue
    const end = at < bytes.length ? bytes.indexOf(0, at) : -1
    if (end < 0) return 'short'
    at = end + 1
  }
  if ((flags & HAS_HEADER_CRC) !== 0) at += 2
  return at <= bytes.length ? at : 'short'
}
