/** Condenses streams or topics for the board: one row each, with the sums of its listeners. */
import type { ChainRow, ChainTable } from './board-data.ts'
import type { ChainInfo } from '../../live/chains/chain-info.ts'

/** Rows of a table. Those in trouble come first, then the busiest. */
const MAX_ROWS = 50

export function chainRows(chains: readonly ChainInfo[]): ChainTable {
  const isTroubled = ({ trouble, state }: ChainRow): number => Number(trouble !== undefined || state === 'down' || state === 'silent')
  const rows = chains.map(rowOf).toSorted((a, b) => isTroubled(b) - isTroubled(a) || b.bytesPerSec - a.bytesPerSec)
  return {
    rows: Object.fromEntries(rows.slice(0, MAX_ROWS).map((row) => [`${row.publisher} ${row.name}`, row])),
    unlistedRows: Math.max(0, rows.length - MAX_ROWS),
  }
}

function rowOf({ name, publisher, state, bytesPerSec = 0, listeners }: ChainInfo): ChainRow {
  const sum = (key: 'readers' | 'skipped'): number => listeners.reduce((all, one) => all + (one[key] ?? 0), 0)
  const delays = listeners.flatMap(({ delayMs }) => delayMs ?? [])
  const troubled = listeners.find(({ trouble }) => trouble !== undefined)
  return {
    ...{ name, publisher, state, bytesPerSec, nodes: listeners.length, readers: sum('readers'), skipped: sum('skipped') },
    delayMs: delays.length === 0 ? undefined : Math.max(...delays),
    trouble: troubled && `${troubled.node}: ${troubled.trouble}`,
  }
}
