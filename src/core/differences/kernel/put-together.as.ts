/**
 * Puts the streams of a section together into the blob's original bytes (docs/specs/13-differences.md §4). It makes no choices and does not
 * compress, because the streams specify every token and every code.
 *
 * The streams may come from another node and may be wrong in any way. Each step consumes input or gives up, so the size of the streams
 * bounds the work. The output area bounds the writes. A section is valid if it uses up all of its streams.
 */
import {
  codeOfItem,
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
  takeFixedLengths,
  takeItems,
} from './deflate.as'
import { BLOCKS, BROKEN_OFF, NO_END, OUTPUT, OUTPUT_BYTES, SIZES, SLICES, STREAMS, WRAP } from './memory.as'

/** Codes of literals, lengths and distances: code | bits << 16. */
const LITERALS: usize = memory.data(320 * 4, 64)
const DISTANCES: usize = memory.data(32 * 4, 64)
/** The code and extra bits of each length − 3, with their bit count << 32. The last entry is length 258 in its longer encoding. */
const LENGTHS: usize = memory.data(257 * 8, 64)
/** The symbol for each length − 3, for each distance − 1 below 256, and for larger distances by their higher bits. */
const lengthCodes: usize = memory.data(256, 16)
const nearCodes: usize = memory.data(256, 16)
const farCodes: usize = memory.data(256, 16)
let isReady = false

const TAR_BLOCK: i64 = 512
const NO_MATCH: u32 = 0xffffffff

/** The states: which item comes next in the streams. */
const AT_WRAP = 0
const AT_PADDING = 1
const AT_BLOCK = 2
const IN_BLOCK = 3
const AT_END = 4
let place = AT_WRAP

/** Bits that do not fill a byte yet. */
let bits: u64 = 0
let bitCount: u32 = 0
let isLastBlock = false
/** Whether the current part of the tar is a header or contents, and its remaining bytes. Taking apart keeps the same two. */
let isContent: u32 = 0
let left: i64 = TAR_BLOCK

let to: usize = OUTPUT
let isBad = false

/** Puts a section together at `OUTPUT`. Returns the number of whole bytes, or −1 if the streams are inconsistent. */
export function putTogether(): i32 {
  if (!isReady) prepare()
  to = OUTPUT
  isBad = false
  startRuns()
  while (!isBad) {
    if (place == AT_WRAP || place == AT_PADDING) {
      if (isUsedUp(WRAP)) break
      putWrap()
    } else if (place == AT_BLOCK || place == IN_BLOCK) {
      if (isUsedUp(BLOCKS)) break
      if (place == AT_BLOCK) putBlockHeader()
      if (place == IN_BLOCK && !isBad) putPiece()
    } else break
  }
  for (let stream: u32 = 0; stream < STREAMS; stream++) if (!isUsedUp(stream)) isBad = true
  return isBad ? -1 : <i32>(to - OUTPUT)
}

/** Whether the next section begins within a block, so that it needs the codes of the section before. */
export function isWithinBlock(): bool {
  return place == IN_BLOCK
}

/** Lets the next section begin between two blocks, although the last one has ended within a block. */
export function leaveBlock(): void {
  place = AT_BLOCK
}

/**
 * The state in which the next section starts, as bits. Apart from `bytesLeft` and the codes of an unfinished block, a section needs nothing
 * else from earlier ones (docs/specs/13-differences.md §2).
 */
export function placeBits(): u32 {
  return (<u32>bits & 127) | (bitCount << 7) | ((<u32>place) << 10) | ((<u32>isLastBlock) << 13) | (isContent << 14)
}

/** The remaining bytes of the current part of the tar. */
export function bytesLeft(): f64 {
  return <f64>left
}

/** Restores a state that `placeBits` and `bytesLeft` returned. Returns false if it is invalid. */
export function goOnAt(newPlace: u32, newLeft: f64): bool {
  bitCount = (newPlace >> 7) & 7
  bits = newPlace & 127
  place = (newPlace >> 10) & 7
  isLastBlock = (newPlace & (1 << 13)) != 0
  isContent = (newPlace >> 14) & 1
  left = <i64>newLeft
  return newPlace >> 15 == 0 && place <= AT_END && <u32>bits >> bitCount == 0
}

