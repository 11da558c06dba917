/** The options of a session's rate control. docs/specs/07-multicast.md §11. */
import type { RateMode } from '../packets/session-types.ts'

export interface RateOptions {
  /**
   * `fair` shares a link about equally with a TCP flow. `scavenger` gives way to TCP and uses only spare capacity. `fixed` sends at
   * `initialBytesPerSec` regardless of loss, for networks that are reserved for it.
   */
  readonly mode: RateMode
  /**
   * The rate at the start where none is known, bytes/s on the wire. Higher: short transfers end sooner, but a link that is too slow loses
   * the first round.
   */
  readonly initialBytesPerSec: number
  /** The rate that an earlier session to the same receivers has found, bytes/s on the wire; 0 for none. The start tests it. */
  readonly knownBytesPerSec: number
  /** The highest rate, bytes/s on the wire: the speed of the sender's link if known, or the operator's limit if that is lower. */
  readonly mostBytesPerSec: number
  /** The lowest rate, bytes/s, unless no receiver answers. A receiver that cannot keep up with it counts as slow. */
  readonly leastBytesPerSec: number
  /**
   * The shortest time between two doublings of the start, ms. A doubling also waits for a report on the previous one. Shorter: a steeper
   * start, which overshoots the link further.
   */
  readonly leastRoundMs: number
  /**
   * The rate is halved each time that packets go out for this long without any report, ms. Shorter: a pause of all receivers costs rate.
   */
  readonly silenceMs: number
  /** The rate that an unanswered session falls to, bytes/s. It is enough to notice when a receiver answers again. */
  readonly silentBytesPerSec: number
  /**
   * The share of the rate that remains after loss with a queue. 0.7 is CUBIC's value, so two flows that lose together keep their ratio.
   * Lower: more is left to others, and recovery takes longer.
   */
  readonly congestionFactor: number
  /**
   * The share of the rate that remains after loss without a queue, until the next reports show whether the rate caused it. Nearer to 1:
   * cheaper if it did not, but the result is less certain.
   */
  readonly trialFactor: number
  /** The start ends at this share of the rate that arrived. It is below 1 so that the queue built by the start can drain. */
  readonly startExitShare: number
  /** During the start, loss below this share without a queue counts as random at once. If it is not, the next doubling shows it. */
  readonly startTolerance: number
  /**
   * A loss counts as "with a queue" from this delay on, ms. It must exceed the timing error of a busy receiver. A switch with small buffers
   * stays below it, and is found by trials.
   */
  readonly lossQueueMs: number
  /**
   * `fair` yields at a queue longer than this, ms, which is before TCP loses a packet. Higher: it competes better where queues are always
   * long, and makes them longer.
   */
  readonly fairQueueMs: number
  /**
   * A queue this long, ms, must be in the receiver's own socket: its machine is busy, and the rate follows its reading. The value exceeds
   * the queue of any LAN switch. Shorter: a busy receiver has less to catch up with.
   */
  readonly busyQueueMs: number
  /** The target queue of `scavenger`, ms, as in LEDBAT. Higher: less timid where clocks are inexact, but it takes more from TCP. */
  readonly scavengerQueueMs: number
  /** The share of the rate that remains after yielding to a queue. */
  readonly yieldFactor: number
  /**
   * If the queue has not drained to half of the limit after this many yields in a row, another flow is filling it. `fair` then reacts only
   * to losses until it sees the queue drained. More: a surer diagnosis, but more rate is lost until then.
   */
  readonly mostFutileYields: number
  /** The packet size of the TCP flow that `fair` imitates. The rate grows by `tcpGrowth` such packets per round trip. */
  readonly tcpPacketBytes: number
  /**
   * The growth after the start, in packets per round trip. CUBIC's friendly region has 0.53 with a factor of 0.7 (RFC 9438 §4.3). A little
   * more makes up for yielding to queues, which CUBIC does not do.
   */
  readonly tcpGrowth: number
  /**
   * The shortest round trip assumed, ms. Growth depends on its inverse square, and on a LAN packets spend less time in flight than in
   * sockets.
   */
  readonly leastRoundTripMs: number
  /** The growth of `scavenger` after the start, bytes/s per second. It doubles for each `scavengerDoublingMs` without trouble. */
  readonly scavengerBytesPerSec2: number
  readonly scavengerDoublingMs: number
  /** The share of the rate that `scavenger` keeps after loss with a queue. */
  readonly scavengerCongestionFactor: number
  /**
   * A receiver whose own socket drops more than this share holds the rate at its reading speed. Below that share, repairs are cheaper than
   * slowing down.
   */
  readonly overrunTolerance: number
  /**
   * A receiver is slow if it would hold the rate below this share of the median capacity. Lower: more patience with slow receivers, and all
   * others wait for them.
   */
  readonly slowShare: number
  /**
   * How long a receiver must be slow before `takeSlow` returns it, ms. Shorter: a pause of its process gets it expelled. Longer: the others
   * are held up for longer.
   */
  readonly slowHoldMs: number
  /** How long a receiver's best throughput counts as its capacity, unless it has had losses since, ms. */
  readonly provenMs: number
  /** A receiver that has reported nothing for this long no longer counts, ms. */
  readonly staleMs: number
  /** Limit for tracked receivers. Reports of further ones are counted and ignored. */
  readonly mostReceivers: number
  /**
   * Proactive parity covers the loss of the receiver at this quantile. Higher: fewer rounds of repair, but all receivers carry parity that
   * few need.
   */
  readonly proactiveQuantile: number
  /** Below this loss no proactive parity is sent. */
  readonly leastProactive: number
  /** Limit for proactive parity, as a share of the source symbols. */
  readonly mostProactive: number
}

const MB = 1_000_000

export const DEFAULT_RATE_OPTIONS: RateOptions = {
  mode: 'fair',
  initialBytesPerSec: 10 * MB,
  knownBytesPerSec: 0,
  mostBytesPerSec: 1250 * MB,
  leastBytesPerSec: 0.1 * MB,
  leastRoundMs: 10,
  silenceMs: 500,
  silentBytesPerSec: 0.02 * MB,
  congestionFactor: 0.7,
  trialFactor: 0.85,
  startExitShare: 0.9,
  startTolerance: 0.1,
  lossQueueMs: 2,
  fairQueueMs: 5,
  busyQueueMs: 250,
  scavengerQueueMs: 3,
  yieldFactor: 0.92,
  mostFutileYields: 4,
  tcpPacketBytes: 1500,
  tcpGrowth: 0.8,
  leastRoundTripMs: 2,
  scavengerBytesPerSec2: MB,
  scavengerDoublingMs: 2000,
  scavengerCongestionFactor: 0.35,
  overrunTolerance: 0.05,
  slowShare: 0.5,
  slowHoldMs: 250,
  provenMs: 5000,
  staleMs: 3000,
  mostReceivers: 20_000,
  proactiveQuantile: 0.5,
  leastProactive: 0.001,
  mostProactive: 0.5,
}
