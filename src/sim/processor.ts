/**
 * The cores of a machine that several hosts share. Each host is a single-threaded process. It waits for its turn, reads the frames that
 * have arrived, and leaves the core when it is done or its slice is over.
 *
 * The costs were measured on real agents (src/sim/README.md). A turn costs more than a frame, so processes that have to wait work in
 * larger, cheaper batches. A process that delivers nothing still takes a share of the cores.
 */

/** The fixed cost of a turn: the context switch, the event loop, and cold caches. */
export const TURN_MS = 0.55
/** The cost of each frame sent or received: system call, decoding, the machines. */
export const FRAME_MS = 0.03
/** Copying, hashing, writing and passing on, ms per byte. */
export const BYTE_MS: number = 0.1 / 65_536
/** The share of one core that a process uses for membership and other work outside the model. */
const IDLE_SHARE = 0.005
/** The share of all cores that is always left for deliveries. */
const MIN_SHARE = 0.1
/** The length of a time slice. */
const SLICE_MS = 3

/** The work that a host does when it has a core. */
export interface Work {
  /** Takes on as much work as fits into the slice, and returns how long it takes, ms. */
  begin(sliceMs: number): number
}

export class Processor<Process extends Work> {
  readonly #cores: number
  #freeCores: number
  #processes = 0
  readonly #waiting: Process[] = []

  constructor(cores: number) {
    this.#cores = cores
    this.#freeCores = cores
  }

  /** One more process runs on the machine. */
  add(): void {
    this.#processes++
  }

  /** A process has something to do. */
  wake(process: Process): void {
    this.#waiting.push(process)
  }

  /**
   * Gives a free core to the next waiting process, and returns the length of its turn. Returns undefined if no core is free or no process
   * waits. The caller calls `leave` after the turn.
   */
  next(): { readonly process: Process; readonly ms: number } | undefined {
    if (this.#freeCores === 0) return undefined
    const process = this.#waiting.shift()
    if (process === undefined) return undefined
    this.#freeCores--
    const share = Math.max(MIN_SHARE, 1 - (this.#processes * IDLE_SHARE) / this.#cores)
    return { process, ms: process.begin(SLICE_MS) / share }
  }

  leave(): void {
    this.#freeCores++
  }
}
