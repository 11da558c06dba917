/** What the threads that make and apply differences are told, and tell. */
import type { ErrorBody } from '../errors.ts'
import type { LayerPiece } from './apply-difference.ts'
import type { Scratch } from './older-layer.ts'

/** What a thread knows from its start. */
export type LayerWorkerData = Scratch

/** Inputs are numbered: 0 is the older layer, 1 the newer one or the difference. */
export type LayerInput = 0 | 1

export type LayerJob = { readonly kind: 'make'; readonly maxBytes: number } | { readonly kind: 'apply'; readonly blobBytes: number }

export type ToLayerWorker =
  | { readonly type: 'begin'; readonly id: number; readonly job: LayerJob; readonly rings: readonly [SharedArrayBuffer, SharedArrayBuffer] }
  /** There is something in the ring of an input that was waited for. */
  | { readonly type: 'input'; readonly id: number; readonly input: LayerInput }
  | { readonly type: 'input-end'; readonly id: number; readonly input: LayerInput }
  /** One more piece may come. */
  | { readonly type: 'more'; readonly id: number }
  | { readonly type: 'stop'; readonly id: number }

export type FromLayerWorker =
  /** There is room in a ring that was full. */
  | { readonly type: 'room'; readonly id: number }
  /** A piece of the layer; of a difference, its next bytes. */
  | { readonly type: 'piece'; readonly id: number; readonly piece: LayerPiece }
  | { readonly type: 'done'; readonly id: number }
  | { readonly type: 'failed'; readonly id: number; readonly error: ErrorBody }

/** The most pieces that wait outside the thread. */
export const PIECES_AHEAD = 3
