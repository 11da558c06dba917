/** The table that `topic ls` and `stream ls` print. */
import { formatLinkRate, formatTable, printable } from '../terminal/formatting.ts'
import type { ChainInfo } from '../../agent/live/chains/chain-info.ts'

const NAMED_NODES = 4

/** Delay is that of the node that is furthest behind. */
export function chainTable(kind: 'topic' | 'stream', chains: readonly ChainInfo[]): string {
  const headings =
    kind === 'topic'
      ? ['TOPIC', 'PUBLISHER', 'STATE', 'LAST', 'RATE', 'SUBSCRIBERS', 'DELAY', 'MISSED', 'NODES']
      : ['STREAM', 'SOURCE', 'STATE', 'RATE', 'VIEWERS', 'DELAY', 'SKIPS', 'NODES']
  const rows = chains.map(({ name, publisher, state, lastSeq, bytesPerSec = 0, listeners }) => {
    const sum = (key: 'readers' | 'skipped'): string => String(listeners.reduce((all, one) => all + (one[key] ?? 0), 0))
    const delays = listeners.flatMap(({ delayMs }) => delayMs ?? [])
    return [
      ...[name, publisher, state],
      ...(kind === 'topic' ? [String(lastSeq ?? '-')] : []),
      bytesPerSec === 0 ? '-' : formatLinkRate(bytesPerSec),
      sum('readers'),
      delays.length === 0 ? '-' : `${Math.max(...delays)} ms`,
      sum('skipped'),
      someNodes(listeners.map(({ node }) => node)),
    ]
  })
  return formatTable(headings, rows) + chains.flatMap(troubleLine).join('')
}

/** The nodes that cannot ask the publisher, with the cause at the first of them. */
function troubleLine({ name, publisher, listeners }: ChainInfo): string[] {
  const troubled = listeners.filter(({ trouble }) => trouble !== undefined)
  if (troubled.length === 0) return []
  return [`${printable(`${name} of ${publisher} waits at ${someNodes(troubled.map(({ node }) => node))}: ${troubled[0]!.trouble}`)}\n`]
}

export function someNodes(names: readonly string[]): string {
  const more = names.length > NAMED_NODES ? ` and ${names.length - NAMED_NODES} more` : ''
  return names.slice(0, NAMED_NODES).join(', ') + more || '-'
}
