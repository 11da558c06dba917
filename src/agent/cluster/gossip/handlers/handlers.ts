/**
 * Event handlers are commands that the node runs on member events, user events and queries, as Serf does.
 *
 * Each handler gets one event at a time, in order, so that a script that keeps a list of members cannot overtake itself. Different handlers
 * run concurrently. A burst of member events, or of events that can be coalesced, is one call (coalescer.ts).
 *
 * For a query, a handler's output is the answer if it succeeds in time. If there is no answer, the asker is told the outcome: that a
 * handler failed and how, or that there is none. Processes in the background may add to an answer, but they do not hold up the
 * handler's next call.
 */
import { setMaxListeners } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import type { CodedLog } from '../../../monitoring/coded-log.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { asPolycastError } from '../../../../system/errors.ts'
import { MemberCoalescer, UserEventCoalescer } from './coalescer.ts'
import { matchesEvent, type EventKey } from './event-filter.ts'
import type { Gossip, IncomingQuery, UserEventRecord } from '../gossip.ts'
import { describeEvent, handlerEnvironment, handlerInput, keyOf } from './handler-call.ts'
import type { HandlerEvent } from './handler-call.ts'
import { inTime, shortlyBefore, together } from '../events/handler-outcome.ts'
import type { HandlerOutcome } from '../events/handler-outcome.ts'
import type { HandlerSpec } from './handler-spec.ts'
import type { ScriptEnd, ScriptRun } from '../../../../system/script.ts'

/** The result of a call: how it ran, `dropped` from a queue, or `late` if the query's deadline passed while it waited. */
export type CallResult = ScriptEnd['result'] | 'dropped' | 'late'

/** The settings that can change at run time. */
export interface HandlerSettings {
  readonly handlers: readonly HandlerSpec[]
  /** 0 is no limit. */
  readonly timeoutMs: number
}

/** The options of `EventHandlers`. */
export interface HandlersOptions extends HandlerSettings {
  readonly gossip: Pick<Gossip, 'self' | 'onMemberEvent' | 'onEvent' | 'onQuery' | 'respond' | 'explainOutcome' | 'noteOutcome'>
  readonly clock: Clock
  /** The commands' environment, besides the variables of the event. */
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly run: (run: ScriptRun) => Promise<ScriptEnd>
  readonly log: Pick<CodedLog, 'debug' | 'warn'>
  /** Called with the result of each call, for the metrics. */
  readonly onCall?: (result: CallResult) => void
}

/** The most commands that run at once, over all handlers. */
export const MAX_RUNNING: number = 8
/** The most answers that still collect output after their shell has ended. Beyond that, such a call keeps its handler busy. */
export const MAX_COLLECTING: number = 64
/** The most calls that wait for one handler. The oldest is dropped, since the later ones describe the present. */
export const MAX_WAITING: number = 256
/** The most bytes of payload that wait for one handler. The oldest call is dropped here too, but never the only one. */
export const MAX_WAITING_BYTES: number = 64 * 1024 * 1024
/** The most characters of a command's output that are logged. */
const MAX_LOGGED = 1024

/** One call of one handler. */
interface Call {
  readonly event: HandlerEvent
  readonly ended: (outcome: HandlerOutcome) => void
}

interface Lane {
  readonly spec: HandlerSpec
  readonly waiting: Call[]
  waitingBytes: number
  isRunning: boolean
  /** The number of its last run among all runs. The lane that has waited longest goes next. */
  turn: number
}

/** The handlers of a node. They are active from construction on. */
export class EventHandlers {
  readonly #options: HandlersOptions
  #lanes: readonly Lane[]
  #timeoutMs: number
  readonly #members: MemberCoalescer
  readonly #events: UserEventCoalescer
  readonly #stopping = new AbortController()
  readonly #ends: readonly (() => void)[]
  /** The calls that keep their handler busy. */
  readonly #running = new Set<Call>()
  /** The work of these calls, and of those that only collect output. */
  readonly #unfinished = new Set<Promise<void>>()
  #turns = 0

