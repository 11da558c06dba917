/** Outbound members in a cluster that has real agents of the last release, which know nothing of them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster, hashOf, MIB, PATIENT, receiptOf, sampleBytes, sha256, until } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { programOf, skipWithout, VERSION_0_3 } from './testing/released-programs.ts'

test('an older seed works beside outbound members, and is reported as too old', { skip: skipWithout(VERSION_0_3) }, async (t) => {
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  const flags = ['--orders-from', 'members']
  const old = await cluster.start('old', { main: programOf(VERSION_0_3), flags, dataDirectory: await secured.directory('old', 'seed') })
  const fromMembers = ['--events-from', 'members']
  const seed = await cluster.start('seed', {
    join: [old],
    flags: [...flags, ...fromMembers],
    dataDirectory: await secured.directory('seed', 'seed'),
  })
  const outbound = async (name: string, site: string, swarm: typeof seed.swarm) => {
    const start = await secured.outbound(name, site, [swarm])
    return cluster.start(name, { ...start, flags: [...start.flags, ...fromMembers] })
  }
  const [shop, stuck] = await Promise.all([outbound('shop', 'a', seed.swarm), outbound('stuck', 'b', old.swarm)])
  await until('it is told what to upgrade', () => stuck.logged('old takes no outbound members: upgrade it').length > 0)
  await stuck.end('SIGTERM')
  await until('the shop sees both seeds', async () => (await shop.members()).filter(({ isSeed }) => isSeed).length === 2)

  for (const [sender, receivers] of [
    [seed, [old, shop]],
    [shop, [old, seed]],
    [old, [seed]],
  ] as const) {
    const bytes = sampleBytes(sender.name, 3 * MIB)
    const delivery = await sender.send(await cluster.file(sender.name, bytes), { selector: 'all', dest: sender.name })
    for (const member of receivers) {
      assert.equal(receiptOf(delivery, member.name).status, 'done', JSON.stringify(delivery))
      assert.equal(await hashOf(member.received(sender.name)), sha256(bytes))
    }
  }
  assert.deepEqual(old.logged('taking over a delivery'), [])
  const alone = await shop.send(await cluster.file('alone', sampleBytes('alone', MIB)), { selector: 'name=old', dest: 'alone' })
  assert.match(receiptOf(alone, 'old').error?.message ?? '', /older than 0\.4\.0, and cannot reach the outbound member/)
  assert.deepEqual([...new Set(seed.logged('order-misses-outbound').map(({ from }) => from))], ['old'])
  assert.match((await seed.cli('status')).stdout, /do not see the outbound members/)
  assert.match((await shop.cli('event', 'hello', '--report', ...PATIENT)).stdout, /^3 of 3 /m)
  assert.doesNotMatch((await old.cli('state', 'get', 'shop')).stdout, /outbound/)
})
