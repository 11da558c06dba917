/** The times of the Serf layer. docs/specs/04-gossip.md §7.7. */

export interface SerfTimes {
  /** The interval between retries of failed members. Shorter heals a partition sooner; each retry costs a connection attempt. */
  readonly reconnectIntervalMs: number
  /** After a failed member has returned: the interval between retries of those that failed with it. Infinity for never. */
  readonly healIntervalMs: number
  /** How long a failed member is retried before it is removed from the table. */
  readonly reconnectTimeoutMs: number
  /** How long a member that has left stays in the table. */
  readonly tombstoneTimeoutMs: number
  /** The interval at which the table is checked for such expired members. */
  readonly reapIntervalMs: number
  /** How long an intent about an unknown member is kept. */
  readonly recentIntentTimeoutMs: number
  /** How long the leave intent may spread before membership is told. */
  readonly broadcastTimeoutMs: number
  /** How long a member stays after announcing its leave, to spread the news and to answer. */
  readonly leavePropagateDelayMs: number
  /** A query's default timeout is this many gossip intervals, times the logarithm of the cluster's size. */
  readonly queryTimeoutMult: number
  /** The least interval between two clock lines in the snapshot. */
  readonly snapshotClockIntervalMs: number
}

const DAY_MS = 24 * 3600 * 1000

/** Serf's times, except for retrying failed members. With Serf's 30 s a cluster stays split that long after the network has healed. */
export const SERF_TIMES: SerfTimes = {
  reconnectIntervalMs: 2000,
  healIntervalMs: 500,
  reconnectTimeoutMs: DAY_MS,
  tombstoneTimeoutMs: DAY_MS,
  reapIntervalMs: 15_000,
  recentIntentTimeoutMs: 5 * 60_000,
  broadcastTimeoutMs: 5000,
  leavePropagateDelayMs: 1000,
  queryTimeoutMult: 16,
  snapshotClockIntervalMs: 500,
}

/** Serf's own. */
export const CLASSIC_SERF_TIMES: SerfTimes = { ...SERF_TIMES, reconnectIntervalMs: 30_000, healIntervalMs: Infinity }
