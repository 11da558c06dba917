import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { ManualClock } from '../testing/manual-clock.ts'
import { OnDemandThread } from './on-demand-thread.ts'
import { hang, LOOP, PROMISE_LOOP, untilGivenUp } from './testing/hangs.ts'
import type { SampleService } from './testing/sample-service.ts'

test('the thread starts with a call, stays while one runs, and restarts after idleness or a crash', async (t) => {
  const clock = new ManualClock()
  let starts = 0
  const spawn = (): Worker => {
    starts++
    return new Worker(new URL('./testing/sample.worker.js', import.meta.url))
  }
  const thread = new OnDemandThread<SampleService>({ name: 'test', settings: 'works', spawn, idleMs: 1000, clock })
  t.after(() => thread.close())
  thread.tell('note', Uint8Array.of(1))
  assert.equal(starts, 0)

  const abort = new AbortController()
  const waiting = thread.call('wait', () => undefined, abort.signal)
  const first = await thread.call('threadId')
  clock.advance(5000)
  abort.abort()
  await assert.rejects(waiting, { code: 'cancelled' })
  clock.advance(999)
  assert.equal(await thread.call('threadId'), first)

  clock.advance(1000)
  await assert.rejects(thread.call('exit'), /test worker ended with code 3/)
  assert.notEqual(await thread.call('threadId'), first)
  assert.equal(starts, 3)

  await thread.close()
  thread.prepare()
  await assert.rejects(thread.call('threadId'), { code: 'shutting-down' })
  assert.deepEqual([starts, clock.pending], [3, 0])
})

test('where the system refuses a thread, only the calls fail', async () => {
  const spawn = (): Worker => {
    throw Object.assign(new Error('EAGAIN'), { code: 'ERR_WORKER_INIT_FAILED' })
  }
  const thread = new OnDemandThread<SampleService>({ name: 'test', settings: 'works', spawn, idleMs: 1000, clock: new ManualClock() })
  thread.prepare()
  await assert.rejects(thread.call('threadId'), /EAGAIN/)
  await thread.close()
})

for (const code of [LOOP, PROMISE_LOOP]) {
  test(`a thread that runs "${code}" is ended with its place, and the next call starts another`, async (t) => {
    const clock = new ManualClock()
    const spawn = (): Worker => new Worker(new URL('./testing/sample.worker.js', import.meta.url))
    const thread = new OnDemandThread<SampleService>({ name: 'test', settings: 'works', spawn, idleMs: 1000, clock })
    t.after(() => thread.close())
    const first = await thread.call('threadId')
    await hang(first, code)
    const failing = assert.rejects(thread.call('threadId'), { code: 'thread-stuck' })
    const { name, stack } = await untilGivenUp(t, clock, first)
    assert.deepEqual([name, /\bhang\b/.test(stack.join())], ['test', true])
    await failing
    assert.notEqual(await thread.call('threadId'), first)
  })
}
