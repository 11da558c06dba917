/**
 * The accepted connections whose purpose is not known yet. Anybody can make them, so their places are shared out by address.
 *
 * An applicant is refused only after its handshake, which computes for a millisecond or more. An address that comes back after each refusal
 * could fill every turn of the event loop with those, and all other conversations would time out. So the handshakes of such an address
 * wait in a queue, which gets about half of the thread's time.
 */
import type { Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { SharedPlaces } from '../../../../system/network/shared-places.ts'
import { monotonicClock, type Clock } from '../../../../system/time/clock.ts'
import { pause } from '../../../../system/waiting.ts'

/** Beyond this, the address with the most visitors loses its oldest, since members need only milliseconds. */
export const MAX_VISITORS = 2048
/** The addresses are forgiven once the queue is empty, and none has been refused for this long. */
const SLOWED_MS = 5000
const HANDSHAKES_AT_ONCE = 8

export class Visitors {
  readonly #clock: Clock
  readonly #places: SharedPlaces<Socket> = new SharedPlaces(MAX_VISITORS, 'oldest')
  readonly #slowed: Set<string | undefined> = new Set()
  #slowedAt = 0
  /** The visitors whose handshake has not begun, oldest first. */
  readonly #queue: Map<Socket, () => void> = new Map()
  #isServingQueue = false

  constructor(clock: Clock = monotonicClock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#places.size
  }

  /** Runs a connection's handshake when it is its turn. Resolves with undefined if the connection has ended before. */
  async receive<Visit>(socket: Socket, handshake: () => Promise<Visit>): Promise<Visit | undefined> {
    const loser = this.#places.take(socket, socket.remoteAddress)
    if (loser !== undefined) this.#release(loser.destroy())
    if (this.#queue.size === 0 && this.#clock.now() - this.#slowedAt > SLOWED_MS) this.#slowed.clear()
    if (this.#slowed.has(socket.remoteAddress))
      await new Promise<void>((resolve) => {
        // An error destroys the socket, which is noticed below.
        socket.on('error', () => undefined)
        this.#queue.set(socket, resolve)
        if (!this.#isServingQueue) void this.#serveQueue()
      })
    const visit = socket.destroyed ? undefined : await handshake()
    this.#places.free(socket)
    return visit
  }

  /** Notes an address that has asked for more places of applicants than it may have. */
  slowDown(address: string): void {
    if (this.#slowed.size < MAX_VISITORS) this.#slowed.add(address)
    this.#slowedAt = this.#clock.now()
  }

  close(): void {
    for (const socket of this.#places.holders) this.#release(socket.destroy())
  }

  async #serveQueue(): Promise<void> {
    for (this.#isServingQueue = true; this.#queue.size > 0;) {
      const begunAt = this.#clock.now()
      for (const socket of [...this.#queue.keys()].slice(0, HANDSHAKES_AT_ONCE)) this.#release(socket)
      // The handshakes compute when the event loop polls, which it does between two immediates.
      await nextTurn()
      await nextTurn()
      await pause(this.#clock, this.#clock.now() - begunAt)
    }
    this.#isServingQueue = false
  }

  #release(socket: Socket): void {
    this.#queue.get(socket)?.()
    this.#queue.delete(socket)
  }
}
