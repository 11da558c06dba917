/** Explains why a member is not well, for a reader in the middle of an incident: its state, its accusers, and the evidence. */
import type { MemberVerdict } from '../../agent/api/http/schemas/schemas-gossip.ts'
import { formatDuration, formatRtt, formatTime, printable } from '../terminal/formatting.ts'

type Verdict = NonNullable<MemberVerdict['verdict']>
type ProbeEvidence = NonNullable<Verdict['probe']>
type ProbePath = ProbeEvidence['paths'][number]

/** Formats the verdict on one member. `now` is used to say how long ago things happened. */
export function verdictText({ name, status, isSuspect, isStopped, changedAt, verdict }: MemberVerdict, now: number): string {
  const since = `since ${formatTime(changedAt)} (${formatDuration(Math.max(0, now - changedAt))})`
  const word = isSuspect ? 'suspect' : status === 'failed' ? 'dead' : status
  const lines = [`${printable(name)}: ${word} ${since}`]
  if (isStopped === true)
    lines.push('  It was stopped in order, and is still expected. If it is gone for good, retire it with polycast forget.')
  if (verdict !== undefined) lines.push(...verdictLines(verdict))
  else if (isSuspect || status === 'failed') lines.push('  This node has no evidence: ask one that saw it happen (--api).')
  return lines.map((line) => `${line}\n`).join('')
}

function verdictLines(verdict: Verdict): string[] {
  const { about, state, incarnation, from, source, at, accusers, grounds, timeoutMs, probe } = verdict
  const by = from === about ? 'the member itself' : printable(from)
  const lines = [`  ${state} according to ${by} at ${formatTime(at)}: ${SOURCES[source]} (incarnation ${incarnation})`]
  const [first] = accusers
  if (first !== undefined) {
    const others = accusers.slice(1).map((one) => `${printable(one.by)} ${formatDuration(Math.max(0, one.at - first.at))} later`)
    lines.push(`  suspected by ${[`${printable(first.by)} at ${formatTime(first.at)}`, ...others].join(', ')}`)
  }
  if (grounds === 'gone') lines.push('  its process is gone: its host refuses connections, and another member could not reach it either')
  if (timeoutMs !== undefined) {
    const had = `  it had ${formatDuration(timeoutMs)} to refute the suspicion`
    lines.push(state === 'dead' && source === 'time-out' ? `${had}, and did not` : had)
  }
  if (probe === undefined) {
    if (state !== 'left') lines.push('  no probe by this node failed: it relies on other members')
  } else lines.push(...probeLines(probe))
  return lines
}

const SOURCES: Readonly<Record<Verdict['source'], string>> = {
  probe: 'a probe of this node failed',
  'time-out': 'it did not refute the suspicion in time',
  packet: 'a member reported it by gossip',
  'push-pull': 'a member reported it in a full state sync',
}

function probeLines({ by, startedAt, endedAt, healthScore, lastRttMs, paths }: ProbeEvidence): string[] {
  const health =
    healthScore === 0 ? 'its own health was good' : `its own health was poor (health score ${healthScore}), so it waited longer`
  const before = lastRttMs === undefined ? 'no earlier probe succeeded' : `the last good round trip took ${formatRtt(lastRttMs)}`
  const width = Math.max(0, ...paths.map((path) => wayOf(path).length))
  return [
    `  last failed probe by ${printable(by)}: ${formatTime(startedAt)}, for ${formatDuration(endedAt - startedAt)}; ${health}; ${before}`,
    ...paths.map(
      (path) => `    ${wayOf(path).padEnd(width)}  after ${formatDuration(Math.max(0, path.sentAt - startedAt))}: ${outcomeOf(path)}`,
    ),
  ]
}

function wayOf({ kind, via }: ProbePath): string {
  if (kind === 'direct') return 'directly'
  return kind === 'stream' ? 'by a stream' : `by way of ${printable(via)}`
}

function outcomeOf({ kind, via, outcome, afterMs, reason }: ProbePath): string {
  const time = afterMs === undefined ? '' : ` after ${formatRtt(afterMs)}`
  const why = reason === undefined ? '' : ` (${printable(reason)})`
  switch (outcome) {
    case 'ack':
      return `it answered${time}${why}`
    case 'nack':
      return `${printable(via)} answered${time}, and got no answer from it${why}`
    case 'failed':
      return `${kind === 'stream' ? 'failed' : 'could not be sent'}${time}${why}`
    case 'refused':
      // The reason is left out, because it would only repeat this text.
      return `its host refused${time}: nothing listens there`
    case 'silent':
      return kind === 'indirect' ? `${printable(via)} did not answer either${why}` : `nothing came${why}`
  }
}
