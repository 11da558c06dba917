/**
 * Takes deflate streams apart into the streams of a section (docs/specs/13-differences.md §2, §3). These record the literals and matches
 * that the compressor chose, and the codes and lengths of its blocks. Nothing is assumed about the compressor, so nothing is guessed.
 *
 * Tokens of tar headers go to other streams than tokens of file contents. The sizes in the earlier headers tell where the next header is,
 * so the data must also be decompressed. Only the last 32 KiB are kept, which is as far as matches reach.
 *
 * The work resumes where it stopped, however the input is cut. Limits are checked once per batch of tokens.
 */
import {
  bitsAt,
  CODE_LENGTHS,
  distanceCodes,
  DISTANCE_BASE,
  DISTANCE_CODES,
  DISTANCE_EXTRA,
  END_OF_BLOCK,
  itemsEnd,
  LENGTH_BASE,
  LENGTH_CODES,
  LENGTH_EXTRA,
  literalCodes,
  makeCodes,
  MAX_CODES_BYTES,
  readLengths,
  takeFixedLengths,
} from './deflate.as'
import { DEFLATE_IS_OVER, IS_DAMAGED, NEEDS_INPUT, SECTION_IS_FULL } from './layout'
import {
  BLOCKS,
  BROKEN_OFF,
  INPUT,
  MAX_SECTION_BYTES,
  NO_END,
  PLAIN,
  PLAIN_BYTES,
  SECTION_BYTES,
  SIZES,
  SLICES,
  STREAM_AREA_BYTES,
  STREAM_AREAS,
  STREAMS,
} from './memory.as'

/**
 * Lookup tables for tokens, indexed by the next bits. An entry holds:
 * - bits 0 to 5: the width of the token, including its extra bits;
 * - bits 8 to 11: the width of its code;
 * - bits 16 and up: the literal, or the base length or distance.
 *
 * Longer codes are in subtables after the main table. An entry with `IS_LINK` has the index of a subtable in bits 8 to 23.
 */
const LITERAL_BITS: u32 = 11
const LITERAL_REST_BITS: u32 = 4
const LITERAL_TABLE: usize = memory.data((2048 + 288 * 16) * 4, 64)
const DISTANCE_BITS: u32 = 9
const DISTANCE_REST_BITS: u32 = 6
const DISTANCE_TABLE: usize = memory.data((512 + 32 * 64) * 4, 64)
const IS_LITERAL: u32 = 1 << 31
/** Neither a literal nor a length: a link, the end of the block, or an unused code. */
const IS_SPECIAL: u32 = 1 << 30
const IS_END: u32 = 1 << 29
const IS_LINK: u32 = 1 << 28
const codes: usize = memory.data(288 * 4, 16)

/** The most bytes that a token takes in the blob, in the streams, and decompressed. */
const TOKEN_BYTES: u32 = 6
const TOKEN_STREAM_BYTES: u32 = 16
const TOKEN_PLAIN_BYTES: usize = 258
/** Tokens between two checks of the limits. */
const BATCH: u32 = 1024
/** Bytes that may be read past the last significant bit. */
const WORD_BYTES: usize = 16
const WINDOW_BYTES: usize = 32768

const TAR_BLOCK: i64 = 512

/** The byte of input that holds the next bit, that bit's place in it, and the input's end. */
let at: usize = INPUT
let bit: u32 = 0
let end: usize = INPUT
let isInputOver = false

let isInBlock = false
let isLastBlock = false
/** Tokens of the block in this section. */
let tokens: u32 = 0

/** The address of the next decompressed byte, the kind of the tar part that it belongs to, and that part's remaining bytes. */
let plain: usize = PLAIN
let isContent: u32 = 0
let left: i64 = TAR_BLOCK
/** Blocks that a header announced and that count as headers too: long names and pax attributes. */
let moreHeaders: i64 = 0
/** For each set of streams, the position in its literals at the last match. The next run of literals counts from there. */
const marks: usize = memory.data(8, 8)

/** The state before the present block, or at the section's start if the block began earlier: the streams' slices and `marks`. */
const saved: usize = memory.data(64, 8)
const SLICES_BYTES: usize = STREAMS * 8
let savedAt: usize = INPUT
let savedBit: u32 = 0
let isSavedInBlock = false

/** Extends the input up to `newEnd`. `isLast` means that no more will come. */
export function addInput(newEnd: usize, isLast: bool): void {
  end = newEnd
  isInputOver = isLast
}

