/** `polycast event`, `query`, `monitor`: the messages between members. */
import type { ClusterEvent, QueryEvent, ShownBytes } from '../../agent/api/http/schemas/schemas-gossip.ts'
import type { MemberOutcome } from '../../agent/cluster/gossip/gossip-schemas.ts'
import { allows, type Hazard } from '../../core/lib/hazards/hazard-table.ts'
import type { Context } from '../client/context.ts'
import { milliseconds } from '../arguments/duration.ts'
import { Failure, failure, INTERRUPTED } from '../client/failure.ts'
import { count, formatTime, printable } from '../terminal/formatting.ts'
import { givenBytes, MAX_EVENT_BYTES } from '../arguments/payload-input.ts'
import { answersOf, namesText, receiptsOf } from '../terminal/outcome-view.ts'

/** The exit code if some members have missed an event or a query. */
const SOME_FAILED = 3

/** The flags of `polycast event`. */
export interface EventOptions {
  readonly coalesce?: boolean
  readonly report?: boolean
  readonly to?: string
  readonly timeout?: string
  readonly requireAll?: boolean
  readonly allow?: readonly Hazard[]
}

/** Runs `event`. */
export async function event(context: Context, name: string, payload: string | undefined, options: EventOptions): Promise<number> {
  const body = {
    name,
    ...(await givenBytes(payload, MAX_EVENT_BYTES)),
    coalesce: options.coalesce,
    report: options.timeout === undefined ? options.report : true,
    to: options.to,
    timeoutMs: await milliseconds('--timeout', options.timeout),
    requireAll: options.requireAll,
    allow: options.allow,
  }
  const sent = await context.api.json('POST /v1/events', { body })
  const { report, stopped, failed = [] } = sent
  tellStopped(context, stopped, options)
  if (report?.members === undefined) {
    // Without a report, the agent names the members that are down. An early version reports only those that have not got the event.
    const missing = report?.missing ?? failed
    const result =
      report === undefined
        ? `${printable(name)} is sent`
        : `${report.reached} of ${count(report.of, 'member')} got the event ${printable(name)}`
    context.report(sent, () => `${result}${missing.length === 0 ? '' : `; missing: ${namesText(missing)}`}\n`)
    return missing.length === 0 ? 0 : SOME_FAILED
  }
  const members = withStopped(report.members, stopped, options)
  const needsHandler = options.to !== undefined && options.to !== 'all'
  context.report(sent, () => receiptsOf(members, name, needsHandler))
  return exitCodeOf(members, needsHandler)
}

type Requiring = Pick<EventOptions, 'requireAll' | 'allow'>

function skipsStopped(options: Requiring): boolean {
  return !(options.requireAll ?? !allows(options, 'absent-members'))
}

/** Names the stopped members that `--no-require-all` leaves out. */
function tellStopped(context: Context, stopped: readonly string[] | undefined, options: Requiring): void {
  if (stopped !== undefined && skipsStopped(options) && !context.isJson)
    context.note(`polycast: Not included, because they are stopped: ${namesText(stopped)}.\n`)
}

/** Gives stopped members the outcome `stopped`. An agent of 0.6.0 leaves them out, or calls them unknown if the selector names them. */
function withStopped(members: readonly MemberOutcome[], stopped: readonly string[] | undefined, options: Requiring): MemberOutcome[] {
  const outcomes = new Map(members.map((member) => [member.name, member]))
  for (const name of stopped ?? []) if (!skipsStopped(options) || outcomes.has(name)) outcomes.set(name, { name, outcome: 'stopped' })
  return [...outcomes.values()]
}

async function exitCodeOf(members: readonly MemberOutcome[], needsHandler: boolean): Promise<number> {
  const { failedOf } = await import('../../agent/cluster/gossip/events/failed-members.ts')
  return members.length > 0 && failedOf(members, needsHandler).length === 0 ? 0 : SOME_FAILED
}

/** The flags of `polycast query`. */
export interface QueryOptions {
  readonly to?: string
  readonly ack: boolean
  readonly timeout?: string
  readonly relayFactor?: string
  readonly requireAll?: boolean
  readonly allow?: readonly Hazard[]
}

