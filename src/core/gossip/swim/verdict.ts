/**
 * The evidence for why a member is thought to be gone. That is an operator's first question, and the logs of other failure detectors do not
 * answer it.
 */

/** One path by which a probe tried to reach its target. */
export interface ProbePath {
  /** A ping by packet, through another member, or on a stream. */
  readonly kind: 'direct' | 'indirect' | 'stream'
  /** The member that the packet or stream went to: the relay if the path is indirect, else the target. */
  readonly via: string
  readonly sentAt: number
  /**
   * - `ack`: the target answered.
   * - `nack`: the relay answered that the target had not.
   * - `failed`: the ping could not be sent, or the stream broke.
   * - `refused`: the host said that nothing listens there, so the process is gone.
   * - `silent`: no answer came.
   */
  readonly outcome: 'ack' | 'nack' | 'failed' | 'refused' | 'silent'
  /** The time from sending to the outcome; undefined if the path stayed silent. */
  readonly afterMs: number | undefined
  /** The error text, if there was one. */
  readonly reason: string | undefined
}

/** A probe, with all its paths and their outcomes. */
export interface ProbeEvidence {
  /** The member that probed, which is always the one that reports this. */
  readonly by: string
  readonly about: string
  readonly startedAt: number
  readonly endedAt: number
  /** The prober's health score at the start. Above 0, it waited longer because it doubted itself. */
  readonly healthScore: number
  /** The last successful round trip to the target before this probe. */
  readonly lastRttMs: number | undefined
  readonly paths: readonly ProbePath[]
}

/** A member that suspects another, and when that was heard here. */
export interface Accusation {
  readonly by: string
  readonly at: number
}

/** The source of a verdict: this member's own probe, a suspicion that expired here, a packet, or another member's push/pull. */
export type VerdictSource = 'probe' | 'time-out' | 'packet' | 'push-pull'

export interface Verdict {
  readonly about: string
  readonly state: 'suspect' | 'dead' | 'left'
  readonly incarnation: number
  /** The member that says so; the member itself if it left. */
  readonly from: string
  readonly source: VerdictSource
  readonly at: number
  /** The accusers, in the order in which they were heard here; empty if it was not suspected here. */
  readonly accusers: readonly Accusation[]
  /**
   * The reason for the length of its timeout. `gone`: a connection was refused and another member bears that out, so a short one is enough.
   * `silent`: the trouble may pass. Undefined if it was not suspected here.
   */
  readonly grounds: 'gone' | 'silent' | undefined
  /** The time that it had to refute, as known at `at`; undefined if it was not suspected here. */
  readonly timeoutMs: number | undefined
  /** This member's last failed probe of it, if any. */
  readonly probe: ProbeEvidence | undefined
}
