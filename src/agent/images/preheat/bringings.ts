/**
 * The orders that bring images to this node. Each reports its progress to its origin from time to time, and ends when the origin stops
 * asking for it.
 */
import { fail } from '../../base/errors.ts'
import { Bringing, type BringingParts } from './bringing.ts'
import type { BringParams, Standing } from './preheat-messages.ts'

/** Reports progress to the origin of an order. */
export type TellOrigin = (origin: string, id: string, standing: Standing) => Promise<unknown>

interface Ordered {
  readonly bringing: Bringing
  askedAt: number
  endedAt: number | undefined
}

/** Orders that run here at the same time. */
const MAX_RUNNING = 64
/** An order that its origin has not asked for in this time is cancelled, or forgotten if it has ended, ms. */
const FORGOTTEN_MS = 600_000

export class Bringings {
  readonly #parts: BringingParts
  readonly #tell: TellOrigin
  /** By origin and id. */
  readonly #ordered: Map<string, Ordered> = new Map()
  #isClosed = false

  constructor(parts: BringingParts, tell: TellOrigin) {
    this.#parts = parts
    this.#tell = tell
  }

  /** Starts an order, or returns its progress. Errors: overloaded, shutting-down. */
  bring(params: BringParams, origin: string): Promise<Standing> {
    const key = `${origin} ${params.id}`
    this.#forget()
    const known = this.#ordered.get(key) ?? this.#begin(key, params, origin)
    known.askedAt = this.#parts.clock.now()
    known.bringing.give(params)
    return known.bringing.standing()
  }

  /** Cancels an order that its origin has ended. */
  leave(id: string, origin: string): void {
    this.#ordered.get(`${origin} ${id}`)?.bringing.cancel(fail('cancelled', { reason: 'its order was ended' }))
  }

  close(): void {
    this.#isClosed = true
    for (const { bringing } of this.#ordered.values()) bringing.cancel(fail('shutting-down', {}))
  }

  #begin(key: string, params: BringParams, origin: string): Ordered {
    const { clock, log } = this.#parts
    if (this.#isClosed) throw fail('shutting-down', {})
    const running = [...this.#ordered.values()].filter(({ endedAt }) => endedAt === undefined).length
    if (running >= MAX_RUNNING) throw fail('overloaded', { reason: `${running} images are being brought here already` })
    let cancelTimer = (): void => undefined
    let told = ''
    const tell = async (): Promise<void> => {
      const standing = await bringing.standing()
      const text = JSON.stringify(standing)
      if (text === told) return
      // A shutdown does not end the order: the next process starts again when the origin asks.
      if (standing.receipt?.error?.code === 'shutting-down') return
      await this.#tell(origin, params.id, standing)
      told = text
    }
    const tellNow = (): void => {
      tell().catch((error: unknown) =>
        log.debug({ order: params.id, origin, reason: String(error) }, 'the origin of an order was not told; it will ask'),
      )
    }
    const bringing = new Bringing(this.#parts, params, tellNow)
    const ordered: Ordered = { bringing, askedAt: clock.now(), endedAt: undefined }
    const tellAgain = (): void => {
      cancelTimer = clock.schedule(params.progressMs, () => {
        this.#forget()
        tellNow()
        tellAgain()
      })
    }
    tellAgain()
    void bringing.ended.then(() => {
      cancelTimer()
      ordered.endedAt = clock.now()
    })
    this.#ordered.set(key, ordered)
    return ordered
  }

  #forget(): void {
    const before = this.#parts.clock.now() - FORGOTTEN_MS
    for (const [key, { bringing, askedAt, endedAt }] of this.#ordered) {
      if (askedAt > before) continue
      if (endedAt === undefined) bringing.cancel(fail('cancelled', { reason: 'whoever ordered it is gone' }))
      else this.#ordered.delete(key)
    }
  }
}
