/**
 * Writes the values that certificates are made of, in the distinguished encoding rules (ITU-T X.690 §10 and §11). Reading is left to
 * Node's `X509Certificate`.
 *
 *   value = tag, length (one byte below 128, else 0x80 + how many bytes follow, and these), content
 */

/** Encodes one value from its tag and its content. */
export function encode(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  if (content.length < 0x80) return Buffer.concat([Buffer.of(tag, content.length), content])
  const length = Buffer.from(evenHex(content.length.toString(16)), 'hex')
  return Buffer.concat([Buffer.of(tag, 0x80 | length.length), length, content])
}

export const sequence = (...parts: readonly Uint8Array[]): Buffer => encode(0x30, ...parts)
export const set = (part: Uint8Array): Buffer => encode(0x31, part)
export const octets = (content: Uint8Array): Buffer => encode(0x04, content)
export const text = (content: string): Buffer => encode(0x0c, Buffer.from(content))
/** Explicitly tagged `[number]`, as optional fields are. */
export const field = (number: number, content: Uint8Array): Buffer => encode(0xa0 | number, content)
export const TRUE: Buffer = encode(0x01, Buffer.of(0xff))

/** A bit string. The last `unused` bits are padding. */
export const bits = (content: Uint8Array, unused = 0): Buffer => encode(0x03, Buffer.of(unused), content)

/** A non-negative integer from its big-endian bytes. The first byte must not be 0. */
export function integer(bytes: Uint8Array): Buffer {
  return bytes[0]! < 0x80 ? encode(0x02, bytes) : encode(0x02, Buffer.of(0), bytes)
}

/** An object identifier, as `2.5.4.3`. */
export function identifier(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number)
  const bytes = [first * 40 + second, ...rest].flatMap((number) => {
    const septets = [number & 0x7f]
    for (let left = number >>> 7; left > 0; left >>>= 7) septets.unshift(0x80 | (left & 0x7f))
    return septets
  })
  return encode(0x06, Buffer.from(bytes))
}

/** A time, to the second. Years from 2050 on use another form (RFC 5280 §4.1.2.5). */
export function time(ms: number): Buffer {
  const digits = new Date(ms).toISOString().replace(/\.\d+|[-:T]/g, '')
  return digits < '2050' ? encode(0x17, Buffer.from(digits.slice(2))) : encode(0x18, Buffer.from(digits))
}

function evenHex(digits: string): string {
  return digits.length % 2 === 0 ? digits : `0${digits}`
}
