/** Real agents of all released versions, in one cluster with agents of this version. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { request, type IncomingMessage } from 'node:http'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import type { SendOrder } from '#src/agent/deliveries/orders/order-requests.js'
import { PROTOCOL } from '#src/agent/cluster/membership/protocol.js'
import type { ErrorBody } from '#src/agent/base/errors.js'
import type { DeliveryList } from '#src/agent/api/http/schemas/schemas.js'
import { SampleArchive, sampleImage } from '#src/agent/images/archives/testing/sample-archives.js'
import { MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import type { WhyReport } from '#src/agent/operations/why/why-report.js'
import { MIN_LANE_CONTENT_BYTES } from '#src/agent/transfer/data-plane/lanes/content-lanes.js'
import { casesOf, sampled } from '#src/core/lib/testing/sampling.js'
import { sampleSound } from '#src/core/live/testing/sample-sound.js'
import { Cluster, hashOf, MIB, receiptOf, runCli, sampleBytes, sampleText, sha256, until, type Agent } from '../testing/cluster.ts'
import { FtpServer } from '#src/agent/transfer/sources/ftp/testing/ftp-server.js'
import { forceVerdict, programWithoutJudge } from '../testing/forced-verdicts.ts'
import { knowsPublishers, messagesIn, missedIn, publish, subscribe } from '../testing/topic-lines.ts'
import { Minio, REGION, skipWithoutMinio } from './testing/minio.ts'
import { programOf, SECOND_BUILD, skipWithout, VERSION_0_1, VERSION_0_2, VERSION_0_3, VERSION_0_4 } from './testing/released-programs.ts'

/** Each version has to be built first. So a sample has only the oldest and the newest one. */
const RELEASED = [VERSION_0_1, VERSION_0_4, VERSION_0_2, SECOND_BUILD, VERSION_0_3].slice(0, casesOf(5, 2))

test('old and new agents deliver to each other, and share events, state and departures', { skip: skipWithout(VERSION_0_1) }, async (t) => {
  const cluster = await Cluster.open(t)
  const main = programOf(VERSION_0_1)
  const agents = await cluster.startAll(['old1', 'new1', 'old2', 'new2'], (name) => (name.startsWith('old') ? { main } : {}))
  const [old1, new1, old2, new2] = agents
  // The second new agent may have heard of the first one from an old agent.
  const protocols = Object.fromEntries((await new2!.members()).map(({ name, protocol }) => [name, protocol]))
  assert.deepEqual(protocols, { old1: 0, new1: PROTOCOL, old2: 0, new2: PROTOCOL })

  for (const sender of [old1!, new1!]) {
    const others = agents.filter((agent) => agent !== sender)
    const bytes = sampleBytes(sender.name, 6 * MIB)
    const dest = `${sender.name}.bin`
    // Version 0.1 refuses the field `here`.
    const delivery = await sender.send(await cluster.file(dest, bytes), { selector: 'all', dest, here: undefined })
    for (const member of others) {
      assert.equal(receiptOf(delivery, member.name).status, 'done', `from ${sender.name} to ${member.name}`)
      assert.equal(await hashOf(member.received(dest)), sha256(bytes))
    }

    const event = await sender.cli('event', `from-${sender.name}`, 'v1', '--report')
    // Version 0.1 does not count the sender.
    assert.match(event.stdout, sender === old1 ? /^3 of 3 /m : /^4 of 4 /m, event.stderr)

    assert.equal((await sender.cli('state', 'set', 'note', `by-${sender.name}`)).code, 0)
    const reader = sender === old1 ? new2! : old2!
    await until(`${reader.name} has the state of ${sender.name}`, async () =>
      (await reader.cli('state', 'get', sender.name)).stdout.includes(`by-${sender.name}`),
    )
  }

  const why = await new2!.api<WhyReport>('GET', '/v1/why?subject=new1.bin')
  assert.deepEqual(
    why.gaps,
    [
      { member: 'old1', reason: 'outdated' },
      { member: 'old2', reason: 'outdated' },
    ],
    JSON.stringify(why),
  )
  assert.match((await runCli('why', '--api', old1!.http)).stderr, /This agent is an older version/)

  await t.test('a content that is large enough for lanes goes over the single link, in both directions', async () => {
    for (const [sender, receiver] of [
      [new2!, old2!],
      [old2!, new2!],
    ] as const) {
      const bytes = sampleBytes(`large from ${sender.name}`, MIN_LANE_CONTENT_BYTES + MIB)
      const dest = `large-${sender.name}.bin`
      const delivery = await sender.send(await cluster.file(dest, bytes), { selector: `name=${receiver.name}`, dest, here: undefined })
      assert.equal(delivery.state, 'done', JSON.stringify(delivery))
      assert.equal(await hashOf(receiver.received(dest)), sha256(bytes))
    }
    assert.deepEqual(new2!.logged('lanes-failed'), [])
  })

  await Promise.all([old2!.end('SIGTERM'), new2!.end('SIGTERM')])
  for (const agent of [old1!, new1!]) {
    await until(
      `${agent.name} knows who has left`,
      async () => (await agent.members()).filter(({ status }) => status === 'left').length === 2,
    )
  }

  await t.test(
    "an old data directory is backed up, restored and opened intact by today's agent, and a downgrade stays possible",
    async () => {
      await upgradeByBackup(cluster, old1!, new1!, main)
    },
  )
})

