/** Undo and the history of a destination, on the fake cluster with real folders and hooks. */
import assert from 'node:assert/strict'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import { until } from '../../../../system/testing/test-time.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import type { SendOrder, UndoOrder } from '../order-requests.ts'
import { ReleaseBed } from '../testing/release-bed.ts'
import { failsWith, receiptOf } from '../testing/test-bed.ts'

const isAtRest = ({ state }: DeliveryInfo): boolean => state !== 'running'

async function release(site: ReleaseBed, version: string, order: Partial<SendOrder> = {}): Promise<DeliveryInfo> {
  return site.bed.shown('ci', (await site.release('ci', version, order)).id, isAtRest)
}

async function undo({ bed }: ReleaseBed, text: string = 'app', order: UndoOrder = {}, at: string = 'ci'): Promise<DeliveryInfo> {
  return bed.shown(at, (await bed.awaited(bed.of(at).orders.undo(text, order))).id, isAtRest)
}

async function listed({ bed }: ReleaseBed, at: string = 'ci'): Promise<[steps: string, members: string]> {
  const [{ releases, members = [] } = assert.fail()] = await bed.awaited(bed.of(at).destinations.list('srv'))
  return [releases.map(({ state, isDesired }) => (isDesired ? `[${state}]` : state)).join(' '), members.map(({ state }) => state).join(' ')]
}

test('each undo goes back one good release, from any node and without bytes', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 3)
  const { bed } = site
  const [first, second] = [await release(site, 'v1'), await release(site, 'v2')]
  await site.fails('web2', 'v3')
  const third = await release(site, 'v3', { batch: '1' })
  assert.deepEqual([site.versions, await listed(site, 'web3')], ['v3 v2 v2', ['good good [running]', 'desired other other']])
  for (const name of bed.nodes.keys()) bed.node(name).fetched = () => assert.fail('an undo fetches nothing')

  await assert.rejects(undo(site, second.id), failsWith('undo-impossible'))
  const runs = site.runs.length
  assert.deepEqual([(await undo(site, third.id, {}, 'web2')).state, site.versions], ['done', 'v2 v2 v2'])
  assert.deepEqual([(await bed.of('web3').cluster.show(third.id)).state, site.runs.slice(runs)], ['cancelled', ['web1 v2']])
  const undone = await undo(site, 'srv')
  assert.deepEqual([undone.state, undone.undoes, undone.returnsTo, site.versions], ['done', second.id, first.id, 'v1 v1 v1'])
  assert.deepEqual(await listed(site), ['[good] undone halted', 'desired desired desired'])
  assert.deepEqual([(await undo(site, second.id)).state, site.versions], ['done', 'v1 v1 v1'])
  assert.deepEqual([(await undo(site, first.id)).state, site.versions], ['failed', 'v1 v1 v1'])

  await assert.rejects(undo(site, undone.id), failsWith('usage'))
  await assert.rejects(undo(site, 'nothing'), failsWith('delivery-not-found'))
  const plain = await bed.send('ci', { source: await bed.file('f', Buffer.from('f')), selector: 'name=web1' })
  await assert.rejects(undo(site, plain.id), /is not a release/)
})

test('a release that is sent again adds no step, and its undo brings all members to the one before', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  await release(site, 'v1')
  await site.fails('web2', 'v2')
  assert.equal((await release(site, 'v2')).state, 'partial')
  await rm(join(site.bed.directory, 'fails-web2-v2'))
  await release(site, 'v2')
  await release(site, 'v2')
  assert.deepEqual(await listed(site), ['good [good]', 'desired desired'])
  assert.deepEqual([(await undo(site)).state, site.versions], ['done', 'v1 v1'])
})

test('an undo builds a release again only if a later run of its hook before has failed there', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  const built = { before: 'restart' }
  const first = await release(site, 'v1', built)
  await site.fails('web1', 'v1')
  assert.match(receiptOf(await release(site, 'v1', built), 'web1').error!.message, /has run in the release that is in use/)
  await rm(join(site.bed.directory, 'fails-web1-v1'))
  await release(site, 'v2', built)
  for (const expected of [['web1 v1', 'web1 v1'], ['web1 v1']]) {
    const runs = site.runs.length
    assert.deepEqual([(await undo(site, 'app', { toRelease: first.id })).state, site.runs.slice(runs)], ['done', expected])
    await release(site, 'v2', built)
  }
})

