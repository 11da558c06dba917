/** A publisher whose answer comes late must not put an older retained value behind a newer one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_TIP, type Batch } from '../../../core/live/batch.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { Chain, ChainHost } from '../chains/chain.ts'
import type { Chains } from '../chains/chains.ts'
import type { Snapshot } from '../chains/retained-values.ts'
import { KeyedStart } from './keyed-start.ts'
import { LastStart } from './last-start.ts'

const NEVER = new AbortController().signal
const START = 1_000_000

/** All clocks agree. Each chain has one value of one key, and its answer has been `lateMs` on the way. */
function keyedStart() {
  const clock = new ManualClock(START)
  const snapshots = new Map<Chain, Snapshot>()
  const retained = { snapshot: (chain: Chain) => Promise.resolve(snapshots.get(chain)) }
  const start = new KeyedStart({ host: { clock, time: clock }, retained } as unknown as Chains)
  const publish = (at: number, lateMs: number, chain = { head: { name: 'T' }, tip: EMPTY_TIP } as Chain): Chain => {
    const { seq } = chain.tip
    chain.tip = { ...chain.tip, seq: seq + 1 }
    const values = [{ key: 'k', seq, at, time: at, ttlMs: 0, record: new Uint8Array() }]
    snapshots.set(chain, { values, nextSeq: seq + 1, lostBelow: 0, offsetMs: -lateMs, slackMs: lateMs })
    return chain
  }
  return { publish, handed: async (chain: Chain) => (await start.newest(chain, NEVER, () => undefined))?.values.length }
}

test('a slow answer adds the value of a key only if that is the newer one', async () => {
  const { publish, handed } = keyedStart()
  assert.equal(await handed(publish(START - 9000, 0)), 1)
  assert.equal(await handed(publish(START - 10_000, 5000)), 0)
  assert.equal(await handed(publish(START - 8000, 5000)), 1)
})

test('a slow answer adds no value of a key that another publisher has changed meanwhile', async () => {
  const { publish, handed } = keyedStart()
  const quick = publish(START - 60_000, 0)
  await handed(quick)
  publish(START, 0, quick)
  assert.equal(await handed(publish(START - 30_000, 0)), 0)
})

test('the last message is the newest one, also if the publisher of an older one answers slowly', async () => {
  const clock = new ManualClock(START)
  const start = new LastStart({ clock, time: clock, directory: { isUp: () => true } } as unknown as ChainHost, 1, START, () => undefined)
  const candidate = (epoch: string, at: number, lateMs: number) => {
    const batch: Batch = { isStart: true, number: 0, firstSeq: 1, count: 1, time: at, at, ttlMs: 0, body: new Uint8Array() }
    const chain = {
      head: { name: 'T', epoch },
      now: () => clock.now() - lateMs,
      locate: () => new Promise((resolve) => clock.schedule(lateMs, () => resolve({ number: 0, seq: 1 }))),
      replay: (_from: number, take: (batch: Batch) => void) => Promise.resolve(take(batch)),
    }
    return { chain: chain as unknown as Chain, stopped: NEVER }
  }
  const firstSeqs = Promise.all(start.choose([candidate('old', START - 2000, 2500), candidate('new', START - 1000, 0)], []))
  clock.advance(2500)
  assert.deepEqual(await firstSeqs, [2, 1])
  clock.advance(1000)
  assert.deepEqual([start.admits('T', 'old', 9000), start.admits('T', 'new', 10), start.admits('T', 'old', 9000)], [true, true, false])
  assert.ok(start.admits('T', 'old', 10))
})
