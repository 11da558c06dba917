/** Drives the sharing machine of a simulated node, as `node-sharing.ts` does in the agent. Links are known by the other host's index. */
import type { Priority } from '../../core/lib/priority.ts'
import type { PathReading } from '../../core/sharing/delay-control.ts'
import { NO_LIMITS, type Limits } from '../../core/sharing/priority-limits.ts'
import { ROUND_MS, SharingMachine, type SharingOutlet } from '../../core/sharing/sharing-machine.ts'
import type { Network } from '../network.ts'

/** The node's links. */
export interface SharedLinks {
  readonly windowOf: (other: number) => { readonly arrivedBytes: number; readonly waitMs: number }
  readonly onTurn: (other: number) => void
  readonly tellPace: (other: number, pace: Limits) => void
}

export class HostSharing {
  readonly machine: SharingMachine<number>
  readonly priority: Priority
  readonly #network: Network
  readonly #index: number
  /** The bytes that each link has brought in this round. */
  readonly #received: Map<number, number> = new Map()
  #last = { at: 0, sentBytes: 0, receivedBytes: 0, foreignSentBytes: 0, foreignReceivedBytes: 0 }

  constructor(network: Network, index: number, priority: Priority, { windowOf, onTurn, tellPace }: SharedLinks) {
    this.#network = network
    this.#index = index
    this.priority = priority
    const readPath = (other: number): PathReading => {
      const { arrivedBytes, waitMs } = windowOf(other)
      const minRttMs = network.pathMs(index, other)
      return { arrivedBytes, waitMs, tcp: { minRttMs, rttMs: minRttMs + network.queueMs(index, other), lostPackets: 0 } }
    }
    // The network has no packets, so nothing is marked or limited below the frames.
    const packets = { sharesLine: () => false, askQueue: () => undefined, limitPackets: () => undefined, mark: () => undefined }
    const outlet: SharingOutlet<number> = { readPath, onTurn, tellPace, isOnUplink: () => true, ...packets }
    this.machine = new SharingMachine(outlet)
  }

  received(other: number, bytes: number): void {
    this.#received.set(other, (this.#received.get(other) ?? 0) + bytes)
  }

  nextDeadline(): number {
    return Math.min(this.#last.at + ROUND_MS, this.machine.nextDeadline())
  }

  handleTimeout(now: number): void {
    if (now >= this.#last.at + ROUND_MS) this.#round(now)
    this.machine.handleTimeout(now)
  }

  #round(now: number): void {
    const host = this.#network.hosts[this.#index]!
    const { receivedBytes, foreignReceivedBytes } = host
    // The network counts a frame when it begins, but an interface counts packet by packet.
    const unsentBytes = (Math.max(0, host.upFreeAt - now) * host.options.upBytesPerSec) / 1000
    const sentBytes = host.sentBytes - unsentBytes
    const foreignSentBytes = host.foreignSentBytes - (host.sending?.pipe.onForeignFrame === undefined ? 0 : unsentBytes)
    const last = this.#last
    this.#last = { at: now, sentBytes, receivedBytes, foreignSentBytes, foreignReceivedBytes }
    const perSec = (bytes: number): number => (1000 * bytes) / (now - last.at)
    const split = (all: number, foreign: number) => ({ own: perSec(all - foreign), foreign: perSec(foreign) })
    const up = split(sentBytes - last.sentBytes, foreignSentBytes - last.foreignSentBytes)
    const down = split(receivedBytes - last.receivedBytes, foreignReceivedBytes - last.foreignReceivedBytes)
    const received = new Map(Array.from(this.#received, ([other, bytes]) => [other, perSec(bytes)]))
    for (const other of received.keys()) this.#received.set(other, 0)
    const left = { limits: NO_LIMITS, used: NO_LIMITS }
    this.machine.measured({ up, down, received, sourceBytesPerSec: 0, lowest: this.priority, left }, now)
  }
}
