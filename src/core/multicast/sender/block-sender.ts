/**
 * The outgoing blocks of a session. Chooses the next datagram, and keeps the window of blocks that can still be repaired.
 * docs/specs/07-multicast.md §6.
 *
 * A block is sent in runs. Its first run has all source symbols in order and some parity, and later runs answer requests. Runs are never
 * interleaved. So each packet's `remaining` tells where its run ends, and any later packet tells a receiver that it must ask for missing
 * symbols. Repairs go before new blocks, up to a share of the traffic.
 *
 * `repair-desk.ts` takes the requests, and `stall-watch.ts` decides whether a receiver may still lack a block.
 */
import { assert } from '../../lib/assert.ts'
import {
  type BlockLayout,
  fillSymbols,
  layoutOf,
  maxPayloadBytes,
  maxSymbolBytes,
  symbolsInPlace,
  windowBlocks,
} from '../packets/block-layout.ts'
import { DATA_HEADER_BYTES, TAGGED_FROM, writeDataHeader, writeTag } from '../packets/data-packet.ts'
import { Pacer } from './pacer.ts'
import { ParityAhead } from './parity-ahead.ts'
import { SenderBlock } from './sender-block.ts'
import type { SenderLimits, SenderOptions } from '../packets/session-machine-types.ts'
import { sessionIdBytes } from '../packets/session-packets.ts'
import type { StallWatch } from './stall-watch.ts'
import { MAX_SYMBOLS } from '../packets/symbol-set.ts'

/** Parity rows computed at a time: enough for the kernel to work on several at once, few enough not to hold up the pacing. */
const PARITY_BATCH = 8

/** Buffers of released blocks that are kept for reuse. */
const SPARE_BUFFERS = 4

/** How often a full window is checked again, ms. */
const STALL_CHECK_MS = 2

/**
 * Repair packets allowed per packet of new blocks, while the window has room for new blocks. One receiver that loses nearly everything must
 * not stop the others.
 */
const REPAIR_SHARE = 1 / 4

/** The weight of the newest block in `usualNeed`, when it raises the average and when it lowers it. */
const RISE_SHARE = 1 / 2
const FALL_SHARE = 1 / 8

/** A fall of the rate to this share shows that a queue has overflowed. Those losses end with the fall, and need no parity ahead. */
const OVERFLOW_SHARE = 0.75

/** One of the datagram buffers, which are used in turn. */
interface Slot {
  readonly bytes: Uint8Array
  readonly tagged: Uint8Array
}

interface Run {
  readonly block: SenderBlock
  readonly indices: Uint8Array
  at: number
  readonly isFirst: boolean
}

export class BlockSender {
  /** The largest payload of a block. */
  readonly maxPayloadBytes: number
  readonly counters = { payloadBytes: 0, sourcePackets: 0, proactivePackets: 0, repairPackets: 0, resentPackets: 0, sentBytes: 0 }
  readonly #options: SenderOptions
  readonly #limits: SenderLimits
  readonly #maxSymbols: number
  readonly #symbolBytes: number
  /** The most blocks that can be repaired at a time. */
  readonly windowBlocks: number
  readonly #slots: readonly Slot[]
  readonly #parity: Uint8Array
  readonly #pacer: Pacer
  readonly #stall: StallWatch
  #slot = 0
  #parityFirst = 0
  #parityCount = 0
  #run: Run | undefined
  #sequence = 0
  /** Blocks that were pushed and have not begun, ascending. */
  readonly #waiting: SenderBlock[] = []
  /** Blocks that have begun and can be repaired. */
  readonly #window: Map<number, SenderBlock> = new Map()
  /** The blocks of the window that have pending requests. */
  readonly #asked: Set<SenderBlock> = new Set()
  readonly #spare: Uint8Array[] = []
  #taken = 0
  #begun = 0
  #firstBlock = 0
  #usualNeed = 0
  /** How long the requests for a block take to arrive, ms. It is 0 in small groups, which only get parity for the measured loss. */
  requestsWithinMs = 0
  /** The target share of blocks that need no request. */
  unaskedShare = 0
  #ahead = new ParityAhead()
  /** The first block whose requests count for it, and the rate at which the last block began. */
  #aheadFrom = 0
  #begunBytesPerSec = 0
  /** Blocks whose first run is over, until it is clear whether any receiver asks for them. */
  readonly #unsettled: SenderBlock[] = []
  /** How many packets of repairs may go before the next new block. */
  #repairShare = 0
  #stallCheckAt = Infinity