function isUsedUp(stream: u32): bool {
  return load<u32>(SLICES + stream * 8) >= load<u32>(SLICES + stream * 8, 4)
}

/** Writes the bytes around deflate streams. If a stream has just ended, its padding bits come first. */
function putWrap(): void {
  if (place == AT_PADDING) {
    const padding = take(WRAP)
    if (bitCount > 0) {
      store<u8>(to++, <u8>(<u32>bits | (padding << bitCount)))
      bits = 0
      bitCount = 0
    }
  }
  const record = takeVarint(WRAP)
  const count = <usize>(record >> 2)
  const slot = SLICES + WRAP * 8
  const from = <usize>load<u32>(slot)
  if (count > <usize>load<u32>(slot, 4) - from || !hasRoom(count)) return giveUp()
  memory.copy(to, from, count)
  to += count
  store<u32>(slot, <u32>(from + count))
  const what = <u32>record & 3
  place = what == 0 ? AT_END : what == 2 ? AT_WRAP : AT_BLOCK
  if (what != 3) return
  isContent = 0
  left = TAR_BLOCK
}

function putBlockHeader(): void {
  const head = take(BLOCKS)
  const kind = (head >> 1) & 3
  isLastBlock = (head & 1) != 0
  if (kind == BROKEN_OFF) {
    place = AT_PADDING
    return
  }
  if (!hasRoom(MAX_CODES_BYTES)) return giveUp()
  putBits(head & 7, 3)
  if (kind == 0) return putStored((head & 8) != 0 ? take(BLOCKS) : 0)
  if (kind == 1) takeFixedLengths()
  else putLengths()
  // Codes can only be made from valid lengths.
  if (isBad || !makeBlockCodes()) return giveUp()
  place = IN_BLOCK
}

/** Writes the code lengths of a dynamic block. */
function putLengths(): void {
  const slot = SLICES + BLOCKS * 8
  const from = <usize>load<u32>(slot)
  if (!takeItems(from, <usize>load<u32>(slot, 4))) return giveUp()
  store<u32>(slot, <u32>itemsEnd)
  const ordered = <u32>load<u8>(from, 2)
  putBits(load<u8>(from), 5)
  putBits(load<u8>(from, 1), 5)
  putBits(ordered, 4)
  let at = from + 3
  for (const end = at + ordered + 4; at < end; at++) putBits(load<u8>(at), 3)
  for (; at < itemsEnd; at++) {
    const code = codeOfItem(load<u8>(at))
    putBits(code & 0xffff, code >> 16)
  }
}

function putStored(padding: u32): void {
  const length = <i64>takeVarint(BLOCKS)
  if (length > 0xffff || !hasRoom(<usize>length + 8)) return giveUp()
  putBits(padding, (8 - bitCount) & 7)
  store<u16>(to, <u16>length)
  store<u16>(to, <u16>(length ^ 0xffff), 2)
  to += 4
  let rest = length
  while (rest > 0) {
    const slot = SLICES + isContent * 8
    const from = load<u32>(slot)
    const part = min(min(rest, left), <i64>(load<u32>(slot, 4) - from))
    if (part == 0) return giveUp()
    memory.copy(to, from, <usize>part)
    to += <usize>part
    store<u32>(slot, from + <u32>part)
    spendRun(<u32>part)
    left -= part
    rest -= part
    if (left <= 0) turn()
  }
  place = isLastBlock ? AT_PADDING : AT_BLOCK
}

/** Writes those tokens of a block that are in this section. */
function putPiece(): void {
  const record = takeVarint(BLOCKS)
  putTokens(record >> 1)
  if (isBad || (record & 1) == 0) return
  const code = load<u32>(LITERALS + END_OF_BLOCK * 4)
  putBits(code & 0xffff, code >> 16)
  place = isLastBlock ? AT_PADDING : AT_BLOCK
}

/** For each set of streams, the number of literals before its next match; `NO_MATCH` if this section has no more. */
const runs: usize = memory.data(8, 8)

function startRuns(): void {
  for (let set: u32 = 0; set < 2; set++) store<u32>(runs + set * 4, nextRun(set))
}

