/** The things that an agent clears away by itself, so that long use needs no care. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster, hashOf, sampleBytes, sha256, until } from '../testing/cluster.ts'

test('a sender drops overwritten versions, except those of a release and of a standing order', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender] = await cluster.startAll(['s', 'n1'])
  const versions = { release: ['--release'], standing: ['--standing'], overwritten: [], last: [] }
  for (const [name, flags] of Object.entries(versions)) {
    const file = await cluster.file('app.conf', sampleBytes(name, 4000))
    const { code, stderr } = await sender!.cli('send', file, '--to', 'all', '--no-here', '--name', name, '--dest', name, ...flags)
    assert.equal(code, 0, stderr)
  }
  // The session of a delivery holds its content for a minute. A restart ends that wait.
  await sender!.end('SIGTERM')
  await sender!.start()
  const names = async (): Promise<string[]> => (await sender!.contents()).map(({ name }) => name).toSorted()
  await until('a version is dropped', async () => (await names()).length < 4)
  assert.deepEqual(await names(), ['last', 'release', 'standing'])
  const late = await cluster.start('late', { join: [sender!] })
  const wanted = sha256(sampleBytes('standing', 4000))
  await until('the standing order is served', async () => (await hashOf(late.received('standing')).catch(() => '')) === wanted)
})