/** The address of the byte that holds the next bit. */
export function inputAt(): usize {
  return at
}

/** The address of the next wholly unread byte. */
export function nextByteAt(): usize {
  return at + (bit > 0 ? 1 : 0)
}

/** Skips bytes that are not deflate, and continues at the first bit of the byte at `to`. */
export function skipInput(to: usize): void {
  at = to
  bit = 0
}

/** The bits that fill the last byte of a deflate stream. */
export function takePadding(): u32 {
  if (bit == 0) return 0
  const padding = <u32>load<u8>(at) >> bit
  at++
  bit = 0
  return padding
}

/** Begins a section. Moves the unread input to the front and returns its new end. */
export function beginSection(): usize {
  memory.copy(INPUT, at, end - at)
  end -= at - INPUT
  at = INPUT
  for (let stream: u32 = 0; stream < STREAMS; stream++) {
    const area = STREAM_AREAS + stream * STREAM_AREA_BYTES
    store<u32>(SLICES + stream * 8, area)
    store<u32>(SLICES + stream * 8, area, 4)
  }
  store<u32>(marks, STREAM_AREAS)
  store<u32>(marks, STREAM_AREAS + STREAM_AREA_BYTES, 4)
  save()
  return end
}

/** Begins a deflate stream that has nothing to do with the ones before it. It may hold a tar of its own. */
export function beginAnew(): void {
  plain = PLAIN
  isContent = 0
  left = TAR_BLOCK
  moreHeaders = 0
}

/**
 * Ends a damaged deflate stream before the block that is being taken apart, and returns to that place of the input. Returns true if the
 * block began in an earlier section: the stream then ends at this section's start.
 */
export function breakOff(): bool {
  memory.copy(SLICES, saved, SLICES_BYTES)
  memory.copy(marks, saved + SLICES_BYTES, 8)
  at = savedAt
  bit = savedBit
  isInBlock = isLastBlock = false
  put(BLOCKS, BROKEN_OFF << 1)
  return isSavedInBlock
}

function save(): void {
  memory.copy(saved, SLICES, SLICES_BYTES)
  memory.copy(saved + SLICES_BYTES, marks, 8)
  savedAt = at
  savedBit = bit
  isSavedInBlock = isInBlock
}

/** Ends a section. A block may go on in the next one. */
export function endSection(): void {
  if (isInBlock) endPiece(0)
}

/** Takes the available input apart and returns the reason for stopping. */
export function takeApart(): i32 {
  while (true) {
    if (!isInBlock) {
      if (isLastBlock) {
        isLastBlock = false
        return DEFLATE_IS_OVER
      }
      if (produced() >= SECTION_BYTES || at - INPUT >= SECTION_BYTES) return SECTION_IS_FULL
      save()
      const stop = takeBlockHeader()
      if (stop != 0) return stop
    } else {
      const stop = takeTokens()
      if (stop != 0) return stop
    }
  }
}

/** Writes a block's record, except for the number of its tokens. A stored block is handled whole. */
function takeBlockHeader(): i32 {
  if (!isInputOver && end - at < MAX_CODES_BYTES) return NEEDS_INPUT
  const head = bitsAt(at, bit, 3)
  const kind = head >> 1
  if (kind == 0) return takeStored(head)
  if (kind == 3) return IS_DAMAGED
  put(BLOCKS, head)
  if (kind == 1) takeFixedLengths()
  else {
    const bits = readLengths(at, bit + 3, <usize>load<u32>(SLICES + BLOCKS * 8, 4))
    if (bits == 0) return IS_DAMAGED
    store<u32>(SLICES + BLOCKS * 8, <u32>itemsEnd, 4)
    skipBits(bits)
  }
  skipBits(3)
  if (isInputOver && at > end) return IS_DAMAGED
  if (!makeTables()) return IS_DAMAGED
  isLastBlock = (head & 1) != 0
  isInBlock = true
  tokens = 0
  return 0
}

