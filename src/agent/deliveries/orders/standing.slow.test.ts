/** Orders that go on for members that come later. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import type { DeliveryInfo } from './delivery-info.ts'
import { pass, passUntil, until } from '../../../system/testing/test-time.ts'
import { headOf, subjectOf } from './failover/order-records.ts'
import { Bed, failsWith } from './testing/test-bed.ts'
import { ReleaseBed } from './testing/release-bed.ts'

const has = (names: string) => (info: DeliveryInfo) =>
  info.state === 'standing' && info.members.map(({ name, receipt }) => (receipt?.status === 'done' ? name : '?')).join() === names

/** A standing order that has served one member. A second one has joined, and its output waits for `release`. */
async function withWritingLatecomer(t: TestContext) {
  const bed = await Bed.open(t, ['ci', 'web1'])
  const delivery = await bed.of('ci').send({ source: await bed.file('f', Buffer.from('v1')), selector: 'role=web', standing: true })
  await bed.shown('ci', delivery.id, has('web1'))
  let release: (() => void) | undefined
  bed.cluster.outputGate = () => new Promise((resolve) => (release = resolve))
  await bed.start('web2', { role: 'web' })
  await passUntil(bed.clock, () => release !== undefined)
  return { bed, delivery, release: release! }
}

test('machines that come later get it, also from a standby and under a name that was there before; those that go are forgotten', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'seed2', 'seed3', 'web1'])
  const bytes = Buffer.from('configuration')
  const delivery = await bed.of('seed1').send({ source: await bed.file('f', bytes), selector: 'role=web', standing: true })
  const last = await new Promise((resolve) =>
    delivery.follow(({ event }) => event !== 'started' && event !== 'progress' && event !== 'receipt' && resolve(event)),
  )
  assert.equal(last, 'done')
  await bed.start('db1', { role: 'db' })
  await bed.start('web2', { role: 'web' })
  await bed.shown('db1', delivery.id, has('web1,web2'))
  bed.kill('seed1')
  await bed.shown('db1', delivery.id, ({ driver }) => driver !== undefined)
  // More machines than a delivery has tickets, each after the end of the one that gave it the content.
  for (let index = 3; index < 12; index++) {
    bed.kill(`web${index - 2}`)
    await bed.start(`web${index}`, { role: 'web' })
    await bed.shown('db1', delivery.id, has([`web${index - 1}`, `web${index}`].toSorted().join()))
  }
  bed.crash('web11')
  await bed.startEmpty('web11')
  await bed.shown('db1', delivery.id, () => bed.node('web11').outputs === 1)
  await bed.shown('db1', delivery.id, has('web10,web11'))
  assert.deepEqual(await bed.delivered('web11', 'f'), bytes)
})

test('a newer standing release replaces the older one unless it fails, a latecomer needs no batch, and a group may be empty at first', async (t) => {
  const site = await ReleaseBed.open(t, ['ci', 'ops'], 0)
  const { bed } = site
  const older = await site.release('ci', 'v1', { standing: true, batch: '1' })
  await site.startWeb('web1')
  await bed.shown('ops', older.id, has('web1'))
  const newer = await site.release('ops', 'v2', { standing: true, batch: '1' })
  await bed.shown('ci', newer.id, has('web1'))
  await bed.shown('web1', older.id, ({ state }) => state === 'cancelled')
  await site.fails('web1', 'v3')
  await bed.shown('ci', (await site.release('ci', 'v3', { standing: true })).id, ({ state }) => state === 'failed')
  await site.startWeb('web2')
  await bed.shown('ci', newer.id, has('web1,web2'))
  assert.deepEqual(site.runs, ['web1 v1', 'web1 v2', 'web1 v3', 'web1 v2', 'web2 v2'])
})

