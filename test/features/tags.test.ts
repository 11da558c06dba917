/** Tags that are set while an agent runs: selectors match it by them after a restart, too. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, until, type Agent } from '../testing/cluster.ts'

const tagsOf = async (agent: Agent, name: string): Promise<unknown> => (await agent.members()).find((member) => member.name === name)?.tags

test(variation('members know which version each other one runs, and that is no state of the users'), async (t) => {
  const cluster = await Cluster.open(t)
  const [a] = await cluster.startAll(['a', 'b'])
  const { version } = await a!.api<{ version: string }>('GET', '/v1/agent')
  await until('a knows both', async () => (await a!.members()).every((member) => member.version === version))
  assert.match((await a!.cli('members', '--detailed')).stdout, new RegExp(`^b +alive +polycast ${version} `, 'm'))
  assert.doesNotMatch((await a!.cli('state', 'get', 'b')).stdout, /version/)
  for (const change of [
    ['set', 'polycast-version', 'x'],
    ['rm', 'polycast-version'],
  ])
    assert.equal((await a!.cli('state', ...change)).code, 2)
})

test('tags set and removed by command survive kill -9, until the configuration changes them', async (t) => {
  const cluster = await Cluster.open(t)
  const config = await cluster.file('n2.yaml', Buffer.from('tags: { role: web, zone: eu }\n'))
  const n1 = await cluster.start('n1')
  const n2 = await cluster.start('n2', { join: [n1], flags: ['--config', config] })
  await cluster.joined(n1, n2)
  const results = await Promise.all(['canary=yes', 'rack=r1', 'role=db'].map((tag) => n2.cli('tags', '--set', tag)))
  for (const { code, stderr } of results) assert.equal(code, 0, stderr)
  assert.equal((await n2.cli('tags', '--delete', 'zone')).code, 0)
  const changed = { canary: 'yes', rack: 'r1', role: 'db' }

  await n2.end('SIGKILL')
  await n2.start()
  await cluster.joined(n1, n2)
  assert.deepEqual(await tagsOf(n1, 'n2'), changed)
  assert.deepEqual((await n2.api<{ tags: unknown }>('GET', '/v1/agent')).tags, changed)
  const file = await cluster.file('file', Buffer.from('for the canary'))
  const sent = await n1.send(file, { selector: 'canary=yes', dest: 'file' })
  assert.deepEqual([sent.state, sent.members.map(({ name }) => name)], ['done', ['n2']])

  await n2.end('SIGTERM')
  await cluster.file(path.basename(config), Buffer.from('tags: { role: cache, zone: eu }\n'))
  await n2.start()
  assert.deepEqual(await tagsOf(n2, 'n2'), { canary: 'yes', rack: 'r1', role: 'cache' })
})
