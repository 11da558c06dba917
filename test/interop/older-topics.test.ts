/** Topics in a secured cluster that is half upgraded: agents of 0.6.0 neither sign nor check. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { knowsPublishers } from '../testing/topic-lines.ts'
import { programOf, skipWithout, VERSION_0_6 } from './testing/released-programs.ts'

test(
  'values go both ways between 0.6.0 and this version, also once their publishers are gone',
  { skip: skipWithout(VERSION_0_6) },
  async (t) => {
    const cluster = await Cluster.open(t)
    const secured = new SecuredCluster(cluster)
    const main = programOf(VERSION_0_6)
    const seed = await cluster.start('seed', { dataDirectory: await secured.directory('seed', 'seed') })
    const start = async (name: string, options = {}): Promise<Agent> =>
      cluster.start(name, { ...options, join: [seed], dataDirectory: await secured.directory(name) })
    const [old, holder] = await Promise.all([start('old', { main }), start('holder', { main })])
    await cluster.joined(seed, old, holder)
    const valueAt = async (reader: Agent, { name }: Agent): Promise<void> => {
      await knowsPublishers(reader, name, 1)
      for (const flags of [['--last', '1'], ['--last-per-key']])
        assert.match((await reader.cli('sub', name, ...flags, '--count', '1')).stdout, /real\n$/, `${name} at ${reader.name}`)
    }

    for (const publisher of [seed, old])
      assert.equal((await publisher.cli('pub', publisher.name, 'real', '--key', 'k', '--report')).code, 0)
    await Promise.all([valueAt(old, seed), valueAt(seed, old)])
    await old.end('SIGTERM')
    await holder.upgrade()
    await cluster.joined(seed, holder)
    await Promise.all([valueAt(seed, old), valueAt(holder, old)])
    // The upgraded holder gets the proofs that 0.6.0 has dropped.
    await seed.end('SIGTERM')
    await valueAt(holder, seed)
  },
)
