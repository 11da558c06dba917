/** The plan of an upload, and the limits of its bodies (docs/specs/19-uploads.md). Plain data. */
import { averageChunkBytes, MAX_AVERAGE_CHUNK_BYTES, MAX_CHUNK_FACTOR } from '../../../../core/content/chunk-size.ts'
import { HASH_BYTES } from '../../../../core/content/primitives.ts'

/** Consecutive chunks. */
export type ChunkRun = readonly [first: number, count: number]

/** Tells the client which chunks to send. A chunk in neither list repeats an earlier one. */
export interface UploadPlan {
  /** Hex. It goes into each proof. */
  readonly nonce: string
  /** The client sends their bytes. */
  readonly missing: readonly ChunkRun[]
  /** The agent has them, and the client proves that it has them too. */
  readonly held: readonly ChunkRun[]
  /** Set if the missing bytes of a window may be compressed. */
  readonly codec?: 'zstd'
}

/** All that a limited token has brought before: whole contents, and the runs of this content that it has sent or proved. */
export interface OwnBytes {
  readonly contentIds: readonly string[]
  readonly runs: readonly ChunkRun[]
}

/** The most bytes of a content that one window covers. The longest chunk fits. */
export const MAX_WINDOW_BYTES: number = MAX_AVERAGE_CHUNK_BYTES * MAX_CHUNK_FACTOR

/** An upper bound for the encoded manifest of a content of this size. */
export function maxManifestBytes(totalBytes: number): number {
  return 1024 + (HASH_BYTES + 8) * Math.ceil(totalBytes / (averageChunkBytes(totalBytes) / 4))
}
