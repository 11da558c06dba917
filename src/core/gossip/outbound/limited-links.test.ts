/** Tests with complete gossip machines what a seed tells a limited member, and what it takes from one. The members behave like thieves. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8Decode, utf8Encode } from '../../lib/bytes.ts'
import { Keyring } from '../codec/keyring.ts'
import { encodeSerfMessage } from '../codec/serf-codec.ts'
import type { QueryFilter } from '../codec/serf-messages.ts'
import { POLYCAST_TAG } from '../polycast-tag.ts'
import { VirtualOutboundCluster } from '../testing/virtual-outbound-cluster.ts'
import { encodeOutboundMessage } from './outbound-messages.ts'
import type { LinkRights } from './outbound-types.ts'

const SETTLE_MS = 3000
const KEY = new Uint8Array(16).fill(1)

function rightsWith(tags: Record<string, string>): LinkRights {
  return {
    tags,
    sees: (key) => key.startsWith('open'),
    allowed: (entry) => (entry.key.startsWith('forbidden') ? undefined : entry),
    hears: (notice) => notice[0] === 1,
    mayNotify: (notice) => notice[1] === 1,
  }
}

function tagsOf(tags: Record<string, string>): Map<string, string> {
  return new Map([[POLYCAST_TAG, '7947'], ...Object.entries(tags)])
}

function addLimited(cluster: VirtualOutboundCluster, name: string, address: string, tags: Record<string, string> = {}): void {
  cluster.rights.set(name, rightsWith(tags))
  cluster.addresses.set(name, address)
  cluster.outbound(name, ['seed'], { tags: tagsOf(tags), isLimited: true })
}

/** `a1` and `a2` are limited members of one site, `b1` is one of another site, and `full` is an outbound member without limits. */
function shops(name: string): VirtualOutboundCluster {
  const cluster = new VirtualOutboundCluster(name)
  cluster.gossiping('seed', undefined, { keyring: new Keyring([KEY]) })
  cluster.gossiping('plain', 'seed')
  cluster.run(1000)
  addLimited(cluster, 'a1', '192.0.2.1', { role: 'till' })
  addLimited(cluster, 'a2', '192.0.2.1')
  addLimited(cluster, 'b1', '192.0.2.2')
  cluster.outbound('full', ['seed'])
  cluster.run(SETTLE_MS)
  return cluster
}

function namesAt(cluster: VirtualOutboundCluster, at: string): string {
  return [...cluster.listed(at).keys()].toSorted().join(' ')
}

function setState(cluster: VirtualOutboundCluster, node: string, key: string): void {
  cluster.input(node, { type: 'set-state', key, value: utf8Encode('x'), ttlMs: undefined })
}

function ask(cluster: VirtualOutboundCluster, from: string, name: string, filters: QueryFilter[] = [], payload = utf8Encode(name)): void {
  cluster.input(from, { type: 'query', query: 1, name, payload, filters, wantsAck: false, relayFactor: 0, timeoutMs: 1000 })
  cluster.run(SETTLE_MS)
}

/** Collects all that seeds send to a member from now on, as text. */
function tap(cluster: VirtualOutboundCluster, member: string): () => string {
  let text = ''
  cluster.onFed = (to, bytes): void => void (text += to === member ? String.fromCharCode(...bytes) : '')
  return () => text
}

test('a limited member lists its own site and the members that gossip, and all others list it as limited', () => {
  const cluster = shops('view')
  assert.deepEqual(
    ['a1', 'b1', 'full'].map((at) => namesAt(cluster, at)),
    ['a2 plain seed', 'plain seed', 'a1 a2 b1 plain seed'],
  )
  for (const at of ['plain', 'full', 'a2']) assert.equal(cluster.listed(at).get('a1')?.outbound?.isLimited, true)
  assert.equal(cluster.listed('plain').get('full')?.outbound?.isLimited, undefined)
})

test('a limited member gets only the allowed keys of the members that it lists, also after a new link', () => {
  const cluster = shops('state')
  const fed = tap(cluster, 'a1')
  for (const node of ['plain', 'a2', 'b1']) for (const key of ['open', 'secret', 'forbidden']) setState(cluster, node, key)
  cluster.run(SETTLE_MS)
  cluster.kill('a1')
  addLimited(cluster, 'a1', '192.0.2.1', { role: 'till' })
  cluster.run(SETTLE_MS)
  const seen = ['plain', 'a2', 'b1'].map((node) => cluster.valueAt('a1', node, 'open') !== undefined)
  assert.deepEqual(seen, [true, true, false])
  assert.doesNotMatch(fed(), /secret|b1/)
  const stored = ['secret', 'forbidden'].map((key) => cluster.valueAt('plain', 'b1', key) !== undefined)
  assert.deepEqual(stored, [true, false])
})

