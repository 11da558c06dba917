/** A worker that has loaded its code before it is needed. Loading takes most of a thread's start. */
import type { Worker } from 'node:worker_threads'

export class SpareWorker {
  readonly #spawn: () => Worker
  #worker: Worker | undefined
  #isClosed = false

  /** The workers of `spawn` must do nothing until they get a message. */
  constructor(spawn: () => Worker) {
    this.#spawn = spawn
  }

  /** Starts a worker for the next `take`. If that fails, `take` tries again, and its caller gets the error. */
  prepare(): void {
    if (this.#worker !== undefined || this.#isClosed) return
    try {
      const worker = this.#spawn()
      const forget = (): void => void (this.#worker === worker && (this.#worker = undefined))
      this.#worker = worker.on('error', forget).on('exit', forget)
    } catch {
      // The process may be out of threads or descriptors for the moment.
    }
  }

  /** The prepared worker, or a new one. It belongs to the caller. */
  take(): Worker {
    const worker = this.#worker ?? this.#spawn()
    this.#worker = undefined
    return worker
  }

  /** Ends the prepared worker, and prepares no other. */
  close(): void {
    this.#isClosed = true
    void this.#worker?.terminate()
    this.#worker = undefined
  }
}
