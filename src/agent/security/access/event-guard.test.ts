import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { temporaryDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { readAccessToken } from './access-token.ts'
import { EventGuard } from './event-guard.ts'
import { TrustFixture } from './testing/trust-fixture.ts'

const HOUR_MS = 3_600_000

function bedOf(t: TestContext) {
  const trust = new TrustFixture(Date.now())
  const settings = { aheadMs: 0, takesFromMembers: false }
  const guardOf = (name: string, directory: string = temporaryDirectory(t)): EventGuard => {
    const now = (): number => Date.now() + (name === 'web' ? settings.aheadMs : 0)
    const material = trust.material(name, name === 'seed' ? 'seed' : 'node')
    const guard = new EventGuard(directory, material, { now, takesFromMembers: () => name === 'web' && settings.takesFromMembers })
    t.after(() => guard.close())
    return guard
  }
  /** The proven sender, or else what has become of the event. */
  const judged = async (guard: EventGuard, ...event: Parameters<EventGuard['judge']>): Promise<string | undefined> => {
    const judgement = await guard.judge(...event)
    return judgement.result === 'admitted' ? judgement.sender : judgement.result
  }
  return { trust, settings, guardOf, judged, seed: guardOf('seed'), db: guardOf('db'), web: guardOf('web') }
}

test('a node takes the events of seeds, of admin tokens and its own, and no others', async (t) => {
  const { trust, judged, seed, db, web } = bedOf(t)
  const tokenOf = (role: 'admin' | 'deliver') => readAccessToken(trust.token({ name: `a-${role}`, role }))
  const foreign = new EventGuard(temporaryDirectory(t), new TrustFixture(Date.now()).material('seed', 'seed'), {
    now: Date.now,
    takesFromMembers: () => false,
  })
  for (const [proof, expected] of [
    [seed.sign('x'), 'seed'],
    [db.sign('x', tokenOf('admin')), 'a-admin'],
    [web.sign('x'), 'web'],
    [db.sign('x'), 'refused'],
    [db.sign('x', tokenOf('deliver')), 'refused'],
    [foreign.sign('x'), 'refused'],
    [seed.sign('y'), 'refused'],
    [seed.sign('x').subarray(0, 200), 'refused'],
    [Uint8Array.of(1), 'refused'],
    [undefined, 'refused'],
  ] as const)
    assert.equal(await judged(web, 'x', proof), expected)
  web.use({ ...trust.material('web'), revokedNames: new Map([['seed', Date.now() + 1000]]) })
  assert.equal(await judged(web, 'x', seed.sign('x')), 'refused', 'a revocation also ends a signer that was known')
})

test('with events-from: members, every event runs once, and only a signed one has a sender', async (t) => {
  const { settings, judged, db, web } = bedOf(t)
  settings.takesFromMembers = true
  const proof = db.sign('x')
  assert.deepEqual([await judged(web, 'x', proof), await judged(web, 'x', proof)], ['db', 'repeated'])
  assert.deepEqual([await judged(web, 'y', proof), await judged(web, 'y', undefined)], [undefined, undefined])
  assert.equal(await judged(web, 'y', db.sign('y'), true), 'repeated', 'it has run before its proof came')
})

test('a proof is taken once, also after a restart', async (t) => {
  const { guardOf, judged, seed } = bedOf(t)
  const [directory, proof] = [temporaryDirectory(t), seed.sign('x')]
  const first = guardOf('web', directory)
  assert.deepEqual(await Promise.all([judged(first, 'x', proof), judged(first, 'x', proof)]), ['seed', 'repeated'])
  await first.close()
  assert.equal(await judged(guardOf('web', directory), 'x', proof), 'repeated')
})

test("an old proof is refused, but one that only seems old is judged by its sender's clock", async (t) => {
  const { settings, judged, seed, web } = bedOf(t)
  const proof = seed.sign('x')
  settings.aheadMs = HOUR_MS
  web.askTime = async () => Date.now() + HOUR_MS
  assert.equal(await judged(web, 'x', proof), 'refused')
  settings.aheadMs = 2 * HOUR_MS
  web.askTime = async (member) => (member === 'seed' ? Date.now() : undefined)
  assert.equal(await judged(web, 'x', proof), 'seed')
})

test("only a seed's own signature over the same text counts as a seed's", async (t) => {
  const { trust, seed, db, web } = bedOf(t)
  const admin = readAccessToken(trust.token({ name: 'boss', role: 'admin' }))
  const proofs = [seed.sign('x'), seed.sign('y'), db.sign('x'), seed.sign('x', admin), Uint8Array.of(1)]
  assert.deepEqual(await Promise.all(proofs.map((proof) => web.isSignedBySeed('x', proof))), [true, false, false, false, false])
})