  constructor(options: HandlersOptions) {
    const { handlers, gossip, clock } = options
    this.#options = options
    setMaxListeners(0, this.#stopping.signal) // Each unfinished call listens to it.
    this.#lanes = handlers.map(laneOf)
    this.#timeoutMs = options.timeoutMs
    this.#members = new MemberCoalescer(clock, (burst) => void this.#call({ type: 'member', burst }))
    this.#events = new UserEventCoalescer(clock, (event) => this.#tell(event))
    this.#ends = [
      gossip.onMemberEvent((event) => {
        if (this.#lanes.length > 0) this.#members.add(event)
        else this.#members.forget(event.member.name)
      }),
      gossip.onEvent((event) => {
        if (event.canCoalesce) this.#events.add(event)
        else this.#tell(event)
      }),
      gossip.onQuery((query) => {
        const outcome = this.#call({ type: 'query', query })
        if (query.wantsOutcome) void this.#explain(query, outcome)
      }),
    ]
  }

  /** Replaces the handlers. Unchanged ones keep their waiting calls. A running command goes on, even if its handler is removed. */
  configure({ handlers, timeoutMs }: HandlerSettings): void {
    const before = [...this.#lanes]
    this.#lanes = handlers.map((spec) => {
      const index = before.findIndex((lane) => isDeepStrictEqual(lane.spec, spec))
      return index < 0 ? laneOf(spec) : before.splice(index, 1)[0]!
    })
    this.#timeoutMs = timeoutMs
    for (const { spec, waiting } of before.filter((lane) => lane.waiting.length > 0)) {
      const fields = { logCode: 'handler-replaced', script: spec.script, calls: waiting.length } as const
      this.#options.log.warn(fields, 'an event handler was changed or removed, so its waiting calls are dropped')
      waiting.forEach(() => this.#options.onCall?.('dropped'))
    }
    endWaiting(before, 'the agent has other handlers now')
  }

  /** Whether some handler's filter matches. */
  has(key: EventKey): boolean {
    return this.#lanes.some(({ spec }) => matchesEvent(spec.filter, key))
  }

  /** Stops calling handlers, ends the running commands with all their processes, and waits for that. */
  async close(): Promise<void> {
    for (const end of this.#ends) end()
    this.#members.close()
    this.#events.close()
    endWaiting(this.#lanes, 'the agent stops')
    this.#stopping.abort()
    await Promise.all(this.#unfinished)
  }

  #tell(event: UserEventRecord): void {
    this.#options.gossip.noteOutcome(event, this.#call({ type: 'user', event }))
  }

  /** Queues a call for each matching handler. Resolves when all have ended. */
  #call(event: HandlerEvent): Promise<HandlerOutcome> {
    const key = keyOf(event)
    const outcomes: Promise<HandlerOutcome>[] = []
    for (const lane of this.#lanes) {
      if (!matchesEvent(lane.spec.filter, key)) continue
      outcomes.push(new Promise((ended) => lane.waiting.push({ event, ended })))
      lane.waitingBytes += payloadBytes(event)
      while (lane.waiting.length > MAX_WAITING || (lane.waitingBytes > MAX_WAITING_BYTES && lane.waiting.length > 1)) {
        this.#skip(lane, takeFirst(lane), 'dropped')
      }
    }
    this.#runNext()
    return Promise.all(outcomes).then(together)
  }

  /** Reports a query's outcome to the asker before the deadline. */
  async #explain({ id, deadlineAt, isFollowed = false }: IncomingQuery, ending: Promise<HandlerOutcome>): Promise<void> {
    const { clock, gossip, log } = this.#options
    let outcome = await inTime(ending, deadlineAt, clock)
    // Another listener may still answer this query, so hold `no-handler` back until shortly before the deadline.
    if (outcome.result === 'no-handler' && isFollowed) outcome = await inTime(new Promise(() => undefined), deadlineAt, clock, outcome)
    await gossip.explainOutcome(id, outcome).catch((error: unknown) => {
      log.debug({ reason: asPolycastError(error).message }, 'the outcome of a query was not reported to its sender')
    })
  }

  #runNext(): void {
    for (const lane of this.#lanes.toSorted((a, b) => a.turn - b.turn)) {
      while (!lane.isRunning && lane.waiting.length > 0 && this.#running.size < MAX_RUNNING) {
        const call = takeFirst(lane)
        const { event } = call
        if (event.type === 'query' && event.query.deadlineAt <= this.#options.clock.now()) {
          this.#skip(lane, call, 'late')
          continue
        }
        this.#start(lane, call)
      }
    }
  }

