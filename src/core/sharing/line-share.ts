/**
 * The rate of the priority `normal` on a link that leaves the site (docs/specs/24-sharing.md §3).
 *
 * A swarm crosses a site's line with several connections, and each would take as much as a service's one. Flows share a line by their
 * bytes in its queue. So in a trial, each link steers a standing queue towards half of its length. Alone, the links still fill the line.
 * A service fills the other half and more, and so presses the links down to about half of the rate that TCP gave them.
 */
import { READ_EVERY_MS, type PathReading } from './delay-control.ts'
import { nextMultiple } from './interface-share.ts'

/** The shortest queue that can be distinguished from the jitter of hosts: `ms`, plus the share `ofTrip` of the round trip. */
const LEAST_QUEUE = { ms: 15, ofTrip: 0.1 } as const
/** The rate and the queue that TCP alone gives are measured for this long before a trial, ms. */
const MEASURED_MS = 1500
/**
 * Thresholds for a link's share of the measured rate. The share never falls below `least`. Below `pressed`, other traffic is pressing the
 * link. Above `free`, the trial ends.
 */
const SHARE = { least: 0.55, pressed: 0.85, free: 1.25 } as const
/**
 * When the queue is empty, the rate is raised by `atOnce` immediately, and the share grows by `rise` per second. When the queue is full,
 * the rate is lowered by `atOnce`, and the share shrinks by `fall` per second.
 */
const GAIN = { atOnce: 0.1, rise: 0.75, fall: 0.25 } as const
/**
 * Trials begin at a multiple of `everyMs` on the clock, so that the links of all nodes make room together. One ends when nothing has
 * pressed the link for `freeMs`. After `maxMs` it ends too, so that the rate is measured anew.
 */
const TRIAL = { everyMs: 8000, freeMs: 3000, maxMs: 28_000 } as const
/** A long queue takes time to drain. Other traffic is reported only after it has pressed a link for this multiple of the full queue. */
const REPORTED_QUEUES = 5

interface Sample {
  readonly at: number
  readonly arrivedBytes: number
  readonly queueMs: number
}

interface Trial {
  readonly measuredBytesPerSec: number
  readonly fullMs: number
  readonly endAt: number
  share: number
  pressedAt: number
  unpressedAt: number
  steeredAt: number
}

/** All times are those of a clock that the nodes have in common. */
export class LineShare {
  /** Infinity for no limit. */
  bytesPerSec: number = Infinity
  #samples: Sample[] = []
  #trial: Trial | undefined

  /** Whether other traffic keeps the queue long, although the link has made room. */
  get isYielding(): boolean {
    const trial = this.#trial
    return trial !== undefined && trial.pressedAt - trial.unpressedAt > REPORTED_QUEUES * trial.fullMs
  }

  get isInTrial(): boolean {
    return this.#trial !== undefined
  }

  /**
   * Takes the queue on the receiver's own downlink. If most of the queue is there, the trial ends: the receiver is slow, and its senders
   * within its site would take all the room that this link makes.
   */
  toldQueue(downlinkMs: number): void {
    if (this.#trial === undefined || 2 * downlinkMs < this.#trial.fullMs) return
    this.#trial = undefined
    this.bytesPerSec = Infinity
  }

  /** The time until the next reading is needed, ms; 0 if it is needed now. */
  idleMs(now: number): number {
    return this.#trial !== undefined || this.#samples.length > 0 ? 0 : Math.max(0, nextMultiple(now, TRIAL.everyMs) - MEASURED_MS - now)
  }

  /** `ownQueueMs` is the part of the queue that is on this machine's uplink, and not on the line. */
  measured(reading: PathReading, now: number, ownQueueMs: number = 0): void {
    const { arrivedBytes, tcp } = reading
    if (tcp === undefined) return
    const queueMs = Math.max(0, queueMsOf(reading) - ownQueueMs)
    if (this.#trial !== undefined) return this.#steer(this.#trial, queueMs, now)
    this.#samples.push({ at: now, arrivedBytes, queueMs })
    if (nextMultiple(now, TRIAL.everyMs) === nextMultiple(this.#samples[0]!.at, TRIAL.everyMs)) return
    this.#trial = trialAfter(this.#samples, LEAST_QUEUE.ms + LEAST_QUEUE.ofTrip * tcp.minRttMs)
    this.#samples = []
  }

  #steer(trial: Trial, queueMs: number, now: number): void {
    const room = Math.max(-1, Math.min(1, 1 - (2 * queueMs) / trial.fullMs))
    // The clock may jump, and a busy process may read late.
    const seconds = Math.max(0, Math.min(4 * READ_EVERY_MS, now - trial.steeredAt)) / 1000
    trial.share = Math.max(SHARE.least, trial.share * (1 + room * seconds * (room > 0 ? GAIN.rise : GAIN.fall)))
    if (trial.share < SHARE.pressed) trial.pressedAt = now
    else trial.unpressedAt = now
    const hasEnded =
      trial.share > SHARE.free || now - trial.pressedAt > TRIAL.freeMs || now > trial.endAt || now < trial.steeredAt - MEASURED_MS
    trial.steeredAt = now
    this.bytesPerSec = hasEnded ? Infinity : trial.measuredBytesPerSec * trial.share * (1 + room * GAIN.atOnce)
    if (hasEnded) this.#trial = undefined
  }
}

/**
 * Estimates the queue as the lower of two measures that both overstate it. The round trip includes the way back, and the frame's wait
 * includes delays in the two processes.
 */
export function queueMsOf({ waitMs, tcp }: PathReading): number {
  return tcp === undefined ? 0 : Math.min(waitMs, tcp.rttMs - tcp.minRttMs)
}

/** Returns a new trial if the link has sent through a standing queue for most of `MEASURED_MS`, and otherwise undefined. */
function trialAfter(samples: readonly Sample[], leastMs: number): Trial | undefined {
  const [first, { at, arrivedBytes }] = [samples[0]!, samples.at(-1)!]
  const queues = samples.map(({ queueMs }) => queueMs)
  const spanMs = at - first.at
  if (spanMs < 0.75 * MEASURED_MS || spanMs > TRIAL.everyMs / 2 || arrivedBytes === first.arrivedBytes) return undefined
  if (Math.min(...queues) < leastMs) return undefined
  const measuredBytesPerSec = (1000 * (arrivedBytes - first.arrivedBytes)) / spanMs
  return {
    measuredBytesPerSec,
    fullMs: Math.max(...queues),
    endAt: at + TRIAL.maxMs,
    share: 1,
    pressedAt: at,
    unpressedAt: at,
    steeredAt: at,
  }
}
