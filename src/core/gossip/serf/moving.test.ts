/** Members that change their address while they run, and other nodes that claim their names. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sameEndpoint } from '../swim/endpoint.ts'
import { otherEndpoint, VirtualSerfCluster } from '../testing/virtual-serf-cluster.ts'

/** Members n0 to n(count − 1). Those from `told` on send no instance, like Serf agents. */
function clusterOf(count: number, seed: string, told: number = count): VirtualSerfCluster {
  const cluster = new VirtualSerfCluster(seed)
  for (let i = 0; i < count; i++) cluster.add(`n${i}`, i < told ? { instance: i + 1 } : {})
  for (let i = 1; i < count; i++) cluster.join(`n${i}`, 'n0')
  assert.ok(cluster.runUntil(() => cluster.isWhole(), 40_000))
  return cluster
}

function changesOf(cluster: VirtualSerfCluster, name: string): string[] {
  return cluster.eventsOf('member').flatMap(({ output }) => (output.member.name === name ? [output.change] : []))
}

test('a member that moves is found again at once, and nobody holds it for gone', () => {
  const cluster = clusterOf(12, 'move')
  const known = changesOf(cluster, 'n3').length
  const endpoint = otherEndpoint(3)
  cluster.move('n3', endpoint)
  assert.ok(cluster.runUntil(() => cluster.up().every(({ machine }) => sameEndpoint(machine.member('n3')!, endpoint)), 2000))
  cluster.run(30_000)
  assert.ok(cluster.isWhole())
  assert.deepEqual(new Set(changesOf(cluster, 'n3').slice(known)), new Set(['updated']))
  assert.equal(cluster.eventsOf('conflict').length, 0)
  const noted = cluster.eventsOf('snapshot').filter(({ output }) => output.line === 'alive: n3 10.9.9.3:7946')
  assert.equal(noted.length, 11, 'the others find it there after their own restart')
})

test('a member that was away for long, and is back elsewhere, is found again within seconds', () => {
  const cluster = clusterOf(8, 'away')
  cluster.isOpen = (from, to) => from !== 'n3' && to !== 'n3'
  assert.ok(
    cluster.runUntil(() => cluster.up().every(({ node, machine }) => node === 'n3' || machine.member('n3')!.status === 'failed'), 90_000),
  )
  cluster.isOpen = () => true
  cluster.move('n3', otherEndpoint(3))
  assert.ok(cluster.runUntil(() => cluster.isWhole(), 10_000))
})

test('where others understand no moves, it keeps its name until they have missed it', () => {
  const cluster = clusterOf(6, 'foreign', 3)
  cluster.move('n1', otherEndpoint(1))
  assert.ok(cluster.runUntil(() => cluster.up().every(({ machine }) => sameEndpoint(machine.member('n1')!, otherEndpoint(1))), 90_000))
  assert.ok(cluster.runUntil(() => cluster.isWhole(), 30_000))
  assert.equal(cluster.eventsOf('conflict-lost').length, 0)
})

test('another member by the name of one that lives does not take its place, whatever it says', () => {
  const cluster = clusterOf(6, 'claim')
  const { endpoint } = cluster.host('n3')
  cluster.add('n3', { instance: 99, endpoint: otherEndpoint(9) })
  cluster.join('n3', 'n0')
  cluster.run(20_000)
  for (const observer of ['n0', 'n1', 'n2', 'n4', 'n5']) assert.ok(sameEndpoint(cluster.machine(observer).member('n3')!, endpoint))
  assert.ok(cluster.eventsOf('conflict-lost').length > 0, 'the newcomer stops')
})

test('two clusters stay apart when a machine of one gets the address of a lost member of the other', () => {
  const cluster = clusterOf(5, 'reused')
  const { endpoint } = cluster.host('n4')
  cluster.crash('n4')
  const others = ['n0', 'n1', 'n2', 'n3']
  assert.ok(cluster.runUntil(() => others.every((node) => cluster.machine(node).member('n4')!.status === 'failed'), 90_000))
  cluster.add('x0', { instance: 20 })
  cluster.add('x1', { instance: 21, endpoint })
  cluster.join('x1', 'x0')
  cluster.run(60_000)
  assert.equal(cluster.machine('x0').member('x1')?.status, 'alive')
  for (const node of others) assert.equal(cluster.machine(node).member('x1'), undefined)
  assert.equal(cluster.machine('x0').member('n0'), undefined)
})
