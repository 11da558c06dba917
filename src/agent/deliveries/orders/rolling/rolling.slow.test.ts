/** Releases in batches, their limits and their undo, on the fake cluster with real folders and hooks. */
import assert from 'node:assert/strict'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import { pass, until } from '../../../../system/testing/test-time.ts'
import type { Delivery } from '../sending/sent-deliveries.ts'
import type { DeliveryEvent, DeliveryInfo } from '../delivery-info.ts'
import { failsWith, receiptOf } from '../testing/test-bed.ts'
import { ReleaseBed } from '../testing/release-bed.ts'

/** The delivery's final state, as a waiting command sees it. */
function told(delivery: Delivery): Promise<DeliveryInfo> {
  return new Promise((resolve) => {
    delivery.follow((event: DeliveryEvent) => (event.event === 'done' || event.event === 'error') && resolve(event.delivery))
  })
}

test('a failure in the second batch: that member runs the old version, the third batch waits, and resume goes on', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 6)
  const { bed } = site
  assert.equal((await told(await site.release('ci', 'v1'))).state, 'done')
  await site.fails('web3', 'v2')
  const release = await site.release('ci', 'v2', { batch: '1,3,100%' })
  const paused = await told(release)
  assert.deepEqual([paused.state, paused.error?.code, paused.error?.exitCode], ['paused', 'delivery-paused', 3])
  assert.deepEqual(bed.of('ci').held(), { failures: 1, operator: 0, unconfirmed: 0, lapsed: 0, 'no-driver': 0 })
  assert.equal(site.versions, 'v2 v2 v1 v2 v1 v1')
  const { hook, rollbackHook, error } = receiptOf(paused, 'web3')
  assert.deepEqual([error?.code, hook?.exitCode, hook?.output, rollbackHook?.exitCode], ['hook-failed', 7, 'it does not start\n', 0])
  assert.equal(site.runs[6], 'web1 v2')
  await pass(bed.clock, 3_600_000)
  await bed.shown('web6', release.id, ({ members }) => members.filter(({ state }) => state === 'ready').length === 2)
  assert.equal(site.versions, 'v2 v2 v1 v2 v1 v1')

  await bed.of('web5').cluster.command(release.id, 'resume')
  assert.equal((await told(release)).state, 'partial')
  assert.equal(site.versions, 'v2 v2 v1 v2 v2 v2')
})

test('the hook `once` runs on one member before any switch, and its failure stops the rollout whatever the limit', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 3)
  const { bed } = site
  await told(await site.release('ci', 'v1'))
  const letGo = await site.holds('web1')
  const held = await site.release('ci', 'v2', { once: 'restart' })
  await bed.shown('ci', held.id, ({ members }) => site.runs.includes('web1 v2') && members.every(({ state }) => state !== 'receiving'))
  await pass(bed.clock, 10_000)
  assert.equal(site.versions, 'v1 v1 v1')
  await letGo()
  const ranOnce = ({ members }: DeliveryInfo): string[] => members.flatMap(({ name, receipt }) => (receipt?.onceHook ? name : []))
  assert.deepEqual([ranOnce(await told(held)), site.versions], [['web1'], 'v2 v2 v2'])

  await site.fails('web1', 'v3')
  const release = await site.release('ci', 'v3', { once: 'restart', batch: '100%', maxFailed: '100%' })
  const paused = await told(release)
  assert.deepEqual([paused.state, paused.error?.params['allowed'], site.versions], ['paused', 0, 'v2 v2 v2'])
  await bed.of('ci').cluster.command(release.id, 'resume')
  assert.deepEqual([ranOnce(await told(release)), site.versions], [['web1', 'web2'], 'v2 v3 v3'])
})

test('a second rollout waits for the member that is switching, takes over, and says so', async (t) => {
  const site = await ReleaseBed.open(t, ['ci', 'ops'], 3)
  const { bed } = site
  const letGo = await site.holds('web2')
  const older = await site.release('ci', 'v1', { batch: '1' })
  await until(() => site.runs.length === 2)
  await pass(bed.clock, 1_000)
  const newer = await site.release('ops', 'v2', { batch: '1' })
  await bed.shown('ops', newer.id, ({ notice, members }) => notice?.includes(older.id) === true && members[0]?.state === 'ready')
  await pass(bed.clock, 10_000)
  assert.deepEqual(site.runs, ['web1 v1', 'web2 v1'])
  await letGo()
  await bed.shown('ops', newer.id, ({ state }) => state === 'done')
  const ended = await bed.shown('ci', older.id, ({ state }) => state === 'partial')
  assert.deepEqual([receiptOf(ended, 'web3').error?.params['newer'], site.runs.slice(2)], [newer.id, ['web1 v2', 'web2 v2', 'web3 v2']])
})

test('the hook before the switch runs at the turn; its failure or a cancel leaves current alone', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  const { bed } = site
  await told(await site.release('ci', 'v1'))
  await site.fails('web1', 'v2')
  const paused = await told(await site.release('ci', 'v2', { before: 'restart', batch: '1' }))
  const { error, beforeHook, hook } = receiptOf(paused, 'web1')
  assert.deepEqual([error?.code, beforeHook?.exitCode, hook, site.versions], ['hook-failed', 7, undefined, 'v1 v1'])
  assert.deepEqual(site.runs.slice(2), ['web1 v2'])

  const letGo = await site.holds('web1')
  const cancelled = await site.release('ci', 'v3', { before: 'restart', batch: '1' })
  await bed.shown('ci', cancelled.id, () => site.runs.includes('web1 v3'))
  await bed.awaited(bed.of('ci').cluster.command(cancelled.id, 'cancel'))
  await letGo()
  await until(() => bed.of('web1').inbounds.size === 0)
  assert.equal(site.versions, 'v1 v1')
})

