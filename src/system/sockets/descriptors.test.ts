import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { descriptorOf } from './system-calls.ts'
import { descriptors } from './descriptors.ts'

const skip = descriptors() === undefined && 'NOT RUN: without koffi no descriptor can be copied'

test('a connection that a thread holds is closed when the thread is ended', { skip }, async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1').resume()
  const [accepted] = (await once(server, 'connection')) as [Socket]
  const code = `import('${import.meta.resolve('./descriptors.js')}').then(({ descriptors }) => {
    require('node:worker_threads').parentPort.postMessage(descriptors().hold(${descriptorOf(accepted)}))
    for (;;);
  })`
  const worker = new Worker(code, { eval: true })
  assert.notDeepEqual(await once(worker, 'message'), [-1])
  accepted.destroy()
  await Promise.all([once(client, 'close'), worker.terminate()])
})
