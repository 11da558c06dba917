/** `polycast up` for outbound members, on loopback: its refusals, warnings and errors. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import path from 'node:path'
import { test } from 'node:test'
import { makeJoinToken } from '#src/agent/base/certificates/join-token.js'
import { Cluster, freePort, nextAddress, runCli, until, type CliResult } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

async function machineIn(cluster: Cluster, name: string, options: object = {}) {
  const data = path.join(cluster.directory, `data-${name}`)
  const ports = { 'gossip-port': await freePort(), 'swarm-port': await freePort(), 'http-port': await freePort() }
  const config = await cluster.file(`${name}.yaml`, Buffer.from(JSON.stringify({ name, data, bind: nextAddress(), ...ports, ...options })))
  return {
    run: (...words: string[]) => runCli(...words, '--config', config),
    has: (file: string) => existsSync(path.join(data, file)),
  }
}

function assertEnds({ code, stdout, stderr }: CliResult, expected: number, words: RegExp): void {
  assert.equal(code, expected, stdout + stderr)
  assert.match(stdout + stderr, words)
}

test('up checks the role and the addresses of an outbound member', async (all) => {
  // The agents must stop before the cluster removes their directories.
  all.after(() => Promise.all([till, fixed].map(({ run }) => run('down'))))
  const cluster = await Cluster.open(all)
  const [till, fixed] = [await machineIn(cluster, 'till'), await machineIn(cluster, 'fixed', { outbound: 'on' })]
  const address = nextAddress()
  await runCli('init', '--data', path.join(cluster.directory, 'data-s'), '--name', 's', '--address', address)
  const seed = await cluster.start('s', { address })
  const joining = async (...flags: string[]): Promise<string[]> => {
    const { stdout } = await seed.cli('token', 'create', ...flags)
    return ['up', '--join', seed.swarm, '--token', /pc1\.\S+/.exec(stdout)![0]]
  }
  const [asMember, asSeed] = [await joining(), await joining('--role', 'seed', '--uses', '1')]

  await all.test('an outbound member cannot create a cluster, and is refused before it has a data directory', async () => {
    for (const result of [await till.run('up', '--outbound'), await fixed.run('up', '--new')])
      assertEnds(result, 1, /cannot be an outbound member: it would begin a cluster/)
    assert.deepEqual([till.has('.'), fixed.has('.')], [false, false])
  })

  await all.test('a new outbound member that joins with a seed token gets no secrets', async () => {
    for (const result of [await till.run(...asSeed, '--outbound'), await fixed.run(...asSeed)])
      assertEnds(result, 1, /its token would make it a seed/)
    assert.deepEqual([till.has('trust'), fixed.has('trust')], [false, false])
  })

  await all.test('an outbound member is not promoted', async () => {
    assertEnds(await till.run(...asMember, '--outbound'), 0, /It is an outbound member/)
    assertEnds(await till.run(...asSeed), 1, /its token would make it a seed[^]*--no-outbound/)
    assert.equal(till.has('trust/authority.key'), false)
  })

  await all.test('a linked member is warned of an address at which no seed answers', async () => {
    const mistyped = `${address}:${await freePort()}`
    const { code, stderr } = await till.run('up', '--join', `${mistyped},${seed.swarm}`)
    assert.deepEqual([code, stderr.match(/(?<=No seed of this cluster answers at )\S+\d/g)], [0, [mistyped]], stderr)
  })

  await all.test('the refused token is not used up, and works with --no-outbound', async () => {
    assertEnds(await till.run(...asSeed, '--no-outbound'), 0, /till is a seed now\.\ns reaches its ports/)
  })

  await all.test('a stopped seed cannot be started as an outbound member', async () => {
    await till.run('down')
    assertEnds(await till.run('up', '--outbound'), 1, /it is a seed/)
    assert.equal(till.has('lock'), false)
  })
})

test('when a proxy never answers, the errors of a join and of a standing link name the proxy', async (t) => {
  const cluster = await Cluster.open(t)
  // A client that gives up may reset its connection.
  const silent = createServer((socket) => socket.resume().on('error', () => undefined)).listen(0, '127.0.0.1')
  t.after(() => silent.close())
  await once(silent, 'listening')
  const proxy = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`
  const namesProxy = new RegExp(`no answer within [\\d.]+ s, directly or through the proxy ${proxy}`)
  const closed = `${nextAddress()}:${await freePort()}`
  // Setting no-proxy overrides any proxy exceptions of the machine that runs the test.
  const start = await new SecuredCluster(cluster).outbound('desk', 'a', [closed])
  const desk = await cluster.start('desk', { ...start, flags: [...start.flags, '--https-proxy', proxy, '--no-proxy', 'none'] })
  const till = await machineIn(cluster, 'till', { 'https-proxy': proxy, 'no-proxy': 'none' })
  const token = makeJoinToken(readFileSync(path.join(desk.dataDirectory, 'trust/authorities.pem'), 'utf8'))
  assertEnds(await till.run('up', '--join', closed, '--token', token), 1, namesProxy)
  await until('the agent names the proxy', () => desk.logged('standing-link-down').some(({ reason }) => namesProxy.test(String(reason))))
})