test(sampled('agents before 0.3 get plain bytes while later ones get compressed ones'), { skip: skipWithout(VERSION_0_1) }, async (t) => {
  const cluster = await Cluster.open(t)
  const agents = await cluster.startAll(['new1', 'new2', ...RELEASED], (name) => ({
    flags: ['--upload-rate', '20MB'],
    ...(RELEASED.includes(name) && { main: programOf(name) }),
  }))
  const [new1, new2, ...old] = agents as [Agent, Agent, ...Agent[]]
  const isPlain = ({ name }: Agent): boolean => [VERSION_0_1, VERSION_0_2, SECOND_BUILD].includes(name)
  const later = old.filter((agent) => !isPlain(agent))
  const oldSenders = old.filter(({ name }) => name !== VERSION_0_1 && name !== VERSION_0_2)
  for (const [sender, ...flags] of [[new1], [new1, '--no-compress'], ...oldSenders.map((agent) => [agent] as const)] as const) {
    const dest = `${sender.name}${flags.join()}`
    const bytes = sampleText(dest, 6 * MIB)
    const sent = await sender.cli('send', await cluster.file(dest, bytes), '--to', 'all', '--id', dest, ...flags)
    assert.equal(sent.code, 0, sent.stderr)
    const delivery = await sender.delivery(dest)
    for (const member of agents.filter((agent) => agent !== sender)) {
      assert.equal(await hashOf(member.received(dest)), sha256(bytes))
      if (isPlain(member) || flags.length > 0) assert.equal(receiptOf(delivery, member.name).wireBytes, undefined)
    }
  }
  const selector = [new2, ...later].map(({ name }) => `name=${name}`).join()
  const alone = await new1.send(await cluster.file('alone', sampleText('alone', MIB)), { selector })
  for (const { name } of [new2, ...later]) assert.ok(receiptOf(alone, name).wireBytes! < MIB, name)
  for (const agent of [new1, new2]) assert.equal(await agent.metric('polycast_swarm_dropped_peers_total'), 0)
})

for (const [situation, slowNames] of [
  ['one peer is slow', ['slow']],
  ['slow peers turn the trees into a mesh', ['slow', 'less-slow']],
] as const)
  test(sampled(`agents of all releases go on when ${situation}`), { skip: skipWithout(VERSION_0_1) }, async (t) => {
    const cluster = await Cluster.open(t)
    const main = await programWithoutJudge()
    // The rates are so low that neither slow peer finishes before its limit is lifted.
    const rates: Record<string, string[]> = {
      origin: ['--upload-rate', '4MiB'],
      slow: ['--download-rate', '32KiB'],
      'less-slow': ['--download-rate', '128KiB'],
    }
    const [origin, ...old] = (await cluster.startAll(['origin', ...slowNames, ...RELEASED], (name) =>
      RELEASED.includes(name)
        ? { main: programOf(name) }
        : { flags: [...rates[name]!, '--no-multicast'], ...(name === 'origin' && { main }) },
    )) as [Agent, ...Agent[]]
    const slow = old.splice(0, slowNames.length)
    const bytes = sampleBytes('mesh', 24 * MIB)
    const { id } = await origin.begin(await cluster.file('mesh.bin', bytes), { selector: 'all', dest: 'mesh.bin' })
    for (const { name } of old) await until(`${name} has begun in the trees`, async () => (await origin.haveBytes(id, name)) > 0)
    await forceVerdict(origin, slow.length > 1 ? { type: 'mesh' } : { type: 'leaf', peer: 'slow' })
    for (const { name } of old)
      await until(`${name} does not wait for a slow peer`, async () => (await origin.haveBytes(id, name)) === bytes.length)
    for (const one of slow) await one.api('PUT', '/v1/rates', { download: '0' })
    const delivery = await origin.ended(id)
    t.diagnostic(
      `${(delivery.sentBytes / bytes.length).toFixed(2)} copies; ${old.map(({ name }) => receiptOf(delivery, name).durationMs).join(', ')} ms`,
    )
    for (const member of [...slow, ...old]) assert.equal(await hashOf(member.received('mesh.bin')), sha256(bytes), member.name)
    // No version may find another breaking the protocol. A drop for an unanswered request is a timeout, which the machine's load decides
    // here: requests and answers wait behind the chunks for a slow peer.
    const drops = cluster.agents.flatMap((agent) => agent.logged('was dropped'))
    const breaches = drops.filter(({ reason }) => !/unanswered$|dropped from this content before$/.test(String(reason)))
    assert.deepEqual(breaches, [])
  })

