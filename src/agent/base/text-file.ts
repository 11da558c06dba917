/** Decodes text files as editors and Windows save them: with a byte-order mark, in UTF-16, with any kind of line ends. */

/** Returns the text with `\n` as its line end. If the bytes cannot be decoded, the error names the line. */
export function textOf(bytes: Uint8Array): string {
  return decode(bytes).replace(/\r\n?/g, '\n')
}

function decode(bytes: Uint8Array): string {
  const [first, second] = bytes
  if (first === 0xff && second === 0xfe) return new TextDecoder('utf-16le').decode(bytes)
  if (first === 0xfe && second === 0xff) return new TextDecoder('utf-16be').decode(bytes)
  try {
    return UTF8.decode(bytes)
  } catch {
    throw new Error(`line ${lineOfFault(bytes)} is not UTF-8: save the file as UTF-8`)
  }
}

const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** The number of the first line that is not UTF-8, counted from 1. Splitting is safe: no multi-byte character contains 0x0a. */
function lineOfFault(bytes: Uint8Array): number {
  let line = 1
  let start = 0
  for (let end = bytes.indexOf(0x0a); end >= 0; end = bytes.indexOf(0x0a, start)) {
    try {
      UTF8.decode(bytes.subarray(start, end))
    } catch {
      return line
    }
    start = end + 1
    line++
  }
  return line
}
