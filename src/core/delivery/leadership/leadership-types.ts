/** The inputs and outputs of the leadership machine, and its view of the node. docs/specs/17-records.md §8. */
import type { Ballot } from '../../lib/ballot.ts'
import type { Lead } from '../lead.ts'
import type { Order as StoredOrder, Rollout } from '../order.ts'

/** An order without a lead has no replicas. The machine passes all further fields of an order on unchanged. */
export interface ReplicatedOrder extends StoredOrder {
  readonly lead?: Lead
}

export type Led<Order = ReplicatedOrder> = Order & { readonly lead: Lead }
export type OrderHead = Omit<Led, 'members'>

/** The node's state in memory. The machine reads it at any time, and changes it only by requests. */
export interface LeadershipView<Order = ReplicatedOrder> {
  /** The order in this node's ledger. */
  own(id: string): Order | undefined
  /** The order in this node's replica of the records, without and with its members. */
  head(id: string): OrderHead | undefined
  replica(id: string): Led<Order> | undefined
  /** The highest ballot in that replica; term 0 without one. */
  ballot(id: string): Ballot
  /** Whether that replica is of an order that has not ended, or holds a claim. */
  isPinned(id: string): boolean
  /** When the order in that replica was written. */
  writtenAt(id: string): number
  /** The nodes that should hold the order's records, in their order. */
  replicaNodes(id: string): readonly { readonly name: string; readonly isSeed: boolean }[]
  /** This node is live, too. */
  status(name: string): 'live' | 'left' | 'dead' | 'unknown'
  /** Whether receivers follow a member that speaks for another origin. In a secured cluster only a seed may. */
  mayStandBy(name: string): boolean
  /** The order's coordinator on this node. It is `held-up` while its next step waits for voters that do not answer. */
  coordinator(id: string): 'running' | 'held-up' | undefined
}

export interface LeadershipOptions {
  readonly self: string
  /** The series of this node's order numbers. */
  readonly series: string
  /** A member that is still unknown this long after the start counts as gone. */
  readonly graceMs: number
  readonly hasEtcd: boolean
}

export type Command = 'cancel' | 'pause' | 'resume' | 'force'

/** The authority for a claim: the node's own decision, an operator's command or cancel, or the word that the voters are to be replaced. */
export type Warrant = 'own' | 'person' | 'cancel' | 'force'

/** An error of the agent's table. */
export interface Failure {
  readonly code: string
  readonly params: Readonly<Record<string, string | number>>
}

/** Why an order has no coordinator: a claim has failed, or the failover needs an operator. */
export type Obstacle = { readonly type: 'failed'; readonly failure: Failure } | { readonly type: 'idle'; readonly coordinator: string }

/** The value of a rolling delivery's key in etcd. */
export interface EtcdEntry {
  readonly term: number
  readonly driver: string
  readonly rollout: Rollout
}

/** Work that a caller asks of the machine. It is answered with `done` or the result named here, or with `failed`. */
export type Job =
  /** Chooses the voters of a new order. `led`. */
  | { readonly type: 'lead'; readonly order: ReplicatedOrder }
  /** Writes the order now, with all members or with the changed ones. `written`; never fails. */
  | { readonly type: 'replicate' | 'flush' }
  /** Commits the current step of a rolling delivery. */
  | { readonly type: 'commit' }
  /** Finds out after a restart whether this node still coordinates an order of its ledger. `resumed`; never fails. */
  | { readonly type: 'resume' }
  /** A standby asks whether this node coordinates the order, or did so to its end. `probed`. */
  | { readonly type: 'answer-probe'; readonly isBelowFloor: boolean }
  /** Brings an operator's command to the coordinator, wherever that is. `signed` is passed on in `forward`. */
  | { readonly type: 'command'; readonly command: Command; readonly signed?: unknown }
  /** Carries out a command that `forward` has brought here. */
  | { readonly type: 'obey'; readonly command: Command; readonly mayTakeOver: boolean }

/** A read or a write goes to the replica nodes and to `also`. It ends when `isEnough` accepts the nodes that have answered, or all have. */
export interface Quorum {
  readonly also: readonly string[]
  readonly isEnough?: (names: readonly string[]) => boolean
}

