import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asMember, MemberCopies, memberOf } from './gossip-member.ts'
import { versionsWith } from './protocol-versions.ts'
import type { GossipMember } from './gossip-schemas.ts'

function member(name: string, tags: Record<string, string>): GossipMember {
  return {
    name,
    address: '127.0.0.1',
    port: 7946,
    tags,
    status: 'alive',
    isSuspect: false,
    incarnation: 1,
    versions: [1, 5, 2, 2, 5, 5],
    isPolycast: true,
    protocol: 0,
    changedAt: 1,
    lastRttMs: undefined,
  }
}

test("the protocol number comes from an agent's versions, and a Serf agent has none", () => {
  const record = { name: 'n', address: Uint8Array.of(127, 0, 0, 1), port: 7946, status: 'alive', isSuspect: false, incarnation: 1 } as const
  const seen = (tags: Record<string, string>, protocol: number): unknown => {
    const times = { isStopped: false, statusTime: 0, changedAt: 0, lastRttMs: undefined }
    const known = memberOf({ ...record, ...times, tags: new Map(Object.entries(tags)), versions: versionsWith(protocol) }, 0)
    return [asMember(known).protocol, known.versions]
  }
  assert.deepEqual(seen({ polycast: '7947' }, 3), [3, [1, 5, 2, 2, 5, 5]])
  assert.deepEqual(seen({ polycast: '7947' }, 0), [0, [1, 5, 2, 2, 5, 5]])
  assert.deepEqual(seen({}, 3), [0, [1, 5, 2, 2, 8, 5]])
})

test('members with equal tags or versions share one copy of them, and their values are unchanged', () => {
  const copies = new MemberCopies()
  const [a, b, c] = [
    { role: 'web', polycast: '7947' },
    { role: 'web', polycast: '7947' },
    { role: 'db', polycast: '7947' },
  ].map((tags, k) => copies.keep(member(`n${k}`, tags))) as [GossipMember, GossipMember, GossipMember]
  assert.equal(a.tags, b.tags)
  assert.equal(a.versions, c.versions)
  assert.equal(asMember(a).tags, asMember(b).tags)
  assert.deepEqual(c, member('n2', { role: 'db', polycast: '7947' }))
  const { tags, swarmPort } = asMember(c)
  assert.deepEqual([tags, swarmPort], [{ role: 'db' }, 7947])
})

test('when tags keep changing, old copies are dropped from the cache', () => {
  const copies = new MemberCopies()
  const first = copies.keep(member('n', { id: '0' })).tags
  for (let k = 1; k < 2000; k++) copies.keep(member('n', { id: String(k) }))
  assert.notEqual(copies.keep(member('n', { id: '0' })).tags, first)
})
