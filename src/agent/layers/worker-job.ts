/** One job in the thread of differences: its inputs as they come, its pieces as far as they are wanted, and its end. */
import { fail, serialiseError } from '../errors.ts'
import { applyDifference, type LayerPiece } from './apply-difference.ts'
import { RingReader } from './byte-ring.ts'
import { makeDifference } from './make-difference.ts'
import type { Scratch } from './older-layer.ts'
import { PIECES_AHEAD, type FromLayerWorker, type LayerInput, type LayerJob } from './worker-protocol.ts'

type Post = (message: FromLayerWorker, transfer?: readonly ArrayBuffer[]) => void

export class WorkerJob {
  readonly #id: number
  readonly #post: Post
  readonly #inputs: readonly [RingReader, RingReader]
  #wanted = PIECES_AHEAD
  #isStopped = false
  #wake: (() => void) | undefined

  constructor(id: number, rings: readonly [SharedArrayBuffer, SharedArrayBuffer], post: Post) {
    this.#id = id
    this.#post = post
    const wakeWriter = (): void => post({ type: 'room', id })
    this.#inputs = [new RingReader(rings[0], wakeWriter), new RingReader(rings[1], wakeWriter)]
  }

  input(input: LayerInput): RingReader {
    return this.#inputs[input]
  }

  more(): void {
    this.#wanted++
    this.#wake?.()
  }

  stop(): void {
    this.#isStopped = true
    for (const input of this.#inputs) input.fail(fail('cancelled', { reason: 'nobody needs it any more' }))
    this.#wake?.()
  }

  /** Does the job, and says how it ended. Never rejects. */
  async run(job: LayerJob, scratch: Scratch): Promise<void> {
    try {
      for await (const piece of this.#pieces(job, scratch)) {
        this.#wanted--
        this.#post({ type: 'piece', id: this.#id, piece }, [piece.bytes.buffer as ArrayBuffer])
        while (this.#wanted === 0 && !this.#isStopped) await new Promise<void>((resolve) => (this.#wake = resolve))
        if (this.#isStopped) break
      }
      this.#post({ type: 'done', id: this.#id })
    } catch (error) {
      this.#post({ type: 'failed', id: this.#id, error: serialiseError(error) })
    }
  }

  async *#pieces(job: LayerJob, scratch: Scratch): AsyncGenerator<LayerPiece, void, undefined> {
    const [older, other] = this.#inputs
    if (job.kind === 'apply') return yield* applyDifference(older, other, { blobBytes: job.blobBytes, scratch })
    let offset = 0
    for await (const bytes of makeDifference(older, other, { maxBytes: job.maxBytes, scratch })) {
      yield { offset, bytes }
      offset += bytes.length
    }
  }
}
