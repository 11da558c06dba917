/**
 * Finds the blocks of zeros that need not be written to a new file. They stay holes, so a disk image takes as little room as at its source.
 */

/** Stretches of zeros shorter than this are written. */
const BLOCK_BYTES = 32 * 1024
const ZEROS = Buffer.alloc(BLOCK_BYTES)

/** Bytes that belong to a position of a file. */
export interface Stretch {
  readonly position: number
  readonly bytes: number
  readonly parts: readonly Uint8Array[]
}

/** Splits consecutive parts, which start at `position`, into stretches without their blocks of zeros. */
export function withoutZeros(parts: readonly Uint8Array[], position: number): Stretch[] {
  const stretches: Stretch[] = []
  let from = position
  let kept: Uint8Array[] = []
  let at = position
  const end = (): void => {
    if (at > from) stretches.push({ position: from, bytes: at - from, parts: kept })
    kept = []
  }
  for (const part of parts) {
    let start = 0
    for (let block = 0; block < part.length; block += BLOCK_BYTES) {
      const length = Math.min(BLOCK_BYTES, part.length - block)
      if (!isZero(part, block, length)) {
        at += length
        continue
      }
      if (block > start) kept.push(part.subarray(start, block))
      end()
      at += length
      from = at
      start = block + length
    }
    if (part.length > start) kept.push(start === 0 ? part : part.subarray(start))
  }
  end()
  return stretches
}

function isZero(bytes: Uint8Array, at: number, length: number): boolean {
  return bytes[at] === 0 && ZEROS.compare(bytes, at, at + length, 0, length) === 0
}
