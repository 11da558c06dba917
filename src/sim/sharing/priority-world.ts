/** A host sends two transfers of different priorities, each to a receiver of its own. It drives `Leftover` as `precedence.ts` does. */
import { Random } from '../../core/lib/random.ts'
import { Capacity } from '../../core/sharing/capacity.ts'
import { FramePacer } from '../../core/sharing/frame-pacer.ts'
import { Leftover, type PeriodRates } from '../../core/sharing/leftover.ts'
import { Network } from '../network.ts'

const SENDER = 0
const PERIOD_MS = 400
const WINDOW_BYTES = 256 * 1024

interface Transfer {
  readonly receiver: number
  readonly pacer: FramePacer
  wantedBytesPerSec: number
  sentBytes: number
}

export class PriorityWorld {
  readonly network: Network
  readonly #capacity: Capacity = new Capacity()
  readonly leftover: Leftover = new Leftover(this.#capacity)
  readonly #linkBytesPerSec: number
  readonly #chunkBytes: number
  readonly #random: Random
  readonly #higher: Transfer
  readonly #lower: Transfer
  /** The sent bytes at the end of the last period. */
  #counted = { higher: 0, lower: 0 }

  /** A frame holds one chunk, and `chunkBytes` is their average size. */
  constructor(seed: string, linkBytesPerSec: number, chunkBytes: number) {
    this.network = new Network({ seed, latencyMs: 1 })
    this.#linkBytesPerSec = linkBytesPerSec
    this.#chunkBytes = chunkBytes
    this.#random = new Random(seed).fork('chunks')
    this.#addHost()
    const transfer = (): Transfer => ({ receiver: this.#addHost(), pacer: new FramePacer(), wantedBytesPerSec: 0, sentBytes: 0 })
    this.#higher = transfer()
    this.#lower = transfer()
    this.network.at(PERIOD_MS, (now) => this.#endPeriod(now))
  }

  /** Runs while the transfers want these shares of the link. Returns the shares that have arrived. */
  run(seconds: number, wanted: PeriodRates): PeriodRates {
    const { network } = this
    const arrived = (transfer: Transfer): number => this.#arrivedBytes(transfer) / seconds / this.#linkBytesPerSec
    const before = { higher: arrived(this.#higher), lower: arrived(this.#lower) }
    this.#higher.wantedBytesPerSec = wanted.higher * this.#linkBytesPerSec
    this.#lower.wantedBytesPerSec = wanted.lower * this.#linkBytesPerSec
    let isOver = false
    network.at(network.now + 1000 * seconds, () => (isOver = true))
    this.#send()
    network.run(Infinity, () => isOver)
    return { higher: arrived(this.#higher) - before.higher, lower: arrived(this.#lower) - before.lower }
  }

  #addHost(): number {
    const link = { upBytesPerSec: this.#linkBytesPerSec, downBytesPerSec: this.#linkBytesPerSec }
    return this.network.addHost(link, { receive: () => this.#send(), timeout: () => this.#send(), down: () => undefined })
  }

  #endPeriod(now: number): void {
    const last = this.#counted
    this.#counted = { higher: this.#higher.sentBytes, lower: this.#lower.sentBytes }
    const rateOf = (key: keyof PeriodRates): number => (1000 * (this.#counted[key] - last[key])) / PERIOD_MS
    this.#capacity.measured(rateOf('higher') + rateOf('lower'), now)
    this.leftover.measured({ higher: rateOf('higher'), lower: rateOf('lower') }, PERIOD_MS, now)
    this.#send()
    this.network.at(now + PERIOD_MS, (then) => this.#endPeriod(then))
  }

  #send(): void {
    this.network.setTimer(SENDER, Math.min(this.#fill(this.#higher, Infinity), this.#fill(this.#lower, this.leftover.bytesPerSec)))
  }

  /** Sends as much as a transfer's rate and window allow. Returns when its next frame is due; Infinity if no timer is needed. */
  #fill(transfer: Transfer, limitBytesPerSec: number): number {
    const { pacer, receiver, wantedBytesPerSec } = transfer
    const { now } = this.network
    if (wantedBytesPerSec === 0) return Infinity
    pacer.set(Math.min(wantedBytesPerSec, limitBytesPerSec), now)
    while (transfer.sentBytes - this.#arrivedBytes(transfer) < WINDOW_BYTES) {
      if (pacer.dueAt > now) return pacer.dueAt
      const bytes = Math.round(this.#chunkBytes * (0.5 + this.#random.float()))
      this.network.send(SENDER, receiver, bytes, undefined)
      pacer.sent(bytes, now)
      transfer.sentBytes += bytes
    }
    return Infinity
  }

  #arrivedBytes({ receiver }: Transfer): number {
    return this.network.hosts[receiver]!.receivedBytes
  }
}
