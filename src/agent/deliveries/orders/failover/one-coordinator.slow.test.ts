/** A rolling delivery has one coordinator, whatever is lost or parted. */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { withoutUndefined } from '../../../../core/lib/testing/without-undefined.ts'
import { readAccessToken } from '../../../security/access/access-token.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { OrderGuard } from '../../../security/access/order-guard.ts'
import { TrustFixture } from '../../../security/access/testing/trust-fixture.ts'
import { MemoryDecisions } from '../../../cluster/etcd/testing/memory-decisions.ts'
import { pass, until } from '../../../../system/testing/test-time.ts'
import { identityOf } from '../../../credentials/certificates/peer-check.ts'
import { Ledger } from '../ledger/ledger.ts'
import type { SendOrder } from '../order-requests.ts'
import { failsWith } from '../testing/test-bed.ts'
import type { Bed } from '../testing/test-bed.ts'
import { ReleaseBed } from '../testing/release-bed.ts'
import { headOf, subjectOf } from './order-records.ts'

const SEEDS = ['seed1', 'seed2', 'seed3']
const IN_TURN = ['web1 v1', 'web2 v1', 'web3 v1']

interface Rolling {
  readonly site: ReleaseBed
  readonly bed: Bed
  readonly id: string
  /** Lets the hook of web1 end. */
  readonly letGo: () => Promise<void>
}

/** The first node has ordered a release to three members, one at a time. The first one runs its hook, and the others wait. */
async function rolling(t: TestContext, nodes: string[], prepare?: (bed: Bed) => void, order: Partial<SendOrder> = {}): Promise<Rolling> {
  const site = await ReleaseBed.open(t, nodes, 3, prepare)
  const letGo = await site.holds('web1')
  const release = await site.release(nodes[0]!, 'v1', { batch: '1', ...order })
  await until(() => site.runs.length === 1 && release.info().members.every(({ state }) => state === 'ready' || state === 'switching'))
  return { site, bed: site.bed, id: release.id, letGo }
}

/** Gives the three seeds and three members their certificates. */
function secure(bed: Bed): TrustFixture {
  const trust = new TrustFixture(bed.clock.now())
  for (const name of [...SEEDS, 'web1', 'web2', 'web3']) {
    const material = trust.material(name, name.startsWith('seed') ? 'seed' : 'node')
    bed.guards.set(name, new OrderGuard(material, { now: () => bed.clock.now(), takesFromMembers: () => false }))
  }
  for (const name of SEEDS) bed.cluster.seedRoles.add(name)
  return trust
}

async function passMinutes({ clock }: Bed, minutes: number): Promise<void> {
  for (let step = 0; step < 12 * minutes; step++) await pass(clock, 5_000)
}

test('a standby goes on with the batches, and no hook runs twice', async (t) => {
  const { site, bed, id, letGo } = await rolling(t, SEEDS)
  bed.kill('seed1')
  await letGo()
  const info = await bed.shown('web3', id, ({ state }) => state === 'done')
  assert.deepEqual([site.runs, info.rollout?.begun], [IN_TURN, 3])
})

test('with three seeds partitioned 2 to 1, a rollout continues on one side and has one history afterwards', async (t) => {
  const { site, bed, id, letGo } = await rolling(t, SEEDS, undefined, { maxFailed: '100%' })
  bed.cluster.part('seed1', 'web3')
  await letGo()
  await bed.shown('seed2', id, ({ state }) => state === 'partial')
  await passMinutes(bed, 2)
  const cutOff = await bed.of('seed1').cluster.show(id)
  assert.deepEqual([cutOff.state, site.versions], ['running', 'v1 v1 -'])
  assert.match(cutOff.notice ?? '', /no answer comes from seed\d, seed\d/)
  assert.equal(bed.of('seed1').held().unconfirmed, 1)
  bed.cluster.part()
  const info = await bed.shown('seed1', id, ({ state }) => state === 'partial')
  await passMinutes(bed, 1)
  for (const name of bed.services.keys())
    assert.deepEqual(withoutUndefined(await bed.of(name).cluster.show(id)), withoutUndefined(info), name)
  assert.deepEqual(site.runs, IN_TURN.slice(0, 2))
})

