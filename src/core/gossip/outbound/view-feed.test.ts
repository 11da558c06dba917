/** The pace at which a seed tells of members that move to other seeds. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isWireError } from '../../wire/wire-error.ts'
import type { SerfMember } from '../serf/serf-types.ts'
import { BUCKETS, ClusterView, SEED_ROW } from './cluster-view.ts'
import { decodeOutboundMessage } from './outbound-messages.ts'
import { GRACE_MS, type OutboundHost } from './outbound-types.ts'
import { ViewFeed } from './view-feed.ts'

const NAMES = Array.from({ length: 200 }, (_, at) => `n${at}`)

function memberAt(name: string, seed: string): SerfMember {
  return {
    ...{ name, address: Uint8Array.of(10, 0, 0, 1), port: 1, tags: new Map(), status: 'alive', isSuspect: false, isStopped: false },
    ...{ incarnation: 1, versions: undefined, statusTime: 0, changedAt: 0, lastRttMs: undefined },
    outbound: { seed, site: 'site', seenAddress: '203.0.113.1', start: 1 },
  }
}

/** A feed of members at the seed `a`, with one link that is in step. */
class Fed {
  readonly view = new ClusterView()
  readonly feed: ViewFeed
  /** The number of rows in each message since that link was in step. */
  readonly counts: number[] = []

  constructor() {
    const emit: OutboundHost['emit'] = (output) => {
      const message = output.type === 'standing-send' ? decodeOutboundMessage(output.bytes) : undefined
      if (message === undefined || isWireError(message) || message.type !== 'rows') return
      for (const row of message.rows) this.view.set(row)
      this.counts.push(message.rows.length)
    }
    const host = { wallOffsetMs: 0, state: { nodes: () => [] }, emit } as unknown as OutboundHost
    this.feed = new ViewFeed(
      host,
      NAMES.map((name) => memberAt(name, 'a')),
      0,
    )
    this.feed.add(1, new Array<number>(BUCKETS).fill(0))
    this.counts.length = 0
  }

  run(untilMs: number): void {
    while (this.feed.nextDeadline() <= untilMs) this.feed.flush(this.feed.nextDeadline())
  }

  namesAt(seed: string): string[] {
    return NAMES.filter((name) => this.view.get(name, SEED_ROW)?.[0] === seed.charCodeAt(0))
  }
}

test('when a few members move to another seed, the next batch reports it', () => {
  const fed = new Fed()
  for (const name of ['n1', 'n2']) fed.feed.memberChanged(name, memberAt(name, 'b'))
  fed.run(100)
  assert.deepEqual([fed.namesAt('b'), fed.feed.nextDeadline()], [['n1', 'n2'], Infinity])
})

test('a wave of moves is not sent to a member that reconnects, but follows in small batches after the grace period', () => {
  const fed = new Fed()
  for (const name of NAMES) fed.feed.memberChanged(name, memberAt(name, 'b'))
  fed.run(GRACE_MS)
  fed.feed.add(2, fed.view.hashes)
  assert.deepEqual(fed.counts, [])
  fed.run(2 * GRACE_MS)
  assert.deepEqual([fed.namesAt('b'), fed.counts], [NAMES, [40, 40, 40, 40, 40]])
})

test('while a wave of moves is held back, other changes are still sent, and a move that has become obsolete never is', () => {
  const fed = new Fed()
  for (const name of NAMES) fed.feed.memberChanged(name, memberAt(name, 'b'))
  fed.feed.memberChanged('n0', undefined)
  fed.feed.memberChanged('n1', memberAt('n1', 'a'))
  fed.run(100)
  assert.deepEqual(fed.namesAt('a'), NAMES.slice(1))
  fed.run(2 * GRACE_MS)
  assert.deepEqual([fed.namesAt('a'), fed.namesAt('b')], [['n1'], NAMES.slice(2)])
})
