/**
 * Continues a reading that another node has left unfinished. The bytes that this node received come from its disk, and only the rest from
 * the source.
 *
 * The local bytes came under another manifest, whose author is gone. That manifest proves only that they are the bytes that the first
 * reader got. The caller has to check the digest of the whole, or know that the source still has the version of that reading.
 */
import { isPolycastError } from '../../../../system/errors.ts'
import type { StoredContent } from '../../store/contract.ts'

/** A content of which this node has some bytes. */
export interface HeldPart {
  readonly stored: StoredContent
  /** Resolves once the byte is here; rejects when it does not come, or not soon. */
  comes(offset: number): Promise<void>
}

export interface Continued {
  readonly parts: readonly HeldPart[]
  readonly totalBytes: number
  /** Reads the bytes of a range from the source. */
  readonly rest: (offset: number, end: number) => AsyncIterable<Uint8Array>
}

const PIECE_BYTES = 1024 * 1024

/** Bytes that no part has. */
export interface Missing {
  readonly position: number
  readonly end: number
}

/** All bytes of the content, in order. Errors: those of `rest`. */
export async function* continued({ parts, totalBytes, rest }: Continued): AsyncGenerator<Uint8Array, void> {
  for await (const step of heldOrMissing(parts, totalBytes)) {
    if (step instanceof Uint8Array) yield step
    else yield* rest(step.position, step.end)
  }
}

/**
 * All bytes of the content, for a source that gives only its whole rest: the held ones up to the first that is missing, then the source's.
 * `rest` also gets the last held piece. It is called even if nothing is missing, so that the source confirms the content's end.
 */
export async function* heldThenRest(
  parts: readonly HeldPart[],
  totalBytes: number,
  rest: (offset: number, lastBytes: Uint8Array | undefined) => Promise<AsyncIterable<Uint8Array>>,
): AsyncGenerator<Uint8Array, void> {
  let offset = 0
  let lastBytes: Uint8Array | undefined
  for await (const step of heldOrMissing(parts, totalBytes)) {
    if (!(step instanceof Uint8Array)) break
    offset += step.length
    lastBytes = step
    yield step
  }
  yield* await rest(offset, lastBytes)
}

/** The whole content in order: the bytes that are here, verified, and the stretches between them. */
export async function* heldOrMissing(parts: readonly HeldPart[], totalBytes: number): AsyncGenerator<Uint8Array | Missing, void> {
  // Other nodes got other chunks from the first reader, and give them to each other for a while.
  let isMoreComing = true
  for (let at = 0; at < totalBytes;) {
    const held = await readHeld(parts, at, totalBytes)
    if (held !== undefined) {
      at += held.length
      yield held
      continue
    }
    isMoreComing = isMoreComing && (await comes(parts, at))
    if (isMoreComing) continue
    const position = at
    at = nextHeld(parts, at, totalBytes)
    yield { position, end: at }
  }
}

/** As many bytes as are here in one piece from an offset on; undefined where that byte is missing. */
async function readHeld(parts: readonly HeldPart[], at: number, totalBytes: number): Promise<Uint8Array | undefined> {
  for (const { stored } of parts) {
    const { manifest, have } = stored
    if (at >= manifest.knownBytes) continue
    const first = manifest.chunkAt(at)
    if (!have.hasRange(first, 1)) continue
    const end = Math.min(manifest.chunkOffset(have.nextClear(first)), at + PIECE_BYTES, totalBytes)
    try {
      return await stored.readBytes(at, end - at, true)
    } catch (error) {
      // Removed, or found damaged: then the source has it.
      if (!isPolycastError(error)) throw error
    }
  }
  return undefined
}

async function comes(parts: readonly HeldPart[], at: number): Promise<boolean> {
  try {
    await Promise.any(parts.map((part) => part.comes(at)))
    return true
  } catch {
    return false // no part brings it
  }
}

/** Where the next bytes that are here begin; the end of the content where there are none. */
function nextHeld(parts: readonly HeldPart[], at: number, totalBytes: number): number {
  const starts = parts.map(({ stored: { manifest, have } }) => {
    if (at >= manifest.knownBytes) return totalBytes
    const here = manifest.chunkAt(at)
    // If a part has this chunk, reading it has failed, so it is skipped.
    const next = have.nextSet(have.has(here) ? here + 1 : here)
    return next < manifest.knownChunks ? manifest.chunkOffset(next) : totalBytes
  })
  return Math.min(totalBytes, ...starts)
}