test('a plain delivery to a destination of releases is refused, unless it is forced', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  const { bed } = site
  await told(await site.release('ci', 'v1'))
  const order = { source: await bed.file('f', Buffer.from('f')), selector: 'role=web' }
  const refused = receiptOf(await bed.send('ci', { ...order, dest: 'srv' }), 'web1').error
  assert.deepEqual([refused?.code, /--release.*--allow dest-has-releases/.test(refused?.advice ?? '')], ['dest-has-releases', true])
  assert.equal(receiptOf(await bed.send('ci', { ...order, dest: 'srv', force: true }), 'web1').error?.code, 'dest-exists-as-directory')
  assert.equal((await bed.send('ci', { ...order, dest: 'srv/notes' })).state, 'done')
})

test('a pause lets the batch end and begins no other; a cancel leaves no staged folder', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 3)
  const { bed } = site
  const letGo = await site.holds('web1')
  const release = await site.release('ci', 'v1', { batch: '1' })
  await until(() => site.runs.length === 1)
  assert.equal((await bed.of('web3').cluster.command(release.id, 'pause')).state, 'paused')
  await letGo()
  await bed.shown('ci', release.id, ({ members }) => members.map(({ state }) => state).join() === 'ended,ready,ready')
  await pass(bed.clock, 600_000)
  assert.equal(site.versions, 'v1 - -')
  assert.equal((await bed.of('web2').cluster.command(release.id, 'cancel')).state, 'cancelled')
  assert.deepEqual(await readdir(join(bed.directory, 'web2/files/srv/releases')), [])
})

test('a silent member counts as failed, and a member without the hook or of an old version is refused before any switch', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 5)
  const { bed } = site
  bed.hooks.delete('web2')
  bed.cluster.protocols.set('web3', 7)
  await bed.start('web3', { role: 'web' })
  bed.kill('web5')
  const paused = await bed.awaited(told(await site.release('ci', 'v1', { batch: '100%', maxFailed: '2' })))
  const codes = ['web2', 'web3', 'web5'].map((name) => receiptOf(paused, name).error?.code)
  assert.deepEqual([paused.state, codes], ['paused', ['hook-unknown', 'member-outdated', 'member-unreachable']])
})

test('a receiver that restarts while it waits does not switch without its turn, also with its coordinator gone', async (t) => {
  const site = await ReleaseBed.open(t, ['seed1', 'seed2'], 2)
  const { bed } = site
  const letGo = await site.holds('web1')
  const release = await site.release('seed1', 'v1', { batch: '1' })
  await bed.shown('seed1', release.id, ({ members }) => members.map(({ state }) => state).join() === 'switching,ready')
  await until(() => site.runs.length === 1)
  bed.kill('seed1')
  bed.crash('web2')
  await site.startWeb('web2')
  await letGo()
  for (let minute = 0; minute < 30; minute++) await pass(bed.clock, 60_000)
  assert.equal(site.versions, 'v1 -')
  await bed.start('seed1', { role: 'seed' })
  await bed.shown('web2', release.id, ({ state }) => state === 'done')
  assert.deepEqual(site.runs, ['web1 v1', 'web2 v1'])
})

test('a newer release ends one that has paused', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  await site.fails('web1', 'v1')
  const paused = await told(await site.release('ci', 'v1', { batch: '1' }))
  assert.equal((await told(await site.release('ci', 'v2'))).state, 'done')
  const ended = await site.bed.shown('ci', paused.id, ({ state }) => state === 'failed')
  assert.deepEqual([receiptOf(ended, 'web2').error?.code, site.versions], ['delivery-superseded', 'v2 v2'])
})

test('a rollout goes on past a member that has got a newer release meanwhile', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 3)
  const letGo = await site.holds('web1')
  const rollout = await site.release('ci', 'v1', { batch: '1' })
  await until(() => site.runs.length === 1)
  await told(await site.release('ci', 'fix', { selector: 'name=web2' }))
  await letGo()
  assert.deepEqual([(await told(rollout)).state, site.versions], ['partial', 'v1 fix v1'])
})

test('a plain file goes in batches with a hook, too', async (t) => {
  const { bed } = await ReleaseBed.open(t, ['ci'], 2)
  for (const name of ['web1', 'web2']) bed.hooks.set(name, ['reload=cat "$POLYCAST_PATH"; exit 1'])
  const source = await bed.file('nginx.conf', Buffer.from('broken'))
  const paused = await told(await bed.of('ci').send({ source, selector: 'role=web', hook: 'reload', batch: '1' }))
  assert.deepEqual([paused.state, receiptOf(paused, 'web1').hook?.output], ['paused', 'broken'])
  await assert.rejects(bed.delivered('web2', 'nginx.conf'), { code: 'ENOENT' })
  await assert.rejects(bed.of('ci').send({ source, selector: 'all', maxFailed: '1' }), failsWith('usage'))
})

test('a hook that fails after a cancel is in the receipt', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  const letGo = await site.holds('web1')
  await site.fails('web1', 'v1')
  const release = await site.release('ci', 'v1')
  await until(() => site.runs.length === 1)
  await site.bed.awaited(site.bed.of('ci').cluster.command(release.id, 'cancel'))
  await letGo()
  await site.bed.shown('ci', release.id, (info) => receiptOf(info, 'web1').hook?.exitCode === 7)
})
