/** Tests with complete gossip machines the traffic on standing links: state, events, notices, queries, and the view. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8Decode, utf8Encode } from '../../lib/bytes.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { VirtualOutboundCluster } from '../testing/virtual-outbound-cluster.ts'
import { decodeOutboundMessage } from './outbound-messages.ts'

const SECOND = 1000
const NODES = ['a', 'b', 'c', 'plain', 's1', 's2']
const ONE = Uint8Array.of(1)

function clusterOf(seed: string): VirtualOutboundCluster {
  const cluster = new VirtualOutboundCluster(seed)
  cluster.gossiping('s1')
  for (const node of ['s2', 'plain']) cluster.gossiping(node, 's1')
  cluster.run(SECOND)
  for (const name of ['a', 'c']) cluster.outbound(name, ['s1'])
  cluster.outbound('b', ['s2'])
  cluster.run(5 * SECOND)
  return cluster
}

function send(cluster: VirtualOutboundCluster, from: string, name: string): void {
  cluster.input(from, { type: 'event', event: 0, name, payload: ONE, canCoalesce: false, wantsReport: false })
}

/** The nodes that have delivered an event. A node that delivered it twice is listed twice. */
function heard(cluster: VirtualOutboundCluster, name: string): string[] {
  const events = cluster.eventsOf('event').filter(({ output }) => output.event.name === name)
  return events.map(({ node }) => node).toSorted()
}

function holders(cluster: VirtualOutboundCluster, name: string, key: string): string[] {
  return NODES.filter((at) => at !== name && cluster.valueAt(at, name, key) !== undefined)
}

test('state keys travel in both directions, and a new link catches up on those that changed while there was none', () => {
  const cluster = clusterOf('state')
  for (const node of ['a', 'plain'])
    for (const key of ['kept', 'gone']) cluster.input(node, { type: 'set-state', key, value: ONE, ttlMs: undefined })
  cluster.run(SECOND)
  cluster.ways.set('a', ['s2'])
  cluster.silence('a', 11 * SECOND, 16 * SECOND)
  for (const node of ['a', 'plain']) {
    cluster.input(node, { type: 'remove-state', key: 'gone' })
    cluster.input(node, { type: 'set-state', key: 'new', value: ONE, ttlMs: undefined })
  }
  cluster.run(15 * SECOND)
  for (const node of ['a', 'plain'])
    assert.deepEqual(
      ['kept', 'gone', 'new'].map((key) => holders(cluster, node, key).length),
      [5, 0, 5],
    )
  const told = cluster.eventsOf('changed').filter(({ output }) => output.key === 'kept')
  assert.deepEqual(
    told.filter(({ output }) => output.value === undefined),
    [],
    'a kept key is never gone in between',
  )
})

for (const isOff of [false, true])
  test(`a key expires after its time to live, even across a new link, while its member is ${isOff ? 'off' : 'on'}`, () => {
    const cluster = clusterOf('ttl')
    cluster.input('a', { type: 'set-state', key: 'k', value: ONE, ttlMs: 60 * SECOND })
    cluster.run(20 * SECOND)
    cluster.silence('a', 0, 0)
    cluster.run(5 * SECOND)
    if (isOff) cluster.kill('a')
    cluster.run(34 * SECOND)
    assert.equal(holders(cluster, 'a', 'k').length, 5)
    cluster.run((isOff ? 13 : 2) * SECOND)
    assert.deepEqual(holders(cluster, 'a', 'k'), [])
  })

for (const seed of ['s1', 's2'])
  test(`when a link breaks and the next one goes to ${seed}, each node still gets each event exactly once`, () => {
    const cluster = clusterOf('events')
    const names: string[] = []
    for (let second = 0; second < 20; second++) {
      for (const from of ['a', 'b', 'plain']) send(cluster, from, names[names.push(`${from} ${second}`) - 1]!)
      if (second === 3) cluster.ways.set('a', [seed])
      if (second === 3) cluster.silence('a', 11 * SECOND, 16 * SECOND)
      cluster.run(SECOND)
    }
    for (const name of names) assert.deepEqual(heard(cluster, name), NODES, name)
  })

