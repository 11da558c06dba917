/**
 * The memory that each phase of a delivery reserves from the budget. The figures are the measured growth of an agent for each further
 * delivery (docs/decisions/0017-memory.md). Threads and pools are shared by all deliveries, and belong to the agent's fixed part.
 */
import type { Manifest } from '../../../../core/content/index.ts'
import { listBytes } from '../../../base/directory-memory.ts'
import { affordable } from '../../../base/process-limits.ts'
import { BYTES_PER_LANE, MIN_LANE_CONTENT_BYTES } from '../lanes/content-lanes.ts'

const MIB = 1024 * 1024
/** The entries of a chunk in a manifest, with the room for its growth. */
const CHUNK_BYTES = 60
/** An entry of a tree is rarely shorter. */
const ENCODED_ENTRY_BYTES = 20

/** Reading a source: the blocks that are cut, those that wait for the link, and the runs in each lane. Infinity is an unknown length. */
export function readingBytes(totalBytes: number, threads: number): number {
  return Math.min(2 * totalBytes, 8 * MIB + affordable((24 + 24 * lanesOf(totalBytes, threads)) * MIB))
}

/** Fetching a content: its manifest, its unwritten runs, and those that are kept for peers, plain or as the codec made them. */
export function fetchingBytes(manifest: Manifest, threads: number): number {
  const { expectedBytes = Infinity, averageBytes } = manifest
  const runs = Math.min(2 * expectedBytes, 2 * MIB + affordable(16 * MIB) + lanesOf(expectedBytes, threads) * affordable(8 * MIB))
  return runs + (expectedBytes === Infinity ? 0 : (CHUNK_BYTES * expectedBytes) / averageBytes) + likelyListBytes(manifest)
}

/** The lists of a directory whose tree has not come yet; 0 for a file. */
export function likelyListBytes({ treeBytes }: Manifest): number {
  return listBytes(treeBytes / ENCODED_ENTRY_BYTES)
}

/** Writing the files of a directory, without its lists. */
export function writingBytes(totalBytes: number): number {
  return Math.min(totalBytes, 8 * MIB + affordable(16 * MIB))
}

function lanesOf(totalBytes: number, threads: number): number {
  return totalBytes < MIN_LANE_CONTENT_BYTES ? 0 : Math.min(threads, Math.ceil(totalBytes / BYTES_PER_LANE))
}