function nextRun(set: u32): u32 {
  return isUsedUp(set + 2) ? NO_MATCH : <u32>takeVarint(set + 2)
}

function spendRun(literals: u32): void {
  const run = load<u32>(runs + isContent * 4)
  if (run == NO_MATCH) return
  // A match cannot begin within a stored block.
  if (run < literals) isBad = true
  store<u32>(runs + isContent * 4, run - literals)
}

function putTokens(count: u64): void {
  let rest = count
  let out = to
  let pending = bits
  let pendingCount = bitCount
  const outEnd = OUTPUT + OUTPUT_BYTES - 64
  while (rest > 0) {
    const slot = SLICES + isContent * 8
    let literal = <usize>load<u32>(slot)
    const literalEnd = <usize>load<u32>(slot, 4)
    let match = <usize>load<u32>(slot, 16)
    const matchEnd = <usize>load<u32>(slot, 20)
    let run = load<u32>(runs + isContent * 4)
    let bytes = left
    // Stay in one set of streams until the next part of the tar.
    while (rest > 0 && bytes > 0) {
      if (run > 0) {
        let some = min<u64>(min<u64>(run, rest), min<u64>(<u64>bytes, literalEnd - literal))
        some = min<u64>(some, out < outEnd ? (outEnd - out) >> 1 : 0)
        if (some == 0) return giveUp()
        const end = literal + <usize>some
        // Three codes of at most 15 bits fit beside 7 pending bits.
        while (literal + 3 <= end) {
          const a = load<u32>(LITERALS + ((<usize>load<u8>(literal)) << 2))
          const b = load<u32>(LITERALS + ((<usize>load<u8>(literal, 1)) << 2))
          const c = load<u32>(LITERALS + ((<usize>load<u8>(literal, 2)) << 2))
          pending |= (<u64>(a & 0xffff)) << pendingCount
          pendingCount += a >> 16
          pending |= (<u64>(b & 0xffff)) << pendingCount
          pendingCount += b >> 16
          pending |= (<u64>(c & 0xffff)) << pendingCount
          pendingCount += c >> 16
          store<u64>(out, pending)
          out += pendingCount >> 3
          pending >>= pendingCount & 56
          pendingCount &= 7
          literal += 3
        }
        while (literal < end) {
          const a = load<u32>(LITERALS + ((<usize>load<u8>(literal++)) << 2))
          pending |= (<u64>(a & 0xffff)) << pendingCount
          pendingCount += a >> 16
          store<u64>(out, pending)
          out += pendingCount >> 3
          pending >>= pendingCount & 56
          pendingCount &= 7
        }
        if (run != NO_MATCH) run -= <u32>some
        rest -= some
        bytes -= <i64>some
        continue
      }
      if (match + 3 > matchEnd || out > outEnd) return giveUp()
      const length = <u32>load<u8>(match)
      const far = <u32>load<u16>(match, 1)
      match += 3
      if (match >= matchEnd) run = NO_MATCH
      else {
        run = load<u8>(match++)
        if (run > 127) {
          store<u32>(SLICES + isContent * 8, <u32>match, 16)
          run = restOfRun(run)
          match = <usize>load<u32>(SLICES + isContent * 8, 16)
        }
      }
      const distance = far & 0x7fff
      // Bit 15 marks length 258 in its longer encoding, whose entry follows those of all lengths.
      const ofLength = load<u64>(LENGTHS + ((length + (far >> 15)) << 3))
      pending |= (ofLength & 0xffffffff) << pendingCount
      pendingCount += <u32>(ofLength >> 32)
      const code = <u32>(distance < 256 ? load<u8>(nearCodes + distance) : load<u8>(farCodes + (distance >> 7)))
      const ofDistance = load<u32>(DISTANCES + (code << 2))
      const codeBits = ofDistance >> 16
      const extra = distance + 1 - <u32>load<u16>(DISTANCE_BASE + (code << 1))
      pending |= (<u64>((ofDistance & 0xffff) | (extra << codeBits))) << pendingCount
      pendingCount += codeBits + <u32>load<u8>(DISTANCE_EXTRA + code)
      store<u64>(out, pending)
      out += pendingCount >> 3
      pending >>= pendingCount & 56
      pendingCount &= 7
      rest--
      bytes -= length + 3
    }
    store<u32>(slot, <u32>literal)
    store<u32>(slot, <u32>match, 16)
    store<u32>(runs + isContent * 4, run)
    left = bytes
    if (left <= 0) turn()
  }
  to = out
  bits = pending
  bitCount = pendingCount
}

