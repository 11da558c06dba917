/** One data directory, one agent: copies of it are directories of their own. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync, existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { test } from 'node:test'
import type { AgentInfo } from '#src/agent/api/http/schemas/schemas.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, hashOf, receiptOf, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'

/** Writes the lock as an agent of another machine would, and waits until this agent has exited. */
async function takeDirectoryOf(agent: Agent): Promise<void> {
  const lock = path.join(agent.dataDirectory, 'lock')
  const holder = JSON.parse(readFileSync(lock, 'utf8')) as Record<string, unknown>
  writeFileSync(`${lock}.theirs`, JSON.stringify({ ...holder, bootId: 'of another machine', nonce: '0123456789abcdef' }))
  renameSync(`${lock}.theirs`, lock)
  await agent.exited()
}

test(variation('an agent starts on a copy of the directory of a running one, and both are members'), async (t) => {
  const cluster = await Cluster.open(t)
  const [n1, n2] = (await cluster.startAll(['n1', 'n2'])) as [Agent, Agent]
  const bytes = sampleBytes('copied', 100_000)
  const file = await cluster.file('app', bytes)
  assert.equal((await n1.send(file, { selector: 'name=n2', dest: 'app' })).state, 'done')
  const dataDirectory = path.join(cluster.directory, 'copy')
  cpSync(n2.dataDirectory, dataDirectory, { recursive: true, preserveTimestamps: true })
  const n3 = await cluster.start('n3', { dataDirectory, join: [n1] })
  await cluster.joined(n1, n2, n3)
  const sent = await n1.send(file, { selector: 'name=n2,name=n3', dest: 'again' })
  for (const agent of [n2, n3]) {
    assert.equal(receiptOf(sent, agent.name).status, 'done')
    assert.equal(await hashOf(agent.received('again')), sha256(bytes))
  }
  assert.equal(receiptOf(sent, 'n3').receivedBytes, 0, 'the content came with the copy')
})

test('an agent whose directory another one has taken ends, says why, and is missed by the next delivery', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender, agent] = (await cluster.startAll(['n1', 'n2', 'n3'])) as [Agent, Agent]
  await takeDirectoryOf(agent)
  assert.ok(agent.logged('Another agent has taken over the data directory').length > 0)
  await until('n2 is listed as dead', async () => (await sender.members()).some(({ name, status }) => name === 'n2' && status === 'dead'))
  const sent = await sender.send(await cluster.file('app', sampleBytes('app', 1000)), { selector: 'all', dest: 'app', timeoutMs: 3000 })
  assert.equal(receiptOf(sent, 'n2').status, 'unreachable')
  assert.notEqual(sent.state, 'done')
})

test(variation('a coordinator that loses its directory leaves the delivery to a standby'), async (t) => {
  const silent = createServer()
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  t.after(() => silent.close().closeAllConnections())
  const flags = ['--seed', '--cache-bind', '127.0.0.1:0', '--cache', `web=http://127.0.0.1:${(silent.address() as AddressInfo).port}`]
  const cluster = await Cluster.open(t)
  const agents = await cluster.startAll(['n1', 'n2', 'n3'], (name) => (name === 'n1' ? { flags } : {}))
  const [origin, standby, late] = agents as [Agent, Agent, Agent]
  // The origin's stop waits for this download before it reaches the deliveries.
  const isAsked = once(silent, 'request')
  fetch(`http://${(await origin.api<AgentInfo>('GET', '/v1/agent')).addresses.cache}/web/file`).catch(() => undefined)
  await isAsked
  const bytes = sampleBytes('app', 1000)
  // The offer to this member is still open when the origin's calls fail.
  late.signal('SIGSTOP')
  const { id } = await origin.begin(await cluster.file('app', bytes), { selector: 'all', dest: 'app' })
  await until('the standby has the file', () => existsSync(standby.received('app')))
  await takeDirectoryOf(origin)
  assert.deepEqual(origin.logged('a delivery ended'), [])
  late.signal('SIGCONT')
  assert.equal(receiptOf(await standby.ended(id), 'n3').status, 'done')
  assert.equal(await hashOf(late.received('app')), sha256(bytes))
})

test(variation('an agent on a copy does not go on with what the first one was told to do'), async (t) => {
  const cluster = await Cluster.open(t)
  const n1 = await cluster.start('n1')
  const n2 = await cluster.start('n2', { join: [n1] })
  await cluster.joined(n1, n2)
  assert.equal((await n2.cli('tags', '--set', 'canary=yes')).code, 0)
  const file = await cluster.file('old', sampleBytes('old', 100_000))
  const { id } = await n2.begin(file, { selector: 'name=n4', dest: 'old', timeoutMs: 3_600_000, allow: ['selector-unmatched'] })
  await n2.end('SIGKILL')
  const dataDirectory = path.join(cluster.directory, 'copy')
  cpSync(n2.dataDirectory, dataDirectory, { recursive: true, preserveTimestamps: true })
  await n2.start()
  await n2.api('DELETE', `/v1/deliveries/${id}`)

  const n3 = await cluster.start('n3', { dataDirectory, join: [n1] })
  const n4 = await cluster.start('n4', { join: [n1] })
  await cluster.joined(n1, n2, n3, n4)
  const { state, error } = await n3.delivery(id)
  assert.equal(state, 'cancelled', JSON.stringify(error))
  assert.equal((await n1.send(file, { selector: 'name=n4', dest: 'new' })).state, 'done')
  assert.ok(!existsSync(n4.received('old')))
  assert.deepEqual((await n3.members()).find(({ name }) => name === 'n3')?.tags, {})
  assert.deepEqual((await n3.members()).find(({ name }) => name === 'n2')?.tags, { canary: 'yes' })
})
