/**
 * The history of a storm: all that was asked of the agents, done to them, and seen of them. It is plain data, and the checks read nothing
 * else. Times are milliseconds since the storm's start. A time that is left out has not come yet.
 */
import type { ErrorCode } from '#src/system/error-table.js'
import type { Line } from '../testing/topic-lines.ts'

/** Stands for the web server, the registry and the hub where a fault or a wait names its parties. */
export const UPSTREAM = 'upstream'

/** Stands for the router of the outbound members in the same way. */
export const ROUTER = 'router'

/** The subject of notes that concern all work, such as those of faults. */
export const EVERYBODY = 'all'

export interface History {
  /** The time of the last entry. */
  now: number
  readonly members: readonly MemberFacts[]
  readonly phases: { readonly name: string; readonly ms: number }[]
  /** The kinds of scenes and faults, in the order in which they began. */
  readonly played: string[]
  readonly faults: Fault[]
  readonly orders: Order[]
  readonly sightings: Sighting[]
  readonly edits: Edit[]
  /** The marks of edits that were found at the end, at destinations and in rescue folders. */
  keptMarks?: readonly string[]
  readonly damages: Damage[]
  readonly cleanings: Cleaning[]
  readonly collections: Collection[]
  readonly downloads: Download[]
  readonly waits: Wait[]
  readonly published: Message[]
  /** The subscriber's lines. `start` marks each start of its process. */
  readonly heard: (Line | { readonly type: 'start' })[]
  readonly crashes: Crash[]
  readonly inventories: Inventory[]
  /** The same events as sentences, for the report. */
  readonly notes: Note[]
}

export interface MemberFacts {
  readonly name: string
  readonly isSeed: boolean
  readonly isOutbound?: boolean
  /** Omitted for a member whose quota is ample. */
  readonly quotaBytes?: number
}

export interface Span {
  readonly from: number
  to?: number
}

export interface Fault extends Span {
  /** `absent`: the member has not joined yet. `crash`: its agent has ended by itself. `forgetting`: the router loses its connections. */
  readonly kind: 'kill' | 'restart' | 'freeze' | 'crash' | 'absent' | 'full-disk' | 'partition' | 'outage' | 'forgetting' | DiskFault
  /** A member, `UPSTREAM` or `ROUTER`. A partition has `cuts` instead. */
  readonly at?: string
  readonly cuts?: readonly Cut[]
  /** The hung or broken disk holds only the member's destinations, and not its data directory. */
  readonly isOfDestinations?: boolean
}

/** `broken-disk`: it answers with EIO, or has spoilt a file without which the agent cannot work until its next start. */
type DiskFault = 'hung-disk' | 'broken-disk' | 'power-cut'

/** A disk has damaged a file of a data directory. That excuses no standstill, so it is not among the faults. */
export interface Damage {
  readonly at: number
  readonly member: string
  /** Relative to the data directory. */
  readonly path: string
  /** The file has vanished. */
  readonly isLoss?: boolean
}

/** Packets from the first member to the second are dropped. */
export type Cut = readonly [from: string, to: string]

/** Hashes of files by their relative paths. A single file has the path ''. */
export type Hashes = Readonly<Record<string, string>>

/** The hash of a file that its owner has edited. */
export const EDITED = 'edited'

export interface SourceFacts {
  readonly kind: 'file' | 'tree' | 'url' | 'id'
  readonly bytes: number
  /** The complete versions that the source has had. An order may deliver any of them. */
  readonly versions: { readonly name: string; readonly hashes: Hashes }[]
  /** The period in which the source was changed while orders were using it. If the source was deleted, the period has no end. */
  spoiled?: Span
  /** For a content id or an undo, the order that first delivered the content. */
  readonly deliveredBy?: string
}

export interface Order extends Span {
  /** An undo gets its id from the agent. */
  id: string
  /** `watch`: a change of a watched source. It has no result, and gets a receipt when a member is seen to have it. */
  readonly kind: 'send' | 'upload' | 'undo' | 'get' | 'watch'
  /** The destination, which is the same on all members. */
  readonly place: string
  /** The node where it was given. */
  readonly at: string
  readonly source: SourceFacts
  /** It has `--no-here`, so its own node is not meant. */
  readonly omitsSender?: boolean
  /** It asks to discard the machines' own files, by `--delete` or as a get. */
  readonly isDeleting?: boolean
  /** It is a release with a shared path, which later releases have to share too. */
  readonly isSharing?: boolean
  /** The scene has given it a cause to be refused with this code. */
  readonly mistake?: ErrorCode
  /** The agent has made its own copy of the source when it accepts the order. */
  readonly isCopied?: boolean
  readonly isRolling?: boolean
  readonly isStanding?: boolean
  /** Its timeout is too short for its size and rate, on purpose. */
  readonly isHurried?: boolean
  /** The order has a timeout, which makes it wait for members that are down. */
  readonly hasTimeout?: boolean
  /** It was given after the storm, to show that the cluster works again. */
  readonly isAfterwards?: boolean
  acceptedAt?: number
  cancelledAt?: number
  /** Each time at which a member got further. */
  readonly progress: number[]
  readonly receipts: Record<string, Outcome>
  /** Members whose failure was corrected to a success after the delivery ended, because the recall reached them too late. */
  doneAfterAll?: string[]
  /** Left out if the storm gave up waiting. */
  result?: Result
}

