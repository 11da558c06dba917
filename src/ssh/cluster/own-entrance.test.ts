import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import type { SocketUsers } from '../../agent/base/serving/peer-user.ts'
import { MAX_WAITING, openOwnEntrance } from './own-entrance.ts'

const OWN = process.getuid!()

/** Whether a connection to an entrance is passed on. */
async function isCarried(t: TestContext, users?: SocketUsers): Promise<boolean> {
  const { server, host, port } = await openOwnEntrance(
    (socket: Socket) => socket.end('carried'),
    users && { read: async () => users, readSync: () => users },
  )
  t.after(() => server.close())
  const client = connect(port, host).on('error', () => undefined)
  await new Promise((resolve) => client.resume().once('close', resolve))
  return client.bytesRead > 0
}

test("an entrance passes on its own user's connections, and no other user's", async (t) => {
  assert.equal(await isCarried(t), true)
  for (const uid of [OWN + 1, undefined]) assert.equal(await isCarried(t, { ofListener: () => OWN, ofPeer: () => uid }), false)
})

test('a connection that the kernel has skipped once is looked up again', async (t) => {
  const answers = [undefined, OWN]
  assert.equal(await isCarried(t, { ofListener: () => OWN, ofPeer: () => answers.shift() }), true)
})

test('on a system that does not list its sockets, all connections are passed on', async (t) => {
  assert.equal(await isCarried(t, { ofListener: () => undefined, ofPeer: () => undefined }), true)
})

test('when many connections wait for a slow reading of the table, they are looked up at once, and none is turned away', async (t) => {
  const table = { read: () => new Promise<never>(() => undefined), readSync: () => ({ ofListener: () => OWN, ofPeer: () => OWN }) }
  const { server, host, port } = await openOwnEntrance((socket) => socket.end('carried'), table)
  t.after(() => server.close())
  const clients = Array.from({ length: MAX_WAITING }, () => connect(port, host).resume())
  await Promise.all(clients.map((client) => once(client, 'close')))
  assert.ok(clients.every(({ bytesRead }) => bytesRead > 0))
})