/** Reads the rest of a varint whose first byte has the continuation bit. */
function restOfRun(first: u32): u32 {
  return (first & 127) | ((<u32>takeVarint(isContent + 2)) << 7)
}

/** Moves to the next part of the tar, using the stream of sizes. */
function turn(): void {
  while (left <= 0) {
    let blocks: i64 = 1
    if (isContent == 0) {
      const size = takeVarint(SIZES)
      // An impossible size must not overflow the sum.
      if (size > <u64>NO_END) isBad = true
      else blocks = <i64>size
      if (blocks == 0) blocks = 1
      else isContent = 1
    } else isContent = 0
    left += blocks * TAR_BLOCK
  }
}

function makeBlockCodes(): bool {
  if (!makeCodes(CODE_LENGTHS, literalCodes, LITERALS)) return false
  // Symbols that the block does not define produce no bits. Valid streams never use them.
  memory.fill(LITERALS + literalCodes * 4, 0, (288 - literalCodes) * 4)
  if (!makeCodes(CODE_LENGTHS + literalCodes, distanceCodes, DISTANCES)) return false
  memory.fill(DISTANCES + distanceCodes * 4, 0, (32 - distanceCodes) * 4)
  for (let length: u32 = 0; length < 257; length++) {
    const code = length < 256 ? <u32>load<u8>(lengthCodes + length) : LENGTH_CODES - 2
    const entry = load<u32>(LITERALS + (257 + code) * 4)
    const codeBits = entry >> 16
    const extra = min<u32>(length, 255) + 3 - <u32>load<u16>(LENGTH_BASE + code * 2)
    const value = <u64>(entry & 0xffff) | ((<u64>extra) << codeBits)
    store<u64>(LENGTHS + length * 8, value | ((<u64>(codeBits + load<u8>(LENGTH_EXTRA + code))) << 32))
  }
  return true
}

function prepare(): void {
  for (let code: u32 = 0; code < LENGTH_CODES; code++) {
    const first = <u32>load<u16>(LENGTH_BASE + code * 2) - 3
    const last = min<u32>(255, first + (1 << load<u8>(LENGTH_EXTRA + code)) - 1)
    for (let length = first; length <= last; length++) store<u8>(lengthCodes + length, <u8>code)
  }
  for (let code: u32 = 0; code < DISTANCE_CODES; code++) {
    const first = <u32>load<u16>(DISTANCE_BASE + code * 2) - 1
    const last = first + (1 << load<u8>(DISTANCE_EXTRA + code)) - 1
    for (let distance = first; distance <= last; distance++) {
      if (distance < 256) store<u8>(nearCodes + distance, <u8>code)
      else store<u8>(farCodes + (distance >> 7), <u8>code)
    }
  }
  isReady = true
}

/** Marks the section as invalid. */
function giveUp(): void {
  isBad = true
}

function hasRoom(count: usize): bool {
  return to + count + 16 <= OUTPUT + OUTPUT_BYTES
}

/** Up to 16 bits. */
function putBits(value: u32, count: u32): void {
  bits |= (<u64>value) << bitCount
  bitCount += count
  store<u64>(to, bits)
  to += bitCount >> 3
  bits >>= bitCount & 56
  bitCount &= 7
}

/** The next byte of a stream. Past its end, it returns 0 and marks the section as bad. */
function take(stream: u32): u32 {
  const slot = SLICES + stream * 8
  const from = load<u32>(slot)
  if (from >= load<u32>(slot, 4)) {
    isBad = true
    return 0
  }
  store<u32>(slot, from + 1)
  return load<u8>(from)
}

function takeVarint(stream: u32): u64 {
  let value: u64 = 0
  for (let shift: u64 = 0; shift < 63; shift += 7) {
    const byte = take(stream)
    value |= (<u64>(byte & 127)) << shift
    if (byte < 128) return value
  }
  isBad = true
  return 0
}
