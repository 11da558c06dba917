/**
 * A plain tar in its stored form (docs/specs/13-differences.md §7): a gzip whose blocks hold the tar's bytes uncompressed. That form is
 * taken apart and put together like any gzip, so plain layers need no second splitter and no second decoder.
 *
 *   stored  the 10 bytes of `GZIP_HEADER`, block*, the last block
 *   block   u8 1 for the last one and else 0, u16 length, u16 its complement, the bytes
 *
 * Only the last block is shorter than `BLOCK_BYTES`, and it may be empty. No checksum follows it, because the blob's digest is verified.
 */

/** The length of a tar's header, which `isTar` needs. */
export const TAR_HEADER_BYTES = 512

const CHECKSUM_AT = 148
const CHECKSUM_BYTES = 8
const SPACE = 0x20

const GZIP_HEADER = Uint8Array.of(0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff)
const BLOCK_BYTES = 0xffff
const BLOCK_HEADER_BYTES = 5
const STRIDE_BYTES = BLOCK_HEADER_BYTES + BLOCK_BYTES

/**
 * Whether a blob begins with a tar's header. Only the checksum can show that, because the oldest format has no magic (POSIX.1-2017, pax).
 */
export function isTar(beginning: Uint8Array): boolean {
  if (beginning.length < TAR_HEADER_BYTES) return false
  const header = new Uint8Array(beginning.subarray(0, TAR_HEADER_BYTES))
  const digits = /^ *([0-7]+)/.exec(String.fromCodePoint(...header.subarray(CHECKSUM_AT, CHECKSUM_AT + CHECKSUM_BYTES)))?.[1]
  header.fill(SPACE, CHECKSUM_AT, CHECKSUM_AT + CHECKSUM_BYTES)
  return digits !== undefined && Number.parseInt(digits, 8) === header.reduce((sum, byte) => sum + byte, 0)
}

/** The length of the stored form of a tar. */
export function storedBytes(tarBytes: number): number {
  return GZIP_HEADER.length + tarBytes + BLOCK_HEADER_BYTES * (Math.floor(tarBytes / BLOCK_BYTES) + 1)
}

/** How many bytes of the tar lie before an offset of its stored form. */
export function tarOffset(storedOffset: number): number {
  const inBlocks = Math.max(0, storedOffset - GZIP_HEADER.length)
  return Math.floor(inBlocks / STRIDE_BYTES) * BLOCK_BYTES + Math.max(0, (inBlocks % STRIDE_BYTES) - BLOCK_HEADER_BYTES)
}

/** Copies the tar's bytes out of any range of its stored form. In the tar they begin at `tarOffset(storedOffset)`. */
export function tarBytesIn(stored: Uint8Array, storedOffset: number): Uint8Array {
  const from = tarOffset(storedOffset)
  const bytes = new Uint8Array(tarOffset(storedOffset + stored.length) - from)
  for (let at = 0; at < bytes.length;) {
    const count = Math.min(bytes.length - at, BLOCK_BYTES - ((from + at) % BLOCK_BYTES))
    // A byte's offset in the stored form equals the stored length of all the bytes before it.
    const source = storedBytes(from + at) - storedOffset
    bytes.set(stored.subarray(source, source + count), at)
    at += count
  }
  return bytes
}

/** Turns a tar into its stored form while it arrives. It yields views, each valid until the next one is asked for. */
export class TarStorer {
  readonly #block: Uint8Array = new Uint8Array(STRIDE_BYTES)
  #length = 0
  #hasBegun = false;

  /** Takes the tar's next bytes, and yields the blocks that they fill. */
  *put(bytes: Uint8Array): Generator<Uint8Array, void, undefined> {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + BLOCK_BYTES - this.#length)
      this.#block.set(part, BLOCK_HEADER_BYTES + this.#length)
      this.#length += part.length
      at += part.length
      if (this.#length === BLOCK_BYTES) yield* this.#endBlock(false)
    }
  }

  /** Yields the last block, once the tar has ended. */
  finish(): Generator<Uint8Array, void, undefined> {
    return this.#endBlock(true)
  }

  *#endBlock(isLast: boolean): Generator<Uint8Array, void, undefined> {
    if (!this.#hasBegun) yield GZIP_HEADER
    this.#hasBegun = true
    const length = this.#length
    this.#length = 0
    this.#block.set([Number(isLast), length, length >> 8, ~length, ~length >> 8])
    yield this.#block.subarray(0, BLOCK_HEADER_BYTES + length)
  }
}
