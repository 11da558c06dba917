/**
 * Events whose sender hears what becomes of them at each member: those that are for some members alone, and those that a report is wanted of.
 *
 * An event of Serf goes to all, and says of nobody whom it is for. So one that is for some goes as a query: its filters keep it from all others, agents of
 * Serf and of earlier versions among them, and its name from the handlers of those that match and do not know it. What became of an event that
 * went to all is asked for afterwards. docs/specs/04-gossip.md §7.9.
 */
import type { QueryFilter } from '../../../core/gossip/codec/serf-messages.ts'
import { OWN_PREFIX } from '../../../core/gossip/serf/internal-queries.ts'
import { POLYCAST_TAG } from '../../../core/gossip/polycast-tag.ts'
import type { Clock } from '../../base/clock.ts'
import { parseSelector } from '../../membership/selector.ts'
import type { Selector } from '../../membership/selector.ts'
import { asPolycastError, fail } from '../../base/errors.ts'
import { lazySchema, type LazySchema } from '../../base/lazy-schema.ts'
import { askMembers } from './ask-members.ts'
import { EventOutcomes } from './event-outcomes.ts'
import type { EventId } from './event-outcomes.ts'
import type { EventOptions, EventReport, Gossip, IncomingQuery, UserEventRecord } from '../gossip.ts'
import { inTime } from './handler-outcome.ts'
import type { HandlerOutcome } from './handler-outcome.ts'
import type { PayloadCarrier, PayloadReference } from './large-events.ts'
import { queryFilters } from './query-filter.ts'
import { RollCall } from './roll-call.ts'

/** The query that is an event for the members that its filters match. */
export const AIMED_QUERY: string = `${OWN_PREFIX}event`
/** The query for what became of an event that went to all. */
export const OUTCOME_QUERY: string = `${OWN_PREFIX}outcome`

/** How long the members have for saying what became of an event, unless the sender says otherwise, ms. */
const REPORT_MS = 5000
/** The same where they have to fetch its payload first. */
const CARRIED_REPORT_MS = 30_000
/** Payloads up to this length go with the query, bytes; longer ones as a content. */
const MAX_INLINE_BYTES = 400

interface AimedEvent {
  readonly name: string
  readonly payload?: string
  readonly content?: PayloadReference
  readonly canCoalesce?: boolean
  readonly wantsReport?: boolean
}

/** The payload of an aimed query, as JSON; unknown keys are dropped, so that a later version may add some. */
const aimedEvent: LazySchema<AimedEvent> = lazySchema((z) =>
  z.object({
    name: z.string().max(4096),
    payload: z.exactOptional(z.string()).describe('in base64'),
    content: z.exactOptional(
      z.object({
        contentId: z.string().regex(/^[0-9a-f]{64}$/),
        bytes: z.int().min(0),
        node: z.string().min(1).max(255),
        trackers: z.array(z.string().min(1).max(300)).min(1).max(16),
        pass: z.exactOptional(z.string().max(64)),
      }),
    ),
    canCoalesce: z.exactOptional(z.boolean()),
    wantsReport: z.exactOptional(z.boolean()),
  }),
)

const eventId: LazySchema<EventId> = lazySchema((z) => z.object({ name: z.string().max(4096), time: z.number() }))

export interface ReportedEventsOptions {
  readonly clock: Clock
  readonly gossip: Pick<Gossip, 'self' | 'members' | 'query' | 'explainOutcome'>
  /** An event that is for this node. */
  readonly deliver: (event: UserEventRecord) => void
  /** For payloads that are too long for a query; none before the agent has one. */
  readonly carrier: () => { readonly carrier: Pick<PayloadCarrier, 'share' | 'fetch'>; readonly maxBytes: number } | undefined
  readonly log: (level: 'debug' | 'warn', message: string, fields: Record<string, unknown>) => void
}

export class ReportedEvents {
  readonly #options: ReportedEventsOptions
  readonly #outcomes = new EventOutcomes()
  readonly #closing = new AbortController()

  constructor(options: ReportedEventsOptions) {
    this.#options = options
  }

  // ---- the sender ----