test('images, streams and topics go in both directions with agents of version 0.2', { skip: skipWithout(VERSION_0_2) }, async (t) => {
  const cluster = await Cluster.open(t)
  const main = programOf(VERSION_0_2)
  const registry = await MockRegistry.start(t)
  const agents = await cluster.startAll(['old', 'new'], (name) => (name === 'old' ? { main, flags: ['--tag', 'role=seed'] } : {}))
  const login = { user: 'alice', password: 'correct-horse-battery' }
  for (const sender of agents) {
    for (const isPrivate of [false, true]) {
      const name = `${sender.name}/${isPrivate ? 'private' : 'public'}`
      registry.push(name, 'v1', [Buffer.from(sampleBytes(name, MIB))])
      if (isPrivate) registry.gates.set(name, { scheme: 'basic', ...login })
      const order = { image: `${registry.host}/${name}:v1`, selector: 'all', ...(isPrivate ? { login } : {}) }
      const pull = await sender.api<DeliveryInfo>('POST', '/v1/image-pulls?reply=end', order)
      assert.equal(pull.state, 'done', JSON.stringify(pull))
      for (const member of agents) assert.equal(receiptOf(pull, member.name).totalBytes, pull.totalBytes)
    }
  }
  const { deliveries } = await agents[1]!.api<DeliveryList>('GET', '/v1/deliveries')
  assert.equal(deliveries.filter(({ isImage }) => isImage).length, 2)
  assert.equal((await agents[0]!.cli('deliveries', 'ls')).code, 0)

  await t.test('when an image is sent to an old member, it is reported as outdated and writes no file instead', async () => {
    const archive = new SampleArchive()
    const file = await cluster.file('app.tar', await archive.put('manifest.json', [archive.dockerImage(sampleImage(['a']), ['app'])]).tar())
    const { delivery: sent } = await agents[1]!.api<{ delivery: DeliveryInfo }>('POST', '/v1/deliveries?reply=end', {
      source: file,
      selector: 'all',
      here: true,
      asImage: {},
    })
    assert.deepEqual([receiptOf(sent, 'old').error?.code, receiptOf(sent, 'new').status], ['member-outdated', 'done'])
    assert.deepEqual(readdirSync(agents[0]!.received('')), [])
  })
  await t.test('a live stream is listed for HLS, and recorded byte for byte', async (streams) => {
    await Promise.all([carryStream(streams, agents[0]!, agents[1]!), carryStream(streams, agents[1]!, agents[0]!)])
  })

  await t.test('a topic delivers its messages and retained value, and a durable subscriber keeps its position', async () => {
    for (const [from, to] of [agents, agents.toReversed()] as [Agent, Agent][]) {
      const topic = `jobs/${from.name}`
      const read = async (...flags: string[]): Promise<string> => (await to.cli('sub', topic, ...flags)).stdout
      await publish(from, `${topic}?lines=true`, '1\n2')
      await knowsPublishers(to, topic, 1)
      assert.equal(await read('--last', '1', '--count', '1'), '2\n')
      assert.equal(await read('--as', 'worker', '--from', '0', '--count', '1'), '1\n')
      const { lines } = await subscribe(t, to, topic)
      await publish(from, topic, '3')
      await until('the new message comes', () => messagesIn(lines).at(-1)?.payload === '3')
      assert.equal(await read('--as', 'worker', '--count', '2'), '2\n3\n')
      assert.deepEqual(missedIn(lines), [])
    }
  })
})

