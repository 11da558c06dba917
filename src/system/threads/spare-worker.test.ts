import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test, type TestContext } from 'node:test'
import { Worker } from 'node:worker_threads'
import { SpareWorker } from './spare-worker.ts'

const WAITS = "require('node:worker_threads').parentPort.on('message', () => {})"

/** The workers run these scripts in turn. Without a script, a worker cannot be started. */
function spareOf(t: TestContext, ...scripts: (string | undefined)[]): { spare: SpareWorker; workers: Worker[] } {
  const workers: Worker[] = []
  t.after(() => Promise.all(workers.map((worker) => worker.terminate())))
  const spare = new SpareWorker(() => {
    workers.push(new Worker(scripts.shift() ?? assert.fail('no thread'), { eval: true }))
    return workers.at(-1)!
  })
  return { spare, workers }
}

test('one worker is prepared, and is given out once', (t) => {
  const { spare, workers } = spareOf(t, WAITS, WAITS)
  spare.prepare()
  spare.prepare()
  assert.equal(workers.length, 1)
  assert.deepEqual([spare.take(), spare.take()], workers)
})

test('a worker that fails or cannot start is replaced when it is needed', async (t) => {
  const { spare, workers } = spareOf(t, undefined, 'throw new Error("no addon")', WAITS)
  spare.prepare()
  spare.prepare()
  await once(workers[0]!, 'error')
  assert.equal(spare.take(), workers[1])
})

test('closing ends the prepared worker, and no other is prepared', async (t) => {
  const { spare, workers } = spareOf(t, WAITS, WAITS)
  spare.prepare()
  spare.close()
  spare.prepare()
  await once(workers[0]!, 'exit')
  assert.equal(workers.length, 1)
})
