/**
 * A receiver's process on a machine whose cores it shares with others: its socket keeps what comes until the process has its turn, and drops what
 * finds the socket full.
 *
 * The costs are those of agents that receive 64 MB on a machine of 16 (docs/performance.md).
 */
import { TURN_MS, type Work } from '../processor.ts'

/** Reading a datagram, the machines, and a share of hashing and writing its block, ms. */
const DATAGRAM_MS = 0.025

export class ReceiverProcess implements Work {
  /** Called when the turn is over, with what the process read in it. */
  readonly finish: (datagrams: readonly Uint8Array[]) => void
  readonly #mostDatagrams: number
  #unread: Uint8Array[] = []
  #reading = 0
  #dropped = 0
  /** Whether it waits for a core or has one. */
  isAwake = false

  constructor(mostDatagrams: number, finish: (datagrams: readonly Uint8Array[]) => void) {
    this.#mostDatagrams = mostDatagrams
    this.finish = finish
  }

  get hasUnread(): boolean {
    return this.#unread.length > 0
  }

  arrive(bytes: Uint8Array): void {
    if (this.#unread.length < this.#mostDatagrams) this.#unread.push(bytes)
    else this.#dropped++
  }

  begin(sliceMs: number): number {
    this.#reading = Math.min(this.#unread.length, Math.ceil((sliceMs - TURN_MS) / DATAGRAM_MS))
    return TURN_MS + this.#reading * DATAGRAM_MS
  }

  end(): void {
    this.finish(this.#unread.splice(0, this.#reading))
  }

  /** Datagrams that found the socket full since the call before, as the system counts them. */
  takeDropped(): number {
    const dropped = this.#dropped
    this.#dropped = 0
    return dropped
  }
}
