import assert from 'node:assert/strict'
import test from 'node:test'
import type { Batch } from '../../../core/live/batch.ts'
import { encodePiece } from '../../../core/live/piece.ts'
import { Listeners } from '../../../system/listeners.ts'
import { turns } from '../../../system/testing/test-time.ts'
import type { Head } from '../chains/chain-messages.ts'
import type { Chains } from '../chains/chains.ts'
import { Recorder } from './recorder.ts'
import { SOURCE_MS } from './source-change.ts'

/** An ended chain whose pieces are made at these times and hold them. A negative time is a break, and undefined a piece that is gone. */
function chainOf(publisher: string, times: readonly (number | undefined)[], head: Partial<Head> = {}) {
  const batches = times.map((signed, number): Batch | undefined => {
    if (signed === undefined) return undefined
    const time = Math.abs(signed)
    const body = encodePiece({ isBreak: signed < 0, isEnd: false, mediaMs: 0, tables: new Uint8Array(0), packets: Uint8Array.of(time) })
    return { isStart: false, number, firstSeq: 0, count: 1, time, at: 0, ttlMs: 0, body }
  })
  const tip = { number: times.length }
  return {
    publisher,
    tip,
    head: { epoch: publisher, isLive: false, tip, keepMs: 1000, ...head },
    now: () => 100,
    watch: () => () => undefined,
    locate: () => Promise.resolve({ number: 0 }),
    peek: () => undefined,
    load: (number: number) => Promise.resolve(batches.slice(number).find((batch) => batch !== undefined) ?? tip),
  }
}

/** The pieces that a recording gets, and how it ends. `goneForMs` has the nodes that are down. */
async function record(chains: readonly object[], mayLose = false, goneForMs: Record<string, number> = {}): Promise<unknown[]> {
  const seen: unknown[] = []
  const directory = {
    heads: new Listeners(),
    listen: () => () => undefined,
    find: () => chains,
    isUp: (name: string) => !(name in goneForMs),
  }
  const calls = { goneForMs: (name: string) => goneForMs[name] }
  const node = { host: { directory, calls, time: { now: () => 100 }, log: { warn: () => undefined } }, copyOf: (chain: object) => chain }
  const recorder = new Recorder(node as unknown as Chains, 'cam', {
    screen: {
      isFull: false,
      show: ({ packets }) => seen.push(packets[0]),
      missed: () => seen.push('missed'),
      end: (error) => seen.push(error?.code ?? 'end'),
    },
    backMs: 100,
    mayLose,
    onEnd: () => undefined,
  })
  recorder.resume()
  await turns()
  return seen
}

test('a recording has every piece of all sources in their order, also after breaks without a key frame', async () => {
  assert.deepEqual(await record([chainOf('a', [-4, 5]), chainOf('b', [-1, -2, 3, -6, 7])]), [1, 2, 3, 4, 5, 6, 7, 'end'])
})

test('a recording is cut off where pieces are gone, and a playlist goes on', async () => {
  assert.deepEqual(await record([chainOf('a', [-1, 2, undefined, 4])]), [1, 2, 'stream-broken'])
  assert.deepEqual(await record([chainOf('a', [-1, 2, undefined])]), [1, 2, 'stream-broken'])
  assert.deepEqual(await record([chainOf('a', [-1, 2, undefined, 4])], true), [1, 2, 'missed', 4, 'end'])
  assert.deepEqual(await record([chainOf('a', [-1, 2, undefined])], true), [1, 2, 'missed', 'end'])
})

test('a recording is refused if a node that is down may have a part of it, unless gaps are allowed', async () => {
  const chains = [chainOf('a', [-4, 5]), chainOf('b', [-1, 2, -6]), chainOf('standby', [])]
  assert.deepEqual(await record(chains, false, { a: 50 }), ['recording-incomplete'])
  assert.deepEqual(await record(chains, true, { a: 50 }), [1, 2, 6, 'end'])
  assert.deepEqual(await record(chains, false, { a: 101 }), [1, 2, 6, 'end'], 'it went down before the start')
  assert.deepEqual(await record(chains, false, { standby: 50 }), [1, 2, 4, 5, 6, 'end'], 'it has had no source')
})

test('a recorder that begins between two sources waits for the next one, as long as other viewers do', async () => {
  const segments = { number: 1, breaks: 0, targetSeconds: 1, batch: 2 }
  const stopped = chainOf('a', [-1, 2], { segments, isAwaited: true })
  assert.deepEqual(await record([stopped]), [1, 2])
  assert.deepEqual(await record([stopped, chainOf('b', [-3], { segments: { ...segments, breaks: 1 } })]), [1, 2, 3, 'end'])
  const lost = [chainOf('a', [-1, 2], { isLive: true })]
  assert.deepEqual(await record(lost, true, { a: SOURCE_MS - 1 }), [])
  assert.deepEqual(await record(lost, true, { a: SOURCE_MS }), ['end'])
})
