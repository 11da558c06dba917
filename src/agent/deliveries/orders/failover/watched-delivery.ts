/** Follows a delivery that another node drives. It polls the delivery's state, and turns the changes into events. */
import { pause } from '../../../../system/waiting.ts'
import { fail, serialiseError } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { DeliveryEvent, DeliveryInfo, Receipt } from '../delivery-info.ts'
import { lastEventOf, progressOf, tellSoFar } from '../receivers.ts'

interface Parts extends Pick<Node, 'clock' | 'closing'> {
  /** A delivery that this node drives, or knows the end of. */
  readonly here: (id: string) => DeliveryInfo | undefined
  readonly show: (id: string) => Promise<DeliveryInfo | undefined>
}

/** The pause between two polls. It grows by a millisecond for each member, because the answer grows. */
const ASK_EVERY_MS = 200
/** If no node reports anything about a delivery for this long, it counts as lost. */
const MAX_UNKNOWN_MS = 60_000

export class WatchedDelivery {
  readonly #parts: Parts
  #info: DeliveryInfo

  constructor(parts: Parts, info: DeliveryInfo) {
    this.#parts = parts
    this.#info = info
  }

  info(): DeliveryInfo {
    return this.#info.endedAt === undefined ? (this.#parts.here(this.#info.id) ?? this.#info) : this.#info
  }

  /** As `Delivery.follow`. */
  follow(listener: (event: DeliveryEvent) => void): () => void {
    tellSoFar(this.#info, listener)
    const last = lastEventOf(this.#info)
    if (last === undefined) return this.followOn(listener)
    listener(last)
    return () => undefined
  }

  /** Like `follow`, for a listener that already knows the state so far. */
  followOn(listener: (event: DeliveryEvent) => void): () => void {
    const stopped = new AbortController()
    void this.#watch(listener, stopped.signal)
    return () => stopped.abort()
  }

  async #watch(listener: (event: DeliveryEvent) => void, stopped: AbortSignal): Promise<void> {
    const { clock, closing, show } = this.#parts
    const signal = AbortSignal.any([stopped, closing])
    let told = this.#info
    const { id } = told
    const receipts = new Map(told.members.map(({ name, receipt }) => [name, receipt]))
    for (let unknownMs = 0; ;) {
      const delayMs = ASK_EVERY_MS + told.members.length
      await pause(clock, delayMs, signal)
      const info = signal.aborted ? undefined : await show(id).catch(() => undefined) // The next poll tries again.
      if (stopped.aborted) return
      unknownMs = info === undefined ? unknownMs + delayMs : 0
      if (closing.aborted || unknownMs > MAX_UNKNOWN_MS) {
        const error = closing.aborted ? fail('shutting-down', {}) : fail('delivery-not-found', { id })
        return listener({ event: 'error', error: serialiseError(error), delivery: told })
      }
      if (info === undefined) continue
      this.#info = info
      for (const event of changesOf(told, info, receipts)) listener(event)
      const last = lastEventOf(info)
      if (last !== undefined) return listener(last)
      told = info
    }
  }
}

/**
 * Yields the events between two states. `receipts` holds the receipts reported so far: a new coordinator may lack one for a moment, and it
 * must not be reported twice.
 */
function* changesOf(before: DeliveryInfo, now: DeliveryInfo, receipts: Map<string, Receipt | undefined>): Generator<DeliveryEvent> {
  const known = new Map(before.members.map((member) => [member.name, member]))
  const changed = now.members.filter(
    ({ name, state, haveBytes }) => known.get(name)?.state !== state || known.get(name)?.haveBytes !== haveBytes,
  )
  const isOther =
    now.contentId !== before.contentId ||
    now.notice !== before.notice ||
    JSON.stringify([now.rollout, now.yielding]) !== JSON.stringify([before.rollout, before.yielding])
  if (changed.length > 0 || isOther) yield progressOf(now, changed)
  for (const { name, receipt } of now.members) {
    const told = receipts.get(name)
    if (receipt === undefined || (told?.status === receipt.status && (told.at === receipt.at || told.status === 'done'))) continue
    receipts.set(name, receipt)
    yield { event: 'receipt', id: now.id, receipt }
  }
}
