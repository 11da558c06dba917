/**
 * Batches the messages of gossip's thread to the main thread, and the lines for the snapshot file. Waking a thread costs more than the work
 * on a message, and every member wakes for every change of every other.
 *
 * A batch holds all that one input has caused. When members change in a long burst, routine changes wait too, so the burst costs one
 * message and one write a second however many members change. Any other message takes the waiting ones along, which keeps the order.
 */
import type { Clock } from '../../../system/time/clock.ts'
import type { GossipWorkerEvent } from './gossip-protocol.ts'
import { isPublished } from './published-values.ts'

/** This many routine batches in a row go out at once. */
export const BURST_BATCHES: number = 32
/** After that, one goes out in each such interval. */
export const BATCH_INTERVAL_MS: number = 1000
/** A batch of this many items waits no longer. */
export const MAX_WAITING_ITEMS: number = 4096

export interface OutboxOptions {
  /** It must not run backwards. */
  readonly clock: Clock
  /** Called before `post`, so the snapshot has all that the main thread has been told. */
  readonly write: (lines: readonly string[]) => void
  readonly post: (events: readonly GossipWorkerEvent[]) => void
}

export class Outbox {
  readonly #options: OutboxOptions
  #events: GossipWorkerEvent[] = []
  #lines: string[] = []
  /** When all routine batches so far would be out, at one per interval. */
  #drainedAt = -Infinity
  #isQueued = false
  #cancelWait: (() => void) | undefined

  constructor(options: OutboxOptions) {
    this.#options = options
  }

  post(event: GossipWorkerEvent): void {
    this.#events.push(event)
    if (isRoutine(event)) this.#flushInTurn()
    else this.flushSoon()
  }

  /** Takes a line for the snapshot. */
  write(line: string): void {
    this.#lines.push(line)
    this.#flushInTurn()
  }

  /** Sends everything after the present input. That is before the answer to a running call of the main thread. */
  flushSoon(): void {
    if (this.#isQueued) return
    this.#isQueued = true
    void Promise.resolve().then(() => this.flush())
  }

  flush(): void {
    const [events, lines] = [this.#events, this.#lines]
    this.#events = []
    this.#lines = []
    this.#isQueued = false
    this.#cancelWait?.()
    this.#cancelWait = undefined
    if (lines.length > 0) this.#options.write(lines)
    if (events.length > 0) this.#options.post(events)
  }

  #flushInTurn(): void {
    if (this.#events.length + this.#lines.length >= MAX_WAITING_ITEMS) return this.flushSoon()
    if (this.#isQueued || this.#cancelWait !== undefined) return
    const { clock } = this.#options
    const now = clock.now()
    const backlogMs = Math.max(0, this.#drainedAt - now)
    const waitMs = Math.min(backlogMs - (BURST_BATCHES - 1) * BATCH_INTERVAL_MS, BATCH_INTERVAL_MS)
    this.#drainedAt = now + Math.min(backlogMs, BURST_BATCHES * BATCH_INTERVAL_MS) + BATCH_INTERVAL_MS
    if (waitMs <= 0) this.flushSoon()
    else this.#cancelWait = clock.schedule(waitMs, () => this.flush())
  }
}

const ROUTINE_CHANGES: ReadonlySet<string> = new Set(['joined', 'updated', 'suspected', 'cleared'])

/** Whether a message may wait. A failure or a leave may not, because calls to that member end by it. */
function isRoutine(event: GossipWorkerEvent): boolean {
  if (event.type === 'member') return ROUTINE_CHANGES.has(event.event.change)
  if (event.type === 'log') return event.entry[0] === 'debug'
  return event.type === 'state' && isPublished(event.change.key)
}
