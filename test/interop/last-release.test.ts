/** Real agents of the last release in a secured cluster with agents of this version, as during an upgrade. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { Cluster, nextAddress, PATIENT, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { programOf, skipWithout, VERSION_0_6 } from './testing/released-programs.ts'
import { upgradeInPlace } from './testing/upgrade-in-place.ts'

const skip = skipWithout(VERSION_0_6)

test('the data directories of 0.6.0 go on delivering after an upgrade and a chown -R', { skip }, (t) =>
  upgradeInPlace(t, programOf(VERSION_0_6)),
)

test(
  'signed orders go in both directions, and an agent of 0.6.0 takes one that allows a hazard, and signed events',
  { skip },
  async (t) => {
    const cluster = await Cluster.open(t)
    const secured = new SecuredCluster(cluster)
    const main = programOf(VERSION_0_6)
    const flags = ['--event-handler', 'user,query=test "$POLYCAST_SENDER" = today && wc -c']
    const old = await cluster.start('old', { main, flags, dataDirectory: await secured.directory('old', 'seed') })
    const today = await cluster.start('today', { join: [old], flags, dataDirectory: await secured.directory('today', 'seed') })
    await cluster.joined(old, today)

    for (const words of [
      ['event', 'e'],
      ['event', 'e', 'x'.repeat(64_000)],
      ['event', 'e', 'x'.repeat(65_534)],
      ['event', 'e', 'x'.repeat(400), '--to', 'old'],
    ]) {
      const { stdout } = await today.cli(...words, '--report', '--json', ...PATIENT)
      assert.match(stdout, /"name": ?"old",\s*"outcome": ?"done"/)
    }
    assert.match((await today.cli('query', 'q', 'x'.repeat(800), '--to', 'old', ...PATIENT)).stdout, /^old: +801$/m)
    await until('the unsigned list of keys counts', async () => (await today.api<{ responses: number }>('GET', '/v1/keys')).responses === 2)
    assert.match((await old.cli('event', 'e', '--report', ...PATIENT)).stdout, /^today: .*nobody has signed it/m)

    for (const [sender, receiver] of [
      [today, old],
      [old, today],
    ] as const) {
      const source = path.join(cluster.directory, sender.name)
      const send = async (...flags: string[]): Promise<void> => {
        const { code, stdout, stderr } = await sender.cli('send', source, '--to', receiver.name, ...flags)
        assert.equal(code, 0, stdout + stderr)
      }
      for (const name of ['index', 'dropped']) await cluster.file(`${sender.name}/${name}`, Buffer.from('1'))
      await send()
      await cluster.file(`${sender.name}/index`, Buffer.from('2'))
      rmSync(path.join(source, 'dropped'))
      await send('--mode', '0640')
      assert.equal(readFileSync(receiver.received(`${sender.name}/index`), 'utf8'), '2')
      assert.ok(!existsSync(receiver.received(`${sender.name}/dropped`)))
      await send('--release', '--dest', 'app')
      assert.equal(readFileSync(receiver.received('app/current/index'), 'utf8'), '2')
      if (sender === old) continue
      rmSync(path.join(source, 'index'))
      await send('--allow', 'source-empty')
      assert.ok(!existsSync(receiver.received(`${sender.name}/index`)))
    }
  },
)

test('agents of 0.6.0 relay a content with strides, and their trees carry one too', { skip }, async (t) => {
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  const start = async (name: string, join: Agent[] = []): Promise<Agent> => {
    const main = name.startsWith('old') ? programOf(VERSION_0_6) : undefined
    return cluster.start(name, { main, join, flags: ['--no-multicast'], dataDirectory: await secured.directory(name, 'seed') })
  }
  const first = await start('today1')
  const agents = [first, ...(await Promise.all(['old1', 'today2', 'old2', 'today3'].map((name) => start(name, [first]))))]
  await cluster.joined(...agents)
  for (const sender of agents.slice(0, 2)) {
    const bytes = randomBytes(40_000_000)
    const receivers = agents.filter((agent) => agent !== sender)
    const to = receivers.map(({ name }) => `name=${name}`).join()
    const { code, stdout, stderr } = await sender.cli('send', await cluster.file(`from-${sender.name}`, bytes), '--to', to, ...PATIENT)
    assert.equal(code, 0, stdout + stderr)
    for (const agent of receivers) assert.ok(readFileSync(agent.received(`from-${sender.name}`)).equals(bytes), agent.name)
  }
  for (const agent of agents) assert.deepEqual(agent.logged('was dropped'), [])
})

test('a secured cluster of 0.6.0 upgrades a machine at a time, and its limited member stays limited', { skip }, async (t) => {
  const cluster = await Cluster.open(t)
  const [main, address] = [programOf(VERSION_0_6), nextAddress()]
  const runOld = (name: string, ...args: string[]): string =>
    execFileSync(process.execPath, [main, ...args, '--name', name, '--data', path.join(cluster.directory, `data-${name}`)], {
      stdio: 'pipe',
    }).toString()
  const ok = async (agent: Agent, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await agent.cli(...args)
    assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
    return stdout
  }
  const tokenIn = (text: string): string => /pc1\.\S+/.exec(text)![0]
  const flags = ['--event-handler', 'user=true']
  const fullToken = tokenIn(runOld('hq', 'init', '--address', address))
  const hq = await cluster.start('hq', { main, address, flags })
  runOld('web', 'join', hq.swarm, '--token', fullToken)
  runOld('till', 'join', hq.swarm, '--token', tokenIn(await ok(hq, 'token', 'create', '--limited', '--tag', 'role=till')))
  const [web, till] = await Promise.all([cluster.start('web', { main, flags }), cluster.start('till', { main, flags })])

  for (const [step, upgraded] of [undefined, hq, web, till].entries()) {
    await upgraded?.upgrade()
    await until('all are back', async () => (await hq.members()).filter(({ status }) => status === 'alive').length === 3)
    await cluster.file('app/version', Buffer.from(String(step)))
    await ok(hq, 'send', path.join(cluster.directory, 'app'), '--to', 'name=web,name=till', '--dest', 'app', '--release', ...PATIENT)
    for (const agent of [web, till]) assert.equal(readFileSync(agent.received('app/current/version'), 'utf8'), String(step))
    await ok(hq, 'event', 'deployed', '--to', 'name=web,name=till', '--report', ...PATIENT)
  }
  await ok(hq, 'undo', 'app')
  assert.equal(readFileSync(till.received('app/current/version'), 'utf8'), '2')
  assert.match(await ok(hq, 'members'), /^till .* limited +role=till$/m)
})