test('a dead member does not make a broken release stand, and an undo names a member that is down, and serves it later', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  const { bed } = site
  await bed.shown('ci', (await site.release('ci', 'v1')).id, ({ state }) => state === 'done')
  const good = await site.release('ci', 'v2', { standing: true })
  await bed.shown('ci', good.id, has('web1,web2'))
  bed.kill('web2')
  await site.fails('web1', 'v3')
  await bed.shown('ci', (await site.release('ci', 'v3', { standing: true })).id, ({ state }) => state === 'failed')
  await bed.shown('ci', good.id, has('web1'))
  const undo = await bed.awaited(bed.of('ci').orders.undo(good.id, {}))
  const { error, members, owed } = await bed.shown('ci', undo.id, (info) => info.state === 'standing')
  assert.deepEqual([error, members.map(({ receipt }) => receipt?.status), owed], [undefined, ['done'], ['web2']])
  assert.equal(site.versions, 'v1 v2')
  await site.startWeb('web2')
  await bed.shown('ci', undo.id, has('web1,web2'))
  assert.equal(site.versions, 'v1 v1')
})

test('a latecomer that restarts while it fetches gets it, and so does one that comes after the only holder is back', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'web1'])
  const source = await bed.file('f', Buffer.from('configuration'))
  const { id } = await bed.of('seed1').send({ source, selector: 'role=web', standing: true })
  await bed.shown('seed1', id, has('web1'))
  bed.cluster.pieceGate = () => new Promise(() => undefined)
  await bed.start('web2', { role: 'web' })
  await until(() => bed.node('web2').transfers.size === 1)
  bed.kill('web2')
  bed.cluster.pieceGate = undefined
  await assert.rejects(bed.node('seed1').handlers.get('delivery.confirm')!({ id }, { name: 'web2', address: '' }), failsWith('overloaded'))
  await bed.start('web2', { role: 'web' })
  await bed.shown('seed1', id, has('web1,web2'))

  for (const name of ['seed1', 'web1', 'web2']) bed.crash(name)
  bed.cluster.disks.get('seed1')?.contents.clear()
  await rm(source)
  await bed.start('seed1', { role: 'seed' })
  await until(() => bed.logged.some((line) => line.includes('is lost here')))
  await bed.start('web1', { role: 'web' })
  await bed.start('web3', { role: 'web' })
  await bed.shown('seed1', id, ({ members }) => members.some(({ name, receipt }) => name === 'web3' && receipt?.status === 'done'))
})

test('a cancelled standing order is not done because its last member was', async (t) => {
  const { delivery, release } = await withWritingLatecomer(t)
  delivery.cancel('enough')
  release()
  await delivery.ended
  const { state, members } = delivery.info()
  assert.deepEqual([state, ...members.map(({ receipt }) => receipt?.status)], ['cancelled', 'done', 'done'])
})

test('a standing order is not done because an absent member returns while older orders are being ended', async (t) => {
  const bed = await Bed.open(t, ['ci', 'web1', 'web2'])
  let finish: ((notice: undefined) => void) | undefined
  bed.of('ci').cluster.endReplaced = () => new Promise((resolve) => (finish = resolve))
  bed.kill('web2')
  const delivery = await bed.of('ci').send({ source: await bed.file('f', Buffer.from('v1')), selector: 'role=web', standing: true })
  const events: string[] = []
  delivery.follow(({ event }) => events.push(event))
  await passUntil(bed.clock, () => finish !== undefined)
  const { promise: held, resolve: release } = Promise.withResolvers<void>()
  bed.cluster.pieceGate = () => held
  await bed.start('web2', { role: 'web' })
  await bed.shown('ci', delivery.id, ({ members }) => members.length === 2)
  finish!(undefined)
  await bed.shown('ci', delivery.id, ({ members }) => members[1]?.state === 'receiving')
  assert.ok(!events.includes('done'), 'the member is back, so it is not merely owed the content')
  release()
  await passUntil(bed.clock, () => events.includes('done'))
  assert.ok(has('web1,web2')(delivery.info()))
})

test('following a standing order ends only when each present member has a receipt', async (t) => {
  const { bed, delivery, release } = await withWritingLatecomer(t)
  const events: string[] = []
  delivery.follow(({ event }) => events.push(event))
  assert.ok(!events.includes('done'))
  release()
  await passUntil(bed.clock, () => events.includes('done'))
})

test('following a standing order ends when the member that it waits for has gone', async (t) => {
  const { bed, delivery, release } = await withWritingLatecomer(t)
  const events: string[] = []
  delivery.follow(({ event }) => events.push(event))
  bed.kill('web2')
  release()
  await bed.shown('ci', delivery.id, has('web1'))
  assert.equal(events.filter((event) => event === 'done').length, 1)
})

