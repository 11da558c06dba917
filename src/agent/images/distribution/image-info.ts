/** Orders to change images, and their receipts, for the agent and its clients. Plain data. */
import type { ErrorBody } from '../../base/errors.ts'

export const IMAGE_ACTIONS = ['remove', 'pin', 'unpin'] as const
export type ImageAction = (typeof IMAGE_ACTIONS)[number]

/** An order to remove, pin or unpin an image. */
export interface ImageChangeOrder {
  action: ImageAction
  /** As docker takes it. */
  image: string
  /** Selects the members. The default is this node alone. */
  selector?: string
  /** Removes a pinned image too. */
  force?: boolean
}

/** A member's answer to such an order. */
export interface ImageReceipt {
  name: string
  /** `absent`: there was no such image to remove or unpin. */
  status: 'done' | 'absent' | 'failed' | 'unreachable'
  /** The digests of the images that the name stood for there. */
  digests: readonly string[]
  /** The bytes that were freed, pinned or unpinned. */
  bytes: number
  error?: ErrorBody
}

export interface ImageChange {
  action: ImageAction
  /** The full name. */
  image: string
  members: ImageReceipt[]
}