test('a release is listed under the id of the try that has succeeded', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  await site.fails('web1', 'v1')
  const failed = await release(site, 'v1')
  await rm(join(site.bed.directory, 'fails-web1-v1'))
  const good = await release(site, 'v1')
  const [{ releases } = assert.fail()] = await site.bed.awaited(site.bed.of('ci').destinations.list('srv'))
  assert.deepEqual(
    releases.map(({ id, state, repeats }) => [id, state, repeats]),
    [[good.id, 'good', [failed.id]]],
  )
})

test('a standing release is listed with its own selector, also after a repeat for one member', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  const { id } = await site.release('ci', 'v1', { standing: true })
  await site.bed.shown('ci', id, ({ state }) => state === 'standing')
  await site.bed.shown('ci', (await site.release('ci', 'v1', { selector: 'name=web1' })).id, ({ state }) => state === 'standing')
  const [{ releases } = assert.fail()] = await site.bed.awaited(site.bed.of('ci').destinations.list('srv'))
  assert.deepEqual(
    releases.map((one) => [one.id, one.selector]),
    [[id, 'role=web']],
  )
})

test('releases that failed or were halted are skipped, and --to-release chooses any', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 3)
  await release(site, 'v1')
  await site.fails('web2', 'halted')
  await release(site, 'halted', { batch: '1' })
  for (const name of site.webs) await site.fails(name, 'broken')
  await release(site, 'broken')
  const last = await release(site, 'v4')
  const undone = await undo(site)
  assert.deepEqual([undone.state, undone.warnings?.length, site.versions], ['done', 2, 'v1 v1 v1'])
  assert.deepEqual([(await undo(site, 'app', { toRelease: last.contentId!.slice(0, 8) })).state, site.versions], ['done', 'v4 v4 v4'])
  await assert.rejects(undo(site, 'app', { toRelease: 'nothing' }), failsWith('release-not-found'))
})

test('the undo of a release that failed everywhere keeps the good one before it', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  await release(site, 'v1')
  await release(site, 'v2')
  await site.fails('web1', 'broken')
  await release(site, 'broken')
  assert.deepEqual([(await undo(site)).state, site.versions], ['done', 'v2'])
  assert.deepEqual([(await undo(site)).state, site.versions], ['done', 'v1'])
})

test('a member that lacks the earlier release gets it, also one that has joined later', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  const first = await release(site, 'v1')
  await release(site, 'v2')
  await site.startWeb('web3')
  await rm(receiptOf(first, 'web2').path!, { recursive: true })
  const undone = await undo(site)
  assert.deepEqual([undone.state, site.versions], ['done', 'v1 v1'])
  assert.equal((await site.bed.delivered('web3', 'srv/current/app')).toString(), 'v1')
})

test('an undo goes in the batches of its release, and a member that is down neither holds it up nor counts as done', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 3)
  const { bed } = site
  await release(site, 'v1')
  await release(site, 'v2')
  await release(site, 'v3', { batch: '1' })
  bed.kill('web3')
  const letGo = await site.holds('web1')
  const { id } = await bed.awaited(bed.of('ci').orders.undo('app', {}))
  await bed.shown('ci', id, ({ members }) => members[0]?.state === 'switching' && members[1]?.state === 'ready')
  await letGo()
  assert.deepEqual([(await bed.shown('ci', id, isAtRest)).state, site.versions], ['partial', 'v2 v2 v3'])
  assert.deepEqual(await listed(site), ['good [good] good', 'desired desired unknown'])
  await site.startWeb('web3')
  assert.deepEqual([(await undo(site)).state, site.versions], ['done', 'v2 v2 v2'])
})