test('a failed member is tried again in growing pauses', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  const { bed } = site
  const { id } = await site.release('ci', 'v1', { standing: true })
  await bed.shown('ci', id, has('web1'))
  await site.fails('web2', 'v1')
  await site.startWeb('web2')
  await bed.shown('ci', id, () => site.runs.length >= 4)
  await rm(join(bed.directory, 'fails-web2-v1'))
  await bed.shown('ci', id, has('web1,web2'))
  assert.equal((await bed.delivered('web2', 'srv/current/app')).toString(), 'v1')
})

test('a member that has lost its release gets it again after its start, and the others run no hook', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  const { bed } = site
  const { id } = await site.release('ci', 'v1', { standing: true })
  await bed.shown('ci', id, has('web1,web2'))
  for (const name of site.webs) bed.crash(name)
  await rm(join(bed.directory, 'web2/files/srv'), { recursive: true })
  for (const name of site.webs) await site.startWeb(name)
  await bed.shown('ci', id, (info) => site.runs.length > 2 && has('web1,web2')(info))
  assert.deepEqual([site.versions, site.runs.slice(2)], ['v1 v1', ['web2 v1']])
})

test('a machine that joins while a newer release is paused gets the one that stands', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  const { bed } = site
  const good = await site.release('ci', 'v1', { standing: true, batch: '1' })
  await bed.shown('ci', good.id, has('web1,web2'))
  await site.fails('web1', 'v2')
  const broken = await site.release('ci', 'v2', { standing: true, batch: '1' })
  await bed.shown('ci', broken.id, ({ state }) => state === 'paused')
  await site.startWeb('web3')
  await bed.shown('ci', good.id, has('web1,web2,web3'))
  assert.equal(site.runs.at(-1), 'web3 v1')
})

test('a paused release stays paused while all members that wait for it are off', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  const { bed } = site
  await site.fails('web1', 'v1')
  const { id } = await site.release('ci', 'v1', { standing: true, batch: '1' })
  await bed.shown('ci', id, ({ state }) => state === 'paused')
  bed.kill('web2')
  await bed.shown('ci', id, ({ members }) => members[1]?.receipt !== undefined)
  await pass(bed.clock, 60_000)
  await site.startWeb('web2')
  await bed.shown('ci', id, ({ members }) => members[1]?.state === 'ready')
  await pass(bed.clock, 60_000)
  assert.deepEqual([(await bed.of('ci').cluster.show(id)).state, site.versions], ['paused', '- -'])
  await bed.of('ci').cluster.command(id, 'resume')
  await bed.shown('ci', id, has('?,web2'))
})

test('a standing order passes to seeds that came after it', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'web1'])
  const { id } = await bed.of('seed1').send({ source: await bed.file('f', Buffer.from('v1')), selector: 'role=web', standing: true })
  await bed.shown('seed1', id, has('web1'))
  await bed.start('seed2', { role: 'seed' })
  await passUntil(bed.clock, () => headOf(bed.of('seed2').records.held(subjectOf(id)))?.lead.voters.includes('seed2') === true)
  bed.kill('seed1')
  await bed.start('web2', { role: 'web' })
  await bed.shown('seed2', id, has('web1,web2'))
})

test('a standing release whose content is lost is listed as lapsed, and counted for the alert', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'web1'])
  const source = await bed.file('f', Buffer.from('v1'))
  const { id } = await bed.of('seed1').send({ source, selector: 'role=web', standing: true, release: true, dest: 'app' })
  await bed.shown('seed1', id, has('web1'))
  for (const name of ['seed1', 'web1']) bed.kill(name)
  bed.cluster.disks.get('seed1')?.contents.clear()
  await rm(source)
  await bed.start('seed1', { role: 'seed' })
  await bed.start('web2', { role: 'web' })
  const { lapse } = await bed.shown('web2', id, (info) => info.lapse !== undefined)
  const [destination] = await bed.awaited(bed.of('seed1').destinations.list())
  assert.match(lapse!, /no node can give its content/)
  assert.deepEqual([destination!.releases[0]!.lapse, bed.of('seed1').held().lapsed], [lapse, 1])
})
