import assert from 'node:assert/strict'
import { once } from 'node:events'
import { join } from 'node:path'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { casesOf, sampled } from '../../../core/lib/testing/sampling.ts'
import { fastDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { Bed } from './testing/bed.ts'

const SWITCHES = casesOf(1000)

test(sampled(`a reader that opens current/version without pause never fails during ${SWITCHES} switches`), async (context) => {
  const bed = new Bed(fastDirectory(context))
  await bed.deliver('v0')
  await bed.deliver('v1')
  const stop = new Int32Array(new SharedArrayBuffer(4))
  const reader = new Worker(join(import.meta.dirname, 'testing', 'reader.worker.js'), {
    workerData: { path: bed.at('current/version'), stop },
  })
  context.after(() => reader.terminate())
  await once(reader, 'message')
  for (let count = 0; count < SWITCHES; count++) await bed.switchTo(`v${count % 2}`, { deliveryId: `switch ${count}` })
  Atomics.store(stop, 0, 1)
  const [seen] = (await once(reader, 'message')) as [Record<string, number>]
  context.diagnostic(JSON.stringify(seen))
  assert.deepEqual(Object.keys(seen).toSorted(), ['v0', 'v1'])
  assert.equal(bed.calls.length, SWITCHES + 2)
})
