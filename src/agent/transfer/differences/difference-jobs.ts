/** The jobs of a thread for differences between layers. A job reads its inputs as they come, and makes pieces only as they are wanted. */
import { onAbort } from '../../../system/waiting.ts'
import { handOver } from '../../../system/threads/thread-port.ts'
import { applyDifference } from './apply-difference.ts'
import { RingReader } from './byte-ring.ts'
import type { BlobPiece } from './difference-forms.ts'
import { makeDifference } from './make-difference.ts'
import type { Scratch } from './older-blob.ts'

/** Input 0 is the older layer. Input 1 is the newer layer or the difference. */
export type JobInput = 0 | 1

export type DifferenceJob =
  | { readonly kind: 'make'; readonly maxBytes: number; readonly isAny?: boolean }
  | { readonly kind: 'apply'; readonly blobBytes: number }

/** A job with its number and the shared memory of its inputs. */
export interface NumberedJob {
  readonly id: number
  readonly job: DifferenceJob
  readonly rings: readonly [SharedArrayBuffer, SharedArrayBuffer]
}

interface Running {
  readonly inputs: readonly [RingReader, RingReader]
  /** How many more pieces may be sent now. */
  wanted: number
  wake?: () => void
}

/** At most this many pieces wait outside the thread. */
const MAX_PIECES_AHEAD = 3

/** The object that the thread serves. Calls about a job that has ended are ignored. */
export class DifferenceJobs {
  readonly #scratch: Scratch
  readonly #running: Map<number, Running> = new Map()
  /** Differences are made one at a time, because each takes up to 80 MB of memory. This settles when the last one has ended. */
  #made: Promise<unknown> = Promise.resolve()

  constructor(scratch: Scratch) {
    this.#scratch = scratch
  }

  /** Does a job. `onPiece` gets the pieces of the layer or of the difference; `onRoom` says that a full ring has room again. */
  async run({ id, job, rings }: NumberedJob, onPiece: (piece: BlobPiece) => void, onRoom: () => void, signal: AbortSignal): Promise<void> {
    const running: Running = { inputs: [new RingReader(rings[0], onRoom), new RingReader(rings[1], onRoom)], wanted: MAX_PIECES_AHEAD }
    this.#running.set(id, running)
    onAbort(signal, () => {
      for (const input of running.inputs) input.fail(signal.reason as Error)
      running.wake?.()
    })
    const work = async (): Promise<void> => {
      for await (const piece of this.#pieces(job, running)) {
        running.wanted--
        onPiece(handOver(piece, [piece.bytes.buffer]))
        while (running.wanted === 0 && !signal.aborted) await new Promise<void>((resolve) => (running.wake = resolve))
        if (signal.aborted) break
      }
    }
    const done = job.kind === 'make' ? this.#made.then(work) : work()
    if (job.kind === 'make') this.#made = done.catch(() => undefined) // The caller gets the error.
    await done.finally(() => this.#running.delete(id))
  }

  /** The ring of an input has new bytes. */
  inputGrew(id: number, input: JobInput): void {
    this.#running.get(id)?.inputs[input].woken()
  }

  inputEnded(id: number, input: JobInput): void {
    this.#running.get(id)?.inputs[input].end()
  }

  /** One more piece may be sent. */
  more(id: number): void {
    const running = this.#running.get(id)
    if (running === undefined) return
    running.wanted++
    running.wake?.()
  }

  async *#pieces(job: DifferenceJob, { inputs: [older, other] }: Running): AsyncGenerator<BlobPiece, void, undefined> {
    const scratch = this.#scratch
    if (job.kind === 'apply') return yield* applyDifference(older, other, { blobBytes: job.blobBytes, scratch })
    // The pieces of a difference follow each other, so they need no offset.
    for await (const bytes of makeDifference(older, other, { ...job, scratch })) yield { offset: 0, bytes }
  }
}
