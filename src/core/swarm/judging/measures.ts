/** The scale on which peers and their tracker compare progress: a stripe with the best stripe, and a peer with the leader. */

/** A period lasts until the better side has gained this many runs, so that a single run does not decide. */
export const PERIOD_RUNS = 16
/** Full links are shared unevenly for a while, so a small difference must last for this many periods. */
export const PERIODS = 3
/** The worse side counts as keeping up if it gains at least this share of the better side's gain. Smaller differences are chance. */
export const KEEPING_UP = 0.8
/** Below this share the worse side counts as thin. An example is a peer that gets only one of its two stripes. */
export const THIN_SHARE = 0.6
/** Below this share the worse side counts as starved. Uneven sharing of a link cannot explain so large a difference. */
export const STARVED_SHARE = 0.25
/** At the end of every transfer, peers are up to this many runs apart. */
export const TAIL_RUNS = 32
/** Trees on short paths settle within this time after a change, so a report is remembered at least as long, ms. */
export const SETTLING_MS = 1500
/** Timers run about 1 ms late on a machine with free cores. Above this delay it is short of CPU. */
export const SHORT_WAIT_MS = 4
/**
 * A shortage of CPU still counts for this long after it was seen, because the origin finishes sending before the last peers have
 * everything.
 */
export const SHORTAGE_MS = 5000
