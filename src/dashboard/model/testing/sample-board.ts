/** A small board with one of everything, for the tests of the view model and of its layouts. */
import type { Board, ShownDelivery } from '../../../agent/operations/board/board-data.ts'

/** `text` is appended to every string that comes from a user or from another node. */
export function sampleBoard(text: string = ''): Board {
  const [web2, web10, db, gone] = ['web2', 'web10', 'db', 'gone'].map((name) => name + text) as [string, string, string, string]
  const error = { code: `no-space${text}`, message: `The disk is full.${text}`, advice: `Free space.${text}` }
  const row = { name: `app${text}`, state: 'running', createdAt: 90_000, memberCount: 3, doneCount: 0, failedCount: 1 } as const
  const chain = { name: `cam${text}`, publisher: db, state: 'live', bytesPerSec: 2048, nodes: 2, readers: 3, skipped: 0 } as const
  const figures = { totalBytes: 1024, receivedBytes: 512, reusedBytes: 0, durationMs: 1500, at: 0 }
  const hook = { name: `restart${text}`, output: `line one\nline two${text}\n`, durationMs: 1, problem: 'it exited with 1' }
  const peers = [{ name: web2, receivedBytes: 512, sentBytes: 0 }]
  return {
    agent: { name: db, version: `0.2.0${text}` },
    at: 100_000,
    isLoading: false,
    problems: text === '' ? [] : [text],
    nodes: {
      [web2]: { zone: `eu${text}`, status: 'alive' },
      [web10]: { zone: `eu${text}`, status: 'alive' },
      [db]: { zone: '', status: 'alive' },
      [gone]: { zone: `eu${text}`, status: 'dead', goneAt: 40_000 },
    },
    deliveries: { [`old${text}`]: { ...row, state: 'done', createdAt: 95_000 }, d1: row },
    unlistedDeliveries: 0,
    shown: {
      ...{ ...row, id: 'd1', source: `/srv/app${text}`, selector: `all${text}`, dest: `app${text}`, totalBytes: 1024 },
      ...{ haveBytes: 4096, bytesPerSec: 100, leftMs: 4000, sourceBytes: { bytes: 1024, isAtMost: false } },
      notes: text === '' ? [] : [text],
      // In the order db, gone, web10, web2.
      states: '-sfr',
      percents: [0, 0, 50, 63],
      failures: [{ ...error, count: 1, names: [web10] }],
      batches: { sizes: [1, 2], failedCounts: [1, 0], begun: 1, maxFailed: `0${text}`, pausedBy: 'failures' },
    },
    node: {
      ...{ name: web10, address: `10.0.0.1${text}`, tags: [`zone=eu${text}`] },
      receipt: { ...figures, member: web10, status: 'failed', hook, error: { ...error, isRetryable: true, params: {} } },
      swarm: { chunkCount: 4, haveChunks: 2, parts: '9900', multicastBytes: 1024, reusedBytes: 0, peers, unlistedPeers: 0 },
    },
    registry: { engineBytes: 4000, registryBytes: 1000, askedNodes: 3, answeredNodes: 2 },
    streams: { rows: { cam: { ...chain, trouble: `${web2}: no answer` } }, unlistedRows: 0 },
    topics: { rows: {}, unlistedRows: 0 },
  }
}

/**
 * A board with a running delivery without batches, and a node `n0000`, `n0001`, … for each letter of `states`.
 * A node for which `siteOf` gives a site is an outbound member.
 */
export function boardWith(
  shown: Pick<ShownDelivery, 'states' | 'percents'> & Partial<ShownDelivery>,
  siteOf: (index: number) => string | undefined = () => undefined,
): Board {
  const { node: _node, ...board } = sampleBoard()
  const { batches: _batches, leftMs: _leftMs, ...plain } = board.shown!
  const countOf = (letters: RegExp): number => shown.states.match(letters)?.length ?? 0
  const counts = { memberCount: countOf(/[^-]/g), doneCount: countOf(/d/g), failedCount: countOf(/f/g) }
  const nodes = Array.from(shown.states, (_, index) => {
    const site = siteOf(index)
    const link = site === undefined ? {} : { outbound: { site, seed: 'hq' } }
    return [`n${String(index).padStart(4, '0')}`, { zone: 'eu', status: 'alive', ...link }] as const
  })
  return { ...board, nodes: Object.fromEntries(nodes), shown: { ...plain, ...counts, failures: [], ...shown } }
}