/** Runs `query`, which prints the answers as they arrive and then their number. */
export async function query(context: Context, name: string, payload: string | undefined, options: QueryOptions): Promise<number> {
  const body = {
    name,
    ...(await givenBytes(payload)),
    to: options.to,
    ack: options.ack ? undefined : false,
    timeoutMs: await milliseconds('--timeout', options.timeout),
    relayFactor: options.relayFactor === undefined ? undefined : await wholeNumber('--relay-factor', options.relayFactor),
    requireAll: options.requireAll,
    allow: options.allow,
  }
  // Closing the connection ends a query early.
  for await (const line of context.api.lines('POST /v1/queries', { body, signal: context.interrupted })) {
    if (context.isJson) context.printJson(line)
    if (line.event === 'error') {
      if (context.isJson) return line.error.exitCode ?? 1
      throw new Failure(line.error)
    }
    if (line.event === 'response' && !context.isJson) context.print(answerText(line))
    if (line.event !== 'done') continue
    tellStopped(context, line.stopped, options)
    const members = line.members && withStopped(line.members, line.stopped, options)
    if (!context.isJson)
      context.print(members === undefined ? `${line.responses} of ${count(line.of, 'member')} answered\n` : answersOf(members))
    // An early version reports no outcomes, so the number of acknowledgements decides.
    return members !== undefined ? exitCodeOf(members, true) : !options.ack || line.acks >= line.of ? 0 : SOME_FAILED
  }
  return await endedEarly(context)
}

function answerText(line: Extract<QueryEvent, { event: 'response' }>): string {
  const from = printable(line.from)
  return valueText(line)
    .split('\n')
    .map((text) => `${from}: ${text}\n`)
    .join('')
}

/** The flags of `polycast monitor`. */
export interface MonitorOptions {
  readonly filter?: string
  readonly count?: string
}

/** Runs `monitor` until Ctrl-C, or until `--count` lines have been printed. */
export async function monitor(context: Context, options: MonitorOptions): Promise<number> {
  const follow = (limit?: number) =>
    context.api.lines('GET /v1/events', { query: { filter: options.filter, limit }, signal: context.interrupted })
  return followLines(context, follow, options, eventText)
}

/** Prints the lines of a stream that begins with `started`, until Ctrl-C or until `--count` lines have been printed. */
export async function followLines<Event extends { event: string }>(
  context: Context,
  follow: (limit?: number) => AsyncIterable<Event>,
  options: { readonly count?: string },
  text: (event: Event) => string,
): Promise<number> {
  const most = options.count === undefined ? Infinity : await wholeNumber('--count', options.count)
  let shown = 0
  for await (const event of follow(most === Infinity ? undefined : most)) {
    if (context.isJson) context.printJson(event)
    if (event.event === 'started') continue
    if (!context.isJson) context.print(text(event))
    if (++shown >= most) return 0
  }
  return await endedEarly(context)
}

async function endedEarly(context: Context): Promise<number> {
  if (context.interrupted.aborted) return INTERRUPTED
  throw await failure('api-unreachable', { url: context.api.url, reason: 'it ended in the middle of its answer' })
}

function eventText(line: ClusterEvent): string {
  if (line.event === 'started') return ''
  const time = formatTime(line.at)
  if (line.event === 'member') {
    const { name, address, port, tags } = line.member
    const why = line.verdict === undefined ? '' : ` according to ${line.verdict.from}`
    const list = Object.entries(tags).map(([key, value]) => `${key}=${value}`)
    return `${time} ${line.kind} ${printable([name, `${address}:${port}`, list.join(',')].join(' ').trimEnd() + why)}\n`
  }
  if (line.event === 'user-lost') {
    const { name, from, bytes, error } = line
    return `${time} user-lost ${printable(`${name} from ${from}: its payload of ${bytes} bytes did not come: ${error.message}`)}\n`
  }
  const from = line.event === 'query' ? ` from ${printable(line.from)}` : ''
  const value = line.payload === '' ? '' : `: ${valueText(line).replaceAll('\n', String.raw`\n`)}`
  return `${time} ${line.event} ${printable(line.name)}${from}${value}\n`
}

/** Formats a payload for display: as text without its last newline, or as base64 if it is not text. */
export function valueText({ payload, text }: ShownBytes): string {
  if (text === undefined) return `base64 ${payload}`
  return text.replace(/\n$/, '').split('\n').map(printable).join('\n')
}

async function wholeNumber(flag: string, text: string): Promise<number> {
  if (/^[1-9]\d{0,8}$/.test(text) || text === '0') return Number(text)
  throw await failure('usage', { reason: `${flag} ${text} is not a whole number.` })
}
