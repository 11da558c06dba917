/**
 * Events whose sender learns the outcome at each member: aimed events, which are only for some members, and events with a report.
 * docs/specs/04-gossip.md §7.9.
 *
 * A Serf event goes to all members and cannot name its receivers. So an aimed event is sent as a query. Its filters keep it from all other
 * members, including Serf agents. Its reserved name keeps it from the handlers of members that match but do not
 * understand it.
 *
 * For an event that went to all, the outcomes are fetched by a query afterwards. Another query asks only whether its signer is admitted.
 */
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import type { QueryFilter } from '../../../../core/gossip/codec/serf-messages.ts'
import { OWN_PREFIX } from '../../../../core/gossip/serf/internal-queries.ts'
import { POLYCAST_TAG } from '../../../../core/gossip/polycast-tag.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { noLiveMember, parseSelector } from '../../membership/selector.ts'
import type { Selector } from '../../membership/selector.ts'
import { hasFeature } from '../../membership/protocol.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { lazySchema, type Accepted, type LazySchema } from '../../../schemas/lazy-schema.ts'
import { askMembers, REQUIRED_MS, type Question } from './ask-members.ts'
import type { Admission } from './event-gate.ts'
import { EventOutcomes } from './event-outcomes.ts'
import type { EventId } from './event-outcomes.ts'
import { failedOf } from './failed-members.ts'
import type { EventOptions, EventReport, Gossip, IncomingQuery, UserEventRecord } from '../gossip.ts'
import { inTime } from './handler-outcome.ts'
import type { HandlerOutcome } from './handler-outcome.ts'
import type { PayloadCarrier } from './large-events.ts'
import { queryFilters } from './query-filter.ts'
import { RollCall } from './roll-call.ts'
import { payloadReference } from './large-events.ts'
import type { Member } from '../../membership/member.ts'
import type { MemberOutcome } from '../gossip-schemas.ts'

/** The query that carries an aimed event. */
export const AIMED_QUERY: string = `${OWN_PREFIX}event`
/** The query for the outcome of an event that went to all. */
export const OUTCOME_QUERY: string = `${OWN_PREFIX}outcome`
/** The query whether a member takes the asker's events of a name. */
const ADMISSION_QUERY = `${OWN_PREFIX}admission`

/** The default time that members have to acknowledge an event. */
const REPORT_MS = 5000
/** The default time when members must fetch the event's payload first. */
const CARRIED_REPORT_MS = 30_000
/** The further time that a report waits for handlers by default. It is the default of `handler-timeout`, which ends them. */
const HANDLERS_MS = 600_000
/** Payloads up to this size travel in the query, and larger ones as a content. */
const MAX_INLINE_BYTES = 400

/** The payload of an aimed query, as JSON; unknown keys are dropped, so that a later version may add some. */
type AimedEvent = Accepted<typeof aimedEvent>
const aimedEvent = lazySchema((z) =>
  z.object({
    name: z.string().max(4096),
    payload: z.optional(z.string()).describe('in base64'),
    content: z.optional(payloadReference(z)),
    canCoalesce: z.boolean().optional(),
    wantsReport: z.boolean().optional(),
  }),
)

const eventName = lazySchema((z) => z.object({ name: z.string().max(4096) }))
const eventId: LazySchema<EventId> = lazySchema((z) => z.object({ name: z.string().max(4096), time: z.number() }))

export interface ReportedEventsOptions {
  readonly clock: Clock
  readonly gossip: Pick<Gossip, 'self' | 'members' | 'query' | 'explainOutcome' | 'isCheckingReplies'>
  /** Delivers an event that is meant for this node. */
  readonly deliver: (event: UserEventRecord) => void
  /** Whether this node has a handler for an event of this name. */
  readonly hasHandler: (name: string) => boolean
  /** Whether a handler or a program of this node waits for an event of this name. */
  readonly isWanted: (name: string) => boolean
  /** The carrier for payloads too large for a query; undefined until the agent has one. */
  readonly carrier: () => { readonly carrier: Pick<PayloadCarrier, 'share' | 'fetch'>; readonly maxBytes: number } | undefined
  readonly log: LogFunction
}

export class ReportedEvents {
  readonly #options: ReportedEventsOptions
  readonly #outcomes = new EventOutcomes()
  readonly #closing = new AbortController()

  constructor(options: ReportedEventsOptions) {
    this.#options = options
  }

  // ---- the sender ----

