import assert from 'node:assert/strict'
import test from 'node:test'
import { fail } from '../../base/errors.ts'
import type { Clock } from '../../base/time/clock.ts'
import type { ProgressListener, Ticket } from '../../transfer/data-plane/data-plane.ts'
import { ProviderFollower } from './provider-follower.ts'
import type { Transfers } from './transfers.ts'

const TICKET: Ticket = { swarmId: 'aa', trackers: [], name: 'f' }
const STALLED = fail('transfer-stalled', { id: 'aa', missing: 1 })

/** Follows providers that all fail. The first `fruitful` of them bring a byte. `onPause` is called as each pause begins. */
async function follow(fruitful: number, signal: AbortSignal, onPause = (): void => undefined): Promise<[attempts: number, code: string]> {
  let attempts = 0
  const clock: Clock = { now: () => 0, schedule: (_ms, wake) => (onPause(), queueMicrotask(wake), () => undefined) }
  const join = (_ticket: Ticket, onProgress: ProgressListener): void => {
    for (const haveBytes of attempts <= fruitful ? [5, 6] : [5, 5])
      onProgress({ haveBytes, totalBytes: 9, receivedBytes: 0, savedBytes: 0, multicastBytes: 0, reusedBytes: 0, peers: 1 }, false)
  }
  const follower = new ProviderFollower({ clock, transfers: { join } as unknown as Transfers })
  const following = follower.follow(signal, {
    find: async () => attempts++,
    take: async () => {
      follower.join(TICKET, {})
      throw STALLED
    },
    noteFailure: () => undefined,
  })
  return following.catch(({ code }: { code: string }) => [attempts, code])
}

test('it gives up after twelve retries in a row that bring no byte', async () => {
  assert.deepEqual(await follow(0, new AbortController().signal), [13, 'transfer-stalled'])
  assert.deepEqual(await follow(20, new AbortController().signal), [33, 'transfer-stalled'])
})

test('a cancel during a pause begins no further attempt', async () => {
  const abort = new AbortController()
  assert.deepEqual(await follow(0, abort.signal, () => queueMicrotask(() => abort.abort())), [2, 'cancelled'])
})
