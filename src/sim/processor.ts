/**
 * The cores of a machine that several hosts share: each host is a process with one thread, which waits for its turn, reads what has come
 * meanwhile, and leaves the core when it has done that or its slice is over.
 *
 * What work costs is measured at agents (docs/simulator.md). A turn costs more than a frame, so that processes that have to wait do more in
 * one go; and a process that delivers nothing takes its share, too.
 */

/** Switching, the event loop, and caches that others have used meanwhile, ms. */
export const TURN_MS = 0.55
/** Each frame that comes or goes: system call, decoding, the machines, ms. */
export const FRAME_MS = 0.03
/** Copying, hashing, writing and passing on, ms per byte. */
export const BYTE_MS: number = 0.1 / 65_536
/** What a process takes of one core for membership and whatever else is not in the model. */
const IDLE_SHARE = 0.005
/** Of all cores, so much is always left for those with something to deliver. */
const LEAST_SHARE = 0.1
/** After so long the next one has the core, ms. */
const SLICE_MS = 3

/** What a host wants to do when it has a core. */
export interface Work {
  /** Takes up as much as may be done in so long, ms, and says how long that takes. */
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

  /** The next one that gets a core, with how long it has it, ms; undefined where there is none, or no core. `leave` follows. */
  next(): { readonly process: Process; readonly ms: number } | undefined {
    if (this.#freeCores === 0) return undefined
    const process = this.#waiting.shift()
    if (process === undefined) return undefined
    this.#freeCores--
    const share = Math.max(LEAST_SHARE, 1 - (this.#processes * IDLE_SHARE) / this.#cores)
    return { process, ms: process.begin(SLICE_MS) / share }
  }

  leave(): void {
    this.#freeCores++
  }
}
