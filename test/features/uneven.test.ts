/** Receivers of different speeds. The simulator has the many shapes of networks; this is the part that only real agents show. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster, hashOf, MIB, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'

test('a quick receiver does not wait for equally slow ones at the top of the trees', async (t) => {
  const cluster = await Cluster.open(t)
  const [origin, quick, ...slow] = (await cluster.startAll(['origin', 'quick', 'slow1', 'slow2'], (name) => ({
    flags: ['--no-multicast', ...(name.startsWith('slow') ? ['--download-rate', '512KiB'] : [])],
  }))) as [Agent, Agent, ...Agent[]]
  const bytes = sampleBytes('uneven', 64 * MIB)
  const file = await cluster.file('uneven.bin', bytes)
  // The peers that join first become the origin's children.
  quick.signal('SIGSTOP')
  const { id } = await origin.begin(file, { selector: 'all', dest: 'uneven.bin' })
  for (const { name } of slow) await until(`${name} has begun`, async () => (await origin.haveBytes(id, name)) > 0)
  quick.signal('SIGCONT')
  await until('the quick one has everything', async () => (await origin.haveBytes(id, quick.name)) === bytes.length)
  for (const { name } of slow) assert.ok((await origin.haveBytes(id, name)) < bytes.length, name)
  for (const agent of slow) await agent.api('PUT', '/v1/rates', { download: '0' })
  await origin.ended(id)
  for (const member of [quick, ...slow]) assert.equal(await hashOf(member.received('uneven.bin')), sha256(bytes), member.name)
})
