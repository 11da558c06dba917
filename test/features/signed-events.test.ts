/** The rights to run the handlers of a secured cluster's members, and to retire one of them. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import type { KeyReport } from '#src/agent/cluster/gossip/gossip-schemas.js'
import { GossipSockets } from '#src/agent/cluster/gossip/gossip-sockets.js'
import { startSerfNode, type SerfNode } from '#src/agent/cluster/gossip/node/serf-node.js'
import { decodeSerfMessage, encodeSerfMessage } from '#src/core/gossip/codec/serf-codec.js'
import { isWireError } from '#src/core/wire/wire-error.js'
import { Cluster, nextAddress, PATIENT, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

async function run(agent: Agent, code: number, ...args: string[]): Promise<string> {
  const { code: ended, stdout, stderr } = await agent.cli(...args)
  assert.equal(ended, code, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout + stderr
}

/** Starts a Serf member that answers each query with "forged", first in the victim's name and then in its own. */
function startForger(t: TestContext, keys: Uint8Array[], victim: string): Promise<SerfNode> {
  const carryOut: GossipSockets['carryOut'] = Reflect.get(GossipSockets.prototype, 'carryOut')
  t.mock.method(GossipSockets.prototype, 'carryOut', function (this: GossipSockets, output: Parameters<typeof carryOut>[0]) {
    if (output.type !== 'send') return carryOut.call(this, output)
    const forged = output.messages.flatMap((message) => {
      const reply = message.type === 'user' ? decodeSerfMessage(message.bytes) : undefined
      if (reply === undefined || isWireError(reply) || reply.type !== 'query-response') return []
      return { type: 'user', bytes: encodeSerfMessage({ ...reply, from: victim }) } as const
    })
    carryOut.call(this, { ...output, messages: [...forged, ...output.messages] })
  })
  return startSerfNode({ name: 'forger', bind: nextAddress(), port: 0, keys, onQuery: ({ respond }) => respond(Buffer.from('forged')) })
}

