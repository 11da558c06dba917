/**
 * Several blocks of a multicast session, compressed into one (docs/specs/21-compression.md §4). Parity and repairs then work on full blocks
 * as usual. No ordinary block begins with a 4.
 *
 *     compressed block = { u8 4, varint length of the block, lengthBytes the block as in `compressed-bytes.ts` }
 */
import { MAX_BLOCK_BYTES } from '../../../../core/multicast/payload/content-block.ts'
import { Reader } from '../../../../core/wire/reader.ts'
import { Writer } from '../../../../core/wire/writer.ts'
import { decompress, MAX_RATIO } from '../compression/compressed-bytes.ts'
import type { Compressor } from '../compression/compressor.ts'
import type { BlockSource, NextBlock } from './multicast-blocks.ts'

const COMPRESSED = 4
/** The type and the two lengths. */
const MAX_HEAD_BYTES = 9

interface Taken {
  readonly block: NextBlock
  readonly compressed: Uint8Array | undefined
}

export class CompressedBlocks {
  /** Whether any block has been compressed. */
  hasCompressed = false
  /** Cleared once a receiver takes only plain blocks. */
  isOn = true
  readonly #source: Pick<BlockSource, 'next'>
  readonly #compressor: Pick<Compressor, 'wantsNext' | 'compress'>
  readonly #blockBytes: number
  /** It did not fit into the last block. */
  #held: Taken | undefined

  constructor(source: Pick<BlockSource, 'next'>, compressor: Pick<Compressor, 'wantsNext' | 'compress'>, blockBytes: number) {
    this.#source = source
    this.#compressor = compressor
    this.#blockBytes = blockBytes
  }

  /** One call at a time. It never waits for the source to fill a block. */
  async next(): Promise<NextBlock & { readonly savedBytes?: number }> {
    let out: Writer | undefined
    let plainBytes = 0
    for (;;) {
      const taken = this.#held ?? (await this.#take())
      const { block, compressed } = taken
      this.#held = undefined
      if (compressed === undefined || (out?.length ?? 0) + MAX_HEAD_BYTES + compressed.length > this.#blockBytes) {
        if (out === undefined) return block
        if (block.payload !== undefined) this.#held = taken
        return { savedBytes: plainBytes - out.length, payload: out.finish(), isEnd: false }
      }
      out ??= new Writer(this.#blockBytes)
      out.u8(COMPRESSED)
      out.varint(block.payload!.length)
      out.lengthBytes(compressed)
      plainBytes += block.payload!.length
    }
  }

  async #take(): Promise<Taken> {
    const block = await this.#source.next()
    const isTried = block.payload !== undefined && this.isOn && this.#compressor.wantsNext()
    const compressed = isTried ? this.#compressor.compress(block.payload) : undefined
    this.hasCompressed ||= compressed !== undefined
    return { block, compressed }
  }
}

export function isCompressedBlock(payload: Uint8Array): boolean {
  return payload[0] === COMPRESSED
}

/** The ordinary blocks in a compressed one, each with the share of its length that it had there. They end at the first fault. */
export function* blocksIn(payload: Uint8Array): Generator<{ block: Uint8Array; share: number }, void> {
  const input = new Reader(payload)
  while (input.remaining > 0 && input.u8() === COMPRESSED) {
    const bytes = input.varint()
    const compressed = input.lengthBytes(MAX_BLOCK_BYTES)
    if (input.failed || bytes > Math.min(MAX_BLOCK_BYTES, MAX_RATIO * compressed.length)) return
    const block = Buffer.allocUnsafeSlow(bytes)
    if (!decompress(compressed, block)) return
    yield { block, share: compressed.length / bytes }
  }
}