test('an undo does not fail for the shared path that its release has failed for', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  await release(site, 'v1')
  await mkdir(join(site.bed.directory, 'web1/files/srv/shared/data'), { recursive: true })
  assert.equal(receiptOf(await release(site, 'v2', { shared: ['data'] }), 'web2').error?.code, 'shared-path-missing')
  assert.deepEqual([(await undo(site)).state, site.versions], ['done', 'v1 v1'])
})

test('after the undo of a standing release the earlier one stands', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  await release(site, 'v1', { standing: true })
  const second = await release(site, 'v2', { standing: true })
  const undone = await undo(site)
  assert.deepEqual([undone.state, (await site.bed.of('ci').cluster.show(second.id)).state], ['standing', 'cancelled'])
  await site.startWeb('web2')
  await site.bed.shown('ci', undone.id, ({ members }) => members[1]?.receipt?.status === 'done')
  assert.equal(site.runs.at(-1), 'web2 v1')
})

test('the undo of a standing release names a member that is stopped, and still runs that release', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  const { bed } = site
  for (const version of ['v1', 'v2']) await release(site, version, { standing: true })
  bed.crash('web2')
  bed.cluster.change({ ...bed.cluster.members.get('web2')!, status: 'left', isStopped: true })
  assert.deepEqual((await undo(site)).owed, ['web2'])
})

test('when a cancelled release is ordered again, the list names the order that is running', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  const { bed } = site
  bed.crash('web1')
  await site.release('ci', 'v1', { id: 'first' })
  await bed.awaited(bed.of('ci').cluster.command('first', 'cancel'))
  await site.release('ci', 'v1', { id: 'second' })
  const [{ releases } = assert.fail()] = await bed.awaited(bed.of('ci').destinations.list('srv'))
  assert.equal(releases.find(({ state }) => state === 'running')?.id, 'second')
})

test('a standing rollout goes on without a member that is retired before its turn, and takes no negated selector', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 3)
  const { bed } = site
  await assert.rejects(site.release('ci', 'v0', { selector: 'role=web,name!=web2', standing: true }), /there is no "!="/)
  const letGo = await site.holds('web1')
  const { id } = await site.release('ci', 'v1', { standing: true, batch: '1' })
  await bed.shown('ci', id, () => site.runs.length === 1)
  bed.crash('web2')
  bed.cluster.setStatus('web2', 'left')
  await letGo()
  const { state } = await bed.shown('ci', id, (delivery) => delivery.state !== 'running')
  assert.deepEqual([state, site.runs], ['standing', ['web1 v1', 'web3 v1']])
  await assert.rejects(bed.awaited(bed.of('ci').cluster.command(id, 'pause')), /has no batch left/)
})

test('two groups at one destination are undone apart', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  for (const version of ['a1', 'a2']) await release(site, version, { selector: 'name=web1' })
  for (const version of ['b1', 'b2']) await release(site, version, { selector: 'name=web2' })
  assert.deepEqual(await listed(site), ['good [good] good [good]', 'desired desired'])
  await assert.rejects(undo(site), /several groups/)
  assert.deepEqual([(await undo(site, 'app', { selector: 'name=web1' })).state, site.versions], ['done', 'a1 b2'])
})

test('the history outlives the records of deliveries and the ordering node, whatever its clock says', async (t) => {
  const site = await ReleaseBed.open(t, ['ci', 'seed1'], 1)
  const { bed } = site
  bed.clockError.set('ci', 3_600_000)
  await release(site, 'v1')
  bed.clockError.delete('ci')
  await bed.shown('seed1', (await site.release('seed1', 'v2')).id, isAtRest)
  bed.kill('ci')
  const [{ releases } = assert.fail()] = await bed.awaited(bed.of('seed1').destinations.list())
  await until(() => [...bed.of('seed1').records.subjects('destination')].length === 1)
  for (const name of ['seed1', 'web1']) t.mock.method(bed.of(name).cluster, 'orders', () => Promise.resolve([]))
  assert.deepEqual(await bed.awaited(bed.of('web1').destinations.list()), [{ dest: 'srv', releases }])
  assert.deepEqual([(await undo(site, 'app', {}, 'web1')).state, site.versions], ['done', 'v1'])
})