function takeStored(head: u32): i32 {
  const paddingBits = (5 - bit) & 7
  const padding = bitsAt(at, bit + 3, paddingBits)
  const from = at + ((bit + 3 + paddingBits) >> 3)
  if (end < from + 4) return isInputOver ? IS_DAMAGED : NEEDS_INPUT
  const length = <u32>load<u16>(from)
  if ((length ^ <u32>load<u16>(from, 2)) != 0xffff) return IS_DAMAGED
  if (end < from + 4 + length) return isInputOver ? IS_DAMAGED : NEEDS_INPUT
  put(BLOCKS, head | (padding != 0 ? 8 : 0))
  if (padding != 0) put(BLOCKS, padding)
  putVarint(BLOCKS, length)
  if (plain + length > PLAIN + PLAIN_BYTES - WORD_BYTES) slide()
  memory.copy(plain, from + 4, length)
  let rest: i64 = length
  while (rest > 0) {
    const part = min(rest, left)
    const slot = SLICES + isContent * 8
    const to = <usize>load<u32>(slot, 4)
    memory.copy(to, plain, <usize>part)
    store<u32>(slot, to + <u32>part, 4)
    plain += <usize>part
    left -= part
    rest -= part
    if (left <= 0) turn()
  }
  at = from + 4 + length
  bit = 0
  isLastBlock = (head & 1) != 0
  return 0
}

/** Takes tokens until the block ends, which completes its record, or until something else stops the work. */
function takeTokens(): i32 {
  while (true) {
    // Check only at multiples of `BATCH`, so that the section ends at the same token however the input is cut.
    const sinceLook = tokens % BATCH
    if (sinceLook == 0 && MAX_SECTION_BYTES - produced() < BATCH * TOKEN_STREAM_BYTES) return SECTION_IS_FULL
    const ready = <u32>(end - at)
    let batch = ready > WORD_BYTES ? min<u32>(BATCH - sinceLook, (ready - <u32>WORD_BYTES) / TOKEN_BYTES) : 0
    // Near the end of the input, check each token on its own.
    if (batch == 0) {
      if (!isInputOver) return NEEDS_INPUT
      batch = 1
    }
    if (plain + BATCH * TOKEN_PLAIN_BYTES > PLAIN + PLAIN_BYTES - WORD_BYTES) slide()
    const stop = takeBatch(batch)
    if (isInputOver && at + (bit > 0 ? 1 : 0) > end) return IS_DAMAGED
    if (stop == 0) continue
    if (stop == IS_DAMAGED) return IS_DAMAGED
    endPiece(1)
    isInBlock = false
    return 0
  }
}

/** Takes up to `count` tokens. Returns 0, `DEFLATE_IS_OVER` for the end of the block, or `IS_DAMAGED`. */
function takeBatch(count: u32): i32 {
  let from = at + 7
  let bits = load<u64>(at) >> bit
  let ready: u32 = 56 - bit
  let to = plain
  let turnAt = turnPlace()
  let literals = SLICES + isContent * 8
  let literal = <usize>load<u32>(literals, 4)
  let match = <usize>load<u32>(literals, 20)
  let mark = <usize>load<u32>(marks + isContent * 4)
  let result = 0
  let rest = count
  for (; rest > 0; rest--) {
    bits |= load<u64>(from) << ready
    from += (63 - ready) >> 3
    ready |= 56
    let entry = load<u32>(LITERAL_TABLE + ((<usize>bits & 2047) << 2))
    if ((entry & (IS_SPECIAL | IS_LINK)) == (IS_SPECIAL | IS_LINK)) {
      bits >>= LITERAL_BITS
      ready -= LITERAL_BITS
      entry = load<u32>(LITERAL_TABLE + ((((entry >> 8) & 0xffff) + (<usize>bits & 15)) << 2))
    }
    const before = bits
    bits >>= entry & 63
    ready -= entry & 63
    if ((entry & IS_LITERAL) != 0) {
      const value = <u8>(entry >> 16)
      store<u8>(to++, value)
      store<u8>(literal++, value)
    } else {
      if ((entry & IS_SPECIAL) != 0) {
        result = (entry & IS_END) != 0 ? DEFLATE_IS_OVER : IS_DAMAGED
        break
      }
      const code = (entry >> 8) & 15
      const lengthExtra = (<u32>before & ((1 << (entry & 63)) - 1)) >> code
      const length = ((entry >> 16) & 0x1ff) + lengthExtra
      entry = load<u32>(DISTANCE_TABLE + ((<usize>bits & 511) << 2))
      if ((entry & (IS_SPECIAL << 1)) != 0) {
        bits >>= DISTANCE_BITS
        ready -= DISTANCE_BITS
        entry = load<u32>(DISTANCE_TABLE + ((((entry >> 8) & 0xffff) + (<usize>bits & 63)) << 2))
      }
      const distance = (entry >> 16) + ((<u32>bits & ((1 << (entry & 63)) - 1)) >> ((entry >> 8) & 15))
      bits >>= entry & 63
      ready -= entry & 63
      const source = to - distance
      if (distance == 0 || source < PLAIN) {
        result = IS_DAMAGED
        break
      }
      // Length 258 alone has two encodings. A bit that no distance needs marks the longer one.
      const other: u32 = length == 258 && lengthExtra != 0 ? 0x8000 : 0
      const run = <u32>(literal - mark)
      mark = literal
      if (run < 128) {
        store<u32>(match, run | ((length - 3) << 8) | (((distance - 1) | other) << 16))
        match += 4
      } else {
        match = varintTo(match, run)
        store<u32>(match, (length - 3) | (((distance - 1) | other) << 8))
        match += 3
      }
      copyMatch(to, source, distance, length)
      to += length
    }
    if (to >= turnAt) {
      store<u32>(literals, <u32>literal, 4)
      store<u32>(literals, <u32>match, 20)
      store<u32>(marks + isContent * 4, <u32>mark)
      left -= <i64>(to - plain)
      plain = to
      turn()
      turnAt = turnPlace()
      literals = SLICES + isContent * 8
      literal = <usize>load<u32>(literals, 4)
      match = <usize>load<u32>(literals, 20)
      mark = <usize>load<u32>(marks + isContent * 4)
    }
  }
  store<u32>(literals, <u32>literal, 4)
  store<u32>(literals, <u32>match, 20)
  store<u32>(marks + isContent * 4, <u32>mark)
  left -= <i64>(to - plain)
  plain = to
  tokens += count - rest
  const used = <u32>(from - at) * 8 - ready
  at += used >> 3
  bit = used & 7
  return result
}