test('releases of version 0.2 are undone beside its agents, and after the upgrade', { skip: skipWithout(VERSION_0_2) }, async (t) => {
  const cluster = await Cluster.open(t)
  const main = programOf(VERSION_0_2)
  const flagsOf = (name: string): string[] => (name === 'seed' ? ['--seed'] : ['--tag', 'role=web'])
  const old = await cluster.startAll(['seed', 'web1', 'web2'], (name) => ({ main, flags: flagsOf(name) }))
  for (const version of ['v1', 'v2', 'v3']) {
    const folder = path.dirname(await cluster.file(`${version}/app/version`, Buffer.from(version)))
    assert.equal((await old[0]!.cli('send', folder, '--to', 'role=web', '--release', '--id', version)).code, 0)
  }
  const versions = (): string[] => old.slice(1).map((web) => readFileSync(web.received('app/current/version'), 'utf8'))
  const upgrade = async (agent: Agent): Promise<void> => {
    await agent.upgrade()
    await cluster.joined(...old)
  }
  for (const agent of old.slice(0, 2)) await upgrade(agent)
  const mixed = await old[0]!.cli('undo', 'app')
  assert.deepEqual([mixed.code, versions()], [0, ['v2', 'v2']], mixed.stdout + mixed.stderr)
  await upgrade(old[2]!)
  const upgraded = await old[0]!.cli('undo', 'app')
  assert.deepEqual([upgraded.code, versions()], [0, ['v1', 'v1']], upgraded.stdout + upgraded.stderr)
  assert.match((await old[1]!.cli('releases', 'app')).stdout, /^v3 .* undone .*\nv2 .* undone .*\nv1 .* good, desired [^]*^2 of 2 members/m)
})

// test/packages/earlier-releases.test.ts does the same with the releases before it.
test('the exclusion rules of an S3 prefix hold beside 0.2 agents', { skip: skipWithout(VERSION_0_2) || skipWithoutMinio }, async (t) => {
  const cluster = await Cluster.open(t)
  const main = programOf(VERSION_0_2)
  const [minio, agents] = await Promise.all([
    Minio.open(t),
    cluster.startAll(['old', 'sender', 'member'], (name) => (name === 'old' ? { main, flags: ['--tag', 'role=seed'] } : {})),
  ])
  const [old, sender, member] = agents as [Agent, Agent, Agent]
  await minio.makeBucket('web')
  const objects = ['plain/index', 'plain/a.log', 'ignoring/index', 'ignoring/a.log', 'ignoring/.polycastignore']
  await Promise.all([...objects.map((key) => minio.put(`web/${key}`, '*.log')), minio.put('web/emptied/', '')])
  const s3 = { endpoint: minio.endpoint, region: REGION, credentials: minio.keys }
  /** Sends a prefix with `delete`, to a member that has one file of its own. */
  const send = async (from: Agent, to: Agent, prefix: string, more: Partial<SendOrder> = {}): Promise<[string, string[]]> => {
    const folder = to.received('site')
    rmSync(folder, { recursive: true, force: true })
    mkdirSync(folder, { recursive: true })
    writeFileSync(path.join(folder, 'own.log'), '')
    const deleting = { placing: { delete: true }, ...(from !== old && { allow: ['delete-removes-most'] }) }
    const order = { source: `s3://web/${prefix}/`, selector: `name=${to.name}`, dest: 'site', s3, ...deleting, ...more }
    const answer = await from.api<DeliveryInfo | { delivery?: DeliveryInfo; error: ErrorBody }>('POST', '/v1/deliveries?reply=end', order)
    const delivery = 'id' in answer ? answer : answer.delivery
    return [(delivery?.members[0]?.receipt?.error ?? answer.error)?.code ?? 'done', readdirSync(folder).toSorted()]
  }

  await t.test('an old seed reads a prefix only if nothing is to be left out', async () => {
    assert.deepEqual(await send(sender, member, 'plain'), ['done', ['a.log', 'index']])
    assert.equal(sender.logged('fetching from the source').length, 0)
    assert.deepEqual(await send(sender, member, 'plain', { exclude: ['*.log'] }), ['done', ['index', 'own.log']])
    assert.deepEqual(await send(sender, member, 'ignoring'), ['done', ['.polycastignore', 'index', 'own.log']])
    assert.deepEqual(await send(sender, member, 'emptied'), ['object-not-found', ['own.log']])
    assert.deepEqual(await send(sender, member, 'emptied', { allowEmpty: true }), ['done', []])
  })

  await t.test('an old seed takes keys that renew themselves, and a single object', async () => {
    const credentials = { ...minio.keys, expiresAt: Date.now() + 600_000, renewalId: 'ab'.repeat(16) }
    assert.deepEqual(await send(sender, member, 'plain', { s3: { ...s3, credentials }, fresh: true }), ['done', ['a.log', 'index']])
    const one = { source: 's3://web/plain/index', dest: 'site/', placing: {} }
    assert.deepEqual(await send(sender, member, 'plain', one), ['done', ['index', 'own.log']])
  })

  await t.test('an old seed is passed over for FTP, and still receives the file', async () => {
    const server = await FtpServer.start()
    t.after(() => server.close())
    server.put('by-ftp', Buffer.from('by FTP'))
    const order = { source: server.url('by-ftp').href, dest: 'site/', placing: {}, s3: {} }
    assert.deepEqual(await send(sender, old, 'plain', order), ['done', ['by-ftp', 'own.log']])
  })

  await t.test('an old receiver refuses exclusions, limits, dry runs and a source with keys', async () => {
    const placing = { delete: true, mode: '0644' }
    // The last order has no mode, so its files would have to be private.
    const orders = [{ placing, exclude: ['*.log'] }, { placing, dryRun: true }, { placing: { ...placing, maxDelete: '0' } }, {}]
    for (const result of await Promise.all(orders.map((more) => send(sender, old, 'plain', more))))
      assert.deepEqual(result, ['member-outdated', ['own.log']])
  })

  await t.test('an old sender is not given a content with exclusion rules, because it would drop them', async () => {
    assert.equal((await old.cli('tags', '--delete', 'role')).code, 0)
    assert.equal((await sender.cli('seed', 'add', 'sender')).code, 0)
    await until('the old agent knows the new seed', async () =>
      (await old.members()).every(({ name, tags }) => (tags['role'] === 'seed') === (name === 'sender')),
    )
    assert.deepEqual(await send(old, member, 'ignoring'), ['done', ['.polycastignore', 'a.log', 'index']])
  })
})

