/** A file system that hangs or refuses writes holds up only the deliveries to it, and they name it. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { DeliveryInfo, GetInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, KIB, receiptOf, sampleBytes, until } from '../testing/cluster.ts'
import { NO_MOUNTS, OwnMounts } from './testing/own-mounts.ts'

/** More than the threads of the agent's pool. */
const WAITING = 100

test('a member with bad file systems among its roots', async (t) => {
  const mounts = await OwnMounts.open(t)
  if (mounts === undefined) return t.skip(NO_MOUNTS)
  const cluster = await Cluster.open(t)
  const [good = '', frozen = '', server = ''] = ['good', 'frozen', 'server'].map((name) => path.join(cluster.directory, name))
  mounts.mountDisk(frozen)
  for (const directory of [good, server]) mkdirSync(directory)
  symlinkSync(server, path.join(good, 'link'))
  const sender = await cluster.start('s')
  const flags = [good, frozen, server].flatMap((root) => ['--dest-root', root])
  const member = await cluster.start('n1', { join: [sender], flags, launcher: mounts.launcher })
  await cluster.joined(sender, member)
  const order = (source: string, dest: string, more: object = {}, reply: string = 'start'): Promise<DeliveryInfo> =>
    sender.api('POST', `/v1/deliveries?reply=${reply}`, { source, selector: 'name=n1', ...(dest !== '' && { dest }), ...more })
  const deliver = async (source: string, dest: string, more: object = {}): Promise<DeliveryInfo> =>
    sender.ended((await order(source, dest, more)).id)
  const assertDone = ({ state, members }: DeliveryInfo): void => assert.equal(state, 'done', JSON.stringify(members))
  const named = (point: string): string => `waiting for the file system at ${point}, which does not answer`
  const report = await cluster.file('report', Buffer.from('a report'))
  const site = path.dirname(await cluster.file('site/index.html', Buffer.from('a page')))
  const model = await cluster.file('model', sampleBytes('model', 300 * KIB))

  await t.test('a read-only one is named by its mount point', async () => {
    mounts.run(['mount', '-o', 'remount,ro', frozen])
    const { error } = receiptOf(await deliver(report, `${frozen}/`), 'n1')
    mounts.run(['mount', '-o', 'remount,rw', frozen])
    assert.ok(error?.message.endsWith(`(EROFS); its mount point is ${frozen}.`), error?.message)
  })

  await t.test('an absent one is refused, and when it is back it loses the files that the source has dropped', async () => {
    const old = await cluster.file('data/old', Buffer.from('old'))
    await cluster.file('data/new', Buffer.from('new'))
    mounts.run(['mount', '--bind', await cluster.file('fstab', Buffer.from(`/dev/sdx ${frozen} ext4 nofail\n`)), '/etc/fstab'])
    const send = (more: object = {}): Promise<DeliveryInfo> => deliver(path.dirname(old), `${frozen}/`, more)
    assertDone(await send())
    mounts.run(['umount', '--lazy', frozen])
    rmSync(old)
    assert.equal(receiptOf(await send(), 'n1').error?.code, 'disk-not-mounted')
    assertDone(await send({ allow: ['disk-not-mounted'] }))
    mounts.run(['mount', '-o', 'loop', `${frozen}.image`, frozen])
    assertDone(await send())
    assert.deepEqual(readdirSync(mounts.seen(`${frozen}/data`)), ['new'])
  })

  await t.test(variation('hung ones'), async (t) => {
    // The member keeps no copy of this content but the delivered file.
    assertDone(await deliver(model, `${server}/`))
    // A mount inside a destination is met only by the output itself, which then hangs in the middle of its work.
    const inner = path.join(good, 'nested/assets')
    const nested = path.dirname(path.dirname(await cluster.file('nested/assets/logo', Buffer.from('a logo'))))
    mkdirSync(inner, { recursive: true })
    mounts.run(['mount', '--bind', frozen, inner])
    mounts.freeze(frozen)
    mounts.silence(server)
    const writing = await order(nested, '')
    const waiting: DeliveryInfo[] = []
    for (let n = 0; n < WAITING; n++) waiting.push(await order(report, `${n % 2 === 0 ? frozen : server}/report-${n}`))
    waiting.push(await order(site, `${frozen}/app`, { release: true }), await order(site, `${server}/`, { dryRun: true }))
    waiting.push(await order(site, 'link/'))
    const cancelled = await order(report, `${frozen}/cancelled`)
    const get = await member.api<GetInfo>('POST', '/v1/gets?reply=start', { source: cancelled.contentId, output: `${good}/link/got` })
    const getInfo = (): Promise<GetInfo> => member.api('GET', `/v1/gets/${get.id}`)
    const refetched = await order(model, '')

    await t.test('while a hundred deliveries wait for hung ones, the same contents reach the healthy one', async () => {
      for (const done of await Promise.all([deliver(report, ''), deliver(site, ''), deliver(site, 'app', { release: true })]))
        assertDone(done)
      assert.equal((await member.cli('status')).code, 0)
    })

    await t.test('notices name the hung one, and a timeout and a cancel end the wait', async () => {
      for (const [{ id }, point] of [[waiting[0]!, frozen] as const, ...waiting.slice(-2).map((one) => [one, server] as const)])
        await until(`${id} names ${point}`, async () => (await sender.delivery(id)).notice?.includes(named(point)) === true)
      await until('the get names its file system', async () => (await getInfo()).notice?.includes(named(server)) === true)
      await until('a receipt names the file system', async () => {
        const { error } = receiptOf(await deliver(report, `${frozen}/late`, { timeoutMs: 1000 }), 'n1')
        assert.equal(error?.code, 'delivery-timeout')
        return error.message.includes(named(frozen))
      })
      await sender.api('DELETE', `/v1/deliveries/${cancelled.id}`)
      assert.equal((await sender.ended(cancelled.id)).state, 'cancelled')
      await member.api('DELETE', `/v1/gets/${get.id}`)
      await until('the get is cancelled', async () => (await getInfo()).state === 'cancelled')
    })

    await t.test('an output that hangs while it writes names the mount, and lets the same content go elsewhere', async () => {
      await until('it names the mount', async () => (await sender.delivery(writing.id)).notice?.includes(named(inner)) === true)
      assertDone(await deliver(nested, 'elsewhere'))
    })

    await t.test('a content whose bytes lie on a hung one is fetched again', async () => {
      assertDone(await sender.ended(refetched.id))
      assert.deepEqual(readFileSync(path.join(good, 'model')), readFileSync(model))
    })

    await t.test('the waiting deliveries go on when their file system returns', async () => {
      mounts.mend(frozen)
      for (const { id } of [writing, ...waiting.filter(({ dest }) => dest.startsWith(frozen))]) assertDone(await sender.ended(id))
      assert.equal(readFileSync(mounts.seen(`${frozen}/report-0`), 'utf8'), 'a report')
      for (const name of ['late', 'cancelled']) assert.ok(!existsSync(mounts.seen(`${frozen}/${name}`)), name)
    })

    await t.test('the agent stops while a file system hangs', async () => {
      member.signal('SIGTERM')
      await member.exited()
      assert.equal(member.exit, 0)
    })
  })
})
