/** The answer of `polycast why`, as the HTTP API has it. Plain data. docs/operating/troubleshooting.md explains each cause. */

export const CAUSES = [
  'source',
  'uplink',
  'link',
  'path',
  'shared-link',
  'disk',
  'cpu',
  'loss',
  'zone',
  'buffers',
  'rate-limit',
  'hook',
  'batches',
  'failure',
  'nothing',
  'unknown',
] as const

/** The terms of the least time: the origin's uplink, the sum of all uplinks, a member's downlink, and a link that members share. */
export const NETWORK_LIMIT_KINDS = ['origin-uplink', 'uplinks', 'downlink', 'shared-link'] as const

export const SUBJECT_KINDS = ['delivery', 'member', 'image'] as const

export interface WhyQuestion {
  /** A delivery's id or name, a member or an image; by default the last delivery. */
  readonly subject?: string | undefined
  /** Needed only where a name fits several kinds. */
  readonly kind?: (typeof SUBJECT_KINDS)[number] | undefined
}

export interface Verdict {
  readonly cause: (typeof CAUSES)[number]
  /** The member at which the cause lies. */
  readonly member?: string
  /** With the cause `path`: the other end. The cause lies at this member or at `member`. */
  readonly sender?: string
  /** With the cause `shared-link`: the members behind that link, as far as they were asked. */
  readonly members?: readonly string[]
  readonly sentence: string
  readonly evidence: readonly string[]
  /** The numbers of the evidence, by names that end in their unit. */
  readonly figures: Readonly<Record<string, number>>
  readonly advice: string
}

/** The measurements of a verdict. */
export type Facts = Pick<Verdict, 'evidence' | 'figures'>

export interface NetworkLimit {
  readonly kind: (typeof NETWORK_LIMIT_KINDS)[number]
  /** The member that has the link. A `downlink` without one stands for those of all members. */
  readonly member?: string
  /** With the kind `shared-link`: the members behind that link, as far as they were asked. */
  readonly members?: readonly string[]
  /** The rate while it was full. */
  readonly bytesPerSec: number
}

/** The limit of the network that bound a delivery, and how near the delivery came to it. */
export interface Bound {
  /** One limit, or two if the evidence cannot tell which of them was reached. */
  readonly limits: readonly NetworkLimit[]
  /** The least time that the limit allows. */
  readonly leastMs: number
  /** The time of the delivery, or of the member that was asked about. */
  readonly tookMs: number
  /** `tookMs / leastMs`. */
  readonly ratio: number
  readonly sentence: string
}

export interface Subject {
  readonly kind: (typeof SUBJECT_KINDS)[number]
  readonly name: string
  /** The id of the delivery that was judged; missing for an image that engines have pulled. */
  readonly delivery?: string
}

/** A member that gave no measurements. `outdated`: its agent takes none; `silent`: it did not answer; `no-record`: it has none of this. */
export interface Gap {
  readonly member: string
  readonly reason: 'outdated' | 'silent' | 'no-record'
}

export interface WhyReport extends Verdict {
  readonly subject: Subject
  readonly isRunning: boolean
  /** One sentence on size, members and time. */
  readonly summary: string
  /** Missing unless a link was shown to be full, and to account for the time. */
  readonly bound?: Bound
  readonly gaps: readonly Gap[]
  /** Sentences on failures, on the choice between swarm and multicast, and on the limits of the evidence. */
  readonly notes: readonly string[]
}