  #start(lane: Lane, call: Call): void {
    lane.isRunning = true
    lane.turn = ++this.#turns
    this.#running.add(call)
    const freeLane = (): void => {
      if (this.#running.delete(call)) lane.isRunning = false
      this.#runNext()
    }
    const onShellEnd = (): void => {
      if (this.#unfinished.size - this.#running.size < MAX_COLLECTING) freeLane()
    }
    const run = this.#run(lane.spec, call.event, onShellEnd).then((outcome) => {
      this.#unfinished.delete(run)
      call.ended(outcome)
      freeLane()
    })
    this.#unfinished.add(run)
  }

  async #run(spec: HandlerSpec, event: HandlerEvent, onShellEnd: () => void): Promise<HandlerOutcome> {
    const { gossip, clock, environment, run, log, onCall } = this.#options
    const fields = { event: describeEvent(event), script: spec.script }
    const end = await run({
      script: spec.script,
      environment: { ...environment, ...handlerEnvironment(event, gossip.self) },
      input: handlerInput(event),
      timeoutMs: this.#timeoutMs,
      // Processes in the background may add to an answer. The answer must still leave before `#explain` calls the handler running.
      outputWaitMs: event.type === 'query' ? shortlyBefore(shortlyBefore(event.query.deadlineAt - clock.now())) : undefined,
      onShellEnd,
      signal: this.#stopping.signal,
    })
    onCall?.(end.result)
    const output = Buffer.from(end.output).toString('utf8').slice(-MAX_LOGGED)
    if (end.result !== 'done') {
      log.warn({ logCode: 'handler-failed', ...fields, result: end.result, reason: end.reason, output }, 'an event handler failed')
      const { reason, exitCode, complaint } = end
      return { result: 'failed', reason, exitCode, complaint: complaint === '' ? undefined : complaint }
    }
    log.debug({ ...fields, output }, 'an event handler ran')
    if (event.type !== 'query' || end.output.length === 0) return { result: 'done' }
    if (end.isCut) {
      log.warn({ logCode: 'handler-answer-too-long', ...fields }, 'an event handler printed far more than an answer holds: none is sent')
      return { result: 'failed', reason: 'it printed far more than an answer holds' }
    }
    try {
      await gossip.respond(event.query.id, end.output)
      return { result: 'answered' }
    } catch (error) {
      const reason = asPolycastError(error).message
      log.warn({ logCode: 'handler-answer-not-sent', ...fields, reason }, 'the answer of an event handler was not sent')
      return { result: 'failed', reason: `its answer was not sent: ${reason}` }
    }
  }

  #skip(lane: Lane, call: Call, result: 'dropped' | 'late'): void {
    this.#options.onCall?.(result)
    call.ended({ result: 'failed', reason: 'too many calls wait for it' })
    const fields = { event: describeEvent(call.event), script: lane.spec.script }
    const effect = result === 'dropped' ? 'its oldest waiting call is dropped' : 'the deadline of this query has passed'
    this.#options.log.warn({ logCode: 'handler-too-slow', ...fields }, `an event handler is too slow: ${effect}`)
  }
}

/** Fails all calls that wait for these handlers. */
function endWaiting(lanes: readonly Lane[], reason: string): void {
  for (const lane of lanes) while (lane.waiting.length > 0) takeFirst(lane).ended({ result: 'failed', reason })
}

function laneOf(spec: HandlerSpec): Lane {
  return { spec, waiting: [], waitingBytes: 0, isRunning: false, turn: 0 }
}

/** A call must be waiting. */
function takeFirst(lane: Lane): Call {
  const call = lane.waiting.shift()!
  lane.waitingBytes -= payloadBytes(call.event)
  return call
}

function payloadBytes(event: HandlerEvent): number {
  return event.type === 'user' ? event.event.payload.length : 0
}
