/**
 * Decodes text as editors and Windows save it, by `decode` of the WHATWG Encoding Standard (§6): a byte-order mark chooses UTF-8 or UTF-16,
 * and all other text is UTF-8. No encoding is guessed.
 */
import { isUtf8 } from 'node:buffer'
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'

type Decoder = InstanceType<typeof TextDecoder>

/** Returns the text with `\n` as its line end. If the bytes are no text, the error names the line. */
export function textOf(bytes: Uint8Array): string {
  const text = refuseNul(lenientTextOf(bytes))
  // A replacement character in valid UTF-8 was written as such.
  return isUtf8(bytes) ? text : refuse(text, '\uFFFD', 'is not UTF-8')
}

/** Like `textOf`, for a file of which only the ASCII parts matter, such as PEM. Bad bytes become replacement characters. Never throws. */
export function lenientTextOf(bytes: Uint8Array): string {
  return decoderFor(bytes).decode(bytes).replace(/\r\n?/g, '\n')
}

/** Returns the text unless it has a NUL. For example, `>>` of PowerShell 5 appends UTF-16 to a file in UTF-8. */
export function refuseNul(text: string): string {
  return refuse(text, '\0', 'has a NUL byte, as in UTF-16 without a byte-order mark, in UTF-32, or in a mix of two encodings')
}

/** Converts a stream to UTF-8 if its byte-order mark says UTF-16. Any other stream passes unchanged. */
export async function* asUtf8(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let first: Uint8Array = new Uint8Array(0)
  let decoder: Decoder | undefined
  for await (let piece of pieces) {
    if (decoder === undefined) {
      piece = first = Buffer.concat([first, piece])
      if (first.length < 2) continue
      decoder = decoderFor(first)
    }
    yield decoder.encoding === 'utf-8' ? piece : Buffer.from(decoder.decode(piece, { stream: true }))
  }
  yield decoder === undefined ? first : Buffer.from(decoder.decode())
}

/** The library's `legacyHookDecode` does the same for whole files. It would bring decoders of its own, whose loading slows each start. */
function decoderFor(first: Uint8Array): Decoder {
  return new TextDecoder(getBOMEncoding(first) ?? 'utf-8')
}

function refuse(text: string, character: string, fault: string): string {
  const at = text.indexOf(character)
  if (at < 0) return text
  throw new Error(`line ${text.slice(0, at).split('\n').length} ${fault}: save the file as UTF-8`)
}
