import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { gate, pass, passUntil } from '../../../../system/testing/test-time.ts'
import { BlobArrival, type ArrivalParts } from './blob-arrival.ts'

test('when an abandoned transfer completes the blob, no hold is taken for the next provider', async () => {
  const clock = new ManualClock()
  const [transferred, complete] = gate()
  let holds = 0
  let asked = 0
  const hold = () => {
    holds++
    return () => void holds--
  }
  // The first provider has no difference, and is lost. The second one takes its time to say whether it has one.
  const blobCalls = {
    ask: () => Promise.resolve({ state: 'come', ticket: { swarmId: 'bb', trackers: [] }, giver: `n${++asked}`, totalBytes: 2 ** 21 }),
    difference: (provider: string) => (provider === 'n1' ? Promise.resolve({ state: 'none' }) : new Promise(() => undefined)),
    providerOf: () => ({ state: 'reading', stillMs: { reading: 1000 }, ask: () => Promise.resolve('lost') }),
  }
  const parts = {
    clock,
    blobCalls,
    calls: { onChange: () => () => undefined },
    log: { debug: () => undefined },
    joined: Promise.resolve(),
    closing: new AbortController().signal,
    known: { contentOfDigest: () => 'cc' },
    register: { notePart: () => undefined, parts: () => [] },
    readings: { find: () => undefined, forgetFailure: () => undefined },
    defaultPriority: () => 'normal',
    dataPlane: {
      beginDelivery: hold,
      prioritise: hold,
      content: () => Promise.resolve(undefined),
      read: () => Promise.resolve(new Uint8Array(2 ** 21)),
    },
    transfers: { join: () => ({ done: transferred.then(() => ({ contentId: 'cc', totalBytes: 2 ** 21 })), release: hold() }) },
    rebuilding: { clock, blobCalls, held: () => Promise.resolve({ contentId: 'aa' }) },
  } as unknown as ArrivalParts
  const arrival = new BlobArrival(parts, 'new')
  const reader = arrival.use({ digest: 'new', older: ['old'] })
  await passUntil(clock, () => asked === 2)
  await arrival.piece(0, 2 ** 21, parts.closing)
  reader.release()
  complete()
  await arrival.whole
  await pass(clock, 0)
  assert.equal(holds, 0)
})
