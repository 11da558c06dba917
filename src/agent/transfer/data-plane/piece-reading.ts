/**
 * Reads the pieces of a content that the main thread hands out. The pieces of a large content are read and verified by lanes, several at a
 * time, into buffers that go round between the threads.
 */
import { copyBytes } from '../../../core/lib/bytes.ts'
import { isPolycastError } from '../../../system/errors.ts'
import type { StoredContent } from '../store/contract.ts'
import { chunksOf } from '../store/verification.ts'
import { handOver } from '../../../system/threads/thread-port.ts'
import { affordable } from '../../../system/memory/process-limits.ts'
import { MIN_LANE_CONTENT_BYTES } from './lanes/content-lanes.ts'
import type { LaneLease, LanePool } from './lanes/lane-pool.ts'
import type { LanePiece } from './lanes/thread/lane-piece.ts'

/** A range of present bytes. */
export interface PieceRequest {
  readonly offset: number
  readonly length: number
  /** The chunks are verified even if they have just arrived. */
  readonly isChecked: boolean
  readonly spare: Uint8Array | undefined
}

/** A piece is at most this long, unless it is a single chunk. One for a lane is longer, because it takes four messages between threads. */
const PIECE_BYTES = affordable(2 * 1024 * 1024)
const LANE_PIECE_BYTES = affordable(4 * 1024 * 1024)
const MAX_PIECE_ENDS = 64
/** Reads of this length or more move to the main thread without a copy. Shorter ones may share their buffer with other bytes. */
const MIN_HANDED_OVER_BYTES = 64 * 1024

/** See `StoreOperations.pieceEnds`. */
export function pieceEnds({ manifest, have }: StoredContent, offset: number): number[] {
  const ends: number[] = []
  if (offset >= manifest.knownBytes) return ends
  const pieceBytes = manifest.knownBytes < MIN_LANE_CONTENT_BYTES ? PIECE_BYTES : LANE_PIECE_BYTES
  let chunk = manifest.chunkAt(offset)
  for (const missing = have.nextClear(chunk); chunk < missing && ends.length < MAX_PIECE_ENDS;) {
    const most = manifest.chunkOffset(chunk++) + pieceBytes
    while (chunk < missing && manifest.chunkOffset(chunk + 1) <= most) chunk++
    ends.push(manifest.chunkOffset(chunk))
  }
  return ends
}

/** Reads a piece, and marks it to be handed over if it is long. Errors: those of `StoredContent.readBytes`, disk-stalled. */
export async function readPiece(lanes: LanePool, stored: StoredContent, request: PieceRequest): Promise<Uint8Array> {
  const planned = planForLane(stored, request)
  if (planned === undefined) return readHere(stored, request)
  const { piece, skipBytes } = planned
  let lease: LaneLease | undefined
  try {
    lease = lanes.take(1)
    const bytes = await lease.lanes[0]!.remote.call('readPiece', handOver(piece, [piece.into.buffer]))
    // The store may have given its file away meanwhile, or found a bad chunk in it.
    const isProven = piece.chunks !== undefined || (isPresent(stored, request) && stored.locate(request.offset, 1)?.mustVerify === false)
    if (bytes !== undefined && isProven) return handOver(bytes.subarray(skipBytes, skipBytes + request.length), [bytes.buffer])
  } catch (error) {
    // A disk that hangs must not stop this thread too. The store deals with any other fault below.
    if (isPolycastError(error, 'disk-stalled')) throw error
  } finally {
    lease?.release()
  }
  // The store knows the other places of the bytes, and drops the chunks that are bad.
  return readHere(stored, { ...request, spare: undefined })
}

/** The order for a lane, and where the piece begins in its bytes. Undefined if the piece is not one for a lane. */
function planForLane(stored: StoredContent, request: PieceRequest): { piece: LanePiece; skipBytes: number } | undefined {
  const { offset, length, isChecked, spare } = request
  const { manifest } = stored
  if (spare === undefined || manifest.knownBytes < MIN_LANE_CONTENT_BYTES || !isPresent(stored, request)) return undefined
  const location = stored.locate(offset, length)
  if (location === undefined) return undefined
  if (!isChecked && !location.mustVerify)
    return { piece: { ranges: location.ranges, into: spare.subarray(0, length), chunks: undefined }, skipBytes: 0 }
  const [first, count] = chunksOf(manifest, offset, length)
  const start = manifest.chunkOffset(first)
  const bytes = manifest.rangeBytes(first, count)
  const offsets = Float64Array.from({ length: count + 1 }, (_, i) => manifest.chunkOffset(first + i))
  const hashes = copyBytes(manifest.chunkHashes(first, count))
  const into = bytes <= spare.length ? spare.subarray(0, bytes) : new Uint8Array(bytes)
  return { piece: { ranges: stored.locate(start, bytes)!.ranges, into, chunks: { offsets, hashes } }, skipBytes: offset - start }
}

function isPresent({ manifest, have }: StoredContent, { offset, length }: PieceRequest): boolean {
  return length > 0 && offset + length <= manifest.knownBytes && have.hasRange(...chunksOf(manifest, offset, length))
}

async function readHere(stored: StoredContent, { offset, length, isChecked, spare }: PieceRequest): Promise<Uint8Array> {
  const bytes = await stored.readBytes(offset, length, isChecked, spare)
  if (bytes.buffer === spare?.buffer) return handOver(bytes, [bytes.buffer])
  if (spare !== undefined && bytes.length <= spare.length) {
    spare.set(bytes)
    return handOver(spare.subarray(0, bytes.length), [spare.buffer])
  }
  if (bytes.length < MIN_HANDED_OVER_BYTES) return bytes
  // The store caches a read of at most two chunks for the next one, so that is copied.
  const [, chunks] = chunksOf(stored.manifest, offset, bytes.length)
  const own = chunks > 2 ? bytes : new Uint8Array(bytes)
  return handOver(own, [own.buffer])
}
