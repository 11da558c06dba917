/**
 * Deliveries and gets as the HTTP API, the CLI and the ledger describe them. This is plain data without credentials, so it is safe to
 * show.
 */
import type { PlacedFiles, Preview } from '../../transfer/data-plane/output-request.ts'
import type { ErrorBody } from '../../base/errors.ts'
import type { HookResult } from '../releases/hooks.ts'
import type { Rollout } from '../../../core/delivery/order.ts'

/** How a delivery ended for one member. */
export interface Receipt {
  /** The member's name. */
  member: string
  /** `left`: it left the cluster before it had everything; `unreachable`: it died or never answered. */
  status: 'done' | 'failed' | 'left' | 'unreachable'
  /** Why it isn't done. */
  error?: ErrorBody
  contentId?: string
  /** Where the member wrote it, as the member names the path. */
  path?: string
  totalBytes: number
  /** Bytes that came to it over the network. */
  receivedBytes: number
  /** The part of `receivedBytes` that came by multicast. Versions without multicast leave it out. */
  multicastBytes?: number
  /** Bytes that it had already, in other contents. */
  reusedBytes: number
  /** Counts of the written, unchanged and removed files at the destination. Earlier versions leave it out. */
  files?: PlacedFiles
  /** For a dry run: the changes that the delivery would make. */
  preview?: Preview
  /** For a release: the folder that was in use before. */
  previousPath?: string
  /** For an undo: the files of the earlier release that are missing or changed in its folder. */
  differingFiles?: number
  /** For an image pull: the only platform of the image, if it is not the member's. */
  otherPlatform?: string
  /** The command that ran before the switch. */
  beforeHook?: HookResult
  /** The command that ran once the content was in place. */
  hook?: HookResult
  /** The hook's second run, after the first had failed and the member had switched back. */
  rollbackHook?: HookResult
  /** From the order's arrival at the member to its receipt. */
  durationMs: number
  /** Milliseconds since 1970. */
  at: number
}

/**
 * `waiting`: not reached yet. `receiving`: it took the order. `ended`: it has a receipt. A rolling delivery also has `ready` (it has the
 * content and waits for its turn) and `switching` (it is its turn).
 */
export const MEMBER_STATES = ['waiting', 'receiving', 'ready', 'switching', 'ended'] as const

/** How far a rolling delivery has come. */
export type RolloutInfo = Pick<Rollout, 'batches' | 'maxFailed' | 'begun' | 'pausedBy'>

/** The state of one member of a delivery. */
export interface DeliveryMember {
  name: string
  state: (typeof MEMBER_STATES)[number]
  haveBytes: number
  receipt?: Receipt
}

/** One order to bring a content to the members of a selector. */
export interface DeliveryInfo {
  id: string
  /**
   * `partial`: ended, and at least one member has it and one doesn't; `failed`: ended, and none has it. `paused`: a rolling delivery begins
   * no further batch. `standing`: all members have a receipt, and it goes on for those that come later.
   */
  state: 'running' | 'paused' | 'standing' | 'done' | 'partial' | 'failed' | 'cancelled'
  /** The node where it was ordered. Left out for deliveries without copies. */
  origin?: string
  /** The name of the token that ordered it. Left out if the operator of the origin did. */
  orderedBy?: string
  /** The node that drives it, if that is not the origin. */
  driver?: string
  /** A sentence for a person: why it does not go on, or that it has no copy. */
  notice?: string
  /** Nothing is written. The receipts have previews, and all sizes are those of the source's fingerprints. */
  isDryRun?: boolean
  /** An image pull. Its source is the image's name with its digest, and it has no destination. */
  isImage?: boolean
  isRelease?: boolean
  /** The command that each member runs. */
  hook?: string
  /** The delivery that this one takes back. */
  undoes?: string
  /** For an undo: the release that the members return to. */
  returnsTo?: string
  rollout?: RolloutInfo
  isStanding?: boolean
  /** For a standing order whose signature nobody renews: the time until which later members accept it. */
  validUntil?: number
  /** For a standing order: why later members refuse it, as part of a sentence. */
  lapse?: string
  /** As it was ordered: a path, a URL or a content id. */
  source: string
  name: string
  contentId?: string
  totalBytes?: number
  selector: string
  dest: string
  /** Bytes that this node sent for it since it last started. */
  sentBytes: number
  createdAt: number
  endedAt?: number
  /** 0 is no limit. */
  timeoutMs: number
  /** The limit on each machine's sending rate for this delivery, if there is one. */
  rateBytesPerSec?: number
  /** Sentences for a person: parts of the source or members that were left out, or that a repeated order sent nothing. */
  warnings?: readonly string[]
  /** The ordering node's name, if it matches the selector but is not a receiver. */
  leftOut?: string
  /** Why it isn't done, where that is so. */
  error?: ErrorBody
  members: readonly DeliveryMember[]
}

