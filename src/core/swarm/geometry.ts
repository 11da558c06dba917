/**
 * How a content is cut into relay units.
 *
 * A run is the unit of relaying: a fixed count of consecutive chunks, sent in one frame and passed on as soon as it is
 * verified. Small runs shorten the way through a tree, large ones cost less work per byte. A stride is some consecutive runs that travel
 * in the same stripe, so that a quick link can carry them in one frame (docs/specs/02-swarm.md §4).
 */
const MIN_RUN_BYTES = 16 * 1024
const SMALL_RUN_BYTES = 64 * 1024
/** Each connection needs a buffer for a run while it arrives, and many peers have many connections. */
const MAX_RUN_BYTES = 1024 * 1024
/** With this few peers the trees are shallow, so runs may be longer. That saves CPU at every peer. */
const FEW_PEERS = 16
const LONGER_FOR_FEW = 2
/** On quick links a run lasts this long, because there the CPU for each run is the limit. */
const QUICK_RUN_MS = 20
/** A content has at least this many runs for each level of its trees. Each level delays the end by about one run. */
const RUNS_PER_LEVEL = 64
const STRIDES_PER_LEVEL = 32
const MAX_STRIDE_RUNS = 8
/** A content that allows only shorter strides has few runs, and gains too little. */
const MIN_STRIDE_BYTES = 256 * 1024
const MAX_STRIDE_BYTES = 2 * 1024 * 1024
/** The size and the number of peers that are assumed where they are unknown. */
const USUAL_BYTES = 64 * 1024 * 1024
const MANY_PEERS = 1000

/**
 * Chunks per run, at least one. For a content of F bytes, a run has about F/1024 bytes up to 64 KiB, and F/2048 bytes beyond 128 MiB. It is
 * between 16 KiB and 1 MiB, and twice as long for few peers. It is longer where a link carries more than that in 20 ms. An unknown size
 * counts as 64 MiB, and an unknown number of peers as many. Alternatives that were tried: docs/decisions/0006-speed.md.
 */
export function runChunksFor(
  totalBytes: number | undefined,
  averageChunkBytes: number,
  peers: number = Infinity,
  linkBytesPerSec: number = 0,
): number {
  const total = totalBytes ?? USUAL_BYTES
  const usual = Math.max(MIN_RUN_BYTES, Math.min(total / 1024, SMALL_RUN_BYTES), Math.min(total / 2048, MAX_RUN_BYTES))
  const quick = Math.min((linkBytesPerSec * QUICK_RUN_MS) / 1000, total / (RUNS_PER_LEVEL * levelsFor(peers)), MAX_RUN_BYTES)
  const wanted = Math.max(quick, peers <= FEW_PEERS ? LONGER_FOR_FEW * usual : usual)
  return Math.max(1, Math.round(wanted / averageChunkBytes))
}

/** Runs per stride: the power of two that comes nearest to the longest stride that the content's size allows. */
export function strideRunsFor(totalBytes: number | undefined, runBytes: number, peers: number = MANY_PEERS): number {
  const wanted = Math.SQRT2 * ((totalBytes ?? USUAL_BYTES) / (STRIDES_PER_LEVEL * levelsFor(peers)))
  return wanted < MIN_STRIDE_BYTES ? 1 : powerOfTwoBelow(Math.min(MAX_STRIDE_RUNS, Math.min(wanted, MAX_STRIDE_BYTES) / runBytes))
}

/** The largest power of two that is not above `count`, and at least 1. */
export function powerOfTwoBelow(count: number): number {
  return 1 << (31 - Math.clz32(Math.max(1, count)))
}

function levelsFor(peers: number): number {
  return Math.log2(Math.max(4, peers + 1))
}
