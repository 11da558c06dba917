/** A destination remembers its shared paths, its hooks and its standing order. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import test from 'node:test'
import { pass } from '../../../../system/testing/test-time.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import type { SendOrder } from '../order-requests.ts'
import { ReleaseBed } from '../testing/release-bed.ts'
import { failsWith } from '../testing/test-bed.ts'

/** Gives a release without a hook, and waits until the present members have their receipts. */
async function send(site: ReleaseBed, from: string, version: string, more: Partial<SendOrder> = {}): Promise<DeliveryInfo> {
  const { bed } = site
  const order = { source: await bed.file(version, Buffer.from(version)), name: 'app', selector: 'role=web', dest: 'srv', release: true }
  const { id } = await bed.awaited(bed.of(from).send({ ...order, ...more }))
  return bed.shown(from, id, ({ state }) => state !== 'running')
}

function at(site: ReleaseBed, name: string, path: string): string {
  return join(site.bed.directory, name, 'files', path)
}

async function joins(site: ReleaseBed, name: string, { id }: DeliveryInfo): Promise<void> {
  await site.startWeb(name)
  await site.bed.shown('ci', id, ({ members }) => members.some((one) => one.name === name && one.receipt?.status === 'done'))
}

async function standing(site: ReleaseBed, ...ids: string[]): Promise<void> {
  const wanted = (infos: DeliveryInfo[]): string[] => infos.map(({ id }) => id)
  for (const { id } of await site.bed.awaited(site.bed.of('ci').cluster.standing()))
    if (!ids.includes(id)) await site.bed.shown('ci', id, ({ endedAt }) => endedAt !== undefined)
  assert.deepEqual(wanted(await site.bed.awaited(site.bed.of('ci').cluster.standing())), ids)
}

test('a release from another node inherits the shared paths and the hook, also for a new machine, until it says no', async (t) => {
  const site = await ReleaseBed.open(t, ['ci', 'ops'], 1)
  const isShared = (name: string, path: string): boolean => fs.existsSync(at(site, name, `srv/current/${path}`))
  await send(site, 'ci', 'v1', { shared: ['uploads/', 'log/'], hook: 'restart', keep: 5 })
  await site.startWeb('web2')
  const second = await send(site, 'ops', 'v2', { shared: ['cache/'], id: 'v2' })
  assert.deepEqual([second.hook, ...['uploads', 'log', 'cache'].map((path) => isShared('web2', path))], ['restart', true, true, true])
  assert.equal((await send(site, 'ops', 'v2', { shared: ['cache/'], id: 'v2' })).createdAt, second.createdAt)

  for (const path of ['uplaods', 'uploads/inner']) await assert.rejects(send(site, 'ci', 'v3', { noShared: [path] }), failsWith('usage'))
  await send(site, 'ci', 'v3', { noShared: ['log'], noHook: true, selector: 'name=web1' })
  await assert.rejects(send(site, 'ci', 'v4'), failsWith('hook-forgotten'))
  await send(site, 'ci', 'v4', { noShared: ['log'], noHook: true })
  const fifth = await send(site, 'ops', 'v5')
  assert.deepEqual([fifth.state, fifth.hook, isShared('web2', 'log'), isShared('web2', 'uploads')], ['done', undefined, false, true])
  assert.equal(fs.readdirSync(at(site, 'web1', 'srv/releases')).length, 5)
})

test('a release that has failed everywhere passes nothing on', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  assert.equal((await send(site, 'ci', 'v1', { shared: ['.evn'], batch: '1' })).state, 'paused')
  assert.equal((await send(site, 'ci', 'v2', { hook: 'restrat' })).state, 'failed')
  assert.equal((await send(site, 'ci', 'v3')).state, 'done')
})

test('a later release stands too, also with a timeout and a migration, and --no-standing ends that', async (t) => {
  const site = await ReleaseBed.open(t, ['ci', 'ops'], 1)
  await send(site, 'ci', 'v1', { standing: true })
  const second = await send(site, 'ops', 'v2', { once: 'restart', timeoutMs: 60_000 })
  await standing(site, second.id)
  site.bed.kill('web1')
  await pass(site.bed.clock, 120_000)
  await joins(site, 'web2', second)
  assert.deepEqual([fs.readFileSync(at(site, 'web2', 'srv/current/app'), 'utf8'), site.runs], ['v2', ['web1 v2']])
  assert.equal((await send(site, 'ci', 'v3', { standing: false, selector: 'name=web2' })).state, 'done')
  await standing(site)
  await assert.rejects(send(site, 'ci', 'v4', { once: 'restart', standing: true, selector: 'role=db' }), failsWith('selector-empty'))
})

