/**
 * The agent's end of a thread of `worker.ts`: started with its first job, ended when there was none for a while. A job takes bytes from what it is
 * given only as fast as it uses them, and works ahead by some pieces only.
 */
import { Worker } from 'node:worker_threads'
import { asPolycastError, deserialiseError, fail, type PolycastError } from '../errors.ts'
import type { LayerPiece } from './apply-difference.ts'
import { newRing, RingWriter } from './byte-ring.ts'
import type { FromLayerWorker, LayerJob, LayerWorkerData, ToLayerWorker } from './worker-protocol.ts'

/** The thread ends when there was no job for so long, ms. */
const IDLE_MS = 60_000

/** A job as this end sees it. */
interface Running {
  readonly pieces: LayerPiece[]
  /** How it ended: with nothing, or with what went wrong. */
  end: { readonly error?: unknown } | undefined
  /** Called at each change. */
  readonly wakes: Set<() => void>
}

export class LayerThread {
  readonly #data: LayerWorkerData
  readonly #jobs: Map<number, Running> = new Map()
  #worker: Worker | undefined
  #nextId = 1
  #idleTimer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(data: LayerWorkerData) {
    this.#data = data
  }

  /** Jobs that run now. */
  get jobs(): number {
    return this.#jobs.size
  }

  /** Pieces in their order. Throws what went wrong, in the thread or in an input, and the signal's reason. */
  async *run(
    job: LayerJob,
    inputs: readonly [AsyncIterable<Uint8Array>, AsyncIterable<Uint8Array>],
    signal: AbortSignal,
  ): AsyncGenerator<LayerPiece, void, undefined> {
    signal.throwIfAborted()
    if (this.#isClosed) throw fail('shutting-down', {})
    const id = this.#nextId++
    const rings = [newRing(), newRing()] as const
    const running: Running = { pieces: [], end: undefined, wakes: new Set() }
    const abort = (): void => {
      running.pieces.length = 0
      running.end = undefined
      end(running, { error: signal.reason })
    }
    this.#jobs.set(id, running)
    signal.addEventListener('abort', abort)
    clearTimeout(this.#idleTimer)
    this.#worker ??= this.#start()
    try {
      this.#say({ type: 'begin', id, job, rings })
      for (const input of [0, 1] as const) {
        const ring = new RingWriter(rings[input], () => this.#say({ type: 'input', id, input }))
        void this.#feed(running, inputs[input], ring, () => this.#say({ type: 'input-end', id, input }))
      }
      for (;;) {
        const piece = running.pieces.shift()
        if (piece !== undefined) {
          this.#say({ type: 'more', id })
          yield piece
        } else if (running.end === undefined) await changed(running)
        else if ('error' in running.end) throw running.end.error
        else return
      }
    } finally {
      signal.removeEventListener('abort', abort)
      end(running, {})
      this.#jobs.delete(id)
      this.#say({ type: 'stop', id })
      this.#idle()
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#idleTimer)
    const worker = this.#worker
    this.#worker = undefined
    this.#failAll(fail('shutting-down', {}))
    await worker?.terminate()
  }

  /** Hands an input on as far as there is room for it, until it or the job is over. */
  async #feed(running: Running, bytes: AsyncIterable<Uint8Array>, ring: RingWriter, over: () => void): Promise<void> {
    try {
      for await (const part of bytes) {
        for (let at = 0; at < part.length;) {
          while (running.end === undefined && !ring.hasRoom()) await changed(running)
          if (running.end !== undefined) return
          at += ring.put(part.subarray(at))
        }
      }
      if (running.end === undefined) over()
    } catch (error) {
      end(running, { error })
    }
  }

  #say(message: ToLayerWorker): void {
    this.#worker?.postMessage(message)
  }

  #idle(): void {
    if (this.#jobs.size > 0 || this.#isClosed) return
    this.#idleTimer = setTimeout(() => {
      const worker = this.#worker
      this.#worker = undefined
      void worker?.terminate()
    }, IDLE_MS).unref()
  }

  #start(): Worker {
    const worker = new Worker(new URL('./worker.js', import.meta.url), { name: 'layers', workerData: this.#data })
    worker.on('message', (message: FromLayerWorker) => this.#receive(message))
    worker.on('error', (error) => this.#ended(worker, asPolycastError(error)))
    worker.on('exit', (code) => this.#ended(worker, fail('internal', { reason: `the layers worker ended with code ${code}` })))
    return worker
  }

  /** It ended by itself: its jobs have failed, and the next one starts it anew. */
  #ended(worker: Worker, error: PolycastError): void {
    if (this.#worker !== worker) return
    this.#worker = undefined
    this.#failAll(error)
  }

  #failAll(error: PolycastError): void {
    for (const running of this.#jobs.values()) end(running, { error })
  }

  #receive(message: FromLayerWorker): void {
    const running = this.#jobs.get(message.id)
    if (running === undefined) return
    switch (message.type) {
      case 'room':
        return wake(running)
      case 'piece':
        running.pieces.push(message.piece)
        return wake(running)
      case 'done':
        return end(running, {})
      case 'failed':
        return end(running, { error: deserialiseError(message.error) })
    }
  }
}

function end(running: Running, how: { readonly error?: unknown }): void {
  running.end ??= how
  wake(running)
}

function wake(running: Running): void {
  const wakes = [...running.wakes]
  running.wakes.clear()
  for (const one of wakes) one()
}

function changed(running: Running): Promise<void> {
  return new Promise((resolve) => void running.wakes.add(resolve))
}
