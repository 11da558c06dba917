/** `polycast up` for outbound members, on loopback: its refusals, warnings and errors. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import path from 'node:path'
import { test } from 'node:test'
import { makeJoinToken } from '#src/agent/credentials/certificates/join-token.js'
import type { UpResult } from '#src/agent/operations/setup/bring-up.js'
import { ProxyServer } from '#src/agent/transfer/sources/testing/proxy-server.js'
import { Cluster, freePort, MAIN, nextAddress, runCli, until, watchCli, type CliResult, type RunningCli } from '../testing/cluster.ts'
import { problemsIn } from '../testing/doctor-problems.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

async function machineIn(cluster: Cluster, name: string, options: object = {}) {
  const data = path.join(cluster.directory, `data-${name}`)
  const ports = { 'gossip-port': await freePort(), 'swarm-port': await freePort(), 'http-port': await freePort() }
  const config = await cluster.file(`${name}.yaml`, Buffer.from(JSON.stringify({ name, data, bind: nextAddress(), ...ports, ...options })))
  const startWith = (variables: NodeJS.ProcessEnv, ...words: string[]): RunningCli => {
    const env = { ...process.env, ...variables }
    return watchCli(spawn(process.execPath, [MAIN, ...words, '--config', config], { env, stdio: ['ignore', 'pipe', 'pipe'] }))
  }
  return {
    run: (...words: string[]) => runCli(...words, '--config', config),
    startWith,
    runWith: (variables: NodeJS.ProcessEnv, ...words: string[]) => startWith(variables, ...words).result,
    data,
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
    assert.match(stderr, /\d: .*refused.*Check --join/)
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

test('up on the only seed, and on its only member, which is outbound', async (all) => {
  all.after(() => Promise.all([till, seed].map(({ run }) => run('down'))))
  const cluster = await Cluster.open(all)
  const [seed, till] = [await machineIn(cluster, 's1'), await machineIn(cluster, 'till1')]
  const [working, refusing] = [await ProxyServer.start(), await ProxyServer.start()]
  all.after(() => Promise.all([working.close(), refusing.close()]))
  refusing.refuses = 407
  const through = ({ port }: ProxyServer, password: string) => ({ HTTPS_PROXY: `http://bob:${password}@127.0.0.1:${port}` })
  const markFile = path.join(till.data, 'trust/outbound')
  const storedProxy = (): string => (JSON.parse(readFileSync(markFile, 'utf8')) as { proxy: string }).proxy
  const { api, invitation } = JSON.parse((await seed.run('up', '--new', '--json')).stdout) as UpResult
  const joining = ['up', '--join', invitation!.command.split(' ').at(-3)!, '--token', invitation!.token]
  const tillIsAlive = async (): Promise<boolean> => /^members\W+2 alive$/m.test((await seed.run('status')).stdout)

  await all.test('a failed join names a proxy that was set but not tried', async () => {
    const mistyped = ['up', '--join', `${nextAddress()}:${await freePort()}`, '--token', invitation!.token]
    const { HTTPS_PROXY } = through(working, 'sesame')
    assertEnds(
      await till.runWith({ HTTPS_PROXY, NO_PROXY: '127.0.0.0/8' }, ...mistyped),
      1,
      /\(HTTPS_PROXY\) was not tried, because NO_PROXY/,
    )
    assertEnds(await till.runWith({ http_proxy: HTTPS_PROXY }, ...mistyped), 1, /\(http_proxy\) was not tried, because .* HTTPS_PROXY/)
    assert.deepEqual(working.asked, [])
  })

  await all.test('the seed does not ask the outbound member to try its ports', async () => {
    assertEnds(await till.runWith(through(working, 'sesame'), ...joining, '--outbound'), 0, /It is an outbound member/)
    await until('the seed lists the member', tillIsAlive)
    assertEnds(await seed.run('up'), 0, /No other member can be dialled, so none has tried its ports/)
    const examined = await runCli('doctor', '--json', '--api', api, '--token-file', path.join(seed.data, 'api-token'))
    assert.deepEqual(problemsIn(examined), { s1: [], till1: [] })
  })

  await all.test('a new proxy is stored only if a seed answers', async () => {
    assertEnds(await till.runWith(through(working, 'barley'), 'up'), 0, /The proxy has changed/)
    assert.equal(storedProxy(), through(working, 'barley').HTTPS_PROXY)
    await seed.run('down')
    const mistaken = till.startWith(through(refusing, 'typo'), 'up')
    await until('up has tried the new proxy', () => mistaken.complained().includes('earlier ones are kept'))
    assertEnds(await seed.run('up'), 0, /its agent runs again/)
    const { stderr } = await mistaken.result
    assert.match(stderr, /earlier ones are kept\.\n {2}\S+: .*407/)
    assert.doesNotMatch(stderr, /typo|The proxy has changed/)
    assert.equal(storedProxy(), through(working, 'barley').HTTPS_PROXY)
  })

  await all.test('the proxy is removed with its file', async () => {
    await till.run('down')
    rmSync(markFile)
    assertEnds(await till.run('up', '--outbound'), 0, /It is an outbound member/)
    assert.equal(storedProxy(), '')
  })
})