  /** Sends an event only to the members of a selector. Errors: selector-empty, bad-request, and as `share`. */
  async send(name: string, payload: Uint8Array, to: Selector, options: EventOptions): Promise<EventReport> {
    const all = this.#options.gossip.members()
    const roll = new RollCall(to, all, { canTake: ({ swarmPort }) => swarmPort > 0, requiresAll: options.requiresAll })
    if (roll.isEmpty) throw noLiveMember(to, all)
    const flags = { canCoalesce: options.canCoalesce || undefined, wantsReport: options.wantsReport || undefined }
    const event: AimedEvent = { name, ...(await this.#carried(payload)), ...flags }
    const reachMs = roll.requiresAll ? REQUIRED_MS : event.content === undefined ? REPORT_MS : CARRIED_REPORT_MS
    await this.#ask(AIMED_QUERY, event, queryFilters(to), roll, askingOf(options, reachMs))
    // An early version acknowledges the query without understanding it, and has not delivered the event.
    const able = new Set(all.flatMap((member) => (member.protocol > 0 ? member.name : [])))
    const members = roll.members.map((one) =>
      one.outcome === 'silent' && !able.has(one.name) ? { ...one, outcome: 'unable' as const } : one,
    )
    const missing = members.filter(({ outcome }) => NOT_HERE.has(outcome)).map((member) => member.name)
    return { reached: members.length - missing.length, of: members.length, missing, members, ...roll.stopped }
  }

  /** Adds each member's outcome to the report of an event that went to all. */
  async complete(name: string, report: EventReport, options: EventOptions): Promise<EventReport> {
    const { time, missing } = report
    if (time === undefined) return report
    const isMissing = new Set(missing)
    const members = this.#options.gossip.members().filter(({ swarmPort }) => swarmPort > 0)
    const roll = new RollCall(parseSelector('all'), members, {
      canTake: (member) => !isMissing.has(member.name),
      requiresAll: options.requiresAll,
    })
    await this.#ask(OUTCOME_QUERY, { name, time }, [], roll, askingOf(options, REPORT_MS))
    // The report from the trees counts only members that gossip, and no members at all if the sender is outbound. The remaining members are
    // counted by their replies.
    const { self } = this.#options.gossip
    const isUncounted = ({ name: member, outbound, status }: Member): boolean =>
      member !== self.name && (outbound ?? self.outbound) !== undefined && (status === 'alive' || status === 'suspect')
    const uncounted = new Set(members.filter(isUncounted).map((member) => member.name))
    const outcomes = roll.members.map((member): MemberOutcome => {
      if (uncounted.has(member.name) && member.outcome === 'no-answer') isMissing.add(member.name)
      if (isMissing.has(member.name)) return { name: member.name, outcome: 'no-answer' }
      // The event's own report shows that it arrived. Only the outcome of the handlers is missing.
      return member.outcome === 'no-answer' ? { name: member.name, outcome: 'silent' } : member
    })
    const reached = report.reached + uncounted.size - (isMissing.size - missing.length)
    const down = outcomes.flatMap((member) => (member.outcome === 'dead' || member.outcome === 'stopped' ? member.name : []))
    const of = report.of + uncounted.size + down.length
    return { ...report, ...roll.stopped, reached, of, missing: [...isMissing, ...down], members: outcomes }
  }

  /**
   * Asks all members whether they take this node's events of a name, and waits for no handler. Returns a report unless all that are up do.
   * Older agents are not asked, since they take every event.
   */
  async refusals(name: string, options: EventOptions): Promise<EventReport | undefined> {
    const asked = this.#options.gossip.members().filter(({ protocol }) => hasFeature(protocol, 'event-admission'))
    const roll = new RollCall(parseSelector('all'), asked, { requiresAll: options.requiresAll })
    await this.#ask(ADMISSION_QUERY, { name }, [], roll, askingOf(options, REPORT_MS))
    const { members } = roll
    if (members.every(({ outcome }) => ['received', 'no-handler', 'dead', 'stopped'].includes(outcome))) return undefined
    const missing = failedOf(members, false)
    return { reached: members.length - missing.length, of: members.length, missing, members, ...roll.stopped }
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

  /** Asks all members that the roll awaits, in as many queries as their names need. Ends when all have reported. */
  async #ask(name: string, question: object, filters: readonly QueryFilter[], roll: RollCall, how: Asking): Promise<void> {
    const { handlersMs, ...asking } = how
    const payload = Buffer.from(JSON.stringify(question))
    // Leave out Serf agents, which would log the query as unknown.
    const known = { type: 'tag', tag: POLYCAST_TAG, expression: '.' } as const
    const options = { filters: [...filters, known], wantsAck: true, wantsOutcome: true, relayFactor: 2, ...asking }
    await askMembers(this.#options, { name, payload, options, handlersMs }, roll, () => undefined, this.#closing.signal)
  }

  // ---- the members ----

  /** Notes an event's outcome at this node, for a sender that asks. */
  note(event: UserEventRecord, outcome: Promise<HandlerOutcome>): void {
    this.#outcomes.note(event, outcome)
  }

  /** Handles an incoming query if it is one of this file's. Returns whether it did. `admit` checks its signer. */
  take(query: IncomingQuery, admit: () => Promise<Admission>): boolean {
    if (query.name === AIMED_QUERY) void this.#takeEvent(query, admit)
    else if (query.name === OUTCOME_QUERY) void this.#takeQuestion(query, admit)
    else if (query.name === ADMISSION_QUERY) void this.#tellAdmission(query, admit)
    else return false
    return true
  }

  close(): void {
    this.#closing.abort()
  }

  async #takeEvent(query: IncomingQuery, admit: () => Promise<Admission>): Promise<void> {
    const admission = await admit()
    if (admission.isAdmitted) await this.#explain(query, this.#receive(query, admission.sender))
    else if (admission.outcome !== undefined) await this.#explain(query, Promise.resolve(admission.outcome))
  }

  async #takeQuestion(query: IncomingQuery, admit: () => Promise<Admission>): Promise<void> {
    const id = eventId.acceptJson(query.payload)
    if (id === undefined) return
    const asker = this.#options.hasHandler(id.name) ? await admit() : undefined
    await this.#explain(query, this.#outcomes.of(id, asker?.isAdmitted === true ? asker.sender : undefined))
  }

  async #tellAdmission(query: IncomingQuery, admit: () => Promise<Admission>): Promise<void> {
    const event = eventName.acceptJson(query.payload)
    if (event === undefined) return
    if (!this.#options.isWanted(event.name)) return this.#explain(query, Promise.resolve({ result: 'no-handler' }))
    const admission = await admit()
    const outcome: HandlerOutcome | undefined = admission.isAdmitted ? { result: 'received' } : admission.outcome
    if (outcome !== undefined) await this.#explain(query, Promise.resolve(outcome))
  }

  async #receive({ payload: bytes, from, time }: IncomingQuery, sender: string | undefined): Promise<HandlerOutcome> {
    const { deliver, log } = this.#options
    const aimed = aimedEvent.acceptJson(bytes)
    if (aimed === undefined) return { result: 'failed', reason: 'the event cannot be read here' }
    const { name, canCoalesce = false } = aimed
    let payload: Uint8Array
    try {
      payload = await this.#payloadOf(aimed)
    } catch (error) {
      const reason = asPolycastError(error).message
      log('warn', 'the payload of an event could not be fetched, so the event was not delivered here', {
        logCode: 'event-lost',
        event: name,
        from,
        reason,
      })
      return { result: 'lost', reason }
    }
    const event: UserEventRecord = { name, payload, time, canCoalesce, isAimed: true, sender }
    deliver(event)
    return aimed.wantsReport === true ? this.#outcomes.of(event, sender) : { result: 'received' }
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

  /** Reports the outcome before the query's deadline. */
  async #explain({ id, deadlineAt }: IncomingQuery, ending: Promise<HandlerOutcome>): Promise<void> {
    const { clock, gossip, log } = this.#options
    const outcome = await inTime(ending, deadlineAt, clock)
    await gossip.explainOutcome(id, outcome).catch((error: unknown) => {
      log('debug', 'the outcome of an event was not reported to its sender', { reason: asPolycastError(error).message })
    })
  }
}

type Asking = Pick<Question, 'handlersMs'> & Pick<EventOptions, 'signer'> & { readonly timeoutMs: number }

/** A timeout of the sender covers everything. Without one, members have `reachMs` to acknowledge, and their handlers have longer. */
function askingOf({ reportMs, wantsReport, signer }: EventOptions, reachMs: number): Asking {
  return { signer, timeoutMs: reportMs ?? reachMs, handlersMs: reportMs === undefined && wantsReport === true ? HANDLERS_MS : 0 }
}

/** The outcomes that mean that a member did not get the event. */
const NOT_HERE: ReadonlySet<string> = new Set(['lost', 'unable', 'no-answer', 'dead', 'unknown', 'stopped'])
