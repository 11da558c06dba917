/** Connects a session with a tracker of its swarm. It dials when `TrackerDials` says so. */
import { TrackerDials } from '../../../../core/swarm/links/link-dials.ts'
import { DeadlineTimer } from '../../../../system/time/deadline-timer.ts'
import type { Link } from '../links/link.ts'

export interface TrackerContactOptions {
  /** Swarm addresses, in the order in which they are tried; none where this node is the tracker. */
  readonly addresses: readonly string[]
  dial(address: string): Promise<Link>
  /** A tracker can be told things from now on. */
  onUp(link: Link): void
  /** No tracker hears this node now; another try follows. */
  onDown(): void
  /** From 0 to 1, so that peers that lost their tracker together don't come back together. */
  readonly random: () => number
}

/** The link to the tracker of one swarm. */
export class TrackerContact {
  /** The tracker's link while there is one. */
  link: Link | undefined
  /** The address of the tracker that was last reached. */
  address: string | undefined
  /** The address that was last tried. */
  dialled: string | undefined
  readonly #options: TrackerContactOptions
  readonly #dials: TrackerDials
  readonly #timer: DeadlineTimer = new DeadlineTimer(() => void this.#dial(this.#dials.nextDeadline()), { clock: performance })

  constructor(options: TrackerContactOptions) {
    this.#options = options
    this.#dials = new TrackerDials(options.addresses, options.random, performance.now())
  }

  /** Dials, where it is time; never rejects. */
  async connect(): Promise<void> {
    await this.#dial(performance.now())
  }

  /** Somebody else has ordered the same swarm, and names these trackers. */
  add(addresses: readonly string[]): void {
    const now = performance.now()
    this.#dials.add(addresses, now)
    void this.#dial(now)
  }

  /** There is a new link to the node at an address. If that is a tracker that this node waits for, it is dialled at once. */
  heard(address: string): void {
    const now = performance.now()
    if (this.#dials.heard(address, now)) void this.#dial(now)
  }

  /** The link is gone, or the tracker doesn't want it. */
  lost(): void {
    this.link = undefined
    if (this.#dials.isOver) return
    this.#dials.lost(performance.now())
    this.#timer.arm(this.#dials.nextDeadline())
    this.#options.onDown()
  }

  /** No more tries. */
  end(): void {
    this.#dials.end()
    this.#timer.stop()
  }

  async #dial(now: number): Promise<void> {
    const address = this.#dials.take(now)
    if (address === undefined) return
    this.dialled = address
    this.#timer.arm(Infinity)
    try {
      const link = await this.#options.dial(address)
      if (this.#dials.isOver) return
      this.link = link
      this.address = address
      this.#dials.reached()
      this.#options.onUp(link)
    } catch {
      // Unreachable now: the swarm goes on without it, and it is tried again.
      this.lost()
    }
  }
}
