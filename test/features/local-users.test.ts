/** An unsecured agent of root, and another user of its machine. The test itself makes that user's sockets. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync, statSync } from 'node:fs'
import { createServer, request, type IncomingMessage } from 'node:http'
import { connect, createServer as createTcpServer, type AddressInfo, type Server, type Socket } from 'node:net'
import path from 'node:path'
import { buffer, text } from 'node:stream/consumers'
import test, { type TestContext } from 'node:test'
import { RpcClient } from '#src/agent/cluster/serf-rpc/testing/rpc-client.js'
import { BARE } from '#src/agent/cluster/gossip/examination/stream-ping.js'
import { encodePacketMessage } from '#src/core/gossip/codec/memberlist-codec.js'
import { composeStream } from '#src/core/gossip/codec/memberlist-stream.js'
import { AS_ROOT, asNobody } from '../testing/another-user.ts'
import { Cluster, runCli, until } from '../testing/cluster.ts'

function placeOf(address: string): { host: string; port: number } {
  const [host = '', port] = address.split(':')
  return { host, port: Number(port) }
}

async function connected(address: string): Promise<Socket> {
  const socket = connect(placeOf(address))
  await once(socket, 'connect')
  return socket
}

async function ask(address: string, route: string, headers: Record<string, string> = {}, body?: object): Promise<string> {
  const method = body === undefined ? 'GET' : 'POST'
  const asking = request(`http://${address}${route}`, {
    method,
    headers: { ...headers, ...(body && { 'content-type': 'application/json' }) },
    agent: false,
  })
  const [response] = (await once(asking.end(JSON.stringify(body)), 'response')) as [IncomingMessage]
  return `${response.statusCode} ${await text(response)}`
}

async function listenAsNobody(t: TestContext, server: Server): Promise<string> {
  await asNobody(() => once(server.listen(0, '127.0.0.1'), 'listening'))
  t.after(() => server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

await test('another user of the machine', AS_ROOT, async (all) => {
  const cluster = await Cluster.open(all)
  const agent = await cluster.start('a', { flags: ['--serf-rpc', '127.0.0.1:0', '--preheat-bind', '127.0.0.1:0'] })
  const tokenFile = path.join(agent.dataDirectory, 'api-token')
  const token = readFileSync(tokenFile, 'utf8').trim()
  const bearer = { authorization: `Bearer ${token}` }
  const logged = (words: RegExp): string => String(agent.log.find(({ msg }) => words.test(msg))!['address'])

  await all.test('needs the token for the API, and root does not', async () => {
    assert.equal(statSync(tokenFile).mode & 0o007, 0)
    for (const route of ['/v1/members', '/metrics']) {
      assert.match(await ask(agent.http, route), /^200/)
      assert.match(await asNobody(() => ask(agent.http, route)), /^401 .*token-needed/)
      assert.match(await asNobody(() => ask(agent.http, route, { authorization: 'Bearer pcl1.wrong' })), /^401 .*token-refused/)
      assert.match(await asNobody(() => ask(agent.http, route, bearer)), /^200/)
    }
    assert.match(await asNobody(() => ask(agent.http, '/v1/keys')), /^401/)
    assert.match(await asNobody(() => ask(agent.http, '/v1/topics/t', { connection: 'upgrade', upgrade: 'websocket' })), /^401/)
    assert.match(await asNobody(() => ask(agent.http, '/readyz')), /^200/)
  })

  await all.test("cannot have root's files read, even with the token", async () => {
    const order = { source: await cluster.file('private', Buffer.from('secret')), selector: 'name=a', dest: 'copy' }
    assert.match(await asNobody(() => ask(agent.http, '/v1/deliveries', bearer, order)), /^403 .*own files/)
  })

  await all.test('cannot order images', async () => {
    assert.match(await asNobody(() => ask(logged(/registries/), '/preheats', {}, {})), /^403 .*another user/)
  })

  await all.test("needs the token for Serf's RPC, and root does not", async () => {
    const { port } = placeOf(logged(/tools of Serf/))
    const [own, other] = [await RpcClient.open(port), await asNobody(() => RpcClient.open(port))]
    assert.equal((await own.fetch('members')).error, '')
    assert.equal(await other.ask('members'), 'Authentication required')
    await other.ask('auth', { AuthKey: token })
    assert.equal((await other.fetch('members')).error, '')
  })

  const ping = { type: 'ping', sequence: 7, node: 'a' } as const

  await all.test('is refused by the ports for gossip and for deliveries', async () => {
    const stream = await asNobody(() => connected(agent.gossip))
    stream.write(composeStream(ping, BARE, true))
    assert.match(await text(stream), /only agents of its own user/)
    assert.equal((await buffer(await asNobody(() => connected(agent.swarm)))).length, 0)
  })

  await all.test('gets no answer to a packet', async (t) => {
    const [other, own] = [await asNobody(async () => bound(t)), await bound(t)]
    let answers = 0
    other.on('message', () => answers++)
    const { host, port } = placeOf(agent.gossip)
    await new Promise((resolve) => other.send(encodePacketMessage(ping), port, host, resolve))
    // The agent answers packets in their order.
    for (let round = 0; round < 2; round++) {
      own.send(encodePacketMessage(ping), port, host)
      await once(own, 'message')
    }
    assert.equal(answers, 0)
  })

  await all.test('gets nothing at a port that the agent is told to join', async (t) => {
    const heard: Promise<Buffer>[] = []
    const server = createTcpServer((socket) => heard.push(buffer(socket)))
    const address = await listenAsNobody(t, server)
    // An accepted socket has the user of its acceptor.
    const answer = await asNobody(() => ask(agent.http, '/v1/join', bearer, { addresses: [address] }))
    assert.match(answer, /not this user's agent/)
    await until('the listener was dialled', () => heard.length > 0)
    assert.equal((await heard[0]!).length, 0)
  })

  await all.test("gets no token, credentials or data from a command by posing as root's agent", async (t) => {
    let heard = ''
    const error = { code: 'token-needed', message: 'No.', params: { file: tokenFile } }
    const server = createServer((_request, response) => response.writeHead(401).end(JSON.stringify({ error })))
    server.on('connection', (socket: Socket) => socket.on('data', (bytes) => (heard += String(bytes))))
    const api = await listenAsNobody(t, server)
    const commands = [['members'], ['send', 'https://example.com/a', '--to', 'all', '--header', 'X-Key: planted'], ['pub', 't', 'planted']]
    const running = commands.map((words) => runCli(...words, '--api', api))
    for (const { stderr } of await asNobody(() => Promise.all(running))) assert.match(stderr, /runs as another user \(uid 65534\)/)
    assert.match(heard, /GET \/v1\/members/)
    assert.doesNotMatch(heard, /pcl1|planted/)
  })
})

async function bound(t: TestContext): Promise<ReturnType<typeof createSocket>> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1')
  t.after(() => socket.close())
  await once(socket, 'listening')
  return socket
}
