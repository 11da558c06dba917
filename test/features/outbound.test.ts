/** Outbound members on loopback: each service works for them as for others. test/testbed/outbound.test.ts has real routers and a proxy. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, hashOf, KIB, MIB, PATIENT, receiptOf, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'
import { problemsIn } from '../testing/doctor-problems.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

async function ok(agent: Agent, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await agent.cli(...args)
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

async function listed(at: Agent, name: string) {
  return (await at.members()).find((member) => member.name === name)
}

test('outbound members are full members', async (all) => {
  const cluster = await Cluster.open(all)
  const secured = new SecuredCluster(cluster)
  const fromMembers = ['--orders-from', 'members', '--events-from', 'members']
  const handlers = ['query:who=echo $SERF_SELF_NAME', 'query:signer=echo "signed by $POLYCAST_SENDER"', 'user:hello=true']
  const flags = [...fromMembers, ...handlers.flatMap((handler) => ['--event-handler', handler])]
  const s1 = await cluster.start('s1', { flags, dataDirectory: await secured.directory('s1', 'seed') })
  const outbound = async (name: string, site: string, seed: Agent): Promise<Agent> => {
    const start = await secured.outbound(name, site, [seed.swarm])
    return cluster.start(name, { ...start, flags: [...start.flags, ...flags] })
  }
  const [s2, plain] = await Promise.all([
    secured.directory('s2', 'seed').then((dataDirectory) => cluster.start('s2', { flags, join: [s1], dataDirectory })),
    secured.directory('plain').then((dataDirectory) => cluster.start('plain', { flags, join: [s1], dataDirectory })),
  ])
  const [a1, a2, b1] = await Promise.all([outbound('a1', 'a', s1), outbound('a2', 'a', s1), outbound('b1', 'b', s2)])
  const agents = [s1, s2, plain, a1, a2, b1]
  const names = agents.map(({ name }) => name).toSorted()
  await cluster.joined(...agents)

  await all.test('each node lists the outbound members with their seed and site', async () => {
    for (const at of [plain, a1]) {
      const { seed, site } = (await listed(at, 'b1'))!.outbound!
      assert.deepEqual([seed, site], ['s2', 'b'])
    }
    assert.match(await ok(s1, 'members'), /THROUGH +SITE[^]*a2 +alive .* s1 +a\b/)
    assert.deepEqual(await Promise.all([s1, a1, plain].map((agent) => agent.metric('polycast_standing_links'))), [2, 1, 0])
  })

  for (const sender of [s1, plain, a1])
    await all.test(`a delivery from ${sender.name} reaches all`, async () => {
      const bytes = sampleBytes(sender.name, 6 * MIB)
      const dest = `from-${sender.name}`
      const delivery = await sender.send(await cluster.file(dest, bytes), { selector: 'all', dest })
      for (const agent of agents.filter((one) => one !== sender)) {
        assert.equal(receiptOf(delivery, agent.name).status, 'done', JSON.stringify(delivery))
        assert.equal(await hashOf(agent.received(dest)), sha256(bytes))
      }
      await ok(sender, 'why', delivery.id)
    })

  await all.test('two sites meet at a seed', async () => {
    const bytes = sampleBytes('spliced', 3 * MIB)
    const delivery = await b1.send(await cluster.file('spliced', bytes), { selector: 'name=a2', dest: 'spliced' })
    assert.equal(receiptOf(delivery, 'a2').status, 'done', JSON.stringify(delivery))
    assert.equal(await hashOf(a2.received('spliced')), sha256(bytes))
    assert.deepEqual([...s1.logged('"level":"stderr"'), ...s2.logged('"level":"stderr"')], [], 'warnings of Node')
  })

  await all.test(variation('a release is undone'), async () => {
    for (const version of ['1', '2']) {
      await cluster.file('app/version', Buffer.from(version))
      await ok(s1, 'send', path.join(cluster.directory, 'app'), '--to', 'a1,b1', '--dest', 'app', '--release')
    }
    await ok(s1, 'undo', 'app')
    for (const agent of [a1, b1]) assert.equal(await readFile(agent.received('app/current/version'), 'utf8'), '1')
  })

  await all.test('gets of a URL read its source once', async (t) => {
    const bytes = sampleBytes('url', 900 * KIB)
    let sentBytes = 0
    const server = createServer((request, response) => {
      sentBytes += request.method === 'GET' && request.headers['if-none-match'] === undefined ? bytes.length : 0
      const isKnown = request.headers['if-none-match'] === '"1"'
      response.writeHead(isKnown ? 304 : 200, { etag: '"1"', 'content-length': bytes.length }).end(isKnown ? undefined : bytes)
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    t.after(() => server.close().closeAllConnections())
    for (const agent of [a1, b1]) {
      const get = await agent.get(`http://127.0.0.1:${(server.address() as AddressInfo).port}/file`, { output: agent.received('got') })
      assert.equal(await hashOf(agent.received('got')), sha256(bytes), JSON.stringify(get))
    }
    assert.equal(sentBytes, bytes.length)
  })

  for (const asker of [plain, a1])
    await all.test(`events and queries of ${asker.name} reach all, and are counted`, async () => {
      const answers = await ok(asker, 'query', 'who', ...PATIENT)
      for (const name of names) assert.match(answers, new RegExp(`${name}\\W+${name}`))
      const { report } = JSON.parse(await ok(asker, 'event', 'hello', asker.name, '--report', '--json', ...PATIENT)) as {
        report: Record<string, unknown>
      }
      assert.deepEqual([report['missing'], report['members']], [[], names.map((name) => ({ name, outcome: 'done' }))])
      assert.equal(report['reached'], report['of'])
      await until('all confirm that they take its plain event', async () => (await asker.cli('event', 'hello')).code === 0)
    })

  await all.test(variation('tags, state and topics go both ways'), async () => {
    await ok(a1, 'tags', '--set', 'role=till')
    await until('b1 sees the tag', async () => (await listed(b1, 'a1'))?.tags['role'] === 'till')
    for (const [writer, reader] of [
      [a1, b1],
      [plain, a2],
      [b1, plain],
    ] as const) {
      await ok(writer, 'state', 'set', 'mood', `of ${writer.name}`)
      await until('the key is known', async () =>
        (await reader.cli('state', 'get', writer.name, 'mood')).stdout.includes(`of ${writer.name}`),
      )
      await ok(writer, 'pub', `news.${writer.name}`, 'open')
      assert.match(await ok(reader, 'sub', `news.${writer.name}`, '--from', '0', '--count', '1'), /open/)
    }
  })

  await all.test('the doctor finds no fault on either side, and no outbound member becomes a seed', async () => {
    assert.deepEqual(problemsIn(await s1.cli('doctor', 'b1', '--json')), { b1: [] })
    assert.deepEqual(problemsIn(await b1.cli('doctor', '--json')), { b1: [], s1: [], s2: [] })
    assert.match((await s1.cli('seed', 'add', 'a1')).stderr, /it is an outbound member/)
  })

  await all.test(variation('an outbound member that was off gets its standing order when it is back'), async () => {
    await a2.end('SIGTERM')
    await until('it is listed as stopped', async () => (await listed(plain, 'a2'))?.isStopped === true)
    await ok(plain, 'send', await cluster.file('prices', Buffer.from('new')), '--to', 'all', '--no-here', '--dest', 'prices', '--standing')
    await a2.start()
    await until('it has the file', async () => (await readFile(a2.received('prices'), 'utf8').catch(() => '')) === 'new')
  })

  await all.test(variation('a machine that comes later gets the content from its site'), async () => {
    const source = await cluster.file('late', sampleBytes('late', 8 * MIB))
    await s1.send(source, { selector: 'name=a1', dest: 'late' })
    // At this rate the seed alone would take a minute.
    await s1.api('PUT', '/v1/rates', { upload: '1mbit' })
    const delivery = await s1.send(source, { selector: 'name=a2', dest: 'late' })
    await s1.api('PUT', '/v1/rates', { upload: '0' })
    assert.equal(receiptOf(delivery, 'a2').status, 'done', JSON.stringify(delivery))
    assert.ok(delivery.sentBytes < 6 * MIB, `the seed has sent ${delivery.sentBytes} bytes`)
  })

  await all.test(variation('a second machine with the same name gives way'), async () => {
    const clone = await cluster.start('a1', await secured.outbound('a1', 'c', [s2.swarm], 'clone'))
    await clone.exited()
    assert.equal(clone.logged('name-conflict').length > 0, true)
    await until('the first is listed again', async () => (await listed(s2, 'a1'))?.outbound?.site === 'a')
  })

  await all.test('a member of a lost seed moves to another one, and is never listed as dead', async () => {
    await until('b1 knows both seeds', async () =>
      (await readFile(path.join(b1.dataDirectory, 'trust/seeds'), 'utf8')).includes(s1.address),
    )
    // The query is lost in the frozen seed, and is sent again through the other one. These members also take unsigned queries, so
    // only the handler's sender shows that its signature holds.
    s2.signal('SIGSTOP')
    const query = { name: 'signer', to: 'name=plain', timeoutMs: 120_000 }
    const asked = b1.api('POST', '/v1/queries?reply=end', query)
    await b1.cli('members')
    await s2.end('SIGKILL')
    assert.match(JSON.stringify(await asked), /signed by b1/)
    const delivery = await plain.send(await cluster.file('after', Buffer.from('x')), { selector: 'name=b1', dest: 'after' })
    assert.equal(receiptOf(delivery, 'b1').status, 'done', JSON.stringify(delivery))
    assert.equal((await listed(plain, 'b1'))?.outbound?.seed, 's1')
    assert.deepEqual(
      plain.logged('member-dead').filter(({ member }) => member === 'b1'),
      [],
    )
  })

  await all.test('a revoked outbound member loses its link, and cannot open another', async () => {
    await s1.cli('revoke', 'b1')
    await until('it is told why', () => b1.logged('standing-link-down').some(({ reason }) => /revoked/.test(String(reason))))
    await until('it is not listed', async () => (await listed(a1, 'b1'))?.status !== 'alive')
    const { code, stdout } = await b1.cli('doctor')
    assert.deepEqual([code === 0, /revoked/.test(stdout)], [false, true], stdout)
  })
})

test(variation('a lone seed remembers its outbound members over a restart, and keeps its limit'), async (t) => {
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  const seed = await cluster.start('seed', {
    dataDirectory: await secured.directory('seed', 'seed'),
    flags: ['--max-outbound-members', '1'],
  })
  const first = await cluster.start('first', await secured.outbound('first', 'a', [seed.swarm]))
  await cluster.joined(seed, first)
  const second = await cluster.start('second', await secured.outbound('second', 'a', [seed.swarm]))
  await until('the second is refused', () => second.logged('which is its limit').length > 0)
  assert.match((await second.cli('status')).stdout, /no link to a seed: the seed seed has 1 outbound members/)
  assert.match((await second.cli('event', 'hello', '--to', 'second')).stderr, /no link to a seed/)
  for (const command of ['status', 'doctor']) {
    const { stdout } = await second.cli(command, '--json')
    assert.match(stdout, /which is its limit/)
    assert.doesNotMatch(stdout, /"no-seed"/, 'a member without a link cannot know whether seeds are alive')
  }
  await second.end('SIGKILL')

  await first.end('SIGTERM')
  await until('it is listed as stopped', async () => (await listed(seed, 'first'))?.isStopped === true)
  await seed.end('SIGTERM')
  await seed.start()
  assert.equal((await listed(seed, 'first'))?.isStopped, true)
  await ok(seed, 'forget', 'first', '--prune')
  await until('it is forgotten', async () => (await listed(seed, 'first')) === undefined)
  await assert.rejects(cluster.start('open', { flags: ['--outbound', 'on'] }), /cannot be an outbound member: it is in no secured cluster/)
})
