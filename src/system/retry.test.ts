import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AGAIN, retry } from './retry.ts'

const BACKOFF = { firstMs: 100, maxMs: 200 }
const pausesMs: number[] = []
const clock = {
  schedule(delayMs: number, callback: () => void): () => void {
    pausesMs.push(delayMs)
    queueMicrotask(callback)
    return () => undefined
  },
}

test('an attempt is repeated after growing pauses until it has a result', async () => {
  pausesMs.length = 0
  assert.equal(await retry(clock, BACKOFF, new AbortController().signal, async (tries) => (tries < 4 ? AGAIN : tries)), 4)
  assert.deepEqual(
    pausesMs.map((pauseMs) => Math.ceil(pauseMs / 100)),
    [1, 2, 2],
  )
})

test('an abort or an error ends the retries', async () => {
  const abort = new AbortController()
  const aborting = async (): Promise<typeof AGAIN> => {
    abort.abort()
    return AGAIN
  }
  assert.equal(await retry(clock, BACKOFF, abort.signal, aborting), undefined)
  await assert.rejects(
    retry(clock, BACKOFF, new AbortController().signal, () => Promise.reject(new Error('final'))),
    /final/,
  )
})