/** Work that the machine asks of its driver. It is answered with `done` or the result named here, or with `failed`. */
export type Request<Order = ReplicatedOrder> =
  /** Reads the order's records, and updates the replica here if there is one. `read`; never fails. */
  | { readonly type: 'read'; readonly quorum: Quorum }
  /** Writes the receipts of `members` in the order's term. With `hasOrder` it also writes the order, and removes a claim. `written`. */
  | {
      readonly type: 'write'
      readonly order: Led<Order>
      readonly members: readonly string[]
      readonly hasOrder: boolean
      readonly quorum: Quorum
    }
  /** Writes a claim, so that the nodes which take it refuse all lower ballots. `written`. */
  | { readonly type: 'fence'; readonly term: number; readonly warrant: Warrant; readonly quorum: Quorum }
  /** Reads the key in etcd, and swaps it for the value that `next` gives: undefined removes it, and `keep` leaves it. `swapped`. */
  | { readonly type: 'swap'; readonly next: (known: EtcdEntry | undefined) => EtcdEntry | undefined | 'keep' }
  /** Puts an order into the ledger, and starts its coordinator if `isToRun`. An inherited order was last coordinated in another term. */
  | { readonly type: 'store'; readonly order: Order; readonly isInherited: boolean; readonly isToRun: boolean }
  /** Removes the order from the ledger. */
  | { readonly type: 'drop' }
  /** Gives `answer-probe` to another node. `probed`. */
  | { readonly type: 'probe'; readonly to: string }
  /** Asks all replica nodes for their state of the order. `found`. */
  | { readonly type: 'find' }
  /** Gives `obey` to a node, which may be this one. */
  | { readonly type: 'forward'; readonly to: string; readonly command: Command; readonly mayTakeOver: boolean; readonly signed: unknown }
  /** Passes a command to the coordinator on this node. A cancel is done when the coordinator has ended. */
  | { readonly type: 'steer'; readonly command: 'cancel' | 'pause' | 'resume' }

/** The answer to a job or to a request. */
export type Result<Order = ReplicatedOrder> =
  | { readonly type: 'done' }
  | { readonly type: 'failed'; readonly failure: Failure }
  | { readonly type: 'led'; readonly lead: Lead }
  /** `forgotten`: a standby may have ended the order so long ago that the replicas have dropped it. */
  | { readonly type: 'resumed'; readonly fate: 'driven' | 'moved' | 'forgotten' }
  | { readonly type: 'probed'; readonly isCoordinator: boolean }
  /** `order` decodes the newest records, which is costly. `mayBeOutdated`: a node may have dropped a later state of them. */
  | {
      readonly type: 'read'
      readonly from: readonly string[]
      readonly ballot: Ballot
      readonly order: () => Led<Order> | undefined
      /** How many of the order's members these records lack. It is costly too. */
      readonly missingMembers?: () => number
      readonly mayBeOutdated: boolean
    }
  /** `by` are the nodes that have the records on their disks, this one among them; none if the write was overruled. */
  | { readonly type: 'written'; readonly by: readonly string[]; readonly overruledBy?: Ballot }
  /** `known` is the value that was read. */
  | { readonly type: 'swapped'; readonly isSwapped: boolean; readonly known: EtcdEntry | undefined }
  /** The coordinator and the state by the newest replica, and the nodes that have a replica, the newest first. */
  | { readonly type: 'found'; readonly found: { by: string; isRunning: boolean; holders: readonly string[] } | undefined }

export type LeadershipInput<Order = ReplicatedOrder> =
  /** The members are known. `pinned` are the orders with a pinned replica here. */
  | { readonly type: 'start'; readonly pinned: readonly string[] }
  /** The node stops. Pending changes are written, and no request follows. */
  | { readonly type: 'stop' }
  | { readonly type: 'member-changed'; readonly name: string }
  | { readonly type: 'replica-changed'; readonly id: string }
  /** The ledger has recorded a change of an order, or of one of its members. */
  | { readonly type: 'order-changed'; readonly id: string; readonly member?: string }
  /** A receiver says that another node coordinates the order. */
  | { readonly type: 'doubt'; readonly id: string }
  /** The caller chooses `token`, which the answer repeats. */
  | { readonly type: 'job'; readonly token: number; readonly id: string; readonly job: Job }
  | { readonly type: 'result'; readonly token: number; readonly result: Result<Order> }

export type LeadershipOutput<Order = ReplicatedOrder> =
  /** Each request must get one `result` with its token. */
  | { readonly type: 'request'; readonly token: number; readonly id: string; readonly request: Request<Order> }
  | { readonly type: 'answer'; readonly token: number; readonly result: Result<Order> }
  /** Stops the order's coordinator on this node, if there is one, without ending the order. */
  | { readonly type: 'step-down'; readonly id: string }
  /** For the log. */
  | { readonly type: 'taking-over'; readonly id: string; readonly lead: Lead }
  | { readonly type: 'no-coordinator' | 'not-replicated'; readonly id: string; readonly failure: Failure }
