/**
 * The agent's end of a thread of `DifferenceJobs`. The thread starts with its first job, and ends after being idle for a while. A job reads
 * its inputs only as fast as it uses them, and works only a few pieces ahead.
 */
import { Worker } from 'node:worker_threads'
import { onAbort } from '../../../system/waiting.ts'
import { OnDemandThread } from '../../../system/threads/on-demand-thread.ts'
import type { BlobPiece } from './difference-forms.ts'
import { newRing, RingWriter } from './byte-ring.ts'
import type { Scratch } from './older-blob.ts'
import type { DifferenceJob, DifferenceJobs } from './difference-jobs.ts'

/** The thread ends after this time without a job, ms. */
const IDLE_MS = 60_000

/** A job as this end sees it. */
interface Running {
  readonly pieces: BlobPiece[]
  /** Set when the job has ended, with its error if it failed. */
  end: { readonly error?: unknown } | undefined
  /** Called at each change. */
  readonly wakes: Set<() => void>
}

export class JobThread {
  readonly #thread: OnDemandThread<DifferenceJobs>
  #jobs = 0
  #nextId = 1

  constructor(scratch: Scratch) {
    // The metrics know the thread by this name.
    const spawn = (): Worker => new Worker(new URL('./differences.worker.js', import.meta.url), { name: 'layers' })
    this.#thread = new OnDemandThread({ name: 'layers', settings: scratch, spawn, idleMs: IDLE_MS })
  }

  /** The number of running jobs. */
  get jobs(): number {
    return this.#jobs
  }

  /** Yields the job's pieces in order. Throws the error of the thread or of an input, or the signal's reason. */
  async *run(
    job: DifferenceJob,
    inputs: readonly [AsyncIterable<Uint8Array>, AsyncIterable<Uint8Array>],
    signal: AbortSignal,
  ): AsyncGenerator<BlobPiece, void, undefined> {
    signal.throwIfAborted()
    const thread = this.#thread
    const id = this.#nextId++
    const rings = [newRing(), newRing()] as const
    const running: Running = { pieces: [], end: undefined, wakes: new Set() }
    const unlisten = onAbort(signal, () => {
      running.pieces.length = 0
      running.end = undefined
      end(running, { error: signal.reason })
    })
    const onPiece = (piece: BlobPiece): void => {
      running.pieces.push(piece)
      wake(running)
    }
    const stop = new AbortController()
    this.#jobs++
    try {
      thread
        .call('run', { id, job, rings }, onPiece, () => wake(running), stop.signal)
        .then(
          () => end(running, {}),
          (error: unknown) => end(running, { error }),
        )
      for (const input of [0, 1] as const) {
        const ring = new RingWriter(rings[input], () => thread.tell('inputGrew', id, input))
        void this.#feed(running, inputs[input], ring, () => thread.tell('inputEnded', id, input))
      }
      for (;;) {
        const piece = running.pieces.shift()
        if (piece !== undefined) {
          thread.tell('more', id)
          yield piece
        } else if (running.end === undefined) await changed(running)
        else if ('error' in running.end) throw running.end.error
        else return
      }
    } finally {
      unlisten()
      end(running, {})
      this.#jobs--
      stop.abort()
    }
  }

  close(): Promise<void> {
    return this.#thread.close()
  }

  /** Copies an input into its ring as room becomes free, until the input or the job ends. */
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
