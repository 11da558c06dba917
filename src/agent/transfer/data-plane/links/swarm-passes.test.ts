import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import test, { type TestContext } from 'node:test'
import { TrustFixture } from '../../../security/access/testing/trust-fixture.ts'
import type { AgentDataPlane } from '../data-plane-client.ts'
import type { Ticket } from '../data-plane.ts'
import { ownPass, SwarmPasses } from './swarm-passes.ts'
import { realPlane } from '../testing/real-plane.ts'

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

/** The data planes of three members: an origin, one that it names, and another. */
async function threePlanes(t: TestContext): Promise<{ planes: [AgentDataPlane, AgentDataPlane, AgentDataPlane]; addresses: string[] }> {
  const trust = new TrustFixture(Date.now())
  const names = ['origin', 'named', 'other']
  const planes = await Promise.all(names.map((name) => realPlane(t, name, trust.material(name))))
  const places = planes.map(({ swarmPort }, at) => ({ name: names[at]!, address: `127.0.0.1:${swarmPort}` }))
  for (const plane of planes) plane.noteMembers(places)
  return { planes: planes as [AgentDataPlane, AgentDataPlane, AgentDataPlane], addresses: places.map(({ address }) => address) }
}

test('a member that knows all of a ticket but its pass gets nothing, from the origin or from a receiver', async (t) => {
  const { planes, addresses } = await threePlanes(t)
  const [origin, named, other] = planes
  const bytes = randomBytes(300_000)
  const { ticket } = await origin.publishMade(Readable.from([bytes]), { name: 'secret' })
  const { contentId } = await named.fetch(ticket).done
  for (const address of addresses.slice(0, 2)) {
    await assert.rejects(other.fetch({ ...ticket, pass: '0'.repeat(32), trackers: [address] }).done, { code: 'content-not-found' })
    await assert.rejects(other.fetch({ swarmId: contentId, name: 'x', trackers: [address] }).done, { code: 'content-not-found' })
  }
  assert.equal((await other.stats())['swarm.receivedBytes'], 0)
  await other.fetch(named.withPass({ swarmId: contentId, name: 'x', trackers: [addresses[1]!] })).done
  assert.deepEqual(Buffer.from(await other.read(contentId, 0, bytes.length)), bytes)
})

test('a member gets nothing by a pass that it has made up and handed to a node, before or after that has the content', async (t) => {
  const { planes, addresses } = await threePlanes(t)
  const [origin, named, other] = planes
  const { sealed } = await origin.publishMade(Readable.from([randomBytes(300_000)]), { name: 'secret' })
  const content = { swarmId: (await sealed).contentId, name: 'x' }
  const madeUp = (address: string): Ticket => other.withPass({ ...content, trackers: [address] })
  await assert.rejects(named.fetch(madeUp(addresses[2]!)).done)
  await named.fetch(origin.withPass({ ...content, trackers: [addresses[0]!] })).done
  // The origin would tell the head for the pass that the node has from it.
  for (const address of [addresses[2]!, addresses[0]!]) await named.fetch(madeUp(address)).done
  await named.fetch({ ...madeUp(addresses[2]!), header: 'AAAA' }).done
  for (const ticket of [...addresses.map(madeUp), { ...content, trackers: [addresses[0]!] }])
    await assert.rejects(named.fetch(ticket, { needsPass: true }).done, { code: 'content-not-found' })
  await assert.rejects(other.fetch(madeUp(addresses[1]!)).done, { code: 'content-not-found' })
})
