import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import test from 'node:test'
import { TrustFixture } from '../access/testing/trust-fixture.ts'
import type { AgentDataPlane } from './client.ts'
import { ownPass, SwarmPasses } from './swarm-passes.ts'
import { realPlane } from './testing/real-plane.ts'

const SWARM = 'ab'.repeat(32)

test('a proof holds for one swarm, from one node to one node', () => {
  const passes = (name: string): SwarmPasses => new SwarmPasses(name, `key of ${name}`)
  const [origin, a, b, other] = [passes('origin'), passes('a'), passes('b'), passes('other')]
  for (const one of [a, b]) one.add(SWARM, ownPass('key of origin', SWARM))
  assert.ok(origin.admits('a', SWARM, a.proofsFor('origin', SWARM)))
  assert.ok(a.admits('origin', SWARM, origin.proofsFor('a', SWARM)))
  assert.ok(b.admits('a', SWARM, a.proofsFor('b', SWARM)))
  assert.ok(!a.admits('other', SWARM, other.proofsFor('a', SWARM)))
  assert.ok(!a.admits('other', SWARM, a.proofsFor('other', SWARM)), 'sent back')
  assert.ok(!b.admits('other', SWARM, a.proofsFor('other', SWARM)), 'passed on')
  assert.ok(!b.admits('a', 'cd'.repeat(32), a.proofsFor('b', SWARM)))
  assert.ok(!b.admits('a', SWARM, new Uint8Array(15)))
})

test('a member that knows all of a ticket but its pass gets nothing, from the origin or from a receiver', async (t) => {
  const trust = new TrustFixture(Date.now())
  const names = ['origin', 'named', 'other']
  const planes = await Promise.all(names.map((name) => realPlane(t, name, trust.material(name))))
  const places = planes.map(({ swarmPort }, at) => ({ name: names[at]!, address: `127.0.0.1:${swarmPort}` }))
  for (const plane of planes) plane.noteMembers(places)
  const [origin, named, other] = planes as [AgentDataPlane, AgentDataPlane, AgentDataPlane]
  const bytes = randomBytes(300_000)
  const { ticket } = await origin.publishMade(Readable.from([bytes]), { name: 'secret' })
  const { contentId } = await named.fetch(ticket).done
  for (const { address } of places.slice(0, 2)) {
    await assert.rejects(other.fetch({ ...ticket, pass: '0'.repeat(32), trackers: [address] }).done, { code: 'content-not-found' })
    await assert.rejects(other.fetch({ swarmId: contentId, name: 'x', trackers: [address] }).done, { code: 'content-not-found' })
  }
  assert.equal((await other.stats())['swarm.receivedBytes'], 0)
  await other.fetch(named.withPass({ swarmId: contentId, name: 'x', trackers: [places[1]!.address] })).done
  assert.deepEqual(Buffer.from(await other.read(contentId, 0, bytes.length)), bytes)
})
