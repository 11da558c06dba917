/** Tokens and names at several seeds, with crashes and partitions. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { RecordBed } from '../../cluster/records/testing/record-bed.ts'
import { gate, passUntil } from '../../../system/testing/test-time.ts'
import { Issuer } from '../../credentials/certificates/issuer.ts'
import { ADMIT } from '../../credentials/certificates/join-protocol.ts'
import { revocation } from '../../credentials/certificates/revocations.ts'
import type { MadeToken } from '../../credentials/certificates/token-log.ts'
import { fakeFleet } from './testing/fake-fleet.ts'
import { Tokens } from './tokens.ts'

class Seeds {
  readonly bed: RecordBed

  private constructor(bed: RecordBed) {
    this.bed = bed
  }

  static async open(t: TestContext, count: number): Promise<Seeds> {
    return new Seeds(await RecordBed.open(t, ['s1', 's2', 's3', 's4', 's5'].slice(0, count), true))
  }

  issuer(seed: string): Issuer {
    return new Issuer(join(this.bed.directory, seed))
  }

  at(seed: string): Tokens {
    return new Tokens(this.bed.of(seed), this.issuer(seed), fakeFleet(this.issuer(seed), seed))
  }

  /** A token's id also serves as the hash of its secret. */
  make(seed: string, id: string, terms: Partial<MadeToken> = {}): Promise<readonly string[]> {
    return this.at(seed).add(made(id, terms), id)
  }

  /** Returns the name of the machine, or the code of the error. */
  join(seed: string, id: string, wish: string, keyHash: string = wish): Promise<string> {
    return this.at(seed)
      .admit({ secretHash: id, wish, keyHash })
      .then(
        ({ name }) => name,
        (error: unknown) => (error as { code: string }).code,
      )
  }

  async uses(seed: string): Promise<Record<string, readonly string[]>> {
    return Object.fromEntries((await this.at(seed).list()).map(({ id, usedBy }) => [id, usedBy.toSorted()]))
  }
}

function made(id: string, terms: Partial<MadeToken> = {}): MadeToken {
  return { id, role: 'node', createdAt: Date.now(), expiresAt: Date.now() + 3_600_000, ...terms }
}

for (const count of [2, 3, 5]) {
  test(`with ${count} seeds a token, its uses, its removal and the names outlive the seed that knew them first`, async (t) => {
    const seeds = await Seeds.open(t, count)
    for (const id of ['any', 'gone']) assert.ok((await seeds.make('s1', id)).length >= 2)
    await seeds.make('s1', 'two', { uses: 2 })
    assert.deepEqual([await seeds.join('s1', 'two', 'a'), await seeds.join('s1', 'any', 'b')], ['a', 'b'])
    assert.ok((await seeds.at('s1').remove((await seeds.at('s1').find('gone')).subject)).length >= 2)
    await seeds.bed.loseDisk('s1')
    assert.equal(await seeds.join('s2', 'two', 'b', 'another key'), 'name-taken', 'this costs no use')
    assert.equal(await seeds.join('s2', 'two', 'a'), 'a', 'nor does the same machine again')
    assert.equal(await seeds.join('s2', 'two', 'c'), 'c')
    for (const id of ['two', 'gone', 'unknown']) assert.equal(await seeds.join('s2', id, 'd'), 'join-token-refused')
    for (const seed of seeds.bed.running.keys()) assert.deepEqual(await seeds.uses(seed), { any: ['b'], two: ['a', 'c'] })
  })

  test(`with ${count} seeds one use, or one name, goes to one of the machines that ask at once`, async (t) => {
    const seeds = await Seeds.open(t, count)
    await seeds.make('s1', 'once', { uses: 1 })
    await seeds.make('s1', 'any')
    const askers = [...seeds.bed.running.keys(), 's1']
    const [byUse, byName] = await Promise.all([
      Promise.all(askers.map((seed, index) => seeds.join(seed, 'once', `m${index}`))),
      Promise.all(askers.map((seed, index) => seeds.join(seed, 'any', 'same', `key ${index}`))),
    ])
    const admitted = byUse.filter((result) => /^m\d$/.test(result))
    assert.equal(admitted.length, 1, byUse.join())
    assert.equal(byName.filter((result) => result === 'same').length, 1, byName.join())
    assert.deepEqual(await seeds.uses('s2'), { any: ['same'], once: admitted })
  })
}

test('parted seeds each give the uses that are left, and list all of them afterwards', async (t) => {
  const seeds = await Seeds.open(t, 2)
  await seeds.make('s1', 'once', { uses: 1 })
  seeds.bed.cut('s1', 's2')
  assert.deepEqual(await seeds.make('s1', 'alone'), ['s1'])
  const results = [await seeds.join('s1', 'once', 'a'), await seeds.join('s2', 'once', 'b'), await seeds.join('s2', 'once', 'c')]
  assert.deepEqual(results, ['a', 'b', 'join-token-refused'])
  seeds.bed.cluster.cuts.clear()
  for (const seed of ['s1', 's2']) assert.deepEqual(await seeds.uses(seed), { once: ['a', 'b'], alone: [] })
})

