/**
 * Multicast on unusual hosts and networks: without routes, without IPv4, without the calls for many packets, with thin uplinks,
 * and across a router.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster, MIB, type Agent } from '../testing/cluster.ts'
import { agentsOn, startOn } from './testing/host-agents.ts'
import { allAlive } from './testing/host-api.ts'
import { Lan, whyNotRouted } from './testing/lan.ts'
import { ALWAYS_MULTICAST, assertMostlyByMulticast, beginTogether, reaches } from './testing/multicast-agents.ts'
import { Sending } from './testing/sending.ts'

const SIZE = 8 * MIB

/** Asserts that a file comes to all receivers mostly by multicast. */
async function assertDelivers(cluster: Cluster, sender: Agent, receivers: readonly Agent[]): Promise<void> {
  await reaches(sender, receivers.length)
  await assertMostlyByMulticast(await beginTogether(cluster, sender, receivers, `from-${sender.name}.bin`, SIZE), receivers)
}

test('hosts without a default route and without one for groups', async (t) => {
  const lan = Lan.up({ prefix: 'mcroute', hosts: 4, rate: '200mbit' })
  t.after(() => lan.down())
  for (let host = 0; host < lan.hosts; host++) lan.withoutMulticastRoute(host)
  const cluster = await Cluster.open(t)
  const plain = { flags: ALWAYS_MULTICAST, environment: ['POLYCAST_PLAIN_UDP=1'] }
  const h0 = await startOn(cluster, lan, 0, { flags: ALWAYS_MULTICAST })
  const [h1, h2, h3] = await Promise.all([
    startOn(cluster, lan, 1, { ...plain, join: [h0] }),
    startOn(cluster, lan, 2, { join: [h0] }),
    startOn(cluster, lan, 3, { ...plain, join: [h0] }),
  ])
  await allAlive([h0, h1, h2, h3])
  await t.test('one that sends many packets at once reaches those that read many, and those that cannot', () =>
    assertDelivers(cluster, h0, [h1, h2, h3]),
  )
  await t.test('one that cannot reaches both kinds too', () => assertDelivers(cluster, h1, [h0, h2, h3]))
})

test('agents without options change to multicast behind thin uplinks, and say why', async (t) => {
  const lan = Lan.up({ prefix: 'mcthin', hosts: 5, rate: '40mbit' })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const [sender, ...receivers] = await agentsOn(cluster, lan, [0, 1, 2, 3, 4])
  await reaches(sender!, receivers.length)
  for (let host = 1; host < lan.hosts; host++) lan.rate(host, '40mbit', '3mbit')
  const begun = await Sending.begin(cluster, sender!, 'app.bin', 2 * SIZE)
  for (const bytes of await begun.delivered(receivers)) assert.ok(bytes > 0, 'nothing came by multicast')
  assert.match((await sender!.cli('why')).stdout, /h0 chose .*multicast.* Mbit\/s/)
})

test('hosts that have IPv6 alone', async (t) => {
  const lan = Lan.up({ prefix: 'mcsix', hosts: 3, rate: '200mbit', isIpv6: true })
  t.after(() => lan.down())
  for (let host = 0; host < lan.hosts; host++) lan.ipv6Only(host)
  const cluster = await Cluster.open(t)
  const [sender, ...receivers] = await agentsOn(cluster, lan, [0, 1, 2], { flags: ALWAYS_MULTICAST })
  await assertDelivers(cluster, sender!, receivers)
})

test(
  'two LANs: by the router where it forwards groups and the TTL allows it, by the swarm where not',
  { skip: whyNotRouted() },
  async (t) => {
    const lan = Lan.up({ prefix: 'mclans', hosts: 4, rate: '200mbit' })
    t.after(() => lan.down())
    // Beacons and transfers, from either side.
    const groups = ['239.255.0.0/16', '232.0.0.0/8']
    lan.routed(
      [3],
      groups.flatMap((group) => [
        { group, from: 'first' as const },
        { group, from: 'second' as const },
      ]),
    )
    const cluster = await Cluster.open(t)
    const withTtl = (ttl: number): string[] => [...ALWAYS_MULTICAST, '--multicast-ttl', String(ttl)]
    const h0 = await startOn(cluster, lan, 0, { flags: withTtl(1) })
    const start = (host: number): Promise<Agent> => startOn(cluster, lan, host, { flags: withTtl(4), join: [h0] })
    const [h1, h2, beyond] = await Promise.all([start(1), start(2), start(3)])
    await allAlive([h0, h1, h2, beyond])
    await reaches(h0, 2)
    const near = await beginTogether(cluster, h0, [h1, h2], 'near.bin', SIZE)
    await assertMostlyByMulticast(near, [h1, h2])
    assert.deepEqual(await near.delivered([beyond]), [0])
    await assertDelivers(cluster, h1, [h0, h2, beyond])
  },
)
