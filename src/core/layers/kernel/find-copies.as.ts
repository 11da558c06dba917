/**
 * Finds what of new bytes is in old ones too: the heart of a difference (docs/specs/13-layers.md §6).
 *
 * Two ways, for two sizes. Marks are places that their own bytes choose, so that equal bytes have equal marks wherever they lie: by them the
 * caller finds which parts of a large stream belong together. Copies are found between parts that lie in memory, byte by byte.
 */
import { COPIES, COPIES_BYTES, OLD, POSITIONS, POSITIONS_BYTES } from './memory.as'

/** Random numbers for the bytes of a mark, made once. */
const GEAR: usize = memory.data(256 * 8, 16)
let isReady = false
/** A mark is chosen by the 32 bytes before it: each shifts the others by two bits. */
const SHIFT: u64 = 2

/** The fewest equal bytes for which a copy is looked up; on the way of the copy before, fewer are enough. */
const LOOKED_UP_BYTES: u32 = 8
const WORTH_BYTES: u32 = 12
const WORTH_ON_WAY_BYTES: u32 = 6
const MIN_TABLE_BITS: u32 = 10
const COPY_BYTES: usize = 12

/**
 * Writes the marks of `length` bytes to `COPIES`: the place behind each, and 32 bits of its hash. One byte in 2^`rareness` has one, on
 * average. Gives how many there are, at most as many as have room.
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
 * Writes to `COPIES` what the bytes at `from` are made of, from the `oldLength` bytes at `OLD`: for each copy the new bytes before it, its
 * length, and where it begins in the old bytes; 32 bits each. What is behind the last copy is new. Gives the number of copies.
 */
export function findCopies(from: usize, length: u32, oldLength: u32): u32 {
  const end = from + length
  const oldEnd = OLD + oldLength
  const last = COPIES + COPIES_BYTES - COPY_BYTES
  let to = COPIES
  let isTableReady = false
  let shift: u64 = 64
  // New bytes since the last copy, and what they would be if it went on.
  let start = from
  let way = OLD
  let at = from
  let missed: u32 = 0
  while (at + LOOKED_UP_BYTES <= end && to <= last) {
    let source = way + (at - start)
    let count: u32 = source + 8 <= oldEnd ? sameBytes(at, source, end, oldEnd) : 0
    if (count < WORTH_ON_WAY_BYTES) count = 0
    if (count < 32) {
      if (!isTableReady) {
        shift = 64 - fillTable(oldLength)
        isTableReady = true
      }
      const entry = load<u32>(slotOf(at, shift))
      if (entry != 0) {
        const found = OLD + entry - 1
        const more = sameBytes(at, found, end, oldEnd)
        if (more >= WORTH_BYTES && more > count + 6) {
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

/** Notes where in the old bytes each 8 of them lie; of several equal ones the last. Gives how many bits of a hash choose a place. */
function fillTable(oldLength: u32): u32 {
  let bits = MIN_TABLE_BITS
  while ((<usize>4) << bits < POSITIONS_BYTES && (<u32>1) << bits < oldLength) bits++
  memory.fill(POSITIONS, 0, (<usize>4) << bits)
  const shift = <u64>(64 - bits)
  for (let i: u32 = 0; i + LOOKED_UP_BYTES <= oldLength; i++) store<u32>(slotOf(OLD + i, shift), i + 1)
  return bits
}

/** The place of a table that 8 bytes belong to. */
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
