/** Limited members on loopback: they get what is ordered for them, and nothing else works, not even with a stolen certificate. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { CALL_RIGHTS } from '#src/agent/credentials/rights/call-rights.js'
import { asPolycastError } from '#src/system/errors.js'
import { digestOf, MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import {
  Cluster,
  hashOf,
  MIB,
  nextAddress,
  PATIENT,
  receiptOf,
  runCli,
  sampleBytes,
  sha256,
  until,
  type Agent,
} from '../testing/cluster.ts'
import { problemsIn } from '../testing/doctor-problems.ts'
import { askMirror, get } from '../testing/mirror-client.ts'
import { thiefOf } from '../testing/stolen-certificate.ts'

const HANDLERS = [
  '--event-handler',
  'query:who=echo asked by $POLYCAST_SENDER',
  '--event-handler',
  'user:hi=test "$POLYCAST_SENDER" = "$(cat)"',
]

async function ok(agent: Agent, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await agent.cli(...args)
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

async function refused(agent: Agent, words: RegExp, ...args: string[]): Promise<void> {
  const { code, stderr } = await agent.cli(...args)
  assert.match(stderr, words, args.join(' '))
  assert.notEqual(code, 0)
}

async function namesAt(agent: Agent): Promise<string> {
  return (await agent.members()).map(({ name }) => name).join(' ')
}

/** Dials a member with another one's certificate. The function returns the answer to a call, or the code of its error. */
async function codesOf(t: TestContext, victim: Agent, at: Agent): Promise<(method: string, params: unknown) => Promise<unknown>> {
  const call = await thiefOf(t, victim, at)
  return (method, params) => call(method, params).catch((error: unknown) => asPolycastError(error).code)
}

