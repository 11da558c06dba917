/**
 * Events whose payload is too large for an event. The payload travels as a content through the swarm, and the event only refers to it.
 *
 * The sender shares the payload, and sends an event under a reserved name (docs/specs/06-broadcast.md §12). A receiver fetches the payload,
 * and only then delivers the event under its real name, as if it had come whole. Each is delivered once, in the order in which the payloads
 * become ready. If a payload cannot be fetched, the event is reported as lost. If the sender wants a report, each receiver sends it a
 * receipt.
 *
 * The delivery service moves the payloads, behind `PayloadCarrier`.
 */
import { randomBytes } from 'node:crypto'
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { lazySchema, type Accepted, type SchemaParts } from '../../../schemas/lazy-schema.ts'
import type { EventOptions, EventReport, LostEvent, UserEventRecord } from '../gossip.ts'
import { PayloadReports } from './payload-reports.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

/** Event names with this prefix are reserved for Polycast. */
export const RESERVED_PREFIX = '_polycast_'
/** The name of the event that refers to a payload. */
export const PAYLOAD_EVENT = '_polycast_payload'
/** The most payloads that are shared at once, and the most that are fetched at once. */
const MAX_SENDING = 4
const MAX_FETCHING = 4
/** The most events that wait to be fetched. A further one is lost. */
const MAX_WAITING = 256

/** A receiver's receipt to the node that shared a payload. */
export interface PayloadReceipt {
  /** The sender's own number for the report. */
  readonly report: string
  /** Whether the payload has arrived. If not, the receiver has given up. */
  readonly isHere: boolean
}

/** Brings payloads from node to node. */
export interface PayloadCarrier {
  /** Makes a payload available to other nodes. Errors: no-space, quota-exceeded, data-dir-unusable. */
  share(payload: Uint8Array): Promise<PayloadReference>
  /** Errors: transfer-stalled, content-not-found, content-damaged, no-space, quota-exceeded, cancelled. */
  fetch(reference: PayloadReference, signal: AbortSignal): Promise<Uint8Array>
  /** Sends a receipt; never rejects. */
  acknowledge(node: string, receipt: PayloadReceipt): Promise<void>
  /** Calls back with the receipts of others. */
  onReceipt(listener: (from: string, receipt: PayloadReceipt) => void): void
}

export interface LargeEventsOptions {
  readonly carrier: PayloadCarrier
  readonly clock: Clock
  /** The longest payload that is sent or fetched, bytes. */
  readonly maxBytes: number
  /** This node's name. */
  readonly self: string
  /** The other Polycast nodes that are alive. */
  readonly receivers: () => string[]
  /** Sends an event that is short enough. */
  readonly send: (name: string, payload: Uint8Array, options: EventOptions) => Promise<EventReport | undefined>
  readonly deliver: (event: UserEventRecord) => void
  readonly lose: (event: LostEvent) => void
  readonly log: LogFunction
}

/** The content of a payload event, as JSON; unknown keys are dropped, so that a later version may add some. */
type Announced = Accepted<typeof announced>
const announced = lazySchema((z) =>
  z.intersection(payloadReference(z), z.object({ name: z.string().max(4096), report: z.optional(z.string().max(64)) })),
)

/** All that a node needs in order to fetch a payload. */
export type PayloadReference = Inferred<ReturnType<typeof payloadReference>>
export function payloadReference(z: SchemaParts) {
  return z.object({
    contentId: z.string().regex(/^[0-9a-f]{64}$/),
    bytes: z.int().min(0),
    /** The node that shared it, and its swarm addresses. */
    node: z.string().min(1).max(255),
    trackers: z.array(z.string().min(1).max(300)).min(1).max(16),
    /** The pass for its swarm, in a secured cluster. */
    pass: z.optional(z.string().max(64)),
  })
}

/** Sends and receives the large events of one node. */
export class LargeEvents {
  readonly #options: LargeEventsOptions
  readonly #reports: PayloadReports
  readonly #waiting: { readonly event: UserEventRecord; readonly content: Announced }[] = []
  readonly #closing = new AbortController()
  #sendingCount = 0
  #fetching = 0

