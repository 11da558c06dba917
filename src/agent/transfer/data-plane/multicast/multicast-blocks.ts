/**
 * Fills the blocks of one session with the manifest, in order, and with the chunks that its receivers lack. Chunks are read as soon as they
 * are in the store. `SendPlan` (core/multicast) chooses the next chunk, and `BlockBuilder` lays out a block.
 */
import { BlockBuilder } from '../../../../core/multicast/payload/block-builder.ts'
import { decodeNeeds, encodeNeeds } from '../../../../core/multicast/payload/needs.ts'
import { SendPlan } from '../../../../core/multicast/payload/send-plan.ts'
import { Bitfield } from '../../../../core/lib/bitfield.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'
import type { ManifestView } from '../sessions/manifest-view.ts'

/** A block, or that there is none now. */
export interface NextBlock {
  readonly payload: Uint8Array | undefined
  /** Nothing more will come. */
  readonly isEnd: boolean
  /** A partly filled block is waiting, and will be sent as it is after this time. */
  readonly retryMs?: number
}

/** The blocks of a session, for the receivers that have joined it. */
export type BlockSource = Pick<ContentBlocks, 'joined' | 'left' | 'next'>

/** The content from which blocks are made. */
export interface BlockContent {
  readonly view: ManifestView
  /** Chunks that can be read. */
  have(): Bitfield
  /** Every chunk is here, and known to be the last. */
  isDone(): boolean
  /** Bytes of the content, of chunks that are here. */
  readBytes(offset: number, length: number): Promise<Uint8Array>
  /** These chunks are on their way. */
  handedOut(firstChunk: number, count: number): void
}

/** How long a partly filled block waits for more from a slow source. */
const FLUSH_MS = 8
/** Chunks that are looked at for one block. */
const MAX_RUN_CHUNKS = 1024
/** The encoded list of a receiver that has no chunks. */
const NOTHING = new Uint8Array([0, 0])

export class ContentBlocks {
  readonly #content: BlockContent
  readonly #builder: BlockBuilder
  readonly #blockBytes: number
  readonly #plan: SendPlan = new SendPlan({ minLateReceivers: 1 })
  /** Chunks below this are available. */
  #availableTo = 0
  readonly #sent: Bitfield = new Bitfield(0)
  #manifestFrom = 0
  #hasSeal = false
  #waitsSince: number = Infinity

  constructor(content: BlockContent, blockBytes: number) {
    this.#content = content
    this.#blockBytes = blockBytes
    this.#builder = new BlockBuilder(blockBytes)
  }

  /**
   * Takes a receiver's list of the chunks that it has. A latecomer gets earlier chunks again only if `isSwarmSlow`, as it is
   * on a lossy network. Otherwise the swarm brings them while the session brings the rest.
   */
  joined(name: string, app: Uint8Array, isSwarmSlow: boolean): void {
    this.#look()
    if (!isSwarmSlow && this.#sent.count > 0) return void this.#plan.join(name, this.#withSent(app))
    // A receiver whose list cannot be decoded counts as having nothing.
    if (this.#plan.join(name, app)?.disposition === 'disconnect') this.#plan.join(name, NOTHING)
  }

  left(name: string): void {
    this.#plan.leave(name)
  }

  /** One call at a time. */
  async next(): Promise<NextBlock> {
    for (;;) {
      this.#addManifest()
      const block = this.#builder.take()
      if (block !== undefined) return this.#give(block)
      const { view } = this.#content
      const isLast = this.#content.isDone()
      this.#look()
      const run = this.#plan.next(this.#runChunks())
      if (run === undefined) {
        if (isLast || this.#hasWaited()) {
          const rest = this.#builder.take(true)
          if (rest !== undefined) return this.#give(rest)
        }
        return { payload: undefined, isEnd: isLast, retryMs: this.#builder.isEmpty ? undefined : FLUSH_MS }
      }
      const { firstChunk, count } = run
      const bytes = await this.#content.readBytes(view.manifest.chunkOffset(firstChunk), view.rangeBytes(firstChunk, count))
      const lengths = Array.from({ length: count }, (_, i) => view.manifest.chunkBytes(firstChunk + i))
      this.#builder.addChunks(firstChunk, lengths, bytes)
      this.#content.handedOut(firstChunk, count)
      if (firstChunk + count > this.#sent.length) this.#sent.grow(firstChunk + count)
      this.#sent.setRange(firstChunk, count)
    }
  }

  /** Adds the chunks that were already sent to a receiver's list, since it gets those by the swarm. */
  #withSent(app: Uint8Array): Uint8Array {
    const held = this.#sent.clone()
    held.grow(Math.max(held.length, this.#content.view.knownChunks))
    const ranges = decodeNeeds(app)
    if (isWireError(ranges)) return encodeNeeds(held)
    for (let i = 0; i < ranges.length; i += 2) {
      const end = Math.min(ranges[i]! + ranges[i + 1]!, held.length)
      if (end > ranges[i]!) held.setRange(ranges[i]!, end - ranges[i]!)
    }
    return encodeNeeds(held)
  }

  #give(payload: Uint8Array): NextBlock {
    this.#waitsSince = Infinity
    return { payload, isEnd: false }
  }

  /** The approximate number of chunks that fill the rest of a block. */
  #runChunks(): number {
    const { averageBytes } = this.#content.view.manifest
    const wanted = Math.ceil((this.#blockBytes - this.#builder.waitingBytes) / averageBytes)
    return Math.min(MAX_RUN_CHUNKS, Math.max(1, wanted))
  }

  /** Tells the plan which chunks are known and readable by now. */
  #look(): void {
    const { view } = this.#content
    const have = this.#content.have()
    this.#plan.grow(view.knownChunks)
    const end = Math.min(have.nextClear(this.#availableTo), view.knownChunks)
    if (end <= this.#availableTo) return
    this.#plan.setAvailable(this.#availableTo, end - this.#availableTo)
    this.#availableTo = end
  }

  #addManifest(): void {
    for (;;) {
      const { parts, next, hasSeal } = this.#content.view.manifestParts(this.#manifestFrom, true, this.#hasSeal)
      this.#manifestFrom = next
      this.#hasSeal = hasSeal
      if (parts.length === 0) return
      for (const part of parts) this.#builder.addManifest(part)
    }
  }

  /** Whether a begun block has waited long enough for more. */
  #hasWaited(): boolean {
    if (this.#builder.isEmpty) return false
    const now = performance.now()
    if (this.#waitsSince === Infinity) this.#waitsSince = now
    return now - this.#waitsSince >= FLUSH_MS
  }
}
