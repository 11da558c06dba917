/** The limits and fixed tags that a name keeps when a machine joins under it again. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { Issuer } from '../../credentials/certificates/issuer.ts'
import type { Application } from '../../credentials/certificates/issuer.ts'
import { revocation } from '../../credentials/certificates/revocations.ts'
import type { MadeToken } from '../../credentials/certificates/token-log.ts'
import type { PolycastError } from '../../../system/errors.ts'
import { RecordBed } from '../../cluster/records/testing/record-bed.ts'
import { claimRecord } from './claims.ts'
import { restoreChange } from './name-rights.ts'
import { fakeFleet } from './testing/fake-fleet.ts'
import { Tokens } from './tokens.ts'

const TILL = { tags: { role: 'till' }, memberLimits: { subscribe: ['prices/**'] } }

/** A seed with the limited member `till`, which has joined with the token `fleet`. A token's id also serves as the hash of its secret. */
async function openSeed(t: TestContext) {
  const bed = await RecordBed.open(t, ['s'], true)
  const [records, clock] = [bed.of('s'), { now: 1e12 }]
  const issuer = new Issuer(join(bed.directory, 'trust'), () => clock.now)
  const tokens = new Tokens(records, issuer, fakeFleet(issuer, 's'), () => clock.now)
  const make = async (terms: Partial<MadeToken>): Promise<string> => {
    const id = terms.id ?? String((clock.now += 5000))
    await tokens.add({ id, role: 'node', createdAt: clock.now, expiresAt: clock.now + 86_400_000, ...terms }, id)
    return id
  }
  /** Joins with a new key, and returns the rights of the certificate. */
  const rightsBy = async (token: string | Partial<MadeToken>, wish = 'till', more: Partial<Application> = {}) => {
    const secretHash = typeof token === 'string' ? token : await make(token)
    const { name: _name, role: _role, ...rights } = await tokens.admit({ secretHash, wish, keyHash: String((clock.now += 5000)), ...more })
    return rights
  }
  const prune = (name: string): Promise<void> => tokens.names.notePruned(name, (clock.now += 5000))
  // Its age is judged against the stamps of records, which have a clock of their own.
  await rightsBy({ id: 'fleet', createdAt: 0, ...TILL })
  return { records, clock, issuer, tokens, make, rightsBy, prune }
}

test('a name keeps its limits and tags after a reinstall, a prune and a revocation, until a token resets them', async (t) => {
  const { clock, issuer, rightsBy, prune } = await openSeed(t)
  assert.deepEqual(await rightsBy({ name: 'till' }), TILL)
  await prune('till')
  assert.deepEqual(await rightsBy({}), TILL)
  await issuer.files.add('revoked', [revocation('till', (clock.now += 5000))])
  assert.deepEqual(await rightsBy({}), TILL)
  assert.deepEqual(await rightsBy({ name: 'till', tags: { shop: '7' } }), { ...TILL, tags: { role: 'till', shop: '7' } })
  assert.deepEqual(await rightsBy({ name: 'till', memberLimits: {} }), { tags: { role: 'till', shop: '7' }, memberLimits: {} })
  assert.deepEqual(withoutUndefined(await rightsBy({ name: 'till', resetsRights: true })), {})
  assert.deepEqual(withoutUndefined(await rightsBy({ name: 'till' })), {})
})

test("a fleet's old token does not undo a change of tags, and a token of another fleet gets none of a free name's tags", async (t) => {
  const { tokens, rightsBy, prune } = await openSeed(t)
  await tokens.names.giveTags('till', { role: 'spare', shop: '7' })
  for (const round of [1, 2]) {
    await prune('till')
    assert.deepEqual((await rightsBy('fleet')).tags, { role: 'spare', shop: '7' }, `round ${round}`)
  }
  await prune('till')
  assert.deepEqual(await rightsBy({ group: 'db', tags: { role: 'db' } }), { ...TILL, tags: { role: 'db' } })
})

test('a machine that takes another name keeps the rights of its former one', async (t) => {
  const { clock, rightsBy } = await openSeed(t)
  assert.deepEqual(await rightsBy({}, 'renamed', { certifiedName: 'till', certifiedAt: clock.now }), TILL)
})

test("the rights of a member that a seed before 0.7.0 has admitted are its token's, or else its certificate's", async (t) => {
  const { records, clock, tokens, rightsBy } = await openSeed(t)
  for (const [name, token] of Object.entries({ known: 'fleet', heard: 'dropped' }))
    await records.write(`machine/${name}`, [claimRecord('old', { name, who: name, at: clock.now, token })])
  await tokens.givenTags('heard', { tags: TILL.tags, limits: TILL.memberLimits, certifiedAt: clock.now })
  for (const name of ['known', 'heard']) assert.deepEqual(await rightsBy({ name }), TILL, name)
})

test('after a restore, a later certificate counts instead of the tags in the backup, and unknown rights must be stated', async (t) => {
  const { records, clock, tokens, rightsBy } = await openSeed(t)
  await tokens.names.giveTags('till', { role: 'manager' })
  await rightsBy({}, 'laptop')
  const at = 1e13
  await records.write('machine/till', [restoreChange({ at, hasEnded: false })])
  await records.write('machine/laptop', [restoreChange({ at, hasEnded: true })])
  const shown = { tags: { role: 'spare' }, limits: {} }
  assert.deepEqual(await tokens.givenTags('till', { ...shown, certifiedAt: clock.now }), { role: 'manager' })
  assert.equal(await tokens.givenTags('till', { ...shown, certifiedAt: at }), undefined)
  assert.deepEqual(await rightsBy({ name: 'till' }), { tags: shown.tags, memberLimits: {} })
  await assert.rejects(rightsBy({ name: 'laptop' }), /do not know the last rights of laptop/)
  assert.deepEqual(await rightsBy({ name: 'laptop', memberLimits: {} }), { tags: {}, memberLimits: {} })
})

test('a refusal advises a token with the same limits, and a member is told that a token has not reset its rights', async (t) => {
  const { rightsBy } = await openSeed(t)
  await assert.rejects(rightsBy({ ...TILL, expiresAt: 0 }, 'new'), ({ advice }: PolycastError) =>
    advice.endsWith("token create --limited --tag role=till --subscribe 'prices/**'"),
  )
  await assert.rejects(rightsBy({ name: 'till', resetsRights: true }, 'till', { isMember: true }), /run polycast revoke till/)
})
