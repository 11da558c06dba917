/** `polycast event`, `query`, `monitor`: the messages between members. */
import type { ClusterEvent, EventSent, QueryEvent, ShownBytes } from '../../agent/api/http/schemas/schemas-gossip.ts'
import type { MemberOutcome } from '../../agent/cluster/gossip/gossip-schemas.ts'
import type { Context } from '../client/context.ts'
import { milliseconds } from '../arguments/duration.ts'
import { Failure, failure, INTERRUPTED } from '../client/failure.ts'
import { count, formatTime, printable } from '../terminal/formatting.ts'
import { givenBytes, MAX_EVENT_BYTES } from '../arguments/payload-input.ts'
import { answersOf, namesText, receiptsOf } from '../terminal/outcome-view.ts'
import type { EventView } from '../terminal/outcome-view.ts'

/** The exit code if some members have missed an event or a query. */
const SOME_FAILED = 3

/** The flags of `polycast event`. */
export interface EventOptions {
  readonly coalesce?: boolean
  readonly report?: boolean
  readonly to?: string
  readonly timeout?: string
  readonly requireAll?: boolean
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
  }
  const sent = await context.api.json('POST /v1/events', { body })
  const { text, isWell } = sentText(sent, { name, isAimed: options.to !== undefined, isTimed: options.timeout !== undefined })
  tellStopped(context, sent.stopped, sent.report?.members)
  context.report(sent, () => text)
  return isWell ? 0 : SOME_FAILED
}

/** Names the stopped members that have no line in the report. */
function tellStopped(context: Context, stopped: readonly string[] = [], members: readonly MemberOutcome[] = []): void {
  const listed = new Set(members.map(({ name }) => name))
  const names = stopped.filter((name) => !listed.has(name))
  if (names.length > 0 && !context.isJson) context.note(`polycast: Not included, because they are stopped: ${namesText(names)}.\n`)
}

/**
 * Gives stopped members the outcome `stopped`. When the selector names a stopped member, the API reports it as unknown, because older
 * programs know no other outcome for it.
 */
function withStopped(members: readonly MemberOutcome[], stopped: readonly string[] = []): MemberOutcome[] {
  const names = new Set(stopped)
  return members.map((member) => (names.has(member.name) ? { ...member, outcome: 'stopped' } : member))
}

function sentText({ report, stopped }: EventSent, view: EventView): { text: string; isWell: boolean } {
  const name = printable(view.name)
  if (report === undefined) return { text: `${name} is sent\n`, isWell: true }
  const { reached, of, missing, members } = report
  if (members !== undefined) return receiptsOf(withStopped(members, stopped), view)
  // An agent of an earlier version only lists the members that have not got the event.
  const more = missing.length === 0 ? '' : `; missing: ${namesText(missing)}`
  return { text: `${reached} of ${count(of, 'member')} got the event ${name}${more}\n`, isWell: missing.length === 0 }
}

/** The flags of `polycast query`. */
export interface QueryOptions {
  readonly to?: string
  readonly ack: boolean
  readonly timeout?: string
  readonly relayFactor?: string
  readonly requireAll?: boolean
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
  }
  // Closing the connection ends a query early.
  for await (const line of context.api.lines('POST /v1/queries', { body, signal: context.interrupted })) {
    if (context.isJson) context.printJson(line)
    if (line.event === 'error') {
      if (context.isJson) return line.error.exitCode ?? 1
      throw new Failure(line.error)
    }
    if (line.event === 'done') tellStopped(context, line.stopped, line.members)
    if (!context.isJson) context.print(replyText(line))
    if (line.event === 'done') return isAnswered(line, options.ack) ? 0 : SOME_FAILED
  }
  return await endedEarly(context)
}

/** Whether a query succeeded. An older agent reports no outcomes, so the number of acknowledgements decides in that case. */
function isAnswered({ acks, of, members }: Extract<QueryEvent, { event: 'done' }>, wantsAck: boolean): boolean {
  return !wantsAck || (members === undefined ? acks >= of : answersOf(members).isWell)
}

function replyText(line: Exclude<QueryEvent, { event: 'error' }>): string {
  if (line.event === 'ack') return ''
  if (line.event === 'done') {
    const { members, stopped, responses, of } = line
    if (members === undefined) return `${responses} of ${count(of, 'member')} answered\n`
    return answersOf(withStopped(members, stopped)).text
  }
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
