/**
 * Lets lanes sleep while another lane writes to the same file. The kernel allows one writer at a time anyway, but the others spin. That
 * takes a fifth of the time where few cores do all the work. With many cores spinning is quicker, and lanes take no turns.
 *
 * A turn only saves CPU. So a lane that has waited for long writes without it, and a lane that hangs or has ended holds nobody up.
 */
const MAX_CORES = 4
/** Files share these locks by their descriptors. */
const LOCKS = 64
const MAX_WAIT_MS = 20

/** The memory that the lanes of a node share; undefined if they need no turns. */
export function writeTurnsFor(cores: number): SharedArrayBuffer | undefined {
  return cores <= MAX_CORES ? new SharedArrayBuffer(LOCKS * Int32Array.BYTES_PER_ELEMENT) : undefined
}

export class WriteTurns {
  readonly #locks: Int32Array

  constructor(memory: SharedArrayBuffer) {
    this.#locks = new Int32Array(memory)
  }

  /** Blocks the thread until its turn. `end` must follow. */
  begin(fd: number): void {
    const lock = fd % LOCKS
    while (Atomics.exchange(this.#locks, lock, 1) === 1) if (Atomics.wait(this.#locks, lock, 1, MAX_WAIT_MS) === 'timed-out') return
  }

  end(fd: number): void {
    Atomics.store(this.#locks, fd % LOCKS, 0)
    Atomics.notify(this.#locks, fd % LOCKS, 1)
  }
}
