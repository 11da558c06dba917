/**
 * How a content is cut into relay units.
 *
 * A run is the unit of relaying: a fixed count of consecutive chunks, sent in one frame and passed on as soon as it is
 * verified. Small runs shorten the way through a tree, large ones cost less work per byte. Run u travels in stripe u mod
 * stripes (docs/specs/02-swarm.md §4).
 */
const MIN_RUN_BYTES = 16 * 1024
const SMALL_RUN_BYTES = 64 * 1024
/** Longer ones would save little, and each connection needs room for one while it comes. */
const MAX_RUN_BYTES = 1024 * 1024
/** To so many peers the way is short: runs may be longer, which saves all of them CPU. */
const FEW_PEERS = 16
const LONGER_FOR_FEW = 2

/**
 * Chunks in one run of a content, one at the least: about F/1024 bytes up to 64 KiB, F/2048 beyond 128 MiB, twice as much where few peers are to have it,
 * from 16 KiB to 1 MiB. A content of unknown size counts as 64 MiB, an unknown number of peers as many. Others were tried: docs/decisions/0006-speed.md.
 */
export function runChunksFor(totalBytes: number | undefined, averageChunkBytes: number, peers: number = Infinity): number {
  const total = totalBytes ?? 64 * 1024 * 1024
  const usual = Math.max(MIN_RUN_BYTES, Math.min(total / 1024, SMALL_RUN_BYTES), total / 2048)
  const wanted = Math.min(MAX_RUN_BYTES, peers <= FEW_PEERS ? LONGER_FOR_FEW * usual : usual)
  return Math.max(1, Math.round(wanted / averageChunkBytes))
}
