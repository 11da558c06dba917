/**
 * The parts of deflate (RFC 1951) that taking apart and putting together share: the values of length and distance codes, canonical Huffman
 * codes, and the code lengths at the start of a dynamic block.
 */

/** For each code: the smallest length or distance that it stands for, and the number of extra bits. */
export const LENGTH_BASE: usize = memory.data<u16>([
  3, 4, 5, 6, 7, 8, 9, 10, 11, 13, 15, 17, 19, 23, 27, 31, 35, 43, 51, 59, 67, 83, 99, 115, 131, 163, 195, 227, 258, 0, 0,
])
export const LENGTH_EXTRA: usize = memory.data<u8>([
  0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3, 4, 4, 4, 4, 5, 5, 5, 5, 0, 0, 0,
])
export const DISTANCE_BASE: usize = memory.data<u16>([
  1, 2, 3, 4, 5, 7, 9, 13, 17, 25, 33, 49, 65, 97, 129, 193, 257, 385, 513, 769, 1025, 1537, 2049, 3073, 4097, 6145, 8193, 12289, 16385,
  24577, 0, 0,
])
export const DISTANCE_EXTRA: usize = memory.data<u8>([
  0, 0, 0, 0, 1, 1, 2, 2, 3, 3, 4, 4, 5, 5, 6, 6, 7, 7, 8, 8, 9, 9, 10, 10, 11, 11, 12, 12, 13, 13, 0, 0,
])
export const LENGTH_CODES: u32 = 29
export const DISTANCE_CODES: u32 = 30
/** The end-of-block symbol of the literal/length alphabet. The length symbols follow it. */
export const END_OF_BLOCK: u32 = 256

/** The longest code, bits. */
export const MAX_CODE_BITS: u32 = 15
/** Upper bound for the code lengths at the start of a block, in bytes, plus a word of over-read. */
export const MAX_CODES_BYTES: usize = 600

/** How codes of code lengths are ordered (§3.2.7). */
const ORDER: usize = memory.data<u8>([16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15])
const ORDERED: u32 = 19
/** The longest code of a code length, bits. */
const MAX_SHORT_BITS: u32 = 7

/** The lengths of a block's codes: of literals and lengths, then of distances. */
export const CODE_LENGTHS: usize = memory.data(640, 16)
export let literalCodes: u32 = 0
export let distanceCodes: u32 = 0

const shortLengths: usize = memory.data(32, 16)
const shortCodes: usize = memory.data(32 * 4, 16)
/** Lookup table indexed by the next 7 bits. An entry is the code-length symbol and its width: symbol << 4 | bits. */
const shortTable: usize = memory.data(128 * 2, 16)
const counts: usize = memory.data(16 * 4, 16)
const next: usize = memory.data(16 * 4, 16)

/** Loads the fixed codes of RFC 1951 §3.2.6. */
export function takeFixedLengths(): void {
  for (let i: u32 = 0; i < 288; i++) store<u8>(CODE_LENGTHS + i, i < 144 ? 8 : i < 256 ? 9 : i < 280 ? 7 : 8)
  memory.fill(CODE_LENGTHS + 288, 5, 32)
  literalCodes = 288
  distanceCodes = 32
}

/**
 * Reads the code lengths of a dynamic block (§3.2.7), starting at bit `firstBit` of the byte at `from`. Writes their exact encoding to
 * `to`, one byte per item (docs/specs/13-differences.md §3). Returns the number of bits read, or 0 if the lengths are invalid.
 */
export function readLengths(from: usize, firstBit: u32, to: usize): u32 {
  let at = firstBit
  literalCodes = bitsAt(from, at, 5) + 257
  distanceCodes = bitsAt(from, at + 5, 5) + 1
  const ordered = bitsAt(from, at + 10, 4) + 4
  store<u8>(to, <u8>(literalCodes - 257))
  store<u8>(to, <u8>(distanceCodes - 1), 1)
  store<u8>(to, <u8>(ordered - 4), 2)
  to += 3
  at += 14
  memory.fill(shortLengths, 0, ORDERED)
  for (let i: u32 = 0; i < ordered; i++, at += 3) {
    const length = <u8>bitsAt(from, at, 3)
    store<u8>(shortLengths + load<u8>(ORDER + i), length)
    store<u8>(to++, length)
  }
  if (!makeCodes(shortLengths, ORDERED, shortCodes)) return 0
  memory.fill(shortTable, 0, 256)
  for (let i: u32 = 0; i < ORDERED; i++) {
    const code = load<u32>(shortCodes + i * 4)
    const bits = code >> 16
    if (bits == 0) continue
    for (let j = code & 0xffff; j < 128; j += 1 << bits) store<u16>(shortTable + j * 2, <u16>((i << 4) | bits))
  }
  const all = literalCodes + distanceCodes
  let count: u32 = 0
  while (count < all) {
    const entry = <u32>load<u16>(shortTable + bitsAt(from, at, MAX_SHORT_BITS) * 2)
    if (entry == 0) return 0
    at += entry & 15
    const symbol = entry >> 4
    const extraBits = extraBitsOf(symbol)
    const item = firstItemOf(symbol) + bitsAt(from, at, extraBits)
    at += extraBits
    store<u8>(to++, <u8>item)
    count = addLengths(item, count)
  }
  itemsEnd = to
  return count == all ? at - firstBit : 0
}

