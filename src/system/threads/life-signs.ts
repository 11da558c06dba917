/** The signs of life that a thread leaves in shared memory. A thread that hangs cannot tell its owner in any other way. */
import { readlinkSync } from 'node:fs'

/** A longer path is cut off. */
const MAX_PATH_BYTES = 4096
/** The words before the path. */
const BEATS = 0
const CALL = 1
const PATH_BYTES = 2
const PROCESS_ID = 3
const TASK_ID = 4
const WORDS = 5

export class LifeSigns {
  readonly memory: SharedArrayBuffer
  readonly #words: Int32Array
  readonly #path: Buffer
  #calls = 0
  #lastPath = ''

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(4 * WORDS + MAX_PATH_BYTES)) {
    this.memory = memory
    this.#words = new Int32Array(memory, 0, WORDS)
    this.#path = Buffer.from(memory, 4 * WORDS)
  }

  // ---- for the owner ----

  /** Changes with each message that the thread takes, and with each of its calls of the disk. It is 0 until the thread has started. */
  get beats(): number {
    return Atomics.load(this.#words, BEATS)
  }

  /** The running call of the disk, as a number that differs from call to call; 0 between calls. */
  get running(): number {
    return Atomics.load(this.#words, CALL)
  }

  /** The file of the running call. */
  get path(): string {
    return this.#path.toString('utf8', 0, this.#words[PATH_BYTES])
  }

  /** The thread's folder in /proc. Undefined until it has started, and on a system without /proc. */
  get folder(): string | undefined {
    const task = Atomics.load(this.#words, TASK_ID)
    return task === 0 ? undefined : `/proc/${this.#words[PROCESS_ID]}/task/${task}`
  }

  // ---- for the thread ----

  /** Marks the calling thread as the one that leaves these signs. */
  begin(): void {
    try {
      const [processId = 0, , task = 0] = readlinkSync('/proc/thread-self').split('/').map(Number)
      this.#words[PROCESS_ID] = processId
      Atomics.store(this.#words, TASK_ID, task)
    } catch {
      // This system has no /proc.
    }
    this.beat()
  }

  beat(): void {
    Atomics.add(this.#words, BEATS, 1)
  }

  /** Makes a blocking call on a file. */
  call<T>(path: string, work: () => T): T {
    if (path !== this.#lastPath) this.#words[PATH_BYTES] = this.#path.write((this.#lastPath = path))
    Atomics.store(this.#words, CALL, (this.#calls = (this.#calls % 2 ** 30) + 1))
    try {
      return work()
    } finally {
      Atomics.store(this.#words, CALL, 0)
      this.beat()
    }
  }
}
