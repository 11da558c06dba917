/**
 * Finds the parts of new bytes that also occur in old bytes. This is the core of a difference (docs/specs/13-differences.md §6).
 *
 * It works at two scales. Marks are content-defined positions, so equal bytes have equal marks wherever they lie. The caller uses them to
 * find which ranges of two large streams match. Copies are then found byte by byte, between ranges that are in memory.
 */
import { COPIES, COPIES_BYTES, OLD, POSITIONS, POSITIONS_BYTES } from './memory.as'

/** The gear table: a random number for each byte value, made once. */
const GEAR: usize = memory.data(256 * 8, 16)
let isReady = false
/** Each byte shifts the hash by two bits, so a mark depends on the 32 bytes before it. */
const SHIFT: u64 = 2

/** A table lookup hashes 8 bytes, and its copy must have 12. A copy that continues the way of the previous one needs only 6. */
const LOOKED_UP_BYTES: u32 = 8
const WORTH_BYTES: u32 = 12
const WORTH_ON_WAY_BYTES: u32 = 6
/**
 * In loose matching a way goes on across bytes that differ. Of its next `AHEAD_BYTES`, this many must be equal for short copies to count,
 * and this many for no other way to be sought. Another way has to bring `SWITCH_BYTES` more.
 */
const AHEAD_BYTES: u32 = 32
const LIKE_BYTES: u32 = 12
const SURE_BYTES: u32 = 22
const SWITCH_BYTES: u32 = 4
const MIN_TABLE_BITS: u32 = 10
const COPY_BYTES: usize = 12

/**
 * Writes the marks of `length` bytes to `COPIES`: for each, the offset after it and 32 bits of its hash. On average one byte in
 * 2^`rareness` has a mark. Returns the number of marks. It stops when the area is full.
 */
export function findMarks(from: usize, length: u32, rareness: u32): u32 {
  if (!isReady) prepare()
  const mask: u64 = ~(<u64>-1 >> <u64>rareness)
  const last = COPIES + COPIES_BYTES - 8
  let to = COPIES
  let hash: u64 = 0
  for (let i: u32 = 0; i < length; i++) {
    hash = (hash << SHIFT) + load<u64>(GEAR + ((<usize>load<u8>(from + i)) << 3))
    if ((hash & mask) != 0 || i < 32) continue
    if (to > last) break
    store<u32>(to, i + 1)
    store<u32>(to, <u32>((hash * 0x9e3779b97f4a7c15) >> 32), 4)
    to += 8
  }
  return <u32>(to - COPIES) >> 3
}

/**
 * Finds copies for the bytes at `from` in the `oldLength` bytes at `OLD`. For each copy it writes three 32-bit numbers to `COPIES`: the
 * count of new bytes before it, its length, and its offset in the old bytes. The bytes after the last copy are new. Returns the number of
 * copies. `isLoose` suits programs, in which a few bytes of many instructions change.
 */
export function findCopies(from: usize, length: u32, oldLength: u32, isLoose: bool): u32 {
  const end = from + length
  const oldEnd = OLD + oldLength
  const last = COPIES + COPIES_BYTES - COPY_BYTES
  let to = COPIES
  let isTableReady = false
  let shift: u64 = 64
  // The end of the last copy, in the new bytes and in the old ones.
  let start = from
  let way = OLD
  let at = from
  let missed: u32 = 0
  while (at + LOOKED_UP_BYTES <= end && to <= last) {
    let source = way + (at - start)
    let count: u32 = source + 8 <= oldEnd ? sameBytes(at, source, end, oldEnd) : 0
    const alike = isLoose && count < AHEAD_BYTES ? equalBytes(at, source, AHEAD_BYTES, end, oldEnd) : 0
    if (count < WORTH_ON_WAY_BYTES && alike < LIKE_BYTES) count = 0
    if (count < AHEAD_BYTES && alike < SURE_BYTES) {
      if (!isTableReady) {
        shift = 64 - fillTable(oldLength)
        isTableReady = true
      }
      const entry = load<u32>(slotOf(at, shift))
      if (entry != 0) {
        const found = OLD + entry - 1
        const more = sameBytes(at, found, end, oldEnd)
        const isBetter = isLoose
          ? more >= LOOKED_UP_BYTES && more > equalBytes(at, source, more, end, oldEnd) + SWITCH_BYTES
          : more >= WORTH_BYTES && more > count + 6
        if (isBetter) {
          source = found
          count = more
        }
      }
    }
    if (count == 0) {
      at += 1 + (missed++ >> 9)
      continue
    }
    missed = 0
    let first = at
    while (first > start && source > OLD && load<u8>(first - 1) == load<u8>(source - 1)) {
      first--
      source--
      count++
    }
    store<u32>(to, <u32>(first - start))
    store<u32>(to, count, 4)
    store<u32>(to, <u32>(source - OLD), 8)
    to += COPY_BYTES
    at = first + count
    start = at
    way = source + count
  }
  return <u32>(to - COPIES) / <u32>COPY_BYTES
}

/** How many bytes are the same from `a` and from `b` on. */
function sameBytes(a: usize, b: usize, aEnd: usize, bEnd: usize): u32 {
  const from = a
  const stop = a + min(aEnd - a, bEnd - b)
  while (a + 16 <= stop && !v128.any_true(v128.xor(v128.load(a), v128.load(b)))) {
    a += 16
    b += 16
  }
  while (a < stop && load<u8>(a) == load<u8>(b)) {
    a++
    b++
  }
  return <u32>(a - from)
}

/** How many of the next `length` bytes from `a` and from `b` on are the same. */
function equalBytes(a: usize, b: usize, length: u32, aEnd: usize, bEnd: usize): u32 {
  const stop = b < bEnd ? a + min<usize>(length, min(aEnd - a, bEnd - b)) : a
  let count: u32 = 0
  for (; a + 16 <= stop; a += 16, b += 16) count += popcnt(i8x16.bitmask(i8x16.eq(v128.load(a), v128.load(b))))
  for (; a < stop; a++, b++) count += <u32>(load<u8>(a) == load<u8>(b))
  return count
}

/** Indexes every 8-byte sequence of the old bytes by its hash. Among equal ones the last wins. Returns the table's size in hash bits. */
function fillTable(oldLength: u32): u32 {
  let bits = MIN_TABLE_BITS
  while ((<usize>4) << bits < POSITIONS_BYTES && (<u32>1) << bits < oldLength) bits++
  memory.fill(POSITIONS, 0, (<usize>4) << bits)
  const shift = <u64>(64 - bits)
  for (let i: u32 = 0; i + LOOKED_UP_BYTES <= oldLength; i++) store<u32>(slotOf(OLD + i, shift), i + 1)
  return bits
}

/** The table slot for the 8 bytes at `at`. */
function slotOf(at: usize, shift: u64): usize {
  return POSITIONS + ((<usize>((load<u64>(at) * 0x9e3779b97f4a7c15) >> shift)) << 2)
}

function prepare(): void {
  let state: u64 = 0x506f6c79
  for (let i: usize = 0; i < 256; i++) {
    // SplitMix64 (Steele, Lea, Flood, 2014)
    state += 0x9e3779b97f4a7c15
    let word = (state ^ (state >> 30)) * 0xbf58476d1ce4e5b9
    word = (word ^ (word >> 27)) * 0x94d049bb133111eb
    store<u64>(GEAR + i * 8, word ^ (word >> 31))
  }
  isReady = true
}
