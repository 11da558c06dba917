import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import test, { type TestContext } from 'node:test'
import { hasOwnRights, peerUserOf } from './peer-user.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'NOT RUN: it needs Linux' }

async function connected(t: TestContext, host = '127.0.0.1'): Promise<{ client: Socket; socket: Socket }> {
  const server = createServer({ allowHalfOpen: true }).listen(0, host)
  t.after(() => server.close())
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  t.after(() => client.destroy())
  const [socket] = (await once(server, 'connection')) as [Socket]
  t.after(() => socket.destroy())
  return { client, socket }
}

test('a connection from this process has its user, also after it has ended its half', ON_LINUX, async (t) => {
  const { client, socket } = await connected(t)
  client.end()
  await once(socket.resume(), 'end')
  assert.equal(await peerUserOf(socket), process.geteuid!())
  assert.equal(await hasOwnRights(socket), true)
})

test("a socket that its program has closed has no user, although the kernel shows it as root's", ON_LINUX, async (t) => {
  const { client, socket } = await connected(t)
  client.destroy()
  await once(socket.resume(), 'end')
  assert.equal(await peerUserOf(socket), undefined)
})

test("a caller that the kernel does not list has no user, even if a listener has the caller's port", ON_LINUX, async (t) => {
  const { socket } = await connected(t)
  const ends = { remoteAddress: '127.0.0.1', localAddress: '127.0.0.1', localPort: 2 }
  assert.equal(await hasOwnRights({ ...ends, remotePort: 1 }), false)
  assert.equal(await hasOwnRights({ ...ends, remotePort: socket.localPort }), false)
})