/** The address after the last item that `readLengths` wrote or `takeItems` read. */
export let itemsEnd: usize = 0

/** Loads code lengths from the output of `readLengths`, reading no further than `end`. Returns false if they are invalid. */
export function takeItems(from: usize, end: usize): bool {
  if (from + 3 > end) return false
  literalCodes = <u32>load<u8>(from) + 257
  distanceCodes = <u32>load<u8>(from, 1) + 1
  const ordered = <u32>load<u8>(from, 2) + 4
  from += 3
  if (literalCodes > 288 || distanceCodes > 32 || ordered > ORDERED || from + ordered > end) return false
  memory.fill(shortLengths, 0, ORDERED)
  for (let i: u32 = 0; i < ordered; i++) {
    const length = load<u8>(from++)
    if (length > MAX_SHORT_BITS) return false
    store<u8>(shortLengths + load<u8>(ORDER + i), length)
  }
  if (!makeCodes(shortLengths, ORDERED, shortCodes)) return false
  const all = literalCodes + distanceCodes
  let count: u32 = 0
  while (count < all) {
    if (from >= end) return false
    count = addLengths(load<u8>(from++), count)
  }
  itemsEnd = from
  return count == all
}

/** The code of an item, with its extra bits: bits | count << 16. */
export function codeOfItem(item: u32): u32 {
  const symbol: u32 = item < 16 ? item : item < 20 ? 16 : item < 28 ? 17 : 18
  const code = load<u32>(shortCodes + symbol * 4)
  const bits = code >> 16
  return (code & 0xffff) | ((item - firstItemOf(symbol)) << bits) | ((bits + extraBitsOf(symbol)) << 16)
}

/** Items below 16 are code lengths. The higher ones are repeats: of the last length, of a few zeros, and of many zeros. */
function firstItemOf(symbol: u32): u32 {
  return symbol < 17 ? symbol : symbol == 17 ? 20 : 28
}

function extraBitsOf(symbol: u32): u32 {
  return symbol < 16 ? 0 : symbol == 16 ? 2 : symbol == 17 ? 3 : 7
}

/** Appends the lengths of an item after the first `count`. Returns the new count, or `TOO_MANY` for an invalid item. */
function addLengths(item: u32, count: u32): u32 {
  if (item < 16) {
    store<u8>(CODE_LENGTHS + count, <u8>item)
    return count + 1
  }
  if (item < 20 && count == 0) return TOO_MANY
  const length: u8 = item < 20 ? load<u8>(CODE_LENGTHS + count - 1) : 0
  const times = item < 20 ? item - 13 : item - 17
  memory.fill(CODE_LENGTHS + count, length, times)
  return item > MAX_ITEM ? TOO_MANY : count + times
}
const MAX_ITEM: u32 = 155
const TOO_MANY: u32 = 1000

/**
 * Makes canonical codes from their lengths (§3.2.2). Each is stored as code | bits << 16, in stream order, lowest bit first. Returns false
 * if the lengths are over-subscribed.
 */
export function makeCodes(lengths: usize, count: u32, codes: usize): bool {
  memory.fill(counts, 0, 64)
  for (let i: u32 = 0; i < count; i++) {
    const slot = counts + <usize>load<u8>(lengths + i) * 4
    store<u32>(slot, load<u32>(slot) + 1)
  }
  store<u32>(counts, 0)
  let code: u32 = 0
  for (let bits: u32 = 1; bits <= MAX_CODE_BITS; bits++) {
    code = (code + load<u32>(counts + (bits - 1) * 4)) << 1
    store<u32>(next + bits * 4, code)
    if (code + load<u32>(counts + bits * 4) > 1 << bits) return false
  }
  for (let i: u32 = 0; i < count; i++) {
    const bits = <u32>load<u8>(lengths + i)
    if (bits == 0) {
      store<u32>(codes + i * 4, 0)
      continue
    }
    const slot = next + bits * 4
    const own = load<u32>(slot)
    store<u32>(slot, own + 1)
    store<u32>(codes + i * 4, reversed(own, bits) | (bits << 16))
  }
  return true
}

/** Up to 16 bits from bit `at` on, counted from the lowest of the byte at `from`. */
export function bitsAt(from: usize, at: u32, count: u32): u32 {
  return (load<u32>(from + (at >> 3)) >> (at & 7)) & ((1 << count) - 1)
}

function reversed(code: u32, bits: u32): u32 {
  let all = ((code & 0x5555) << 1) | ((code >> 1) & 0x5555)
  all = ((all & 0x3333) << 2) | ((all >> 2) & 0x3333)
  all = ((all & 0x0f0f) << 4) | ((all >> 4) & 0x0f0f)
  all = ((all & 0x00ff) << 8) | ((all >> 8) & 0x00ff)
  return all >> (16 - bits)
}
