/** Decodes text files as editors and Windows save them: with a byte-order mark, in UTF-16, with any kind of line ends. */
import { isUtf8 } from 'node:buffer'

/** Returns the text with `\n` as its line end. If the bytes cannot be decoded, the error names the line. */
export function textOf(bytes: Uint8Array): string {
  return decode(bytes).replace(/\r\n?/g, '\n')
}

/** Like `textOf`, for a file of which only the ASCII parts matter, such as a token or PEM. Other bytes become replacement characters. */
export function lenientTextOf(bytes: Uint8Array): string {
  try {
    return textOf(bytes)
  } catch {
    return new TextDecoder().decode(bytes) // The caller judges the text.
  }
}

function decode(bytes: Uint8Array): string {
  const [first, second, third, fourth] = bytes
  if ((first === 0 && second === 0) || (third === 0 && fourth === 0))
    throw new Error('line 1 is not UTF-8, but UTF-32 or no text: save the file as UTF-8')
  // Without a byte-order mark, UTF-16 is recognised by the zero byte in its first character.
  if ((first === 0xff && second === 0xfe) || second === 0) return decodeWide(bytes, 'utf-16le')
  if ((first === 0xfe && second === 0xff) || first === 0) return decodeWide(bytes, 'utf-16be')
  if (isUtf8(bytes)) return new TextDecoder().decode(bytes)
  // Splitting is safe: no multi-byte character contains 0x0a.
  const lines = Buffer.from(bytes).toString('latin1').split('\n')
  const line = lines.findIndex((one) => !isUtf8(Buffer.from(one, 'latin1'))) + 1
  throw new Error(`line ${line} is not UTF-8: save the file as UTF-8`)
}

function decodeWide(bytes: Uint8Array, encoding: string): string {
  const text = new TextDecoder(encoding).decode(bytes)
  if (bytes.length % 2 === 0) return text
  throw new Error(`line ${text.split('\n').length} ends in the middle of a character of UTF-16: save the file as UTF-8`)
}