test('only seeds and admin tokens run the handlers of others, and retire them', async (all) => {
  const cluster = await Cluster.open(all)
  const secured = new SecuredCluster(cluster)
  const logOf = (name: string): string => path.join(cluster.directory, `${name}.calls`)
  const callsAt = (name: string): string[] => (existsSync(logOf(name)) ? readFileSync(logOf(name), 'utf8').trim().split('\n') : [])
  const start = async (name: string, join: Agent[], ...flags: string[]): Promise<Agent> => {
    const handlers = [
      `user=echo "$POLYCAST_USER_EVENT:$POLYCAST_SENDER:$(wc -c | tr -d ' ')" >> ${logOf(name)}`,
      'user:broken=echo a secret >&2; false',
      'query:who=echo "asked by $POLYCAST_SENDER."',
    ].flatMap((handler) => ['--event-handler', handler])
    const dataDirectory = await secured.directory(name, join.length === 0 ? 'seed' : 'node')
    return cluster.start(name, { join, dataDirectory, flags: [...handlers, ...flags] })
  }
  const seed = await start('seed', [])
  const [web, open] = await Promise.all([start('web', [seed]), start('open', [seed], '--events-from', 'members')])
  await cluster.joined(seed, web, open)
  const admin = (await seed.cli('token', 'create', '--role', 'admin', '--name', 'ci')).stdout.trim()
  const keys = [Buffer.from(readFileSync(path.join(open.dataDirectory, 'trust/gossip-keys'), 'utf8'), 'base64')]
  const withToken = ['--token-file', await cluster.file('admin', Buffer.from(admin))]

  await all.test('a plain member is refused, unless it has a token or means only itself', async () => {
    for (const words of [
      ['event', 'no'],
      ['event', 'no', '--to', 'seed'],
      ['query', 'who'],
    ])
      assert.match(await run(web, 1, ...words), /only seeds and admin tokens send events[^]*events-from/)
    await run(web, 0, 'event', 'own', '--to', 'web', '--report', ...PATIENT)
    await run(web, 0, 'event', 'token', '--report', ...PATIENT, ...withToken)
    assert.equal((await run(web, 0, 'query', 'who', ...PATIENT, ...withToken)).match(/asked by ci\./g)?.length, 3)
    assert.deepEqual([callsAt('web'), callsAt('seed')], [['own:web:0', 'token:ci:0'], ['token:ci:0']])
  })

  await all.test('each receiver decides by its own option', async () => {
    const told = await run(open, 3, 'event', 'member', '--report', ...PATIENT)
    assert.match(told, /^seed, web: .*open is neither a seed nor a token/m)
    await until('a plain event names the members that refuse it', async () =>
      /^seed, web: .*open is neither a seed nor a token/m.test(await run(open, 3, 'event', 'member')),
    )
    assert.match(await run(open, 3, 'query', 'who', ...PATIENT), /^open: asked by open\.\nseed, web: .*was refused/m)
    assert.deepEqual(
      ['seed', 'web', 'open'].map((name) => callsAt(name).at(-1)),
      ['token:ci:0', 'token:ci:0', 'member:open:0'],
    )
  })

  await all.test('a signature takes no room from a payload, and the sender reads the standard error', async () => {
    for (const bytes of [64_000, 65_531, 200_000]) {
      await seed.api('POST', '/v1/events', { name: 'long', text: 'x'.repeat(bytes), report: true })
      assert.equal(callsAt('web').at(-1), `long:seed:${bytes + 1}`)
    }
    await run(seed, 0, 'event', 'aimed', 'x'.repeat(5000), '--to', 'web', '--report', ...PATIENT)
    assert.deepEqual([callsAt('web').at(-1), callsAt('open').at(-1)], ['aimed:seed:5001', 'long:seed:200001'])
    await run(seed, 0, 'query', 'who', 'x'.repeat(850), ...PATIENT)
    assert.match(await run(seed, 3, 'event', 'broken', '--report', ...PATIENT), /^open, seed, web: .*a secret$/m)
  })

  await all.test('a Serf member gets the events of a seed, and its own run handlers only where members may send', async (t) => {
    const heard: string[] = []
    const serf = await startSerfNode({ name: 'serf', bind: nextAddress(), port: 0, keys, onEvent: ({ name }) => heard.push(name) })
    t.after(() => serf.close())
    await serf.join(seed.gossip)
    await run(seed, 0, 'event', 'for-serf')
    await until('it has the event', () => heard.includes('for-serf'))
    serf.event('unsigned')
    await until('open has run its handler', () => callsAt('open').includes('unsigned::0'))
    await run(seed, 0, 'event', 'later', '--report', ...PATIENT)
    assert.ok(!callsAt('web').includes('unsigned::0'))
    await serf.leave()
  })

  await all.test("an answer in another member's name is dropped, and that of a Serf member counts", async (t) => {
    const ownKey = Buffer.alloc(32, 1)
    const forger = await startForger(t, [...keys, ownKey], 'web')
    t.after(() => forger.close())
    await forger.join(seed.gossip)
    await until('the answers of the forger and of its victim have come', async () => {
      const { stdout } = await seed.cli('query', 'who', '--timeout', '1s')
      assert.doesNotMatch(stdout, /^web: forged$/m)
      return /^forger: forged$/m.test(stdout) && /^web: asked by seed\.$/m.test(stdout)
    })
    await until('all have listed their keys', async () => {
      const report = await seed.api<KeyReport>('GET', '/v1/keys')
      assert.notEqual(report.keys[ownKey.toString('base64')], 2)
      return report.responses === 4 && report.keys[ownKey.toString('base64')] === 1
    })
    await forger.leave()
  })

  await all.test('a plain member cannot forget another, but can leave', async () => {
    const expected = async (): Promise<string> =>
      (await seed.api<{ machines: { name: string }[] }>('GET', '/v1/inventory')).machines.map(({ name }) => name).join()
    const hasLeft = (name: string): Promise<void> =>
      until(`${name} has left`, async () => (await seed.members()).some((one) => one.name === name && one.status === 'left'))
    await open.end('SIGTERM')
    await hasLeft('open')
    assert.match(await run(web, 1, 'forget', 'open'), /only seeds retire members/)
    assert.equal(await expected(), 'open,seed,web')
    await run(web, 0, 'forget', 'open', ...withToken)
    assert.equal(await expected(), 'seed,web')
    await run(web, 0, 'leave')
    await hasLeft('web')
    assert.equal(await expected(), 'seed')
  })
})
