/**
 * Applies a delivery's rate limit and priority to the node that supplies its content: this node, or the member that is the swarm's
 * tracker. Receivers get both with the offer.
 *
 * On another member the limit expires and is renewed periodically. A member that loses contact with this node thus returns to its full
 * rate.
 */
import { randomUUID } from 'node:crypto'
import { pause } from '../../../../system/waiting.ts'
import { asPolycastError, fail, isPolycastError } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { CONTENT_LIMIT } from '../delivery-messages.ts'
import type { LimitParams } from '../delivery-messages.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { Supply } from './ticket-supplier.ts'

interface Parts extends Pick<Node, 'dataPlane' | 'calls' | 'clock' | 'log' | 'defaultPriority'> {
  readonly callTimeoutMs: number
}

/** How long another member keeps a limit, and how often the limit is renewed. */
const HELD_MS = 90_000
const TOLD_EVERY_MS = 30_000
/** The most rate limits that this node holds at one time for the deliveries of other nodes. */
const MAX_HELD = 10_000

export class SupplyRates {
  readonly #parts: Parts
  /** The functions that lift the limits held for other members, by member and delivery. */
  readonly #held = new Map<string, () => void>()

  constructor(parts: Parts) {
    this.#parts = parts
    parts.calls.handle(CONTENT_LIMIT, (params, from) => {
      this.#hold(params, from.name)
      return Promise.resolve({})
    })
  }

  /** Holds the rate of an order for its present supply until the function returned is called. */
  begin({ id, rateBytesPerSec = 0, priority }: OrderRecord, { ticket, isTracker }: Supply): () => void {
    const { swarmId, trackers } = ticket
    if (isTracker) return this.#parts.dataPlane.beginDelivery(swarmId, rateBytesPerSec, false, priority ?? this.#parts.defaultPriority())
    const over = new AbortController()
    const params = { id: randomUUID(), swarmId, bytesPerSec: rateBytesPerSec, priority }
    void this.#tell(params, { id, tracker: trackers[0] ?? '', over: over.signal })
    return () => {
      over.abort()
    }
  }

  close(): void {
    for (const end of this.#held.values()) end()
  }

  async #tell(
    params: Omit<LimitParams, 'forMs'>,
    { id, tracker, over }: { readonly id: string; readonly tracker: string; readonly over: AbortSignal },
  ): Promise<void> {
    const { calls, clock, log, callTimeoutMs: timeoutMs } = this.#parts
    const tell = async (forMs: number): Promise<void> => {
      const member = calls.live().find((one) => calls.addressOf(one) === tracker)
      if (member !== undefined) await calls.call(member, CONTENT_LIMIT, { ...params, forMs }, { timeoutMs })
    }
    try {
      while (!over.aborted) {
        await tell(HELD_MS).catch((error: unknown) => {
          if (isPolycastError(error, 'bad-request')) throw error
        })
        await pause(clock, TOLD_EVERY_MS, over)
      }
      await tell(0)
    } catch (error) {
      const { message: reason } = asPolycastError(error)
      if (params.bytesPerSec > 0 && !over.aborted)
        log.warn(
          { logCode: 'delivery-rate-not-held', delivery: id, tracker, reason },
          'the node that reads the source does not apply the rate limit of a delivery',
        )
    }
  }

  #hold({ id, swarmId, bytesPerSec, priority = this.#parts.defaultPriority(), forMs }: LimitParams, from: string): void {
    const { dataPlane, clock } = this.#parts
    const key = JSON.stringify([from, id])
    const before = this.#held.get(key)
    if (before === undefined && this.#held.size >= MAX_HELD) throw fail('overloaded', { reason: `${MAX_HELD} deliveries have a rate here` })
    if (forMs > 0) {
      const endDelivery = dataPlane.beginDelivery(swarmId, bytesPerSec, false, priority)
      const end = (): void => {
        cancel()
        endDelivery()
        if (this.#held.get(key) === end) this.#held.delete(key)
      }
      const cancel = clock.schedule(forMs, end)
      this.#held.set(key, end)
    }
    before?.()
  }
}