/** May copy up to 15 bytes past the end of the match. Later output overwrites them. */
function copyMatch(to: usize, source: usize, distance: u32, length: u32): void {
  const stop = to + length
  if (distance >= 16) {
    do {
      v128.store(to, v128.load(source))
      to += 16
      source += 16
    } while (to < stop)
  } else if (distance >= 8) {
    do {
      store<u64>(to, load<u64>(source))
      to += 8
      source += 8
    } while (to < stop)
  } else {
    do {
      store<u8>(to++, load<u8>(source++))
    } while (to < stop)
  }
}

/** The address at which the part of the tar ends, or one that no batch reaches. */
function turnPlace(): usize {
  return plain + <usize>min<i64>(left, 0x1000000)
}

/** Moves to the next part of the tar. Contents follow a header that announces them; otherwise a header follows. */
function turn(): void {
  while (left <= 0) {
    let blocks: i64 = 1
    if (isContent == 0) {
      blocks = contentBlocks(plain + <usize>left - <usize>TAR_BLOCK)
      putVarint(SIZES, blocks)
      if (blocks == 0) blocks = 1
      else isContent = 1
    } else isContent = 0
    left += blocks * TAR_BLOCK
  }
}

/** How many blocks of contents follow the header of a tar (POSIX.1-2017, pax: ustar; GNU tar's binary sizes). */
function contentBlocks(header: usize): i64 {
  if (moreHeaders > 0) {
    moreHeaders--
    return 0
  }
  let sum: u32 = 256
  for (let i: usize = 0; i < 512; i++) sum += i >= 148 && i < 156 ? 0 : load<u8>(header + i)
  // A block of zeros ends a tar, or fills it up.
  if (sum == 256) return 0
  if (<u64>sum != octal(header + 148, 8)) return NO_END
  const kind = load<u8>(header + 156)
  // Links, devices, directories and pipes (1 to 6) have no contents, even if their header gives a size.
  if (kind >= 0x31 && kind <= 0x36) return 0
  const isBinary = (load<u8>(header + 124) & 0x80) != 0
  const size = isBinary ? bswap<u64>(load<u64>(header + 128)) : octal(header + 124, 12)
  const blocks = min<i64>(<i64>((size + 511) >> 9), NO_END)
  // g, x (pax), L, K (GNU's long names)
  if (kind != 0x67 && kind != 0x78 && kind != 0x4c && kind != 0x4b) return blocks
  moreHeaders = blocks
  return 0
}

function octal(from: usize, length: usize): u64 {
  let value: u64 = 0
  let i: usize = 0
  while (i < length && load<u8>(from + i) == 0x20) i++
  for (; i < length; i++) {
    const digit = <u64>load<u8>(from + i) - 0x30
    if (digit > 7) break
    value = (value << 3) | digit
  }
  return value
}