  constructor(options: SenderOptions, limits: SenderLimits, stall: StallWatch, now: number) {
    const { parameters, cipher, code } = options
    assert(parameters.blockSymbols >= 1 && parameters.blockSymbols <= 255, 'at most 255 source symbols')
    this.#options = options
    this.#limits = limits
    this.#stall = stall
    this.#maxSymbols = Math.min(MAX_SYMBOLS, code.maxSymbols)
    assert(parameters.blockSymbols < this.#maxSymbols, 'a code with parity for a whole block')
    this.#symbolBytes = maxSymbolBytes(parameters)
    this.maxPayloadBytes = maxPayloadBytes(parameters, cipher)
    this.windowBlocks = windowBlocks(parameters, limits)
    this.#slots = makeSlots(limits.datagramSlots, DATA_HEADER_BYTES + this.#symbolBytes, sessionIdBytes(parameters.sessionId))
    this.#parity = new Uint8Array(PARITY_BATCH * this.#symbolBytes)
    this.#pacer = new Pacer(limits, now)
  }

  /** Sequence of the next packet. */
  get sequence(): number {
    return this.#sequence
  }

  /** The oldest block that can be repaired. */
  get firstBlock(): number {
    return this.#firstBlock
  }

  /** Blocks whose first run is over. */
  get sentBlocks(): number {
    return this.#run?.isFirst === true ? this.#begun - 1 : this.#begun
  }

  /** The number of blocks that have begun. A receiver that joins now gets the blocks from here on. */
  get begunBlocks(): number {
    return this.#begun
  }

  get takenBlocks(): number {
    return this.#taken
  }

  /** Blocks that can be taken now. */
  get room(): number {
    return this.#limits.aheadBlocks - this.#waiting.length
  }

  /** Whether there is nothing to send and no pending request. */
  get isIdle(): boolean {
    return this.#run === undefined && this.#waiting.length === 0 && this.#asked.size === 0
  }

  /** Blocks that are asked for. */
  get asked(): ReadonlySet<SenderBlock> {
    return this.#asked
  }

  /** The average number of symbols needed in a block's first round of requests. */
  get usualNeed(): number {
    return this.#usualNeed
  }

  blockOf(block: number): SenderBlock | undefined {
    return this.#window.get(block)
  }

  /** @param isGiven the payload's buffer belongs to the session from here on */
  push(payload: Uint8Array, isGiven: boolean): void {
    assert(payload.length <= this.maxPayloadBytes, 'a payload that fits a block')
    const { cipher, parameters } = this.#options
    const sealed = cipher.sealBlock(this.#taken, payload)
    assert(sealed.length === payload.length + cipher.blockOverheadBytes, 'a sealed block as long as its cipher says')
    const layout = layoutOf(sealed.length, parameters)
    const symbols = (isGiven ? symbolsInPlace(sealed, layout.k * layout.symbolBytes) : undefined) ?? this.#copied(sealed, layout)
    this.#waiting.push(new SenderBlock(this.#taken, layout, symbols, this.#limits.maxRequestsPerBlock))
    this.#taken++
    this.counters.payloadBytes += payload.length
  }

  /** Schedules the repair of a block for `at`, unless it is due earlier. */
  ask(block: SenderBlock, at: number): void {
    this.#asked.add(block)
    block.repairAt = Math.min(block.repairAt, at)
  }

  nextDeadline(): number {
    let at = Infinity
    if (this.#run !== undefined) at = -Infinity
    for (const { repairAt } of this.#asked) at = Math.min(at, repairAt)
    if (this.#waiting.length > 0) at = Math.min(at, this.#stall.isStalled ? this.#stallCheckAt : -Infinity)
    return Math.max(at, this.#pacer.nextAt)
  }

  /** The next datagram, if one may be sent now. Its buffer is reused after `datagramSlots` more datagrams. */
  nextDatagram(now: number): Uint8Array | undefined {
    if (now < this.#pacer.nextAt) return undefined
    const run = this.#run ?? this.#beginRun(now)
    if (run === undefined) {
      this.#pacer.rest()
      return undefined
    }
    const { block } = run
    const index = run.indices[run.at] as number
    const slot = this.#slots[this.#slot] as Slot
    this.#slot = this.#slot + 1 === this.#slots.length ? 0 : this.#slot + 1
    const bytes = block.symbolBytes
    slot.bytes.set(
      index < block.k ? block.symbols.subarray(index * bytes, index * bytes + bytes) : this.#parityOf(run, index),
      DATA_HEADER_BYTES,
    )
    const isWhole = bytes === this.#symbolBytes
    const datagram = isWhole ? slot.bytes : slot.bytes.subarray(0, DATA_HEADER_BYTES + bytes)
    writeDataHeader(datagram, block.k, index, run.indices.length - 1 - run.at, this.#sequence, now * 1000, block.block)
    const [high, low] = this.#options.cipher.tagData(isWhole ? slot.tagged : datagram.subarray(TAGGED_FROM))
    writeTag(datagram, high, low)
    this.#count(run, index, datagram.length, now)
    return datagram
  }

  #count(run: Run, index: number, bytes: number, now: number): void {
    const { counters } = this
    const { rate } = this.#options
    if (!run.isFirst) counters.repairPackets++
    else if (index < run.block.k) counters.sourcePackets++
    else counters.proactivePackets++
    counters.sentBytes += bytes
    this.#sequence++
    rate.sent(bytes, now)
    this.#pacer.charge(bytes + this.#limits.packetOverheadBytes, rate.rateBytesPerSec, now)
    run.at++
    if (run.at < run.indices.length) return
    run.block.activeAt = now
    if (run.isFirst && this.requestsWithinMs > 0) this.#unsettled.push(run.block)
    this.#run = undefined
    if (this.#waiting.length === 0) this.#pacer.rest()
  }

  #beginRun(now: number): Run | undefined {
    const repaired = this.#dueRepair(now)
    const share = this.#waiting.length === 0 ? MAX_SYMBOLS : this.#repairShare
    if (repaired !== undefined && share > 0) return this.#startRepair(repaired, share)
    // A full window is waiting for its repairs, so they may use the whole rate.
    if (this.#waiting.length === 0 || !this.#makeRoom(now)) return repaired && this.#startRepair(repaired, MAX_SYMBOLS)
    const block = this.#waiting.shift() as SenderBlock
    this.#repairShare = Math.ceil(REPAIR_SHARE * this.#options.parameters.blockSymbols)
    this.#window.set(block.block, block)
    this.#begun++
    this.#followRate(block)
    this.#settleAhead(now)
    const ahead = this.requestsWithinMs > 0 ? this.#ahead.symbols : 0
    block.parityAhead = Math.min(this.#maxSymbols - block.k, Math.max(ahead, Math.round(block.k * this.#options.rate.proactiveShare)))
    block.usedSymbols = block.k + block.parityAhead
    return this.#startRun(block, ascending(0, block.usedSymbols), true)
  }

  #followRate({ block }: SenderBlock): void {
    const { rateBytesPerSec } = this.#options.rate
    if (rateBytesPerSec <= OVERFLOW_SHARE * this.#begunBytesPerSec) {
      this.#ahead = new ParityAhead()
      this.#aheadFrom = block
    }
    this.#begunBytesPerSec = rateBytesPerSec
  }

  /** Lowers the parity sent ahead for each block that got no request in time. */
  #settleAhead(now: number): void {
    const unsettled = this.#unsettled
    while (unsettled.length > 0 && unsettled[0]!.activeAt + this.requestsWithinMs < now) {
      const { repairs, requests } = unsettled.shift()!
      if (repairs === 0 && requests.need === 0) this.#ahead.unasked(this.unaskedShare)
    }
  }

  /**
   * The block to repair now. The oldest block for which fresh parity satisfies a receiver comes first. Blocks that need old symbols resent
   * come after, because only a few receivers with heavy loss ask for those.
   */
  #dueRepair(now: number): SenderBlock | undefined {
    let due: SenderBlock | undefined
    let isDueServed = false
    for (const block of this.#asked) {
      if (block.repairAt > now) continue
      const isServed = block.requests.needWithin(this.#maxSymbols - block.usedSymbols) > 0
      if (due !== undefined && (isServed === isDueServed ? block.block > due.block : isDueServed)) continue
      due = block
      isDueServed = isServed
    }
    return due
  }

  #startRepair(block: SenderBlock, most: number): Run | undefined {
    const indices = this.#repairOf(block, most)
    this.#repairShare -= indices.length
    // A receiver that claims to lack symbols but holds them all gets none.
    return indices.length === 0 ? undefined : this.#startRun(block, indices, false)
  }

  #startRun(block: SenderBlock, indices: Uint8Array, isFirst: boolean): Run {
    this.#parityCount = 0
    block.beginRun(this.#sequence, indices)
    this.#run = { block, indices, at: 0, isFirst }
    return this.#run
  }

  /** Chooses up to `most` symbols to answer a block's requests, and clears the requests. A receiver that needs more asks again. */
  #repairOf(block: SenderBlock, most: number): Uint8Array {
    const { need } = block.requests
    // A receiver that loses far more than the others says nothing about their needs.
    if (block.repairs === 0 && need <= block.k / 4 && block.block >= this.#aheadFrom)
      this.#ahead.asked(block.parityAhead + need, this.unaskedShare)
    if (block.repairs === 0) this.#usualNeed += (need - this.#usualNeed) * (need > this.#usualNeed ? RISE_SHARE : FALL_SHARE)
    const first = block.usedSymbols
    const unused = this.#maxSymbols - first
    const served = block.requests.needWithin(unused) || need
    // Send some extra, because repairs get lost as often as other packets.
    const wanted = served + Math.round(served * this.#options.rate.proactiveShare)
    const fresh = Math.min(most, wanted, unused)
    const chosen = served > unused ? block.requests.chooseSent(first, wanted - served - fresh).slice(0, most - fresh) : []
    block.usedSymbols += fresh
    this.counters.resentPackets += chosen.length
    const indices = new Uint8Array(chosen.length + fresh)
    indices.set(chosen)
    indices.set(ascending(first, block.usedSymbols), chosen.length)
    block.requests.clear()
    block.repairAt = Infinity
    block.announced = 0
    block.repairs++
    this.#asked.delete(block)
    return indices
  }

  /** The parity symbol of an index. It is computed in a batch with the next ones of the run. */
  #parityOf(run: Run, index: number): Uint8Array {
    const { block, indices } = run
    const row = index - block.k
    if (row < this.#parityFirst || row >= this.#parityFirst + this.#parityCount) {
      let count = 1
      while (count < PARITY_BATCH && indices[run.at + count] === index + count) count++
      const parity = this.#parity.subarray(0, count * block.symbolBytes)
      this.#options.code.encode(block.symbols, block.k, block.symbolBytes, row, count, parity)
      this.#parityFirst = row
      this.#parityCount = count
    }
    const at = (row - this.#parityFirst) * block.symbolBytes
    return this.#parity.subarray(at, at + block.symbolBytes)
  }

  /** Releases old blocks that no receiver needs, and returns whether the window has room for another block. */
  #makeRoom(now: number): boolean {
    while (this.#window.size >= this.windowBlocks) {
      const oldest = this.#window.get(this.#firstBlock) as SenderBlock
      if (this.#stall.isNeeded(oldest, now)) {
        this.#stallCheckAt = now + STALL_CHECK_MS
        return false
      }
      this.#release(oldest)
    }
    this.#stall.end()
    return true
  }

  #release(block: SenderBlock): void {
    this.#window.delete(block.block)
    this.#asked.delete(block)
    this.#firstBlock = block.block + 1
    if (block.symbols.length === this.#options.parameters.blockSymbols * this.#symbolBytes && this.#spare.length < SPARE_BUFFERS)
      this.#spare.push(block.symbols)
  }

  #copied(sealed: Uint8Array, { k, symbolBytes }: BlockLayout): Uint8Array {
    const isWhole = k === this.#options.parameters.blockSymbols && symbolBytes === this.#symbolBytes
    const symbols = (isWhole ? this.#spare.pop() : undefined) ?? new Uint8Array(k * symbolBytes)
    fillSymbols(symbols, sealed)
    return symbols
  }
}

function ascending(from: number, to: number): Uint8Array {
  const indices = new Uint8Array(to - from)
  for (let i = 0; i < indices.length; i++) indices[i] = from + i
  return indices
}

/** All slots lie in one buffer, with the session id written already. */
function makeSlots(count: number, datagramBytes: number, sessionId: Uint8Array): Slot[] {
  const memory = new Uint8Array(count * datagramBytes)
  return Array.from({ length: count }, (_, index) => {
    const bytes = memory.subarray(index * datagramBytes, (index + 1) * datagramBytes)
    bytes.set(sessionId)
    return { bytes, tagged: bytes.subarray(TAGGED_FROM) }
  })
}
