/** The shapes that publishers and subscribers see. Types alone: the command line and the library use them, too. */
import type { Report } from '../chains/audience.ts'
import type { ChainInfo } from '../chains/overview.ts'
import type { ErrorBody } from '../../base/errors.ts'

/** A slow subscriber reads on at its own pace, skips to the newest message, or gets the newest of each key. */
export type SlowPolicy = 'wait' | 'newest' | 'keys'

/** One publisher's log on one topic. */
export interface Source {
  topic: string
  publisher: string
  epoch: string
}

/** Messages that were written. */
export interface Published extends Source {
  firstSeq: number
  count: number
  report?: Report
}

/** The first line of a subscription. Every later message is either delivered or reported as missed. */
export interface Ready {
  type: 'ready'
  position: string
  /** With `as`: the token that the subscriber shows when it acknowledges, and when it connects again. */
  worker?: string
  /** The bookmark of the given position is lost, so messages may come again. */
  mayRepeat?: true
}

/** A short position that stands for all lines so far. It comes only where many chains have moved or ended. */
export interface Checkpoint {
  type: 'position'
  position: string
}

/** Messages that the subscriber does not get. After a `reset` nobody knows how many there were, and `to` is left out. */
export interface Missed extends Source {
  type: 'missed'
  from: number
  to?: number
  reason: 'slow' | 'expired' | 'gone' | 'reset'
}

/** The publisher is down or out of reach, and its messages wait. Publisher and epoch are empty if a retained value has no publisher. */
export interface Waiting extends Source {
  type: 'waiting'
  error: ErrorBody
}

export interface MessageLine extends Source {
  type: 'message'
  seq: number
  /** By the publisher's clock, ms since 1970. */
  at: number
  key?: string
  /** The text, if the payload is UTF-8. Otherwise `payloadBase64` is set. */
  payload?: string
  payloadBase64?: string
}

/** A line of a subscription that is no message. */
export type Notice = Ready | Checkpoint | Missed | Waiting | { type: 'error'; error: ErrorBody }

/** The lifetime of messages that expire. The clocks of publisher and client may differ, so it has an age and not a deadline. */
interface Expiry {
  ttlMs: number
  /** Their age when the frame was sent. */
  ageMs: number
  /** When the frame was sent, by a steady clock of the agent that has no fixed origin. */
  sentAt: number
}

/** The head of a frame in the binary form. Records follow a head of the type `records`. */
export type FrameHead =
  | Notice
  | { type: 'alive' }
  | (Source & { type: 'records'; firstSeq: number; count: number; at: number; expiry?: Expiry })

/** The publishers whose retained values were cleared. A pending one could not be reached, and gets the clear when it is back. */
export interface Cleared {
  topic: string
  publishers: { publisher: string; isPending: boolean }[]
}

export interface TopicList {
  topics: ChainInfo[]
  /** The nodes that listen, also to topics that nobody publishes. */
  listeners: { node: string; patterns: readonly string[] }[]
  /** The named subscriptions of this node. */
  subscriptions: { name: string; position: string; isConnected: boolean }[]
}
