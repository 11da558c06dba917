/** The traffic of a node with all its layers: at rest, and for the states of members that join. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { VirtualGossipCluster } from './testing/virtual-gossip-cluster.ts'

const NODES = 64
const SECONDS = 60
const HEADERS = 28

test('64 nodes with state that do nothing send at most 250 B/s each, payload of datagrams and streams', () => {
  const cluster = new VirtualGossipCluster('idle')
  for (let i = 0; i < NODES; i++) cluster.add(`node-${i}`)
  for (let i = 1; i < NODES; i++) cluster.join(`node-${i}`, 'node-0')
  cluster.run(5000)
  const value = new Uint8Array(40)
  for (const node of cluster.hosts.keys()) cluster.input(node, { type: 'set-state', key: 'load', value, ttlMs: undefined })
  cluster.run(40_000)
  assert.ok(cluster.isWhole())
  assert.equal(cluster.machine('node-5').state.entries('node-9').length, 1)
  cluster.resetTraffic()
  cluster.run(SECONDS * 1000)
  const perNode = (count: number): number => count / NODES / SECONDS
  const bytesPerSec = perNode(cluster.packetBytes + cluster.streamBytes)
  const wireBytesPerSec = perNode(cluster.packetBytes + cluster.streamBytes + HEADERS * cluster.packets)
  assert.ok(bytesPerSec > 50 && bytesPerSec <= 250, `${bytesPerSec} B/s`)
  assert.ok(wireBytesPerSec <= 400, `${wireBytesPerSec} B/s with the headers of IP and UDP`)
  assert.ok(perNode(cluster.packets) <= 3.1, `${perNode(cluster.packets)} packets a second, each of which wakes a node`)
  assert.ok(cluster.machine('node-5').serf.coordinate()!.error < 1, 'coordinates are still learnt')
})

test('while members join, their first states cost a node a few messages a second, and other state does not wait', () => {
  const cluster = new VirtualGossipCluster('joins')
  const set = (node: string, key: string): void =>
    cluster.input(node, { type: 'set-state', key, value: Uint8Array.of(1), ttlMs: undefined })
  const join = (count: number): void => {
    for (let i = 0; i < count; i++) {
      const node = `node-${cluster.hosts.size}`
      cluster.add(node)
      set(node, 'version')
      if (node !== 'node-0') cluster.join(node, 'node-0')
      cluster.run(200)
    }
  }
  join(20)
  const early = [...cluster.hosts.keys()].map((node) => cluster.machine(node).state)
  const news = (): number => early.reduce((sum, state) => sum + state.stats().sent.news.messages, 0) / early.length
  const before = news()
  join(40)
  const perSec = (news() - before) / 8
  assert.ok(perSec <= 6, `${perSec} messages a second`)

  set('node-3', 'load')
  join(3)
  assert.ok(early.every((state) => state.get('node-3', 'load') !== undefined))
  cluster.run(10_000)
  for (const node of cluster.hosts.keys()) assert.equal(cluster.machine(node).state.stats().keys, cluster.hosts.size + 1, node)
})
