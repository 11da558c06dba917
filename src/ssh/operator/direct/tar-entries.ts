/**
 * Writes the tar in which small files travel. Names are bytes, so a long one goes into GNU's `L` entry, which BusyBox and BSD read too.
 * The library of system/tar takes only names in UTF-8, and needs a stream for each file.
 */
import { pathToBytes } from '../../../core/lib/path-bytes.ts'

export const BLOCK_BYTES = 512
export const END_OF_TAR: Buffer = Buffer.alloc(2 * BLOCK_BYTES)
const NAME_BYTES = 100
const MAX_SECONDS = 8 ** 11 - 1

/** The pieces of one file's entry. A time with a fraction of a second goes into a header of pax. One before 1970 is set later, by touch. */
export function tarEntry(path: string, body: readonly Uint8Array[], modifiedAtUs: number = 0): Uint8Array[] {
  const name = pathToBytes(path)
  const seconds = Math.max(0, Math.floor(modifiedAtUs / 1e6))
  const time = ` mtime=${seconds}.${String(modifiedAtUs % 1e6).padStart(6, '0')}\n`
  return [
    ...(modifiedAtUs % 1e6 === 0 ? [] : entryOf('x', Buffer.from('time'), [Buffer.from(`${time.length + 2}${time}`)], 0)),
    ...(name.length < NAME_BYTES ? [] : entryOf('L', Buffer.from('././@LongLink'), [name, Buffer.alloc(1)], 0)),
    ...entryOf('0', name, body, Math.min(seconds, MAX_SECONDS)),
  ]
}

function entryOf(type: string, name: Uint8Array, body: readonly Uint8Array[], seconds: number): Uint8Array[] {
  const bytes = body.reduce((sum, { length }) => sum + length, 0)
  const octal = (number: number, digits: number): string => `${number.toString(8).padStart(digits, '0')}\0`
  const header = Buffer.alloc(BLOCK_BYTES)
  header.set(name.subarray(0, NAME_BYTES - 1))
  header.write(`${octal(0o600, 7)}${octal(0, 7)}${octal(0, 7)}${octal(bytes, 11)}${octal(seconds, 11)}${' '.repeat(8)}${type}`, NAME_BYTES)
  header.write('ustar\x0000', 257)
  let checksum = 0
  for (let at = 0; at < 265; at++) checksum += header[at]!
  header.write(octal(checksum, 6), 148)
  return [header, ...body, END_OF_TAR.subarray(0, -bytes & (BLOCK_BYTES - 1))]
}
