/**
 * The swarm machines' view of a content: how many chunks are known, how long they are, and whether given bytes are right.
 *
 * In the agent the view is a manifest with its store. In the simulator it is a list of lengths without any bytes.
 */
import type { WireError } from '../wire/wire-error.ts'
import type { ManifestPart } from './frames.ts'

export interface ContentView {
  /** Entries known, from the first one on. */
  readonly knownChunks: number
  /** No entry will be added any more. */
  readonly isComplete: boolean
  /** Chunks per run, as this node computes it without a plan. */
  readonly runChunks: number
  /** Runs per stride, likewise. */
  readonly strideRuns: number
  /** Total length of `count` known chunks from `first` on. */
  rangeBytes(first: number, count: number): number
  /** The first chunk of the range whose bytes do not match the manifest, or -1. */
  verify(first: number, count: number, payload: Uint8Array): number
  /** Takes a part of the manifest from another node. */
  acceptManifest(part: ManifestPart): WireError | undefined
  /**
   * The next parts for a node that knows `fromChunk` entries: the header or root (unless `hasHead`), at most one segment or page, and the
   * seal if there is one (unless `hasSeal`). An empty list means that there is nothing to send now.
   */
  manifestParts(fromChunk: number, hasHead: boolean, hasSeal: boolean): ManifestParts
}

export interface ManifestParts {
  readonly parts: readonly ManifestPart[]
  /** How many entries the other node knows after these parts. */
  readonly next: number
  readonly hasHead: boolean
  readonly hasSeal: boolean
}
