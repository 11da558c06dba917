/** Names that pass from one machine to another, and the names of access tokens. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { RecordBed } from '../../cluster/records/testing/record-bed.ts'
import { Issuer } from '../../credentials/certificates/issuer.ts'
import type { Application } from '../../credentials/certificates/issuer.ts'
import { noteKeyHolders } from '../../credentials/certificates/key-holders.ts'
import { revocation } from '../../credentials/certificates/revocations.ts'
import type { MadeToken } from '../../credentials/certificates/token-log.ts'
import { STARTING_MS } from './machine-names.ts'
import { fakeFleet } from './testing/fake-fleet.ts'
import type { FakeMembers } from './testing/fake-fleet.ts'
import { Tokens } from './tokens.ts'

/** Two seeds with one list of members and one clock. A token's id also serves as the hash of its secret. */
async function openSeeds(t: TestContext, terms: Record<string, Partial<MadeToken>>) {
  const bed = await RecordBed.open(t, ['s1', 's2'], true)
  const clock = { now: Date.now() }
  const members: FakeMembers = new Map()
  const issuer = new Issuer(join(bed.directory, 'shared'), () => clock.now)
  const seedOf = (name: string): Tokens => new Tokens(bed.of(name), issuer, fakeFleet(issuer, name, members), () => clock.now)
  const [s1, s2] = [seedOf('s1'), seedOf('s2')]
  for (const [id, own] of Object.entries(terms))
    await s1.add({ id, role: 'node', createdAt: clock.now, expiresAt: clock.now + 86_400_000, ...own }, own.serial ? undefined : id)
  return {
    clock,
    members,
    issuer,
    s1,
    s2,
    /** Returns `admitted`, or the message of the error. */
    ask: (id: string, wish: string, keyHash: string, seed: Tokens = s1, more: Partial<Application> = {}): Promise<string> =>
      seed.admit({ secretHash: id, wish, keyHash, ...more }).then(
        () => 'admitted',
        (error: unknown) => (error as Error).message,
      ),
    becomes: (name: string, status: 'alive' | 'dead' | 'left', isSilent: boolean = status !== 'alive'): void =>
      void members.set(name, { status, changedAt: (clock.now += 5000), isSilent }),
  }
}

test("a group's token takes the name of a machine of that group that is gone, and no other", async (t) => {
  const tags = { role: 'web' }
  const groups = { web: { group: 'web', tags }, next: { group: 'web' }, db: { group: 'db' }, plain: {} }
  const { ask, becomes, clock, members, issuer, s1 } = await openSeeds(t, groups)
  assert.deepEqual(withoutUndefined(await s1.admit({ secretHash: 'web', wish: 'a', keyHash: '1' })), { name: 'a', role: 'node', tags })
  assert.match(await ask('web', 'a', '2'), /may be starting/)
  becomes('a', 'alive')
  const certificate = { certifiedName: 'a', certifiedAt: clock.now }
  assert.match(await ask('web', 'a', '2'), /its holder is running/)
  becomes('a', 'alive', true)
  assert.match(await ask('web', 'a', '2'), /has not been declared dead/)
  becomes('a', 'dead', false)
  assert.match(await ask('web', 'a', '2'), /its agent still answers/, 'the gossip is forged')
  becomes('a', 'dead')
  assert.match(await ask('db', 'a', '2'), /not of the group db/)
  assert.match(await ask('plain', 'a', '2'), /Another machine of this cluster is called a/)
  assert.equal(await issuer.endedAt('a'), 0)

  assert.equal(await ask('next', 'a', '2'), 'admitted')
  assert.deepEqual([await issuer.endedAt('a'), await issuer.revokedAt('a')], [clock.now, 0])
  assert.match(await ask('web', 'a', '3'), /may be starting/, 'the dead member is still the first holder')
  becomes('a', 'alive')
  assert.match(await ask('web', 'a', '1', s1, certificate), /its holder is running/, 'the first holder has no claim left')
  members.delete('a')
  clock.now += STARTING_MS
  assert.equal(await ask('web', 'a', '3'), 'admitted', 'gossip has dropped the holder')

  assert.deepEqual([await ask('plain', 'b', '4'), await ask('web', 'c', '5')], ['admitted', 'admitted'])
  await noteKeyHolders(issuer.files, ['c'])
  for (const name of ['b', 'c']) becomes(name, 'left')
  assert.match(await ask('web', 'b', '6'), /not of the group web/)
  assert.match(await ask('web', 'c', '6'), /is or was a seed/)
})

