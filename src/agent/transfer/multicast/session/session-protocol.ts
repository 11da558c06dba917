/**
 * The values that pass between the data plane's thread and the thread of multicast sessions. The calls are the public methods of
 * `SessionHost`. Blocks move as whole buffers, without a copy.
 */
import type {
  ReceiverEnd,
  ReceiverStatus,
  SenderEnd,
  SenderStatus,
  GoneReason,
} from '../../../../core/multicast/packets/session-machine-types.ts'
import type { RateMode, SessionParameters } from '../../../../core/multicast/packets/session-types.ts'

/** The settings that sender and receivers of a session share. */
export interface SessionPlace {
  readonly parameters: SessionParameters
  /** The salt for the session's keys, and the gossip key, which is undefined without encryption. */
  readonly salt: Uint8Array
  readonly key: Uint8Array | undefined
  readonly group: string
  readonly port: number
  /** Routers that a datagram may pass, plus one. */
  readonly ttl: number
}

export interface SenderSettings extends SessionPlace {
  /** The interface by name, and the family of its address that is meant. */
  readonly interface: string
  readonly family: 4 | 6
  readonly mode: RateMode
  /** The rate in mode `fixed`, otherwise the highest rate; 0 if none is given. */
  readonly rateBytesPerSec: number
  /** The rate that an earlier session to about the same receivers has found. */
  readonly knownBytesPerSec?: number
  /** The longest wait for all invited receivers, ms, in place of the machine's short one. */
  readonly gatherMs?: number
}

export interface ReceiverSettings extends SessionPlace {
  /** The sender's address, without a zone, and its port for feedback. */
  readonly sender: string
  readonly controlPort: number
  /** This node's name, as it was invited. */
  readonly name: string
  /** This node's needs. The session's machines pass them on to the sender. */
  readonly app: Uint8Array
  /** The number of invited receivers. */
  readonly invited: number
  readonly content: ReceivedContent
}

/** The facts about a content that decide where and how it is received. */
export interface ReceivedContent {
  /** Undefined if its length is not announced. */
  readonly bytes: number | undefined
  /** It is a part of a topic or a stream. */
  readonly isLive: boolean
}

/** A received block. */
export interface SessionBlock {
  readonly block: number
  readonly payload: Uint8Array
}

/** A report of a sending session. `sentBytes` counts all UDP payload so far, control packets included. */
export type SenderEvent =
  /** The sockets are open. Address and port go into the invitations, and a block holds up to `maxPayloadBytes`. */
  | { readonly type: 'open'; readonly address: string; readonly controlPort: number; readonly maxPayloadBytes: number }
  | { readonly type: 'want-blocks'; readonly count: number }
  | { readonly type: 'joined'; readonly name: string; readonly app: Uint8Array }
  | { readonly type: 'reached'; readonly name: string }
  | { readonly type: 'gone'; readonly name: string; readonly reason: GoneReason }
  | { readonly type: 'sent'; readonly status: SenderStatus; readonly sentBytes: number }
  | { readonly type: 'finished'; readonly reason: SenderEnd; readonly status: SenderStatus; readonly sentBytes: number }

/** A report of a receiving session. */
export type ReceiverEvent =
  | { readonly type: 'heard' }
  | { readonly type: 'welcomed'; readonly firstBlock: number }
  /** The buffers belong to the listener, unless `isLent`. Then they are used again after the call. */
  | { readonly type: 'received'; readonly blocks: readonly SessionBlock[]; readonly isLent?: boolean }
  | { readonly type: 'given-up'; readonly block: number }
  /** Every block was reported, as received or as given up. */
  | { readonly type: 'complete' }
  | { readonly type: 'ended'; readonly reason: ReceiverEnd; readonly status: ReceiverStatus }
