/**
 * Machines whose secrets do not fit their configuration, their clock or their past. Each one either joins the cluster, or is told the real
 * reason why it cannot.
 */
import assert from 'node:assert/strict'
import { chownSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { beginCluster } from '#src/agent/security/trust/secure-node.js'
import type { NewToken } from '#src/agent/security/trust/trust-api.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, nextAddress, runCli, until, type Agent, type CliResult } from '../testing/cluster.ts'

const ROOT_ONLY = { skip: process.getuid?.() !== 0 && 'NOT RUN: only root can give a directory away' }

async function succeeded(running: Promise<CliResult>): Promise<CliResult> {
  const result = await running
  assert.equal(result.code, 0, result.stderr)
  return result
}

function dataOf({ directory }: Cluster, name: string): string {
  return path.join(directory, `data-${name}`)
}

async function join(cluster: Cluster, seed: Agent, name: string, terms: object = {}, address = seed.swarm): Promise<CliResult> {
  const { token } = await seed.api<NewToken>('POST', '/v1/tokens', terms)
  return runCli('join', address, '--token', token, '--data', dataOf(cluster, name), '--name', name)
}

/** Starts the first seed of a cluster that was created while the seed's clock was `aheadMs` ahead. */
async function firstSeed(t: TestContext, cluster: Cluster, aheadMs = 0): Promise<Agent> {
  const [address, now] = [nextAddress(), Date.now() + aheadMs]
  const clock = t.mock.method(Date, 'now', () => now)
  await beginCluster(dataOf(cluster, 's'), 's', { host: address, gossipPort: 7946, swarmPort: 7947 })
  clock.mock.restore()
  return cluster.start('s', { address })
}

test('a member keeps its name when its cluster is secured, and cannot go back unnoticed', async (t) => {
  const cluster = await Cluster.open(t)
  const [s, n1] = (await cluster.startAll(['s', 'n1'])) as [Agent, Agent]
  await s.end('SIGTERM')
  await n1.end('SIGKILL')
  await succeeded(runCli('init', '--data', s.dataDirectory, '--name', 's', '--address', s.address))
  await s.start()
  await until('the seed remembers the member', async () => (await s.members()).length === 2)
  // Changing a member's role makes the seed record all names again, as its periodic upkeep does.
  await succeeded(join(cluster, s, 'n2'))
  await cluster.start('n2', { join: [s] })
  await until('the new member is there', async () => (await s.members()).length === 3)
  await succeeded(s.cli('seed', 'add', 'n2'))
  await succeeded(join(cluster, s, 'n1', { group: 'nodes' }))

  const warned = await cluster.start('n1', { flags: ['--insecure'] })
  assert.equal(warned.logged('although it has the option insecure').length, 1)
})

test(variation('members that keep --insecure and their own gossip key still form one secured cluster, even after a renewal'), async (t) => {
  const cluster = await Cluster.open(t)
  const key = Buffer.from((await runCli('keygen')).stdout)
  const flagsOf = async (name: string): Promise<string[]> => ['--insecure', '--gossip-key-file', await cluster.file(`${name}.key`, key)]
  // The seed starts at an address that is not in its certificate, so it renews the certificate at once.
  await beginCluster(dataOf(cluster, 's'), 's', { host: nextAddress(), gossipPort: 7946, swarmPort: 7947 })
  const s = await cluster.start('s', { flags: await flagsOf('s') })
  await succeeded(join(cluster, s, 'n1'))
  const n1 = await cluster.start('n1', { join: [s], flags: await flagsOf('n1') })
  await until('they have met', async () => (await s.members()).length === 2)
  assert.equal((await s.send(await cluster.file('f', Buffer.from('x')), { selector: 'all' })).state, 'done')
  for (const agent of [s, n1]) assert.equal(agent.logged('although it has the option gossip-key-file').length, 1)
})

test(variation('joins that fail'), async (t) => {
  const cluster = await Cluster.open(t)
  const s = await firstSeed(t, cluster)

  await t.test('when a join is pointed at the gossip port, the error says so', async () => {
    const { stderr } = await join(cluster, s, 'n1', {}, `${s.address}:7946`)
    assert.match(stderr, /7946 is the usual port of gossip/)
    assert.doesNotMatch(stderr, /in no secured cluster/)
    const { token } = await s.api<NewToken>('POST', '/v1/tokens', {})
    const asJson = await runCli('join', `${s.address}:7946`, '--token', token, '--data', dataOf(cluster, 'n1'), '--json')
    assert.equal(asJson.code, 1)
    assert.match(asJson.stdout + asJson.stderr, /"join-port-wrong".*"reason":"/)
  })

  await t.test("when one of a machine's secret files is empty, joining with a token for its name repairs it", async () => {
    await succeeded(join(cluster, s, 'n1'))
    for (const name of ['node.pem', 'gossip-keys']) {
      const file = path.join(dataOf(cluster, 'n1'), 'trust', name)
      writeFileSync(file, '')
      await succeeded(join(cluster, s, 'n1', { name: 'n1' }))
      assert.ok(statSync(file).size > 0)
    }
    await cluster.joined(s, await cluster.start('n1', { join: [s] }))
  })
})

test(variation('when a cluster was created with its clock ahead, a failed join suggests ca rotate, and that fixes it'), async (t) => {
  const cluster = await Cluster.open(t)
  const s = await firstSeed(t, cluster, 9 * 3_600_000)
  assert.match((await join(cluster, s, 'n1')).stderr, /The clocks agree[^]*polycast ca rotate/)
  await succeeded(s.cli('ca', 'rotate'))
  await succeeded(join(cluster, s, 'n1'))
  await cluster.joined(s, await cluster.start('n1', { join: [s] }))
})

test(variation('an agent that runs as root warns if its data directory belongs to another user'), ROOT_ONLY, async (t) => {
  const cluster = await Cluster.open(t)
  const agent = await cluster.start('a')
  await agent.end('SIGTERM')
  chownSync(agent.dataDirectory, 65534, 65534)
  await agent.start()
  await until('it has warned', () => agent.logged('data directory of another user').length === 1)
})

test(variation("a seed's backup is restored under each configuration of the manual"), async (t) => {
  const cluster = await Cluster.open(t)
  const s = await firstSeed(t, cluster)
  const [backup, config] = ['s.tar.gz', 'agent.yaml'].map((name) => path.join(cluster.directory, name)) as [string, string]
  const certificate = (): string => readFileSync(path.join(s.dataDirectory, 'trust/node.pem'), 'utf8')
  await s.end('SIGTERM')
  await succeeded(runCli('backup', backup, '--data', s.dataDirectory))
  const before = certificate()
  const configurations = [
    'http-bind: 0.0.0.0\napi-aliases: [polycast.example.com]',
    'bind: 0.0.0.0\nadvertise: 192.0.2.1\nseed: true\nname: s\njoin: [seed1.example.com]\ntags: { zone: a }',
    'insecure: true\nmirror: 0.0.0.0:5001\ncache-bind: 0.0.0.0:5002\npreheat-bind: 0.0.0.0:5003',
    'metrics-bind: 0.0.0.0:7951\nplay-bind: 0.0.0.0:7950\nplay-streams: [cam1]\nserf-rpc: 127.0.0.1:7373',
    "catalog: etcd://etcd.example.com\ndest-roots: [/srv]\nhooks: ['restart=true']\nquota: 80%\norders-from: members",
  ]
  for (const [index, text] of configurations.entries()) {
    writeFileSync(config, `data: ${s.dataDirectory}\n${text}\n`)
    renameSync(s.dataDirectory, `${s.dataDirectory}-${index}`)
    assert.equal((await succeeded(runCli('restore', backup, '--check', '--config', config))).stderr, '')
    await succeeded(runCli('restore', backup, '--alone', '--config', config))
    await succeeded(runCli('agent', '--config', config, '--print-config'))
    assert.equal(certificate(), before)
  }
  writeFileSync(config, 'quota: much\n')
  assert.match(
    (await succeeded(runCli('restore', backup, '--check', '--config', config))).stderr,
    /a restore on this machine would fail.*quota/,
  )
  await s.start()
  await succeeded(join(cluster, s, 'n1'))
})