test('the token of a group of seeds takes the name of any seed that is gone', async (t) => {
  const terms = { seeds: { role: 'seed', group: 'seeds' }, once: { role: 'seed' }, plain: {} } as const
  const { ask, becomes, issuer, s2 } = await openSeeds(t, terms)
  for (const name of ['a', 's1']) await ask('once', name, '1', s2)
  await ask('plain', 'b', '2')
  await noteKeyHolders(issuer.files, ['a', 's1'])
  becomes('a', 'alive')
  assert.match(await ask('seeds', 'a', '3'), /its holder is running/)
  for (const name of ['a', 'b']) becomes(name, 'dead')
  assert.match(await ask('once', 'a', '3'), /Another machine/)
  assert.match(await ask('seeds', 's1', '3'), /the name of this seed/)
  assert.match(await ask('seeds', 'b', '3'), /not of the group seeds/)
  assert.equal(await ask('seeds', 'a', '3'), 'admitted')
  assert.ok((await issuer.endedAt('a')) > 0)
})

test('a member without a group enters the first one whose valid token it shows, unless that sets tags', async (t) => {
  const terms = { plain: {}, web: { group: 'web' }, db: { group: 'db' }, tagged: { group: 'tagged', tags: { a: 'b' } } }
  const { ask, becomes, s1 } = await openSeeds(t, { ...terms, expired: { group: 'db', expiresAt: 0 } })
  await ask('plain', 'a', '1')
  for (const id of ['expired', 'tagged', 'web', 'db']) await ask(id, 'a', '1', s1, { isMember: true })
  becomes('a', 'dead')
  for (const id of ['tagged', 'db']) assert.match(await ask(id, 'a', '2'), /not of the group/)
  assert.equal(await ask('web', 'a', '2'), 'admitted')
})

test('one of the machines that ask at once gets a free name, and records do not grow with each holder', async (t) => {
  const { ask, becomes, s1, s2 } = await openSeeds(t, { web: { group: 'web' } })
  for (let round = 0; round < 12; round++) {
    const results = await Promise.all([s1, s2, s1].map((seed, index) => ask('web', 'a', `${round} ${index}`, seed)))
    assert.equal(results.filter((one) => one === 'admitted').length, 1, results.join())
    becomes('a', 'dead')
  }
  assert.ok((await s1.names.claims('a')).length <= 3, 'the first claim, and one for each seed')
})

test('a machine that asks again ends its predecessor even if the first seed stopped before that', async (t) => {
  const { ask, becomes, issuer, s2 } = await openSeeds(t, { web: { group: 'web', uses: 2 } })
  await ask('web', 'a', '1')
  becomes('a', 'dead')
  assert.equal(await ask('web', 'a', '2'), 'admitted')
  const endedAt = await issuer.endedAt('a')
  await issuer.files.write('revoked', '')
  assert.equal(await ask('web', 'a', '2', s2), 'admitted')
  assert.equal(await issuer.endedAt('a'), endedAt)
})

test('any token takes the name of a pruned machine, unless that has come back', async (t) => {
  const { ask, clock, issuer, s1, s2 } = await openSeeds(t, { plain: {} })
  for (const name of ['a', 'b']) await ask('plain', name, '1')
  for (const name of ['a', 'b']) await s1.names.notePruned(name, (clock.now += 5000))
  await s1.names.noteJoined('b')
  assert.equal(await ask('plain', 'a', '2', s2), 'admitted')
  assert.ok((await issuer.endedAt('a')) > 0)
  for (const name of ['a', 'b']) assert.match(await ask('plain', name, '3'), /Another machine/)
})

test("revoking a machine ends its group's token, but a replacement does not", async (t) => {
  const { ask, becomes, clock, issuer, s1 } = await openSeeds(t, { web: { group: 'web' } })
  await ask('web', 'a', '1')
  becomes('a', 'dead')
  await ask('web', 'a', '2')
  assert.deepEqual((await s1.valid())[0]?.usedBy, ['a'])
  await issuer.files.add('revoked', [revocation('a', clock.now + 1000)])
  assert.deepEqual(await s1.list(), [])
  assert.match(await ask('web', 'alias', '3'), /a has joined with it, and was revoked/)
})

test('no machine gets the name of an access token until that has ended', async (t) => {
  const { ask, s1 } = await openSeeds(t, { order: { role: 'deliver', name: 'ci', serial: 'ab' }, plain: {}, named: { name: 'ci' } })
  for (const id of ['plain', 'named']) assert.match(await ask(id, 'ci', '1'), /the API token order has it/)
  assert.equal(await s1.names.isHeld('ci'), false, 'a second token may have the name')
  await s1.remove((await s1.find('order')).subject)
  assert.equal(await ask('plain', 'ci', '1'), 'admitted')
  assert.equal(await s1.names.isHeld('ci'), true)
})