test('a new member gets no event from before its start, and its own first event is not dropped as old', () => {
  const cluster = clusterOf('newcomer')
  for (let count = 0; count < 600; count++) send(cluster, 'plain', 'old')
  cluster.run(10 * SECOND)
  cluster.outbound('new', ['s1'])
  cluster.run(SECOND)
  cluster.silence('new', 0, 0)
  cluster.run(3 * SECOND)
  send(cluster, 'new', 'first')
  cluster.run(SECOND)
  assert.ok(!heard(cluster, 'old').includes('new'))
  assert.deepEqual(heard(cluster, 'first'), [...NODES, 'new'].toSorted())
})

for (const from of ['a', 's1', 'plain']) {
  test(`a notice from ${from} reaches every other node exactly once`, () => {
    const cluster = clusterOf('notices')
    cluster.input(from, { type: 'notice', bytes: ONE })
    cluster.run(SECOND)
    const told = cluster.eventsOf('notice').map(({ node }) => node)
    assert.deepEqual(
      told.toSorted(),
      NODES.filter((node) => node !== from),
    )
  })

  test(`all nodes acknowledge and answer a query from ${from}, including a member that had no link when it was sent`, () => {
    const cluster = clusterOf('queries')
    cluster.silence('c', 2 * SECOND, 16 * SECOND)
    const query = { query: 7, name: 'who', payload: ONE, filters: [], wantsAck: true, relayFactor: 0, timeoutMs: 10 * SECOND }
    cluster.input(from, { type: 'query', ...query })
    cluster.run(5 * SECOND)
    for (const { node, output } of cluster.eventsOf('query'))
      cluster.input(node, { type: 'respond', request: output.request, payload: utf8Encode(node) })
    cluster.run(6 * SECOND)
    assert.deepEqual(
      cluster
        .eventsOf('query-response')
        .map(({ output }) => utf8Decode(output.payload)!)
        .toSorted(),
      NODES,
    )
    const done = cluster.eventsOf('query-done').map(({ node, output }) => [node, output.acks, output.responses])
    assert.deepEqual(done, [[from, NODES.length, NODES.length]])
  })
}

test('a large view is sent in pages, resumes where a link broke, and costs few bytes after a move to another seed', () => {
  const cluster = clusterOf('pages')
  const owners = Array.from({ length: 24 }, (_, at) => `owner-${at}`)
  const value = new Uint8Array(50_000).fill(7)
  for (const name of owners) {
    cluster.outbound(name, ['s1'])
    cluster.input(name, { type: 'set-state', key: 'k', value, ttlMs: undefined })
  }
  cluster.run(30 * SECOND)
  let pages = 0
  cluster.onFed = (member, bytes): void => {
    const message = member === 'new' ? decodeOutboundMessage(bytes) : undefined
    if (message !== undefined && !isWireError(message) && message.type === 'page-end' && ++pages === 2) cluster.silence('new', 100, 100)
  }
  cluster.outbound('new', ['s1'])
  cluster.run(5 * SECOND)
  assert.ok(pages >= 4, `${pages} pages`)
  for (const name of owners) assert.deepEqual([cluster.changes('new', name), cluster.valueAt('new', name, 'k')], [['joined'], value])
  assert.ok(cluster.fedBytes.get('new')! < 1.1 * owners.length * value.length)
  cluster.fedBytes.clear()
  cluster.ways.set('new', ['s2'])
  cluster.silence('new', 0, 0)
  cluster.run(5 * SECOND)
  assert.equal(cluster.machine('new').outbound.own!.self().outbound!.seed, 's2')
  assert.ok(cluster.fedBytes.get('new')! < 200, `${cluster.fedBytes.get('new')} bytes`)
})

test('when a member reconnects, it drops the members that the cluster has forgotten meanwhile', () => {
  const cluster = clusterOf('stale rows')
  cluster.silence('a', 11 * SECOND, 16 * SECOND)
  cluster.kill('b')
  cluster.input('plain', { type: 'force-leave', node: 'b', isPrune: true })
  cluster.run(15 * SECOND)
  assert.deepEqual(cluster.changes('a', 'b'), ['joined', 'reaped'])
})
