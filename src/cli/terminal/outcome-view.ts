/** Shows the outcome of an event or a query at each member: one line per kind of problem, with the members that had it. */
import { count, printable } from './formatting.ts'
import type { MemberOutcome } from '../../agent/cluster/gossip/gossip-schemas.ts'

/** The maximum number of member names on one line. */
const MAX_NAMES = 20

type Result = MemberOutcome['outcome']

/** The text for each outcome, in the order in which the outcomes are shown. */
const TEXTS: Readonly<Record<Exclude<Result, 'answered' | 'received'>, string>> = {
  failed: 'handler failed',
  running: 'handler still runs',
  lost: 'its answer got lost on the way',
  'no-handler': 'no handler for it',
  'no-answer': 'no answer',
  unable: 'not told: Serf agents do not support events with --to',
  dead: 'dead',
  stopped: 'stopped',
  unknown: 'no such member',
  silent: 'received it, and reported no result',
  done: 'done, without output',
}

/** The result of a query as text. */
export function answersOf(members: readonly MemberOutcome[]): string {
  const good = members.filter(({ outcome }) => outcome === 'answered' || outcome === 'done')
  return `${outcomeLines(members)}${good.length} of ${count(members.length, 'member')} answered\n`
}

/** The report of an event as text. Members without a handler are named only if each is expected to have one. */
export function receiptsOf(members: readonly MemberOutcome[], name: string, needsHandler: boolean): string {
  const shown = members.filter(({ outcome }) => outcome !== 'done' && (needsHandler || outcome !== 'no-handler'))
  const got = members.filter(({ outcome }) => !NOT_HERE.has(outcome)).length
  return `${outcomeLines(shown)}${got} of ${count(members.length, 'member')} got the event ${printable(name)}\n`
}

const NOT_HERE: ReadonlySet<Result> = new Set(['lost', 'no-answer', 'unable', 'dead', 'unknown', 'stopped'])

/** Groups the members by outcome and formats a line for each group, such as `web1, web2: dead`. */
function outcomeLines(members: readonly MemberOutcome[]): string {
  const order = Object.keys(TEXTS)
  const groups = new Map<string, string[]>()
  for (const member of members.toSorted((a, b) => order.indexOf(a.outcome) - order.indexOf(b.outcome))) {
    const text = textOf(member)
    if (text !== undefined) groups.set(text, [...(groups.get(text) ?? []), member.name])
  }
  return [...groups].map(([text, names]) => `${namesText(names)}: ${text}\n`).join('')
}

/** Joins up to `MAX_NAMES` names, and counts the rest. */
export function namesText(names: readonly string[]): string {
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : ''
  return `${names.slice(0, MAX_NAMES).map(printable).join(', ')}${more}`
}

function textOf({ outcome, exitCode, reason, complaint }: MemberOutcome): string | undefined {
  if (outcome === 'answered' || outcome === 'received') return undefined
  if (outcome === 'lost' && reason !== undefined) return printable(`the payload did not come: ${reason}`)
  if (outcome !== 'failed') return TEXTS[outcome]
  const how = exitCode === undefined ? (reason === undefined ? '' : `, ${reason}`) : ` with exit code ${exitCode}`
  return printable(`${TEXTS.failed}${how}${complaint === undefined ? '' : `: ${complaint}`}`)
}
