import assert from 'node:assert/strict'
import test from 'node:test'
import { fail } from '../../../system/errors.ts'
import { gate } from '../../../system/testing/test-time.ts'
import type { Clock } from '../../../system/time/clock.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import type { ProgressListener } from '../../transfer/data-plane/data-plane.ts'
import { ProviderFollower, type Providing } from './provider-follower.ts'
import type { TransferHold } from './transfers.ts'

const calls = { onChange: () => () => undefined } as unknown as Calls
const STALLED = fail('transfer-stalled', { id: 'aa', missing: 1 })
const stalled = (): TransferHold => ({ done: Promise.reject(STALLED), release: () => undefined })

/** Follows providers that all fail. The first `fruitful` of them bring a byte. `onPause` is called as each pause begins. */
async function follow(fruitful: number, signal: AbortSignal, onPause = (): void => undefined): Promise<[attempts: number, code: string]> {
  let attempts = 0
  const clock: Clock = { now: () => 0, schedule: (_ms, wake) => (onPause(), queueMicrotask(wake), () => undefined) }
  const join = (onProgress: ProgressListener): TransferHold => {
    for (const haveBytes of attempts <= fruitful ? [5, 6] : [5, 5])
      onProgress({ haveBytes, totalBytes: 9, receivedBytes: 0, savedBytes: 0, multicastBytes: 0, reusedBytes: 0, peers: 1 }, false)
    return stalled()
  }
  const follower = new ProviderFollower({ clock, calls })
  const following = follower.follow(signal, {
    find: async () => attempts++,
    take: (_way, attempt) => follower.hold(join, attempt).done,
    noteFailure: () => undefined,
  })
  return following.then(
    () => [attempts, 'done'],
    ({ code }: { code: string }) => [attempts, code],
  )
}

test('the follower gives up after twelve retries in a row that bring no byte', async () => {
  assert.deepEqual(await follow(0, new AbortController().signal), [13, 'transfer-stalled'])
  assert.deepEqual(await follow(20, new AbortController().signal), [33, 'transfer-stalled'])
})

test('a cancel during a pause begins no further attempt', async () => {
  const abort = new AbortController()
  assert.deepEqual(await follow(0, abort.signal, () => queueMicrotask(() => abort.abort())), [2, 'cancelled'])
})

test('a stall counts against a provider only once its reading has ended', async () => {
  const clock: Clock = { now: () => 0, schedule: (ms, wake) => (ms > 1 && queueMicrotask(wake), () => undefined) }
  const follower = new ProviderFollower({ calls, clock })
  const { signal } = new AbortController()
  const [ended, end] = gate()
  const ask = (): Promise<Providing> => ended.then(() => 'whole')
  void follower.untilLost({ name: 'seed', state: 'reading', stillMs: { reading: 0, whole: 1 }, ask }, signal)
  let joins = 0
  const join = (): TransferHold => {
    if (++joins === 30) end()
    return { done: new Promise(setImmediate).then(() => Promise.reject(STALLED)), release: () => undefined }
  }
  await assert.rejects(follower.hold(join, signal).done, STALLED)
  assert.equal(joins, 30)
})