test('a canary stands for its part, the whole group by its names is refused, and a wider release replaces all', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 2)
  const first = await send(site, 'ci', 'v1', { standing: true })
  const canary = await send(site, 'ci', 'v2', { selector: 'name=web1' })
  await standing(site, first.id, canary.id)
  for (const dryRun of [true, false])
    await assert.rejects(send(site, 'ci', 'v2', { selector: 'name=web2', dryRun }), failsWith('standing-outdated'))
  assert.equal((await send(site, 'ci', 'v2', { selector: 'name=web2', allow: ['standing-outdated'] })).state, 'done')
  const wider = await send(site, 'ci', 'v3', { selector: 'role=web,role=db', allow: ['selector-unmatched'] })
  await standing(site, wider.id)
})

test('an order that stands only by inheritance is refused for a slip, and not for a group that is scaled to zero', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  await site.bed.start('db1', { role: 'db' })
  await send(site, 'ci', 'v1', { standing: true, selector: 'all', here: false })
  for (const selector of ['role=web,role=wroker', 'role=wbe', 'name=wbe1', 'role=web,name=ci'])
    await assert.rejects(send(site, 'ci', 'v2', { selector }), failsWith('selector-unmatched'))
  await assert.rejects(send(site, 'ci', 'v2', { selector: 'role=web,role=wroker', dryRun: true }), failsWith('selector-unmatched'))
  for (const [dest, selector] of Object.entries({ partly: 'role=web,role=worker', wholly: 'role=worker' })) {
    await send(site, 'ci', 'v1', { dest, selector, standing: true })
    assert.equal((await send(site, 'ci', 'v2', { dest, selector })).state, 'standing')
    const slip = { dest, selector: `${selector},role=bd` }
    await assert.rejects(send(site, 'ci', 'v3', slip), { code: 'selector-unmatched', message: 'No machine has role=bd.' })
    assert.equal((await send(site, 'ci', 'v3', { ...slip, standing: true })).state, 'standing')
  }
})

test('an undo is refused for a slip in its own selector, and not for a term of the release', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  const selector = 'role=web,role=worker'
  for (const version of ['v1', 'v2']) await send(site, 'ci', version, { selector, allow: ['selector-unmatched'] })
  const undo = (to: string): Promise<unknown> => site.bed.awaited(site.bed.of('ci').orders.undo('srv', { selector: to }, undefined))
  await assert.rejects(undo('name=web1,name=wbe2'), { code: 'selector-unmatched', message: 'No machine has name=wbe2.' })
  await undo(selector)
})

test('a plain delivery inherits the standing order, and must not forget its hook', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  const plain = { release: false, dest: 'app.conf' }
  await send(site, 'ci', 'v1', { ...plain, standing: true, hook: 'restart' })
  await assert.rejects(send(site, 'ci', 'v2', plain), failsWith('hook-forgotten'))
  assert.equal((await send(site, 'ci', 'other', { ...plain, dest: 'other.conf' })).state, 'done')
  const second = await send(site, 'ci', 'v2', { ...plain, noHook: true })
  await standing(site, second.id)
  await joins(site, 'web2', second)
  assert.equal(fs.readFileSync(at(site, 'web2', 'app.conf'), 'utf8'), 'v2')
})

test('a slash at the end names the same destination of releases, and is refused where it could name another', async (t) => {
  const site = await ReleaseBed.open(t, ['ci'], 1)
  await send(site, 'ci', 'v1', { dest: 'srv/' })
  await send(site, 'ci', 'v2', { dest: 'srv//' })
  assert.equal(site.versions, 'v2')
  await assert.rejects(send(site, 'ci', 'v3', { dest: 'srv/', name: 'blog' }), /may be another application/)

  await send(site, 'ci', 'v1', { dest: 'opt/app', createDirectories: true })
  await assert.rejects(send(site, 'ci', 'v2', { dest: 'opt/' }), /--dest opt\/app switches .* --dest opt switches/)
  // Only the machine knows of releases that came over ssh, and of other files.
  fs.cpSync(at(site, 'web1', 'opt'), at(site, 'web1', 'www'), { recursive: true, verbatimSymlinks: true })
  const refusalOf = async (order: Partial<SendOrder>): Promise<string> =>
    (await send(site, 'ci', 'v3', order)).members[0]!.receipt!.error!.message
  assert.match(await refusalOf({ dest: 'www/' }), /www\/app has releases/)
  assert.match(await refusalOf({ dest: 'www/', name: 'shop' }), /other entries, such as app/)
  assert.match(await refusalOf({ dest: 'srv/current' }), /belongs to a release/)
})