  constructor(options: LargeEventsOptions) {
    this.#options = options
    this.#reports = new PayloadReports(options.clock, options.receivers)
    options.carrier.onReceipt((from, receipt) => this.#reports.receipt(from, receipt))
  }

  /** Sends a large event. Errors: bad-request (above this node's limit), overloaded, and as `share`. */
  async send(name: string, payload: Uint8Array, options: EventOptions): Promise<EventReport | undefined> {
    const { carrier, maxBytes, send } = this.#options
    if (payload.length > maxBytes) {
      const reason = `a payload of ${payload.length} bytes is longer than the option event-payload-limit allows, ${maxBytes}: send it as a file, with polycast send`
      throw fail('bad-request', { reason })
    }
    if (this.#sendingCount >= MAX_SENDING)
      throw fail('overloaded', { reason: `${this.#sendingCount} events with large payloads are being sent already` })
    this.#sendingCount++
    const reference = await carrier.share(payload).finally(() => {
      this.#sendingCount--
    })
    if (options.wantsReport !== true) return send(PAYLOAD_EVENT, contentOf({ name, ...reference }), options)
    const number = randomBytes(8).toString('hex')
    // Receipts may come before the event's own report does.
    const report = this.#reports.open(number)
    try {
      const told = await send(PAYLOAD_EVENT, contentOf({ name, ...reference, report: number }), options)
      const ended = await report.ended(told?.missing ?? [])
      return told?.time === undefined ? ended : { ...ended, time: told.time }
    } finally {
      report.close()
    }
  }

  /** Takes an incoming event if it refers to a payload. Returns whether it did. */
  take(event: UserEventRecord): boolean {
    if (event.name !== PAYLOAD_EVENT) return false
    const { maxBytes, log } = this.#options
    const content = announced.acceptJson(event.payload)
    if (content === undefined)
      log('warn', 'an event that names a payload cannot be read', { logCode: 'event-unreadable', bytes: event.payload.length })
    else if (content.bytes > maxBytes) {
      const reason = `its payload has ${content.bytes} bytes, and the option event-payload-limit allows ${maxBytes} here`
      this.#lost(event, content, fail('bad-request', { reason }))
    } else if (this.#waiting.length >= MAX_WAITING) {
      this.#lost(event, content, fail('overloaded', { reason: `${MAX_WAITING} payloads of events wait to be fetched` }))
    } else {
      this.#waiting.push({ event, content })
      this.#fetchNext()
    }
    return true
  }

  /** Tells the sender of an event that was refused here that its payload will not be fetched. */
  decline({ name, payload }: UserEventRecord): void {
    const content = name === PAYLOAD_EVENT ? announced.acceptJson(payload) : undefined
    if (content !== undefined) this.#acknowledge(content, false)
  }

  /** Stops all fetching. */
  close(): void {
    this.#waiting.length = 0
    this.#closing.abort()
    this.#reports.close()
  }

  #fetchNext(): void {
    while (this.#fetching < MAX_FETCHING) {
      const next = this.#waiting.shift()
      if (next === undefined) return
      this.#fetching++
      void this.#fetch(next.event, next.content).finally(() => {
        this.#fetching--
        this.#fetchNext()
      })
    }
  }

  async #fetch(event: UserEventRecord, content: Announced): Promise<void> {
    const { carrier, deliver } = this.#options
    let payload: Uint8Array
    try {
      payload = await carrier.fetch(content, this.#closing.signal)
    } catch (error) {
      if (!this.#closing.signal.aborted) this.#lost(event, content, error)
      return
    }
    if (this.#closing.signal.aborted) return
    deliver({
      name: content.name,
      payload,
      time: event.time,
      canCoalesce: event.canCoalesce,
      sender: event.sender,
    })
    this.#acknowledge(content, true)
  }

  #lost({ time }: UserEventRecord, content: Announced, raw: unknown): void {
    const { lose, log } = this.#options
    const { name, bytes, node, contentId } = content
    const error = asPolycastError(raw)
    log('warn', 'the payload of an event could not be fetched, so the event was not delivered here', {
      logCode: 'event-lost',
      event: name,
      bytes,
      from: node,
      content: contentId,
      code: error.code,
      reason: error.message,
    })
    lose({ name, time, from: node, bytes, error })
    this.#acknowledge(content, false)
  }

  #acknowledge({ node, report }: Announced, isHere: boolean): void {
    if (report !== undefined && node !== this.#options.self) void this.#options.carrier.acknowledge(node, { report, isHere })
  }
}

function contentOf(content: Announced): Uint8Array {
  return Buffer.from(JSON.stringify(content))
}
