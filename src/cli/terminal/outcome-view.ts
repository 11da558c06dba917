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
  unable: 'not told: Serf agents and older versions do not support events with --to',
  dead: 'dead',
  stopped: 'stopped',
  unknown: 'no such member',
  silent: 'received it, no details (a Serf agent, or an older version)',
  done: 'done, without output',
}

/** The result of a query as text. It went well if at least one member succeeded, and all others are silent. */
export function answersOf(members: readonly MemberOutcome[]): { text: string; isWell: boolean } {
  const good = members.filter(({ outcome }) => outcome === 'answered' || outcome === 'done')
  const isWell = good.length > 0 && members.every((member) => member.outcome === 'silent' || good.includes(member))
  return { text: `${outcomeLines(members)}${good.length} of ${count(members.length, 'member')} answered\n`, isWell }
}

/** The options for showing an event's report. */
export interface EventView {
  readonly name: string
  /** The event was for selected members, so each is expected to have a handler. */
  readonly isAimed: boolean
  /** Handlers had a timeout, so those that still run have missed it. */
  readonly isTimed: boolean
}

/** The report of an event as text, and whether all have got it and no handler failed. */
export function receiptsOf(members: readonly MemberOutcome[], { name, isAimed, isTimed }: EventView): { text: string; isWell: boolean } {
  const missing = members.filter(({ outcome }) => NOT_HERE.has(outcome))
  const isWell = missing.length === 0 && !members.some(({ outcome }) => outcome === 'failed' || (isTimed && outcome === 'running'))
  const shown = members.filter(({ outcome }) => outcome !== 'done' && (isAimed || outcome !== 'no-handler'))
  const got = members.length - missing.length
  return { text: `${outcomeLines(shown)}${got} of ${count(members.length, 'member')} got the event ${printable(name)}\n`, isWell }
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
