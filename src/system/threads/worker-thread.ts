/**
 * The owner's end of a worker thread: its start, its calls (`thread-port.ts`) and its end. The worker's end is `serveThread`.
 *
 * No call waits for a thread that has ended. Pending calls are rejected with the reason, and later ones with `shutting-down`.
 */
import type { Worker } from 'node:worker_threads'
import { asPolycastError, fail, type PolycastError } from '../errors.ts'
import { LifeSigns } from './life-signs.ts'
import type { ThreadOpener } from './serve-thread.ts'
import { ThreadPort, type Remote, type ResultOf } from './thread-port.ts'
import { ThreadProbe } from './thread-probe.ts'
import { ThreadWatch, type WatchOptions } from './thread-watch.ts'

export interface WorkerThreadOptions {
  /** The thread's name in the message about a crash, such as `data` or `gossip`. */
  readonly name: string
  /** The worker makes its served object from these. */
  readonly settings: unknown
  /** The object whose methods the worker may call. */
  readonly owner?: object
  /** Called once if the thread ends by itself after it was ready. */
  readonly onCrash?: (error: PolycastError) => void
  /** With these the thread is ended if it stops answering. Its calls then reject with `thread-stuck` or `disk-stalled`. */
  readonly watch?: WatchOptions
  /** Called if it was ended for that reason after it was ready. It may not have exited yet. */
  readonly onStuck?: () => void
}

type Ready<Served> = Served extends { start: infer Start } ? ResultOf<Start> : undefined

/** One worker that serves an object of the type `Served`. */
export class WorkerThread<Served> {
  /** The result of the served object's `start`. If the start fails, it rejects once the thread has exited or is stuck. */
  readonly ready: Promise<Ready<Served>>
  readonly remote: Remote<Served>
  readonly signs: LifeSigns = new LifeSigns()
  /** Resolves when the thread and its own threads are gone, and their descriptors are closed. */
  readonly exited: Promise<void>
  readonly #worker: Worker
  readonly #watch: ThreadWatch | undefined
  readonly #port: ThreadPort
  readonly #options: WorkerThreadOptions
  #state: 'starting' | 'running' | 'ended' | 'stuck' = 'starting'

  constructor(worker: Worker, options: WorkerThreadOptions) {
    this.#worker = worker
    this.#options = options
    this.#port = new ThreadPort(worker, options.owner ?? {})
    this.remote = this.#port.remote()
    worker.on('error', (error) => this.fail(asPolycastError(error)))
    worker.on('exit', (code) => this.fail(fail('internal', { reason: `the ${options.name} worker ended with code ${code}` })))
    this.#watch = options.watch && this.#startWatch(options.watch)
    this.exited = new Promise((resolve) => worker.once('exit', () => resolve(this.#watch?.end())))
    this.ready = this.#start()
  }

  /** Whether it can be called. */
  get isRunning(): boolean {
    return this.#state === 'starting' || this.#state === 'running'
  }

  /** See `ThreadWatch.blockage`. */
  get blockage(): PolycastError | undefined {
    return this.#watch?.blockage
  }

  /** A property of the served object that has methods of its own. */
  part<Name extends keyof Served & string>(name: Name): Remote<Served[Name]> {
    return this.#port.remote(name)
  }

  /** Calls the served object's `close` and then ends the thread. Does nothing if the thread has ended. */
  async close(): Promise<void> {
    if (!this.isRunning) return
    await this.#port.remote<{ close(): void }>().call('close')
    await this.terminate()
  }

  /** Ends the thread at once. Pending calls reject with `error`. */
  async terminate(error: PolycastError = fail('shutting-down', {})): Promise<void> {
    this.#state = 'ended'
    this.#port.end(error)
    await this.#worker.terminate()
  }

  /** Treats the thread as crashed. An owner calls this when the worker reports that it cannot go on. */
  fail(error: PolycastError): void {
    if (!this.isRunning) return
    const wasReady = this.#state === 'running'
    void this.terminate(error)
    if (wasReady) this.#options.onCrash?.(error)
  }

  #startWatch(options: WatchOptions): ThreadWatch {
    const { signs } = this
    const giveUp = (error: PolycastError): void => {
      const wasReady = this.#state === 'running'
      void this.terminate(error)
      this.#state = 'stuck'
      if (wasReady) this.#options.onStuck?.()
    }
    const thread = { name: this.#options.name, signs, probe: new ThreadProbe(this.#worker, signs), giveUp }
    return new ThreadWatch({ ...thread, ping: () => this.#port.ping(), isEnding: () => !this.isRunning }, options)
  }

  async #start(): Promise<Ready<Served>> {
    try {
      const ready = await this.#port.remote<ThreadOpener>().call('open', this.#options.settings, this.signs.memory)
      if (this.isRunning) this.#state = 'running'
      return ready as Ready<Served>
    } catch (error) {
      if (this.#state !== 'stuck') await this.terminate(asPolycastError(error))
      throw error
    }
  }
}