async function carryStream(t: TestContext, from: Agent, to: Agent): Promise<void> {
  const name = `from-${from.name}`
  const source = request(`http://${from.http}/v1/streams/${name}`, { method: 'PUT' })
  const answered = once(source, 'response') as Promise<[IncomingMessage]>
  const sent: Uint8Array[] = []
  const feeding = setInterval(() => {
    sent.push(sampleSound(25 * sent.length, 25))
    source.write(sent.at(-1))
  }, 100)
  t.after(() => clearInterval(feeding))
  const get = (file: string): Promise<Response> => fetch(`http://${to.http}/live/${file}`)
  await until(`${to.name} lists ${name}`, async () => (await (await get(`${name}.m3u8`)).text()).includes('#EXTINF'))
  const recording = await get(`${name}.ts?from=1h`)
  clearInterval(feeding)
  source.end()
  assert.equal(sha256(Buffer.from(await recording.arrayBuffer())), sha256(Buffer.concat(sent)))
  assert.equal((await answered)[0].resume().statusCode, 200)
}

async function upgradeByBackup(cluster: Cluster, old: Agent, other: Agent, oldMain: string): Promise<void> {
  const { name } = old
  const stateOf = async (agent: Agent): Promise<string[]> => [
    ...(await agent.contents()).map(({ id, state, pinned }) => `${id} ${state} ${pinned}`).toSorted(),
    ...(await agent.api<DeliveryList>('GET', '/v1/deliveries')).deliveries.map(
      ({ id, state, members }) => `${id} ${state} ${members.length}`,
    ),
  ]
  const received = (await old.contents()).find((one) => one.name === 'new1.bin')!
  await old.api('PUT', `/v1/contents/${received.id}/pin`)
  const before = await stateOf(old)
  assert.match(before.join(), /complete true.*done 3/)
  const [file, dataDirectory] = [path.join(cluster.directory, 'old.tar.gz'), path.join(cluster.directory, 'restored')]
  assert.equal((await runCli('backup', file, '--data', old.dataDirectory, '--contents', 'all')).code, 0)
  await old.end('SIGKILL')
  assert.equal((await runCli('restore', file, '--data', dataDirectory)).code, 0)
  for (const start of [{}, { main: oldMain }]) {
    const agent = await cluster.start(name, { ...start, dataDirectory, address: old.address, join: [other] })
    await until('it has all that the old agent had', async () => isDeepStrictEqual(await stateOf(agent), before))
    await until('it is a member again', async () => (await other.members()).some((one) => one.name === name && one.status === 'alive'))
    const data = await fetch(`http://${agent.http}/v1/contents/${received.id}/data`)
    assert.equal(sha256(Buffer.from(await data.arrayBuffer())), sha256(sampleBytes('new1', 6 * MIB)))
    await agent.end('SIGTERM')
  }
}
