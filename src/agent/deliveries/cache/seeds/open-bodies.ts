/** The bodies that a seed is passing on to members. Each call takes the next piece, so a slow member slows only its own download. */
import { randomBytes } from 'node:crypto'
import { fail } from '../../../../system/errors.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { within } from '../../../../system/waiting.ts'
import { PIECE_BYTES } from '../written-head.ts'
import type { BodyPart } from './via-seeds-calls.ts'

interface Body {
  readonly member: string
  readonly pieces: AsyncIterator<Uint8Array, void>
  /** Ends the request to the upstream. */
  readonly end: () => void
  /** The read that the last call did not wait for, or the bytes that did not fit into it. */
  next: Promise<IteratorResult<Uint8Array, void>> | undefined
  cancelExpiry: () => void
}

/** When more bodies than this are open, the seed refuses the request and the member asks another seed. */
const MAX_BODIES = 1024
/** A body that its member does not ask for is dropped after this time, ms. */
const IDLE_MS = 120_000
/** A call that has some bytes waits this long for more, ms. */
const GATHER_MS = 20

export class OpenBodies {
  readonly #clock: Clock
  readonly #bodies = new Map<string, Body>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Opens a body and returns the bytes that are available at once. `end` is called when the body is over.
   * Errors: overloaded, and those of `pieces`.
   */
  async open(member: string, pieces: AsyncIterator<Uint8Array, void>, end: () => void): Promise<BodyPart> {
    const handle = randomBytes(32).toString('hex')
    const body = { member, pieces, end, next: undefined, cancelExpiry: () => undefined }
    this.#bodies.set(handle, body)
    if (this.#bodies.size <= MAX_BODIES) return this.#gather(handle, body, false)
    this.#drop(handle)
    throw fail('overloaded', { reason: `it passes ${MAX_BODIES} downloads on already` })
  }

  /** Answers `cache.more`. Errors: bad-request, and those of the pieces. */
  async more(member: string, handle: string, isWanted: boolean): Promise<BodyPart> {
    const body = this.#bodies.get(handle)
    if (body?.member !== member) throw fail('bad-request', { reason: `it has restarted, or was not asked for ${IDLE_MS / 1000} s` })
    if (isWanted) return this.#gather(handle, body, true)
    this.#drop(handle)
    return { base64: '' }
  }

  close(): void {
    for (const handle of this.#bodies.keys()) this.#drop(handle)
  }

  async #gather(handle: string, body: Body, needsBytes: boolean): Promise<BodyPart> {
    body.cancelExpiry()
    const gathered: Uint8Array[] = []
    const base64 = (): string => Buffer.concat(gathered).toString('base64')
    const until = this.#clock.now() + GATHER_MS
    try {
      for (let room = PIECE_BYTES; room > 0;) {
        const reading = (body.next ??= body.pieces.next())
        const next = await (needsBytes && room === PIECE_BYTES ? reading : within(this.#clock, until - this.#clock.now(), reading))
        if (next === undefined) break
        if (next.done === true) {
          this.#drop(handle)
          return { base64: base64() }
        }
        // A piece is valid only until the next one is asked for.
        gathered.push(Buffer.from(next.value.subarray(0, room)))
        body.next = next.value.length > room ? Promise.resolve({ value: next.value.subarray(room) }) : undefined
        room -= next.value.length
      }
    } catch (error) {
      this.#drop(handle)
      throw error
    }
    if (this.#bodies.has(handle)) body.cancelExpiry = this.#clock.schedule(IDLE_MS, () => this.#drop(handle))
    return { base64: base64(), rest: handle }
  }

  #drop(handle: string): void {
    const body = this.#bodies.get(handle)
    this.#bodies.delete(handle)
    body?.cancelExpiry()
    body?.end()
    // Nobody waits for the rest, or for its error.
    body?.pieces.return?.().catch(() => undefined)
  }
}