/** A standing order that later members refuse, because its signer no longer counts. */
export type LapsedOrder = Required<Pick<DeliveryInfo, 'id' | 'name' | 'selector' | 'dest' | 'lapse'>>

/** A content that goes to or from other nodes at the moment. */
export interface TransferInfo {
  /**
   * `send`: for a delivery ordered here. `receive`: for one ordered elsewhere. `get`: a client of this node wants it. `relay`: other nodes
   * fetch it from here for their own orders.
   */
  kind: 'send' | 'receive' | 'get' | 'relay'
  /** The delivery's id. */
  id?: string
  /** The ordering node, if that is not this one. */
  from?: string
  name: string
  contentId: string
  /** The bytes of the content that this node has. */
  haveBytes: number
  totalBytes?: number
  /** Both rates are averages over the last seconds. */
  sentBytesPerSec: number
  receivedBytesPerSec: number
  /** The estimated time until this node has the content, or until the slowest of its receivers has it. */
  leftMs?: number
}

/** The events of a delivery. The last one is `done` or `error`. */
export type DeliveryEvent =
  | { event: 'started'; delivery: DeliveryInfo }
  | {
      event: 'progress'
      id: string
      totalBytes?: number
      sentBytes: number
      rollout?: RolloutInfo
      notice?: string
      members: { name: string; state: DeliveryMember['state']; haveBytes: number }[]
    }
  | { event: 'receipt'; id: string; receipt: Receipt }
  | { event: 'done'; delivery: DeliveryInfo }
  | { event: 'error'; error: ErrorBody; delivery: DeliveryInfo }

/** The result of a get. */
export interface GetResult {
  contentId: string
  name: string
  mediaType: string
  totalBytes: number
  receivedBytes: number
  reusedBytes: number
  /** `store`: it was here; `source`: this node read the source; `cluster`: other nodes gave it. */
  from: 'store' | 'source' | 'cluster'
  /** Names the parts of the source that were left out, or says that the source failed and this is its last known content. */
  warnings?: readonly string[]
  /** Where it was written to, if that was asked for. */
  path?: string
  /** How it was written there: reflink, move or copy. */
  method?: string
  durationMs: number
}

/** One order to bring a content to this node. */
export interface GetInfo {
  id: string
  state: 'running' | 'done' | 'failed' | 'cancelled'
  source: string
  output?: string
  digest?: string
  createdAt: number
  endedAt?: number
  haveBytes: number
  totalBytes?: number
  /** A sentence for a person: what it waits for, while it makes no progress. */
  notice?: string
  result?: GetResult
  error?: ErrorBody
}

/** The events of a get. The last one is `done` or `error`. */
export type GetEvent =
  | { event: 'started'; get: GetInfo }
  | {
      event: 'progress'
      id: string
      arrivingId?: string
      haveBytes: number
      totalBytes?: number
      receivedBytes: number
      reusedBytes: number
      peers: number
      notice?: string
    }
  | { event: 'done'; get: GetInfo; result: GetResult }
  | { event: 'error'; error: ErrorBody; get: GetInfo }
