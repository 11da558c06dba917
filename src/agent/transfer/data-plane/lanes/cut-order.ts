/**
 * Lets several lanes cut one stream. Each scans its block on its own, waits for its turn, finds the boundaries in microseconds, and
 * passes the turn on with the state of the chunker. The turn goes from lane to lane through shared memory.
 */
import type { ChunkerState } from '../../../../core/content/chunker.ts'

/** No more blocks than this are under way. Each waits on a word of its own, so passing the turn wakes one thread. */
export const MAX_LANES = 64
/** The most chunks that wait for the rest of their run. */
const MAX_WAITING_CHUNKS = 1024
const STOPPED = -1
const STATE_WORDS = 5

/** The chunks before a block that no lane has hashed yet, and the open one after them. */
export interface CutState extends ChunkerState {
  readonly firstChunk: number
  readonly offset: number
  readonly lengths: readonly number[]
}

export class CutOrder {
  readonly memory: SharedArrayBuffer
  readonly #turns: Int32Array
  readonly #state: Float64Array

  /** Without `memory` it is a new order, in which block 0 has its turn. */
  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(4 * MAX_LANES + 8 * (STATE_WORDS + MAX_WAITING_CHUNKS))) {
    this.memory = memory
    this.#turns = new Int32Array(memory, 0, MAX_LANES)
    this.#state = new Float64Array(memory, this.#turns.byteLength)
  }

  /** Waits for the turn of a block. Resolves with undefined if the order was stopped. */
  async turn(block: number): Promise<CutState | undefined> {
    const word = block % MAX_LANES
    for (let seen = Atomics.load(this.#turns, word); seen !== block; seen = Atomics.load(this.#turns, word)) {
      if (seen === STOPPED) return undefined
      await Atomics.waitAsync(this.#turns, word, seen).value
    }
    const [pendingBytes = 0, hash = 0, firstChunk = 0, offset = 0, count = 0] = this.#state
    return { pendingBytes, hash, firstChunk, offset, lengths: [...this.#state.subarray(STATE_WORDS, STATE_WORDS + count)] }
  }

  /** Gives the turn to the block after this one. */
  pass(block: number, { pendingBytes, hash, firstChunk, offset, lengths }: CutState): void {
    this.#state.set([pendingBytes, hash, firstChunk, offset, lengths.length, ...lengths])
    this.#set((block + 1) % MAX_LANES, block + 1)
  }

  /** Ends all waits, because a block will never pass its turn on. */
  stop(): void {
    for (let word = 0; word < MAX_LANES; word++) this.#set(word, STOPPED)
  }

  #set(word: number, value: number): void {
    Atomics.store(this.#turns, word, value)
    Atomics.notify(this.#turns, word)
  }
}
