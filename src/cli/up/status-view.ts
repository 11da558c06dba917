/** The report of `polycast status` as text. */
import { count, formatDuration, formatFacts, formatTime, printable } from '../terminal/formatting.ts'
import { namesText } from '../terminal/outcome-view.ts'
import type { Status } from './status-report.ts'

/** Longer lines of the log are cut. */
const MAX_LOG_COLUMNS = 200

type Fact = readonly [label: string, value: string]

/** Formats the report. `now` is used to compute the agent's uptime. */
export function statusText(status: Status, now: number): string {
  const { agent, machine, problems } = status
  const facts = agent === undefined ? silentFacts(status) : runningFacts(status, agent, now)
  const found = problems.map(({ severity, message, advice }) => `${severity}: ${printable(message)}\n  ${printable(advice)}\n`).join('')
  const lines = machine?.log?.lines.map((line) => `  ${printable(line.slice(0, MAX_LOG_COLUMNS))}\n`).join('')
  const log = lines === undefined ? '' : `The end of its log (${printable(machine!.log!.place)}):\n${lines}`
  return [formatFacts(facts.filter(([, value]) => value !== '')), found || 'Nothing is wrong.\n', log]
    .filter((part) => part !== '')
    .join('\n')
}

function runningFacts({ api, cluster, machine }: Status, agent: NonNullable<Status['agent']>, now: number): Fact[] {
  const { name, version, isSeed, pid, startedAt, addresses, tags, dataDirectory, transfers, certificateExpiresAt } = agent
  const { seeds, ...states } = cluster!
  const counts = Object.entries(states).flatMap(([state, names]) => (names.length === 0 ? [] : `${names.length} ${state}`))
  const runsAs = machine?.isService === true ? serviceText(machine) : `process ${pid}`
  const tagList = Object.entries(tags).map(([key, value]) => `${key}=${value}`)
  return [
    ['agent', `${name}${isSeed ? ', a seed' : ''}, version ${version}`],
    ['running', `for ${formatDuration(Math.max(0, now - startedAt))}, as ${runsAs}`],
    ['addresses', `gossip ${addresses.gossip}, deliveries ${addresses.swarm}, API ${api}`],
    ['tags', tagList.join(',')],
    ['data', dataDirectory],
    ['transfers', transfers === undefined ? '' : String(transfers)],
    ['cluster', certificateExpiresAt === undefined ? 'not secured' : `secured; certificate until ${formatTime(certificateExpiresAt)}`],
    ['members', counts.join(', ')],
    ['seeds', namesText(seeds)],
  ]
}

function silentFacts({ state, machine }: Status): Fact[] {
  if (machine === undefined) return []
  const { name, dataDirectory = '', isService, isSecured, knownMembers = 0 } = machine
  const cluster = `${isSecured === true ? 'secured' : 'not secured'}; it last knew ${count(knownMembers, 'other member')}`
  return [
    ['agent', name === undefined ? 'none has run here' : `${name}, ${state === 'down' ? 'not running' : 'not answering'}`],
    ['started as', isService ? serviceText(machine) : ''],
    ['data', dataDirectory],
    ['cluster', name === undefined ? '' : cluster],
  ]
}

function serviceText({ isEnabled }: NonNullable<Status['machine']>): string {
  return `the service polycast, which ${isEnabled === true ? 'starts' : 'does not start'} with the machine`
}
