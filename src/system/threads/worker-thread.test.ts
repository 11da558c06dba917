import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test, type TestContext } from 'node:test'
import { Worker } from 'node:worker_threads'
import { fail, type PolycastError } from '../errors.ts'
import type { SampleOwner, SampleService, SampleSettings } from './testing/sample-service.ts'
import { handOver, lend } from './thread-port.ts'
import { WorkerThread } from './worker-thread.ts'
import { Forwarder } from './forwarder.ts'

const spawn = (): Worker => new Worker(new URL('./testing/sample.worker.js', import.meta.url))
const ignore = (): void => undefined

function open(t: TestContext, settings: SampleSettings, worker = spawn()): [WorkerThread<SampleService>, crashes: PolycastError[]] {
  const crashes: PolycastError[] = []
  const owner: SampleOwner = { name: () => 'owner' }
  const thread = new WorkerThread<SampleService>(worker, { name: 'test', settings, owner, onCrash: (error) => crashes.push(error) })
  t.after(() => thread.terminate())
  return [thread, crashes]
}

test('a running worker', async (t) => {
  const [thread, crashes] = open(t, 'works')
  const { remote } = thread
  assert.equal(await thread.ready, 7)

  await t.test('answers calls, has parts, and calls its owner', async () => {
    assert.equal(await thread.part('texts').call('upper', 'one'), 'ONE')
    assert.equal(await remote.call('greet'), 'hello owner')
  })

  await t.test('gets the results and errors of a lent function, until its call ends', async () => {
    const answer = lend(async (id: string) => (id === 'here' ? 'yes' : Promise.reject(fail('upload-not-found', { id }))))
    assert.equal(await remote.call('ask', 'here', answer), 'yes')
    await assert.rejects(remote.call('ask', 'gone', answer), { code: 'upload-not-found' })
    await assert.rejects(remote.call('ask', 'here'), { code: 'cancelled' })
  })

  await t.test('gives its methods to a class that lacks them', async () => {
    class Client extends Forwarder<Omit<SampleService, 'threadId'>> {
      async threadId(): Promise<number> {
        return -1
      }
    }
    const client = await Promise.resolve(new Client((method, ...args) => remote.call(method, ...args)))
    assert.deepEqual([await client.greet(), await client.threadId()], ['hello owner', -1])
  })

  await t.test('gets messages in order, and moves only the buffers that are handed over', async () => {
    const [copied, moved] = [Uint8Array.of(1), Uint8Array.of(2)]
    remote.tell('note', copied)
    remote.tell('note', handOver(moved, [moved.buffer]))
    assert.deepEqual([copied.length, moved.length], [1, 0])
    const notes: number[] = []
    assert.equal(await remote.call('takeNotes', (bytes) => void notes.push(...bytes)), 0)
    assert.deepEqual(notes, [1, 2])
  })

  await t.test('sees an abort, during a call or before it, and calls back no more', async () => {
    const abort = new AbortController()
    const steps: string[] = []
    const onStep = (step: string): void => {
      steps.push(step)
      abort.abort()
    }
    await assert.rejects(remote.call('wait', onStep, abort.signal), { code: 'cancelled' })
    await assert.rejects(remote.call('wait', onStep, abort.signal), { code: 'cancelled' })
    assert.deepEqual(steps, ['began'])
  })

  await t.test('survives an argument or a result that cannot be copied', async () => {
    await assert.rejects(remote.call('uncopyable', Symbol('argument')), { code: 'internal', message: /argument.*could not be cloned/ })
    await assert.rejects(remote.call('uncopyable'), { code: 'internal', message: /no thread can copy this/ })
  })

  await t.test('leaves no call waiting and no listener behind when it is closed', async () => {
    const { signal } = new AbortController()
    const waiting = assert.rejects(remote.call('wait', ignore, signal), { code: 'shutting-down' })
    await thread.close()
    await thread.close()
    await waiting
    await assert.rejects(remote.call('greet'), { code: 'shutting-down' })
    assert.deepEqual([thread.isRunning, crashes, getEventListeners(signal, 'abort')], [false, [], []])
  })
})

for (const [what, settings, worker, expected] of [
  ['fails in its start', 'refuses', spawn, { code: 'address-in-use' }],
  ['exits in its start', 'exits', spawn, /test worker ended with code 3/],
  ['cannot be loaded', 'works', () => new Worker("throw new Error('broken')", { eval: true }), /broken/],
] as const) {
  test(`a worker that ${what} gives the reason, and counts as no crash`, async (t) => {
    const [thread, crashes] = open(t, settings, worker())
    await assert.rejects(thread.ready, expected)
    await assert.rejects(thread.remote.call('greet'), { code: 'shutting-down' })
    await thread.close()
    assert.deepEqual(crashes, [])
  })
}

test('a worker that ends by itself leaves no call waiting, and is reported once', async (t) => {
  const [thread, crashes] = open(t, 'works')
  await thread.ready
  await assert.rejects(thread.remote.call('exit'), { code: 'internal', message: /test worker ended with code 3/ })
  await assert.rejects(thread.remote.call('greet'), { code: 'shutting-down' })
  thread.fail(fail('internal', { reason: 'a second report' }))
  assert.equal(crashes.length, 1)
})