test('a seed that is cut off alone does not take over, even on a plain resume', async (t) => {
  const { site, bed, id, letGo } = await rolling(t, SEEDS, undefined, { maxFailed: '100%' })
  bed.cluster.part('seed3', 'web3')
  await passMinutes(bed, 1)
  await assert.rejects(bed.of('seed3').cluster.command(id, 'resume'), failsWith('delivery-undecided'))
  bed.cluster.part()
  await letGo()
  const info = await bed.shown('seed3', id, ({ state }) => state === 'done')
  assert.deepEqual([site.runs, info.driver], [IN_TURN, undefined])
})

test('a cancel at a coordinator that is cut off says that the others may go on', async (t) => {
  const { bed, id, letGo } = await rolling(t, SEEDS)
  bed.cluster.part('seed1')
  await assert.rejects(bed.awaited(bed.of('seed1').cluster.command(id, 'cancel')), failsWith('cancel-unconfirmed'))
  await letGo()
})

test('a repeated cancel fails at every node of the minority until the voters confirm it', async (t) => {
  const { bed, id, letGo } = await rolling(t, SEEDS)
  const cancelAt = (name: string) => bed.awaited(bed.of(name).cluster.command(id, 'cancel'))
  bed.cluster.part('seed1', 'web3')
  for (const name of ['seed1', 'seed1', 'web3']) await assert.rejects(cancelAt(name), failsWith('cancel-unconfirmed'))
  assert.equal((await cancelAt('seed2')).state, 'cancelled')
  bed.cluster.part()
  await passMinutes(bed, 2)
  for (const name of [...SEEDS, 'web3']) assert.equal((await cancelAt(name)).state, 'cancelled')
  await letGo()
})

test('a repeated cancel is confirmed without the coordinator, as long as half of the voters answer', async (t) => {
  const { bed, id, letGo } = await rolling(t, SEEDS)
  const cancelAt = (name: string) => bed.awaited(bed.of(name).cluster.command(id, 'cancel'))
  await cancelAt('seed1')
  await passMinutes(bed, 1)
  bed.kill('seed1')
  assert.equal((await cancelAt('web2')).state, 'cancelled')
  bed.kill('seed2')
  await assert.rejects(cancelAt('seed3'), failsWith('cancel-unconfirmed'))
  await letGo()
})

test('a cancel on a slow disk is confirmed, although the copies were written meanwhile', async (t) => {
  const { bed, id, letGo } = await rolling(t, SEEDS)
  await bed.of('seed1').cluster.command(id, 'pause')
  await letGo()
  await bed.shown('seed1', id, ({ members }) => members[0]?.receipt !== undefined)
  await pass(bed.clock, 1_000)
  const sync = t.mock.method(Ledger.prototype, 'sync')
  sync.mock.mockImplementationOnce(() => pass(bed.clock, 1_000))
  assert.equal((await bed.awaited(bed.of('seed1').cluster.command(id, 'cancel'))).state, 'cancelled')
})

test('with two seeds, a rollout whose coordinator dies waits with a notice until it is resumed', async (t) => {
  const { site, bed, id, letGo } = await rolling(t, ['seed1', 'seed2'])
  bed.kill('seed1')
  await letGo()
  await passMinutes(bed, 2)
  assert.match(
    (await bed.of('web2').cluster.show(id)).notice ?? '',
    new RegExp(`no answer comes from seed1.*polycast deliveries resume ${id}`),
  )
  assert.equal(site.versions, 'v1 - -')
  assert.equal(bed.of('seed2').held()['no-driver'], 1)
  await bed.of('web2').cluster.command(id, 'resume')
  await bed.shown('web2', id, ({ state }) => state === 'done')
  assert.equal(bed.of('seed2').held()['no-driver'], 0)
  assert.deepEqual(site.runs, IN_TURN)
})

test('a coordinator continues without one of two voters, and needs force without two of three', async (t) => {
  const two = await rolling(t, ['seed1', 'seed2'])
  two.bed.kill('seed2')
  await two.letGo()
  await two.bed.shown('web2', two.id, ({ state }) => state === 'done')

  const { site, bed, id, letGo } = await rolling(t, SEEDS)
  for (const name of ['seed2', 'seed3']) bed.kill(name)
  await letGo()
  await bed.shown('web2', id, ({ notice }) => notice !== undefined)
  await bed.of('web2').cluster.command(id, 'force')
  await bed.shown('web2', id, ({ state }) => state === 'done')
  assert.deepEqual(site.runs, IN_TURN)
})

