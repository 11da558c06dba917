/** What the HTTP API, the CLI and the catalog say of deliveries and gets. Plain data: no behaviour, safe to show (no credential is in it). */
import type { PlacedFiles } from '../data-plane/output-request.ts'
import type { ErrorBody } from '../base/errors.ts'
import type { HookResult } from '../releases/hooks.ts'
import type { Rollout } from './rolling/batches.ts'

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
  /** Of these, bytes that came by multicast; not told by a member that does not know of it. */
  multicastBytes?: number
  /** Bytes that it had already, in other contents. */
  reusedBytes: number
  /** What became of the files of its destination; not told by members of earlier versions. */
  files?: PlacedFiles
  /** Of a release: the folder that was in use before. */
  previousPath?: string
  /** The command that ran once the content was in place. */
  hook?: HookResult
  /** The same command again, after it had failed and the member had switched back. */
  rollbackHook?: HookResult
  /** From the order's arrival at the member to its receipt. */
  durationMs: number
  /** Milliseconds since 1970. */
  at: number
}

/**
 * `waiting`: not reached yet; `receiving`: it took the order; `ended`: there is a receipt. In a rolling delivery also `ready`: it has the
 * content, and waits for its turn; `switching`: it is its turn.
 */
export const MEMBER_STATES = ['waiting', 'receiving', 'ready', 'switching', 'ended'] as const

/** How far a rolling delivery has come. */
export type RolloutInfo = Pick<Rollout, 'batches' | 'maxFailed' | 'begun' | 'pausedBy'>

/** What is known of one member of a delivery. */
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
   * `partial`: ended, and at least one member has it and one doesn't; `failed`: ended, and none has it. `paused`: a rolling delivery begins no
   * further batch. `standing`: all members have a receipt, and it goes on for those that come later.
   */
  state: 'running' | 'paused' | 'standing' | 'done' | 'partial' | 'failed' | 'cancelled'
  /** The node that it was ordered at; not told of deliveries without copies. */
  origin?: string
  /** The node that drives it, where that is another one. */
  driver?: string
  /** A sentence for a person: why it does not go on, or that it has no copy. */
  notice?: string
  isRelease?: boolean
  /** The command that each member runs. */
  hook?: string
  /** The delivery that this one takes back. */
  undoes?: string
  rollout?: RolloutInfo
  isStanding?: boolean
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
  /** The most that any machine sends for it, bytes per second, where there is a limit. */
  rateBytesPerSec?: number
  /** What of the source was left out, and why: a sentence each. The rest was delivered all the same. */
  warnings?: readonly string[]
  /** The node that the order was given to, where the selector means it and it is no receiver all the same. */
  leftOut?: string
  /** Why it isn't done, where that is so. */
  error?: ErrorBody
  members: DeliveryMember[]
}

/** A content that goes to or from other nodes at the moment. */
export interface TransferInfo {
  /** `send`: for a delivery ordered here; `receive`: for one ordered elsewhere; `get`: somebody here wants it; `relay`: others get it from here, for orders of theirs. */
  kind: 'send' | 'receive' | 'get' | 'relay'
  /** Of the delivery. */
  id?: string
  /** Who ordered it, where that was elsewhere. */
  from?: string
  name: string
  contentId: string
  /** Of it, here. */
  haveBytes: number
  totalBytes?: number
  /** Over the last seconds. */
  sentBytesPerSec: number
  receivedBytesPerSec: number
  /** Until this node has it, or until the slowest one that gets it from here does. */
  leftMs?: number
}

/** What happens to a delivery, in order; `done` or `error` is the last. */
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

/** What a get brought. */
export interface GetResult {
  contentId: string
  name: string
  mediaType: string
  totalBytes: number
  receivedBytes: number
  reusedBytes: number
  /** `store`: it was here; `source`: this node read the source; `cluster`: other nodes gave it. */
  from: 'store' | 'source' | 'cluster'
  /** Names what of the source was left out, or says that this is the last known content of a source that could not be fetched. */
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
  result?: GetResult
  error?: ErrorBody
}

/** What happens to a get, in order; `done` or `error` is the last. */
export type GetEvent =
  | { event: 'started'; get: GetInfo }
  | { event: 'progress'; id: string; haveBytes: number; totalBytes?: number; receivedBytes: number; reusedBytes: number; peers: number }
  | { event: 'done'; get: GetInfo; result: GetResult }
  | { event: 'error'; error: ErrorBody; get: GetInfo }