/** Slides the window: keeps only the bytes that matches can reach. */
function slide(): void {
  if (plain < PLAIN + WINDOW_BYTES) return
  memory.copy(PLAIN, plain - WINDOW_BYTES, WINDOW_BYTES)
  plain = PLAIN + WINDOW_BYTES
}

function makeTables(): bool {
  const rest: u32 = 1 << LITERAL_REST_BITS
  for (let i: u32 = 0; i < 2048; i++) store<u32>(LITERAL_TABLE + i * 4, IS_SPECIAL)
  if (!makeCodes(CODE_LENGTHS, literalCodes, codes)) return false
  let free: u32 = 2048
  for (let i: u32 = 0; i < literalCodes; i++) {
    const code = load<u32>(codes + i * 4)
    const bits = code >> 16
    if (bits == 0) continue
    let entry: u32
    if (i < END_OF_BLOCK) entry = IS_LITERAL | (i << 16)
    else if (i == END_OF_BLOCK) entry = IS_SPECIAL | IS_END
    else if (i - 257 < LENGTH_CODES) {
      entry = ((<u32>load<u16>(LENGTH_BASE + (i - 257) * 2)) << 16) | <u32>load<u8>(LENGTH_EXTRA + i - 257)
    } else continue
    free = enter(LITERAL_TABLE, LITERAL_BITS, rest, free, code & 0xffff, bits, entry, IS_SPECIAL | IS_LINK)
  }
  memory.fill(DISTANCE_TABLE, 0, 2048)
  if (!makeCodes(CODE_LENGTHS + literalCodes, distanceCodes, codes)) return false
  free = 512
  for (let i: u32 = 0; i < min(distanceCodes, DISTANCE_CODES); i++) {
    const code = load<u32>(codes + i * 4)
    const bits = code >> 16
    if (bits == 0) continue
    const entry = ((<u32>load<u16>(DISTANCE_BASE + i * 2)) << 16) | <u32>load<u8>(DISTANCE_EXTRA + i)
    free = enter(DISTANCE_TABLE, DISTANCE_BITS, 1 << DISTANCE_REST_BITS, free, code & 0xffff, bits, entry, IS_SPECIAL << 1)
  }
  return true
}

/** Enters a code in every slot whose index begins with its bits. Returns the first free slot after the tables. */
function enter(table: usize, mainBits: u32, rest: u32, free: u32, code: u32, bits: u32, entry: u32, link: u32): u32 {
  if (bits <= mainBits) {
    const whole = entry + (bits | (bits << 8))
    for (let i = code; i < 1 << mainBits; i += 1 << bits) store<u32>(table + i * 4, whole)
    return free
  }
  const slot = table + (code & ((1 << mainBits) - 1)) * 4
  const found = load<u32>(slot)
  let first = (found >> 8) & 0xffff
  if ((found & link) != link) {
    first = free
    free += rest
    store<u32>(slot, link | (first << 8))
    const nothing: u32 = link == IS_SPECIAL << 1 ? 0 : IS_SPECIAL
    for (let i: u32 = 0; i < rest; i++) store<u32>(table + (first + i) * 4, nothing)
  }
  const more = bits - mainBits
  for (let i = code >> mainBits; i < rest; i += 1 << more) store<u32>(table + (first + i) * 4, entry + (more | (more << 8)))
  return free
}

/** Notes how many tokens of the block are in this section, and whether it ends with them. */
function endPiece(isOver: u32): void {
  putVarint(BLOCKS, ((<i64>tokens) << 1) | isOver)
  tokens = 0
}

/** Bytes in all streams of the section. */
function produced(): u32 {
  let sum: u32 = 0
  for (let stream: u32 = 0; stream < STREAMS; stream++) sum += load<u32>(SLICES + stream * 8, 4) - load<u32>(SLICES + stream * 8)
  return sum
}

function skipBits(count: u32): void {
  bit += count
  at += bit >> 3
  bit &= 7
}

function put(stream: u32, value: u32): void {
  const slot = SLICES + stream * 8
  const to = load<u32>(slot, 4)
  store<u8>(to, <u8>value)
  store<u32>(slot, to + 1, 4)
}

function putVarint(stream: u32, value: i64): void {
  const slot = SLICES + stream * 8
  store<u32>(slot, <u32>varintTo(<usize>load<u32>(slot, 4), value), 4)
}

function varintTo(to: usize, value: u64): usize {
  while (value > 127) {
    store<u8>(to++, <u8>(value | 128))
    value >>= 7
  }
  store<u8>(to++, <u8>value)
  return to
}