export interface Failure {
  readonly code: string
  readonly message: string
}

/** A member's receipt. */
export interface Outcome {
  /** When the storm heard of it. */
  readonly at: number
  /** Left out if the member is done. */
  readonly error?: Failure
  readonly multicastBytes?: number
  /** The storm has seen the files at the destination, and no agent has reported them. They may not be synced yet. */
  readonly isOnlySeen?: true
}

export interface Result {
  readonly error?: Failure
  readonly origin?: string
  readonly contentId?: string
  /** Left out for an order by the API. */
  readonly exitCode?: number
  /** The members that a standing order names as owed. */
  readonly owed?: readonly string[]
}

/** The files at a destination of one member. */
export interface Sighting {
  readonly at: number
  readonly place: string
  readonly member: string
  readonly occasion: 'receipt' | 'meanwhile' | 'end'
  /** The files are those of the release in use. */
  readonly isRelease: boolean
  /** All members write to this one destination. */
  readonly isShared?: true
  /** The release in use links to the shared directory. */
  readonly isSharing?: true
  readonly files: Hashes
}

/** The owner of a machine has edited or deleted a delivered file. */
export interface Edit {
  readonly at: number
  readonly place: string
  readonly member: string
  readonly path: string
  /** The new bytes, if they have to survive. They need not if the owner has overwritten them, or has raced with a rename. */
  mark?: string
}

/** A cleaner has removed a staged file. `place` is missing if the stage does not show its destination. */
export interface Cleaning {
  readonly at: number
  readonly member: string
  readonly place?: string
}

/** A call of `content gc`. */
export interface Collection extends Span {
  readonly member: string
}

/** A pull through a member's mirror, or a download through its cache. */
export interface Download extends Span {
  readonly way: 'mirror' | 'cache'
  readonly subject: string
  readonly member: string
  /** The hash of the upstream's present version. */
  readonly wanted: string
  /** The hashes of its earlier versions. */
  readonly earlier: readonly string[]
  readonly progress: number[]
  /** Left out if the storm gave up waiting. */
  result?: { readonly hash: string } | { readonly error: string }
}

/** Something that must come true once no fault of its parties prevents it. */
export interface Wait extends Span {
  readonly check: 'hang' | 'catch-up' | 'fresh'
  readonly subject: string
  readonly what: string
  readonly parties: readonly string[]
  /** The times at which the awaited work has moved, if it shows that. */
  readonly progress?: readonly number[]
  isMet: boolean
}

/** A message that its node has acknowledged. */
export interface Message {
  readonly publisher: string
  readonly epoch: string
  readonly seq: number
  readonly payload: string
}

/** A process has ended by itself, or an agent has logged a bug. */
export interface Crash {
  readonly subject: string
  readonly what: string
}

/** All that an idle agent still holds after a garbage collection. */
export interface Inventory {
  readonly member: string
  readonly temporaryFiles: readonly string[]
  /** Running deliveries, contents, and folders of contents that the store does not list. */
  readonly store: readonly string[]
  /** Open files among sources, destinations and contents. */
  readonly openFiles: readonly string[]
  readonly before: Usage
  readonly after: Usage
}

export interface Usage {
  readonly descriptors: number
  readonly threads: number
}

export interface Note {
  readonly at: number
  /** The time of day, as the agents' logs have it. */
  readonly time: string
  readonly subject: string
  readonly text: string
}

export function emptyHistory(members: readonly MemberFacts[]): History {
  const faults = { faults: [], edits: [], damages: [], cleanings: [], collections: [], crashes: [] }
  const work = { phases: [], played: [], orders: [], downloads: [], waits: [], published: [] }
  return { now: 0, members, ...faults, ...work, sightings: [], heard: [], inventories: [], notes: [] }
}
