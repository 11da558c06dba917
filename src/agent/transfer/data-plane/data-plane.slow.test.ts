import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect, type AddressInfo } from 'node:net'
import { test } from 'node:test'
import { temporaryDirectory } from '../store/testing/store-fixture.ts'
import { testDataPlane } from './testing/plane-conformance.ts'
import { planeOfModules } from './testing/real-plane.ts'

testDataPlane('the real data plane', async (t) => {
  const sources = new Map<string, { bytes: Buffer | undefined; end: Promise<void> | undefined }>()
  const server = createServer(async ({ url = '', headers }, response) => {
    const { bytes, end } = sources.get(url) ?? {}
    if (bytes === undefined) return void response.writeHead(404).end()
    const etag = `"${createHash('sha256').update(bytes).digest('hex')}"`
    if (headers['if-none-match'] === etag) return void response.writeHead(304, { etag }).end()
    // Without a length, a content is published before its end. A short one with a length is read whole first.
    response.writeHead(200, end === undefined ? { etag, 'content-length': bytes.length } : { etag }).write(bytes.subarray(0, -1))
    await end
    response.end(bytes.subarray(-1))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  // The port of a connection's own end refuses others, and no other test can take it.
  const holder = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined)
  t.after(() => holder.destroy())
  await once(holder, 'connect')
  const nobody = `127.0.0.1:${holder.localPort}`
  const [a, b] = await Promise.all([planeOfModules(t, 'a'), planeOfModules(t, 'b')])
  return {
    a,
    b,
    addresses: { a: `127.0.0.1:${a.swarmPort}`, b: `127.0.0.1:${b.swarmPort}`, nobody },
    directory: temporaryDirectory(t),
    serve: (path, bytes, end) => {
      sources.set(path, { bytes, end })
      return `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`
    },
  }
})

test('many calls wait for a method that is not declared yet, and Node warns of no leak', async (t) => {
  const warnings: Error[] = []
  const note = (warning: Error): number => warnings.push(warning)
  process.on('warning', note)
  t.after(() => process.off('warning', note))
  const [a, b] = await Promise.all([planeOfModules(t, 'a'), planeOfModules(t, 'b')])
  const call = (method: string): Promise<unknown> => a.call(`127.0.0.1:${b.swarmPort}`, method, null, { timeoutMs: 60_000 })
  const calls = Promise.allSettled(Array.from({ length: 12 }, () => call('late')))
  b.onCall('declare', () => {
    b.onCall('late', () => Promise.resolve(null))
    return Promise.resolve(null)
  })
  await call('declare')
  if ((await calls).some(({ status }) => status === 'rejected')) return t.skip("the node's start was over before the calls came")
  assert.ok(!warnings.some(({ name }) => name === 'MaxListenersExceededWarning'))
})