test('a delivery that has paused stays so at its standby, and is resumed there', async (t) => {
  const { site, bed, id, letGo } = await rolling(t, SEEDS)
  await bed.of('web1').cluster.command(id, 'pause')
  bed.kill('seed1')
  await letGo()
  await bed.shown('web1', id, ({ driver, members }) => driver !== undefined && members[0]?.receipt !== undefined)
  await passMinutes(bed, 1)
  assert.equal(site.versions, 'v1 - -')
  await bed.of('web1').cluster.command(id, 'resume')
  await bed.shown('web1', id, ({ state }) => state === 'done')
})

test('with etcd one seed of two goes on, and no batch begins while etcd is away', async (t) => {
  const etcd = new MemoryDecisions()
  const { site, bed, id, letGo } = await rolling(t, ['seed1', 'seed2'], (made) => (made.decisions = etcd))
  etcd.isDown = true
  await assert.rejects(site.release('seed1', 'v2', { batch: '1' }), failsWith('catalog-unreachable'))
  await letGo()
  await bed.shown('web1', id, ({ notice }) => notice?.includes('the test has stopped it') === true)
  bed.kill('seed1')
  await passMinutes(bed, 1)
  assert.equal(site.versions, 'v1 - -')
  etcd.isDown = false
  const info = await bed.shown('web1', id, ({ state }) => state === 'done')
  assert.deepEqual([site.runs, info.driver === undefined], [IN_TURN, false])
  let keys = 1
  await bed.shown('web1', id, () => (void etcd.list('').then(({ size }) => (keys = size)), keys === 0))
})

test('in a secured cluster a seed takes over with the first signature, and other members can neither take over nor give commands', async (t) => {
  let trust!: TrustFixture
  const { site, bed, id, letGo } = await rolling(t, SEEDS, (made) => (trust = secure(made)))
  const signer = (role: 'deliver' | 'admin'): OrderSigner => {
    const credential = readAccessToken(trust.token({ name: 'ci', role }))!
    return { ...credential, identity: identityOf(credential.certificate)! }
  }
  const { cluster } = bed.of('web3')
  await assert.rejects(cluster.command(id, 'cancel'), failsWith('order-refused'))
  await assert.rejects(cluster.command(id, 'pause', signer('deliver')), /ci has not ordered this delivery/)
  const cancel = bed.node('web2').handlers.get('delivery.cancel')!
  const error = { code: 'cancelled', message: '', advice: '', isRetryable: false, params: {} }
  await assert.rejects(cancel({ id, error, lead: { origin: 'seed1', term: 9 } }, { name: 'web3', address: '' }), failsWith('not-a-seed'))
  assert.deepEqual([...bed.of('web3').records.subjects('delivery')], [])

  assert.equal((await cluster.command(id, 'pause', signer('admin'))).state, 'paused')
  bed.kill('seed1')
  await letGo()
  // It has never heard of the order, so the standby has to show the signature.
  bed.crash('web3')
  await bed.startEmpty('web3')
  await bed.awaited(bed.of('web3').cluster.command(id, 'resume', signer('admin')))
  await bed.shown('web3', id, ({ state }) => state === 'done')
  assert.deepEqual(site.runs, IN_TURN)
})

test('in a secured cluster a standby that lacks the content has a member give it to a latecomer', async (t) => {
  const site = await ReleaseBed.open(t, SEEDS, 1, secure)
  const { bed } = site
  const { id } = await site.release('seed1', 'v1', { standing: true })
  await bed.shown('seed2', id, ({ state }) => state === 'standing')
  await pass(bed.clock, 1_000)
  bed.kill('seed1')
  await bed.shown('seed2', id, ({ driver }) => driver !== undefined)
  await site.startWeb('web2')
  const { members } = await bed.shown('seed2', id, (info) => info.members[1]?.receipt !== undefined)
  assert.deepEqual([members[1]?.receipt?.error?.code, site.runs], [undefined, ['web1 v1', 'web2 v1']])
  await pass(bed.clock, 1_000)
  // Transfers of the fake cluster do without a tracker; real ones would stall.
  assert.deepEqual(headOf(bed.of('seed2').records.held(subjectOf(id)))?.ticket.trackers, [bed.node('web1').address])
})

test('a cancel says that a member may have switched if it has had its turn and is silent', async (t) => {
  const { bed, id, letGo } = await rolling(t, SEEDS)
  bed.crash('web1')
  await letGo()
  const { members } = await bed.awaited(bed.of('seed1').cluster.command(id, 'cancel'))
  assert.deepEqual(
    members.map(({ receipt }) => receipt?.error?.message.includes('it may have switched')),
    [true, false, false],
  )
})
