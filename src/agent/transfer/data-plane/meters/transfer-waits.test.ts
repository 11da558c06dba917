/** Real transfers that stand still. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { createServer, type AddressInfo, type Server } from 'node:net'
import { test, type TestContext } from 'node:test'
import { until } from '../../../../system/testing/test-time.ts'
import type { Ticket } from '../data-plane.ts'
import { fetch, openNode, type TestNode } from '../testing/thread-node.ts'

async function listen(t: TestContext, server: Server): Promise<string> {
  server.on('connection', (socket) => t.after(() => socket.destroy()))
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Publishes a URL whose server sends half of its bytes, and then nothing. */
async function publishHalf(t: TestContext, { node }: TestNode): Promise<Ticket> {
  const server = createHttpServer((_request, response) => response.writeHead(200, { 'content-length': 8e6 }).write(randomBytes(4e6)))
  const url = `http://${await listen(t, server)}/f`
  return new Promise((resolve, reject) => {
    node.publishing
      .publish(
        { url },
        {},
        ({ ticket }) => resolve(ticket),
        () => undefined,
      )
      .catch(reject)
  })
}

/** Waits until a node names a cause. The last chunk always seems to be long ago. */
async function waits(t: TestContext, { node }: TestNode, { swarmId }: Ticket, expected: string): Promise<void> {
  let wait: string | undefined
  await until(() => {
    const peer = node.sessions.get(swarmId)?.peer
    if (peer !== undefined && !Object.hasOwn(peer, 'status')) {
      const status = peer.status.bind(peer)
      t.mock.method(peer, 'status', () => ({ ...status(), lastProgressAt: performance.now() - 10_000 }))
    }
    void node.contents.waitOf(swarmId).then((said) => (wait = said))
    return wait === expected
  }).catch(() => assert.equal(wait, expected))
}

function begin(receiver: TestNode, ticket: Ticket): void {
  // It fails when its node closes.
  fetch(receiver, ticket).catch(() => undefined)
}

test('the reader of a silent source and its receiver name the source, and the receiver logs it', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const ticket = await publishHalf(t, origin)
  begin(receiver, ticket)
  await waits(t, receiver, ticket, 'more of the source, which origin reads')
  await waits(t, origin, ticket, 'the source, which sends nothing')
  await until(() => receiver.logged.includes('a transfer makes no progress'))
})

test('a rate limit is named where it applies, and its receiver names the sender', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin', { uploadRateBytesPerSec: 1024 }), openNode(t, 'receiver')])
  const ticket = await publishHalf(t, origin)
  begin(receiver, ticket)
  await waits(t, origin, ticket, 'its upload rate limit of 1.0 KiB/s')
  await waits(t, receiver, ticket, 'chunks from origin, which sends none')
})

test('a silent tracker is named, with or without the head of the content', async (t) => {
  const [origin, one, other] = await Promise.all([openNode(t, 'origin'), openNode(t, 'one'), openNode(t, 'other')])
  const address = await listen(t, createServer())
  const ticket = { ...(await publishHalf(t, origin)), trackers: [address] }
  const { header: _header, ...bare } = ticket
  begin(one, ticket)
  begin(other, bare)
  for (const node of [one, other]) await waits(t, node, ticket, `the tracker at ${address}, which does not answer`)
})

test('a tracker that is connected and sends no plan is named too', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const ticket = await publishHalf(t, origin)
  t.mock.method(origin.node.sessions, 'message', () => undefined)
  begin(receiver, ticket)
  await until(() => receiver.node.sessions.get(ticket.swarmId)?.peers.contact.link !== undefined)
  await waits(t, receiver, ticket, `the tracker at ${origin.address}, which does not answer`)
})