test('a member that moves to another site leaves the view of the old one, and enters that of the new one with its state', () => {
  const cluster = shops('move')
  setState(cluster, 'a2', 'open')
  cluster.run(SETTLE_MS)
  cluster.addresses.set('a2', '192.0.2.2')
  cluster.silence('a2', 10, 10)
  cluster.run(SETTLE_MS)
  assert.deepEqual(
    ['a1', 'a2', 'b1'].map((at) => [namesAt(cluster, at), cluster.machine(at).outbound.own!.mirror.view.stateOf('a2').size]),
    [
      ['plain seed', 0],
      ['b1 plain seed', 1],
      ['a2 plain seed', 1],
    ],
  )
})

test('the tag site joins limited members with different addresses', () => {
  const cluster = shops('site')
  addLimited(cluster, 'c1', '192.0.2.3', { site: 'c' })
  addLimited(cluster, 'c2', '192.0.2.4', { site: 'c' })
  cluster.run(SETTLE_MS)
  assert.equal(namesAt(cluster, 'c1'), 'c2 plain seed')
})

test('a limited member that announces other tags is refused, and keeps the given ones in every list', () => {
  const cluster = shops('tags')
  cluster.input('a1', { type: 'tags', tags: tagsOf({ role: 'db' }) })
  cluster.run(SETTLE_MS)
  assert.match(cluster.machine('a1').outbound.own!.problem!, /has other tags for this member/)
  assert.equal(cluster.listed('plain').get('a1')?.tags.get('role'), 'till')
})

test('new tags from a seed are listed at once, and the member has no link until it announces them', () => {
  const cluster = shops('retag')
  cluster.rights.set('a1', rightsWith({ role: 'kiosk' }))
  cluster.input('seed', { type: 'retag', node: 'a1', tags: tagsOf({ role: 'kiosk' }) })
  cluster.run(SETTLE_MS)
  assert.equal(cluster.listed('plain').get('a1')?.tags.get('role'), 'kiosk')
  assert.equal(cluster.eventsOf('standing-retagged')[0]?.node, 'a1')
  cluster.input('a1', { type: 'tags', tags: tagsOf({ role: 'kiosk' }) })
  cluster.run(4 * SETTLE_MS)
  assert.equal(cluster.machine('a1').outbound.own!.problem, undefined)
})

test('the events and queries of a limited member reach nobody, and its notices only if they are allowed', () => {
  const cluster = shops('sending')
  cluster.input('a1', { type: 'event', event: 1, name: 'reboot', payload: KEY, canCoalesce: false, wantsReport: false })
  for (const bytes of [Uint8Array.of(1, 0), Uint8Array.of(0, 1)]) cluster.input('a1', { type: 'notice', bytes })
  ask(cluster, 'a1', 'who')
  const others = [...cluster.eventsOf('event'), ...cluster.eventsOf('query')].filter(({ node }) => node !== 'a1')
  assert.deepEqual(others, [])
  const notices = cluster.eventsOf('notice').map(({ node, output }) => `${node} ${output.bytes.join('')}`)
  assert.deepEqual(notices.toSorted(), ['full 01', 'plain 01', 'seed 01'])
})

test('a limited member gets only the queries that select it, and none that holds a key', () => {
  const cluster = shops('hearing')
  const fed = tap(cluster, 'a1')
  ask(cluster, 'plain', 'for-tills', [{ type: 'tag', tag: 'role', expression: '^till$' }])
  ask(cluster, 'plain', 'for-b1', [{ type: 'nodes', nodes: ['b1'] }])
  ask(cluster, 'seed', '_serf_install-key', [], encodeSerfMessage({ type: 'key-request', key: KEY }))
  assert.deepEqual(fed().match(/for-\w+|install-key/g), ['for-tills', 'for-tills'])
})

test('a seed names the sender of an outbound event itself, and passes on no change of keys', () => {
  const cluster = shops('full')
  const event = { type: 'user-event', time: 9, name: 'hello', payload: utf8Encode('hi'), canCoalesce: false, sender: 'seed' } as const
  cluster.tellSeed('full', encodeOutboundMessage({ type: 'spread', bytes: encodeSerfMessage(event) }))
  ask(cluster, 'full', '_serf_install-key', [], encodeSerfMessage({ type: 'key-request', key: new Uint8Array(16).fill(2) }))
  const got = cluster.eventsOf('event').find(({ node }) => node === 'plain')!.output.event
  assert.deepEqual([got.sender, utf8Decode(got.payload)], ['full', 'hi'])
  assert.deepEqual(cluster.eventsOf('key-change'), [])
})
