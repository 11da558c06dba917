/**
 * The memory that each phase of a delivery reserves from the budget. The figures are the measured growth of an agent for each further
 * delivery (docs/decisions/0017-memory.md). Threads and pools are shared by all deliveries, and belong to the agent's fixed part.
 */
import type { Manifest } from '../../../../core/content/index.ts'
import { listBytes } from '../../../../system/memory/directory-memory.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import { BYTES_PER_LANE, MIN_LANE_CONTENT_BYTES } from '../lanes/content-lanes.ts'

const MIB = 1024 * 1024
/** The memory that one chunk's entries take in a manifest, including the manifest's room to grow. */
const CHUNK_BYTES = 60
/** An encoded entry of a tree is rarely shorter than this. */
const ENCODED_ENTRY_BYTES = 20

/**
 * The memory for reading a source: the blocks that are being cut, the blocks that wait for the link, and the runs in each lane.
 * `totalBytes` is Infinity if the length is unknown.
 */
export function readingBytes(totalBytes: number, threads: number): number {
  return Math.min(2 * totalBytes, 8 * MIB + affordable((24 + 24 * lanesOf(totalBytes, threads)) * MIB))
}

/** The memory for fetching a content: its manifest, its unwritten runs, and the plain or compressed runs that are kept for peers. */
export function fetchingBytes(manifest: Manifest, threads: number): number {
  const { expectedBytes = Infinity, averageBytes } = manifest
  const runs = Math.min(2 * expectedBytes, 2 * MIB + affordable(16 * MIB) + lanesOf(expectedBytes, threads) * affordable(8 * MIB))
  return runs + (expectedBytes === Infinity ? 0 : (CHUNK_BYTES * expectedBytes) / averageBytes) + likelyListBytes(manifest)
}

/** Estimates the memory for the lists of a directory whose tree has not arrived yet. Returns 0 for a file. */
export function likelyListBytes({ treeBytes }: Manifest): number {
  return listBytes(treeBytes / ENCODED_ENTRY_BYTES)
}

/** The memory for writing the files of a directory, not counting its lists. */
export function writingBytes(totalBytes: number): number {
  return Math.min(totalBytes, 8 * MIB + affordable(16 * MIB))
}

function lanesOf(totalBytes: number, threads: number): number {
  return totalBytes < MIN_LANE_CONTENT_BYTES ? 0 : Math.min(threads, Math.ceil(totalBytes / BYTES_PER_LANE))
}