  /** Sends an event to the members of a selector alone. Errors: selector-empty, bad-request, and as `share`. */
  async send(name: string, payload: Uint8Array, to: Selector, options: EventOptions): Promise<EventReport> {
    const roll = new RollCall(to, this.#options.gossip.members(), ({ swarmPort }) => swarmPort > 0)
    if (roll.isEmpty) throw fail('selector-empty', { selector: to.text })
    const { canCoalesce = false, wantsReport = false } = options
    const event: AimedEvent = {
      name,
      ...(await this.#carried(payload)),
      ...(canCoalesce ? { canCoalesce } : {}),
      ...(wantsReport ? { wantsReport } : {}),
    }
    await this.#ask(
      AIMED_QUERY,
      event,
      queryFilters(to),
      roll,
      options.reportMs ?? (event.content === undefined ? REPORT_MS : CARRIED_REPORT_MS),
    )
    // Who has got the query, and does not know what it is, has told nobody of the event.
    const members = roll.members.map((member) => (member.outcome === 'silent' ? { ...member, outcome: 'unable' as const } : member))
    const missing = members.filter(({ outcome }) => NOT_HERE.has(outcome)).map((member) => member.name)
    return { reached: members.length - missing.length, of: members.length, missing, members }
  }

  /** Adds to the report of an event that went to all what became of it at each member. */
  async complete(name: string, report: EventReport, reportMs: number = REPORT_MS): Promise<EventReport> {
    const { time, missing } = report
    if (time === undefined) return report
    const isMissing = new Set(missing)
    const members = this.#options.gossip.members().filter(({ swarmPort }) => swarmPort > 0)
    const roll = new RollCall(parseSelector('all'), members, (member) => !isMissing.has(member.name))
    await this.#ask(OUTCOME_QUERY, { name, time }, [], roll, reportMs)
    return {
      ...report,
      members: roll.members.map((member) => {
        if (isMissing.has(member.name)) return { name: member.name, outcome: 'no-answer' }
        // The event's own report knows better: what is missing is a word on its handlers.
        return member.outcome === 'silent' || member.outcome === 'no-answer' ? { name: member.name, outcome: 'received' } : member
      }),
    }
  }

  async #carried(payload: Uint8Array): Promise<Pick<AimedEvent, 'payload' | 'content'>> {
    if (payload.length === 0) return {}
    if (payload.length <= MAX_INLINE_BYTES) return { payload: Buffer.from(payload).toString('base64') }
    const carried = this.#options.carrier()
    if (carried === undefined || payload.length > carried.maxBytes) {
      const most = carried?.maxBytes ?? MAX_INLINE_BYTES
      throw fail('bad-request', { reason: `the payload of the event has ${payload.length} bytes, and ${most} is the most here` })
    }
    return { content: await carried.carrier.share(payload) }
  }

  /** Asks all that the roll awaits, in as many queries as their names need; ends when all have said something. */
  async #ask(name: string, question: object, filters: readonly QueryFilter[], roll: RollCall, reportMs: number): Promise<void> {
    const payload = Buffer.from(JSON.stringify(question))
    // Agents of Serf would log that they do not know it.
    const known = { type: 'tag', tag: POLYCAST_TAG, expression: '.' } as const
    const options = { filters: [...filters, known], wantsAck: true, wantsOutcome: true, relayFactor: 2, timeoutMs: reportMs }
    await askMembers(this.#options.gossip, { name, payload, options }, roll, () => undefined, this.#closing.signal)
  }

  // ---- the members ----

  /** What comes of an event here, for those who ask. */
  note(event: UserEventRecord, outcome: Promise<HandlerOutcome>): void {
    this.#outcomes.note(event, outcome)
  }

  /** Takes a query that came if it is one of these; any other one is not for this. */
  take(query: IncomingQuery): boolean {
    if (query.name === AIMED_QUERY) void this.#explain(query, this.#receive(query))
    else if (query.name === OUTCOME_QUERY) {
      const id = eventId.acceptJson(query.payload)
      if (id !== undefined) void this.#explain(query, this.#outcomes.of(id))
    } else return false
    return true
  }

  close(): void {
    this.#closing.abort()
  }

  async #receive({ payload: bytes, from, time }: IncomingQuery): Promise<HandlerOutcome> {
    const { deliver, log } = this.#options
    const aimed = aimedEvent.acceptJson(bytes)
    if (aimed === undefined) return { result: 'failed', reason: 'the event cannot be read here' }
    const { name, canCoalesce = false } = aimed
    let payload: Uint8Array
    try {
      payload = await this.#payloadOf(aimed)
    } catch (error) {
      const reason = asPolycastError(error).message
      log('warn', 'the payload of an event could not be fetched: nobody here was told of the event', { event: name, from, reason })
      return { result: 'lost', reason }
    }
    const event: UserEventRecord = { name, payload, time, canCoalesce, isAimed: true }
    deliver(event)
    return aimed.wantsReport === true ? this.#outcomes.of(event) : { result: 'received' }
  }

  async #payloadOf({ payload = '', content }: AimedEvent): Promise<Uint8Array> {
    if (content === undefined) return Buffer.from(payload, 'base64')
    const carried = this.#options.carrier()
    if (carried === undefined || content.bytes > carried.maxBytes)
      throw fail('bad-request', {
        reason: `it has ${content.bytes} bytes, and the option event-payload-limit allows ${carried?.maxBytes ?? 0} here`,
      })
    return carried.carrier.fetch(content, this.#closing.signal)
  }

  /** Says what became of it, in the time that there is for that. */
  async #explain({ id, deadlineAt }: IncomingQuery, ending: Promise<HandlerOutcome>): Promise<void> {
    const { clock, gossip, log } = this.#options
    const outcome = await inTime(ending, deadlineAt, clock)
    await gossip.explainOutcome(id, outcome).catch((error: unknown) => {
      log('debug', 'who sent an event was not told what became of it', { reason: asPolycastError(error).message })
    })
  }
}

/** Outcomes of members that have not got it. */
const NOT_HERE: ReadonlySet<string> = new Set(['lost', 'unable', 'no-answer', 'dead', 'unknown'])
