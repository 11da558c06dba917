/**
 * A receiver's process on a machine with shared cores. Its socket buffers datagrams until the process has its turn, and drops them when it
 * is full.
 *
 * The costs were measured on 16 agents that receive 64 MB on one machine (bench/multicast/README.md).
 */
import { TURN_MS, type Work } from '../processor.ts'

/** The cost of one datagram: reading it, the machines, and its share of hashing and writing the block. */
const DATAGRAM_MS = 0.025

export class ReceiverProcess implements Work {
  /** Called at the end of a turn, with the datagrams read in it. */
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

  /** The datagrams dropped at the full socket since the last call, like the kernel's counter. */
  takeDropped(): number {
    const dropped = this.#dropped
    this.#dropped = 0
    return dropped
  }
}
