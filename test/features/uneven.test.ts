/** Receivers of different speeds. The simulator has the many shapes of networks; this is the part that only real agents show. */
import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { test } from 'node:test'
import { isSettled } from '#src/agent/transfer/sources/source-file.js'
import { Cluster, hashOf, MIB, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'
import { forceVerdict, programWithoutJudge } from '../testing/forced-verdicts.ts'

test('a quick receiver does not wait for equally slow ones at the top of the trees', async (t) => {
  const cluster = await Cluster.open(t)
  const main = await programWithoutJudge()
  const [origin, quick, ...slow] = (await cluster.startAll(['origin', 'quick', 'slow1', 'slow2'], (name) => ({
    flags: ['--no-multicast', ...(name.startsWith('slow') ? ['--download-rate', '512KiB'] : [])],
    ...(name === 'origin' && { main }),
  }))) as [Agent, Agent, ...Agent[]]
  const bytes = sampleBytes('uneven', 64 * MIB)
  const file = await cluster.file('uneven.bin', bytes)
  // The peers that join first become the origin's children.
  quick.signal('SIGSTOP')
  const { id } = await origin.begin(file, { selector: 'all', dest: 'uneven.bin' })
  for (const { name } of slow) await until(`${name} has begun`, async () => (await origin.haveBytes(id, name)) > 0)
  quick.signal('SIGCONT')
  await forceVerdict(origin, { type: 'probe', peer: quick.name })
  await until('the quick one has everything', async () => (await origin.haveBytes(id, quick.name)) === bytes.length)
  for (const { name } of slow) assert.ok((await origin.haveBytes(id, name)) < bytes.length, name)
  for (const agent of slow) await agent.api('PUT', '/v1/rates', { download: '0' })
  await origin.ended(id)
  for (const member of [quick, ...slow]) assert.equal(await hashOf(member.received('uneven.bin')), sha256(bytes), member.name)
})

test('a member that has the content already relays it when it is sent again', async (t) => {
  const cluster = await Cluster.open(t)
  const main = await programWithoutJudge()
  const agents = await cluster.startAll(['origin', 'holder', 'late'], (name) => ({
    flags: ['--no-multicast'],
    ...(name === 'origin' && { main }),
  }))
  const [origin, holder, late] = agents as [Agent, Agent, Agent]
  const bytes = sampleBytes('again', 8 * MIB)
  const file = await cluster.file('again.bin', bytes)
  await until('the file has settled', () => isSettled(statSync(file, { bigint: true }).ctimeNs, Date.now()))
  await origin.send(file, { selector: 'name=holder', dest: 'again.bin' })
  // The restart ends the holder's part in the first swarm.
  await holder.end('SIGTERM')
  await holder.start()
  await cluster.joined(...agents)
  await origin.api('PUT', '/v1/rates', { upload: '256KiB' })
  const [, { sentBytes }] = await Promise.all([
    forceVerdict(origin, { type: 'mesh' }),
    origin.send(file, { selector: 'all', dest: 'again.bin' }),
  ])
  assert.ok(sentBytes < bytes.length, `the origin has sent ${sentBytes} bytes`)
  assert.equal(await hashOf(late.received('again.bin')), sha256(bytes))
})