test('limited members only receive', async (all) => {
  const cluster = await Cluster.open(all)
  const [address, dataOf] = [nextAddress(), (name: string) => path.join(cluster.directory, `data-${name}`)]
  const tokenIn = (text: string): string => /pc1\.\S+/.exec(text)![0]
  const fullToken = tokenIn((await runCli('init', '--data', dataOf('hq'), '--name', 'hq', '--address', address)).stdout)
  let requests = 0
  const server = createServer((_request, response) => response.end(`page ${++requests}`))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  all.after(() => server.close().closeAllConnections())
  const [site, registry] = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`, await MockRegistry.start(all)]
  const registries = await cluster.file('registries.yaml', Buffer.from('registries: { "*": { via: seeds } }'))
  const viaSeeds = [
    '--registries-file',
    registries,
    '--mirror-registry',
    registry.host,
    '--cache',
    `site=${site}`,
    '--cache-via-seeds',
    '*',
  ]
  const flagsOfAll = (): string[] => [...HANDLERS, ...viaSeeds, '--cache-bind', `${nextAddress()}:0`]
  const hq = await cluster.start('hq', { address, flags: flagsOfAll() })
  const topics = ['--subscribe', 'prices/**', '--publish', 'sales/*']
  const limitedToken = async (...flags: string[]): Promise<string> =>
    tokenIn(await ok(hq, 'token', 'create', '--limited', '--tag', 'role=till', ...topics, ...flags))
  const [token, bareToken] = await Promise.all([limitedToken('--allow', 'cache,images'), limitedToken()])
  const admin = (await ok(hq, 'token', 'create', '--role', 'admin', '--name', 'operator')).trim()
  const adminFlags = ['--token-file', await cluster.file('admin', Buffer.from(admin))]
  const add = async (name: string, by: string, ...flags: string[]): Promise<Agent> => {
    const joined = await runCli('join', hq.swarm, '--token', by, '--data', dataOf(name), '--name', name)
    assert.equal(joined.code, 0, joined.stderr)
    return cluster.start(name, { flags: [...flagsOfAll(), ...flags] })
  }
  const [plain, laptop, a1, a2, b1] = await Promise.all([
    add('plain', fullToken),
    add('laptop', fullToken, '--outbound', 'on', '--outbound-site', 'home'),
    add('a1', token, '--outbound-site', 'a', '--tag', 'role=db', '--tag', 'shop=2'),
    add('a2', token, '--outbound-site', 'a'),
    add('b1', bareToken, '--outbound-site', 'b'),
  ])
  const tills = [a1, a2, b1]
  for (const agent of [hq, plain, laptop]) await until('all are listed', async () => (await namesAt(agent)) === 'a1 a2 b1 hq laptop plain')
  const gossipKeys = (agent: Agent): string[] =>
    JSON.parse(readFileSync(path.join(agent.dataDirectory, 'trust/gossip-keys'), 'utf8')) as string[]

  await all.test('they list no other site, have only the given tags, and are well', async () => {
    await until('a1 lists its site', async () => (await namesAt(a1)) === 'a1 a2 hq plain')
    assert.equal(await namesAt(b1), 'b1 hq plain')
    assert.deepEqual((await plain.members()).find(({ name }) => name === 'a1')?.tags, { role: 'till' })
    assert.match(
      await ok(hq, 'token', 'ls'),
      /--limited --allow cache --allow images --tag role=till --publish sales\/\* --subscribe prices\/\*\*/,
    )
    assert.match(await ok(hq, 'members'), /^b1 .* limited +role=till\n(?:.*\n)*laptop .* full/m)
    const again = await runCli('join', hq.swarm, '--token', token, '--data', laptop.dataDirectory)
    assert.match(again.stderr, /it makes limited members, and laptop is a full member/)
    const [ofSeed, ofTill] = await Promise.all([hq.cli('doctor'), a1.cli('doctor', '--json'), ok(a1, 'status')])
    assert.match(ofSeed.stdout, /not limited: laptop\n/)
    assert.deepEqual(problemsIn(ofTill)['hq'], [])
  })

  await all.test('they get deliveries, also from a member that they do not list, and undo a release', async () => {
    const bytes = sampleBytes('limited', 3 * MIB)
    await ok(laptop, 'send', await cluster.file('big', bytes), '--to', 'role=till', '--dest', 'big', ...adminFlags)
    for (const till of tills) assert.equal(await hashOf(till.received('big')), sha256(bytes))
    for (const version of ['1', '2']) {
      await cluster.file('app/version', Buffer.from(version))
      await ok(hq, 'send', path.join(cluster.directory, 'app'), '--to', 'role=till', '--dest', 'app', '--release')
    }
    await ok(hq, 'undo', 'app')
    for (const till of tills) assert.equal(readFileSync(till.received('app/current/version'), 'utf8'), '1')
  })

  await all.test('their handlers run, and learn the sender', async () => {
    assert.equal((await ok(laptop, 'query', 'who', ...PATIENT, ...adminFlags)).match(/asked by operator/g)?.length, 6)
    for (const [sender, signer, flags] of [
      [hq, 'hq', []],
      [laptop, 'operator', adminFlags],
    ] as const)
      assert.equal((await ok(sender, 'event', 'hi', signer, '--report', '--json', ...PATIENT, ...flags)).match(/"done"/g)?.length, 6)
  })

  await all.test('they use the topics of their token', async () => {
    await Promise.all([ok(hq, 'pub', 'prices/eu', 'cheap'), ok(hq, 'pub', 'salaries', 'secret'), ok(b1, 'pub', 'sales/b', 'many')])
    assert.match(await ok(a1, 'sub', 'prices/*', '--from', '0', '--count', '1'), /cheap/)
    assert.match(await ok(plain, 'sub', 'sales/*', '--from', '0', '--count', '1'), /many/)
    assert.doesNotMatch(await ok(a1, 'topic', 'ls'), /salaries|sales\/b/)
  })

  await all.test('they get ordered images, and seeds ask registries and upstreams only for those whose token allows it', async () => {
    const layers = ['ordered', 'wished'].map((name) => sampleBytes(name, 100_000))
    for (const [index, layer] of layers.entries()) registry.push('team/app', String(index), [layer])
    await ok(hq, 'image', 'pull', `${registry.host}/team/app:0`, '--to', 'role=till')
    for (const till of tills) assert.match(await ok(till, 'image', 'ls'), /team\/app/)
    await get(a1, '/v2/team/app/manifests/1')
    assert.deepEqual(await get(a1, `/v2/team/app/blobs/${digestOf(layers[1]!)}`), layers[1])
    assert.match(await (await askMirror(b1, '/v2/team/app/manifests/1')).text(), /b1 is a limited member/)
    const viaCache = async (till: Agent): Promise<string> => {
      const { addresses } = await till.api<{ addresses: { cache: string } }>('GET', '/v1/agent')
      return (await fetch(`http://${addresses.cache}/site/index`)).text()
    }
    assert.match(await viaCache(a1), /^page \d/)
    assert.match(await viaCache(b1), /b1 is a limited member/)
  })

  await all.test('their other commands say why they are refused', async () => {
    const commands = [
      ['event', 'hi'],
      ['query', 'who'],
      ['send', path.join(cluster.directory, 'big'), '--to', 'a2', '--dest', 'x'],
      ['deliveries', 'ls'],
      ['forget', 'b1', '--prune'],
      ['keys', 'list'],
      ['tags', '--set', 'role=db'],
      ['pub', 'prices/eu', 'free'],
      ['sub', 'salaries'],
    ]
    await Promise.all(commands.map((command) => refused(a1, /a1 is a limited member, and may not/, ...command)))
  })

  await all.test('a seed changes their tags, even while they are off', async () => {
    await a2.end('SIGTERM')
    for (const name of ['a1', 'a2']) assert.equal(await ok(hq, 'tags', '--member', name, '--set', 'shop=1'), 'role=till\nshop=1\n')
    await a2.start()
    await until('a2 is back', async () => (await hq.members()).every(({ status }) => status === 'alive'))
    const delivery = await hq.send(await cluster.file('key', Buffer.from('of shop 1')), { selector: 'shop=1', dest: 'key' })
    for (const name of ['a1', 'a2']) assert.equal(receiptOf(delivery, name).status, 'done', JSON.stringify(delivery))
    await refused(hq, /laptop is no limited member/, 'tags', '--member', 'laptop', '--set', 'shop=1')
  })

  await all.test('only a seed or an admin changes the gossip key, and limited members never get it', async () => {
    const key = randomBytes(32).toString('base64')
    const file = await cluster.file('gossip.key', Buffer.from(key))
    for (const member of [plain, laptop]) await refused(member, /only seeds change the keys/, 'keys', 'install', file)
    assert.equal(gossipKeys(hq).length, 1)
    await ok(laptop, 'keys', 'install', file, ...adminFlags)
    assert.match(await ok(hq, 'keys', 'use', file), /3 of 3/)
    for (const member of [hq, plain, laptop]) assert.equal(gossipKeys(member)[0], key)
    for (const { dataDirectory } of tills) assert.ok(!readdirSync(path.join(dataDirectory, 'trust')).includes('gossip-keys'))
  })

  await b1.end('SIGTERM')

  await all.test('a stolen certificate makes only the calls of the table, directly or through a seed', async (t) => {
    const [atSeed, atPlain] = await Promise.all([codesOf(t, b1, hq), codesOf(t, b1, plain)])
    const from = { name: 'hq', address: hq.swarm, hasSeedRole: true }
    const ways = [atSeed, atPlain, (method: string) => atSeed('link.forward', { member: 'plain', method, timeoutMs: 60_000, from })]
    for (const [method, part] of [...Object.entries(CALL_RIGHTS), ['of.a.later.version', 'neither'] as const]) {
      // Allowed calls have no parameters here, so they do nothing. The data plane's own calls would end the link.
      if (method.startsWith('swarm.') || method === 'link.dial-back') continue
      const isAllowed = part === 'makes' || part === 'both'
      for (const way of ways) assert.equal((await way(method, null)) !== 'member-limited', isAllowed, method)
    }
  })

  await all.test("a stolen certificate gets no URL, nobody else's content and no other topic", async (t) => {
    const [url, before] = [`${site}/page`, requests]
    const call = await codesOf(t, b1, hq)
    assert.deepEqual([await call('content.open', { url }), requests], ['member-limited', before])
    await hq.get(url, { output: hq.received('page') })
    const opened = await Promise.all(
      (await hq.contents()).map(async ({ id, name }) => ((await call('content.open', { id })) === null ? [] : name)),
    )
    assert.deepEqual(
      [...new Set(opened.flat())].filter((name) => name !== 'app' && name !== 'big'),
      [],
    )
    const epoch = /"epoch": ?"(\w+)"/.exec(await ok(hq, 'sub', 'salaries', '--from', '0', '--count', '1', '--json'))![1]
    assert.equal(await call('chain.read', { epoch, where: { number: 0, count: 1 } }), 'member-limited')
    await a1.get(url, { output: a1.received('page') })
    assert.equal(readFileSync(a1.received('page'), 'utf8'), `page ${before + 2}`, 'a limited member reads a URL itself')
  })

  await all.test('only a seed or an admin prunes a member, and limited members hear of a revocation', async () => {
    await Promise.all([refused(plain, /only seeds prune/, 'forget', 'b1', '--prune'), refused(laptop, /only seeds retire/, 'forget', 'b1')])
    await ok(laptop, 'forget', 'b1', '--prune', ...adminFlags)
    await until('b1 is forgotten', async () => !(await namesAt(plain)).includes('b1'))
    await ok(hq, 'revoke', 'a2')
    assert.match(await ok(a1, 'members', '--revoked'), /a2/)
    assert.equal(existsSync(path.join(a1.dataDirectory, 'trust/gossip-keys')), false)
  })
})