test('a seed that hangs holds up a join once, and a seed that was off asks the others first', async (t) => {
  const seeds = await Seeds.open(t, 2)
  for (const id of ['once', 'gone']) await seeds.make('s1', id, { uses: 1 })
  const [never] = gate()
  for (const method of ['records.read', 'records.write']) seeds.bed.node('s2').onCall(method, () => never)
  let result = ''
  void seeds.join('s1', 'once', 'a').then((name) => (result = name))
  await passUntil(seeds.bed.clock, () => result !== '')
  assert.equal(result, 'a')
  seeds.bed.crash('s2')
  await seeds.at('s1').remove('token/gone')
  await seeds.bed.start('s2')
  for (const id of ['once', 'gone']) assert.equal(await seeds.join('s2', id, 'b'), 'join-token-refused')
})

test('a revoked machine needs a later token, and the tokens that it has used admit nobody under any name', async (t) => {
  const seeds = await Seeds.open(t, 2)
  await seeds.make('s1', 'five', { uses: 5 })
  for (const id of ['any', 'unused']) await seeds.make('s1', id)
  assert.deepEqual([await seeds.join('s1', 'five', 'a'), await seeds.join('s1', 'any', 'b')], ['a', 'b'])
  const revokedAt = Date.now()
  await seeds.issuer('s2').files.add('revoked', [revocation('a', revokedAt), revocation('b', revokedAt)])
  for (const [id, name] of [
    ['five', 'a'],
    ['five', 'alias'],
    ['any', 'b'],
    ['any', 'alias'],
    ['unused', 'a'],
  ] as const)
    assert.equal(await seeds.join('s2', id, name, 'a new key'), 'join-token-refused', `${name} by ${id}`)
  assert.equal(await seeds.join('s2', 'unused', 'c'), 'c')
  await seeds.make('s1', 'later', { createdAt: revokedAt + 1 })
  assert.deepEqual([await seeds.join('s2', 'later', 'a', 'a new key'), await seeds.join('s2', 'later', 'd')], ['a', 'd'])
})

test('the tokens that a machine has used, or that were made for it, are removed and the others stay', async (t) => {
  const seeds = await Seeds.open(t, 2)
  for (const id of ['group', 'other']) await seeds.make('s1', id)
  await seeds.make('s1', 'spare', { name: 'a' })
  for (const [id, name] of [
    ['group', 'a'],
    ['group', 'b'],
    ['other', 'c'],
  ] as const)
    await seeds.join('s1', id, name)
  await seeds.make('s1', 'shown')
  await seeds.at('s2').admit({ secretHash: 'shown', wish: 'a', keyHash: 'a', isMember: true })
  const removed = await seeds.at('s1').removeKnownTo('a')
  assert.deepEqual(removed.map(({ id }) => id).toSorted(), ['group', 'shown', 'spare'])
  assert.deepEqual(await seeds.uses('s2'), { other: ['c'] })
})

test('the log is taken over with its uses and names', async (t) => {
  const seeds = await Seeds.open(t, 1)
  const { files } = seeds.issuer('s1')
  const entries = [
    { made: made('two', { uses: 2 }), hash: 'two', usedBy: ['a'] },
    { made: made('order', { role: 'deliver', name: 'ci', serial: 'ab' }) },
    { used: 'two', by: 'a' },
  ]
  await files.add('tokens', [...entries.map((entry) => JSON.stringify(entry)), '{"made":{"id":"cut'])
  await seeds.issuer('s1').noteNames(['a'])
  await seeds.at('s1').start(Promise.resolve(), true)
  assert.equal(await files.read('tokens'), '')
  await seeds.bed.start('s2')
  await seeds.bed.pass(2)
  await seeds.bed.loseDisk('s1')
  assert.deepEqual(await seeds.uses('s2'), { two: ['a'], order: [] })
  const results = [await seeds.join('s2', 'two', 'a'), await seeds.join('s2', 'two', 'b'), await seeds.join('s2', 'two', 'c')]
  assert.deepEqual(results, ['name-taken', 'b', 'join-token-refused'])
})

test('no other node has a seed decide about a machine, and members read no tokens', async (t) => {
  const seeds = await Seeds.open(t, 2)
  await seeds.make('s1', 'any')
  seeds.at('s1').serve(seeds.bed.running.get('s1')!.calls)
  const member = await seeds.bed.start('n1')
  for (const name of ['n1', 's2']) {
    const asked = seeds.bed
      .node(name)
      .call(seeds.bed.node('s1').address, ADMIT, { secretHash: 'any', wish: 'a', keyHash: 'k' }, { timeoutMs: 1 })
    await assert.rejects(asked, { code: 'not-a-seed' })
  }
  assert.equal((await member.list('token')).subjects.size + (await member.read('token/any')).records.size, 0)
})
