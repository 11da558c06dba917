import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { gate, pass, until } from '../../../system/testing/test-time.ts'
import { createSource, type HttpSourceOptions } from './http-source.ts'
import { readUpTo } from './read-up-to.ts'
import { SharedConnections } from './shared-connections.ts'
import { inTurn, serve, UnrulyServer } from './testing/unruly-server.ts'

test('fetches share connections, also through redirects, unless their settings differ; unused connections are closed', async (t) => {
  const sockets = { opened: 0, closed: 0 }
  const server = createServer(({ url, headers }, response) => {
    if (url === '/moved') response.writeHead(307, { location: '/here', 'content-length': 0 }).end()
    else response.end(headers['authorization'])
  })
  server.keepAliveTimeout = 0
  server.on('connection', (socket) => {
    sockets.opened++
    socket.once('close', () => sockets.closed++)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const clock = new ManualClock()
  const shared = new SharedConnections(clock)
  const read = (authorization: string, settings?: HttpSourceOptions): Promise<string> =>
    shared.use({ ...settings, headers: { authorization } }, async (options) => {
      const source = createSource(`http://127.0.0.1:${(server.address() as AddressInfo).port}/moved`, options)
      return Buffer.from(await readUpTo((await source.open({ signal: new AbortController().signal })).chunks)).toString()
    })
  const users = Array.from({ length: 60 }, (_, at) => `user ${at}`)
  assert.deepEqual(await Promise.all(users.map((user) => read(user))), users)
  const { opened } = sockets
  assert.ok(opened <= 12, `${opened} connections`)
  await read('user', { caFile: 'another.pem' })
  assert.ok(sockets.opened > opened)
  await pass(clock, 4000)
  await until(() => sockets.closed === sockets.opened)
})

test('fetches that hang delay the others only briefly', async () => {
  const clock = new ManualClock()
  const shared = new SharedConnections(clock)
  const [released, release] = gate()
  let begun = 0
  const fetches = Array.from({ length: 9 }, () => shared.use({}, () => (begun++, released)))
  await pass(clock, 0)
  assert.equal(begun, 6)
  for (let step = 0; step < 3; step++) await pass(clock, 10)
  assert.equal(begun, 9)
  release()
  await Promise.all(fetches)
  shared.close()
})

test('a request on a kept connection that the server has just closed is sent again, and counts as no failure', async (t) => {
  const server = await UnrulyServer.start()
  const shared = new SharedConnections(new ManualClock())
  t.after(() => (shared.close(), server.close()))
  const served = serve({ bytes: Buffer.from('file') })
  server.on(
    '/file',
    inTurn(served, ({ socket }) => void socket.destroy(), served),
  )
  const read = (): Promise<string> =>
    shared.use({ retries: 0 }, async (options) => {
      const opened = await createSource(server.url('/file').href, options).open({ signal: new AbortController().signal })
      return Buffer.from(await readUpTo(opened.chunks)).toString()
    })
  assert.deepEqual([await read(), await read(), server.requests.length], ['file', 'file', 3])
})
