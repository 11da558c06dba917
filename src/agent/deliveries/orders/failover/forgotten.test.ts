/** The replicas forget old deliveries. A node that has missed the end of one must not begin it again. On the fake cluster. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { pass, passUntil } from '../../../../system/testing/test-time.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import { Bed, KIB } from '../testing/test-bed.ts'

const SEEDS = ['seed1', 'seed2', 'seed3']
const hasEnded = ({ endedAt }: DeliveryInfo): boolean => endedAt !== undefined

async function wait(bed: Bed, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 500) await pass(bed.clock, 500)
}

/** `ci` has given the standing order d1, and web1 has its file. */
async function standing(t: TestContext): Promise<Bed> {
  const bed = await Bed.open(t, [...SEEDS, 'web1'])
  await bed.start('ci')
  await bed.of('ci').send({ source: await bed.file('f', randomBytes(KIB)), selector: 'role=web', id: 'd1', standing: true })
  await bed.shown('seed1', 'd1', ({ members }) => members[0]?.receipt?.status === 'done')
  await passUntil(bed.clock, () => SEEDS.every((name) => bed.of(name).records.isPinned('delivery/d1')))
  return bed
}

/** As if 500 newer deliveries had ended. */
async function raiseFloors(bed: Bed, seeds: string[]): Promise<void> {
  await wait(bed, 1_000)
  const params = { sum: 0, floors: { delivery: bed.clock.now() }, isAsking: false }
  for (const name of seeds)
    await bed.awaited(bed.node('web1').call(bed.node(name).address, 'records.compare', params, { timeoutMs: 1_000 }))
}

/** d1 is cancelled while `ci` and seed3 are down, and the other seeds forget it. */
async function cancelledAndForgotten(t: TestContext): Promise<Bed> {
  const bed = await standing(t)
  bed.kill('seed3')
  bed.kill('ci')
  await bed.awaited(bed.of('seed1').cluster.command('d1', 'cancel'))
  await bed.shown('seed1', 'd1', hasEnded)
  await passUntil(bed.clock, () => [...bed.services.values()].every(({ records }) => !records.isPinned('delivery/d1')))
  // The standby would repeat its write of the end for a day. A restart stands for that time.
  for (const name of ['seed1', 'seed2']) {
    bed.crash(name)
    await bed.start(name, { role: 'seed' })
  }
  await raiseFloors(bed, [...bed.services.keys()])
  assert.equal(bed.of('seed1').records.held('delivery/d1'), undefined)
  return bed
}

test('a replica that has missed a cancel does not resume the order', async (t) => {
  const bed = await cancelledAndForgotten(t)
  await bed.start('seed3', { role: 'seed' })
  await bed.start('web2', { role: 'web' })
  await wait(bed, 120_000)
  await assert.rejects(bed.delivered('web2', 'f'), { code: 'ENOENT' })
  await bed.shown('seed3', 'd1', ({ notice }) => /may have ended while this node was away/.test(notice ?? ''))
  await bed.awaited(bed.of('seed3').cluster.command('d1', 'cancel'))
  await bed.shown('seed1', 'd1', hasEnded)
})

test('an origin that has missed a cancel ends the order', async (t) => {
  const bed = await cancelledAndForgotten(t)
  await bed.start('ci')
  await bed.start('web2', { role: 'web' })
  await bed.shown('ci', 'd1', hasEnded)
  const { state, error } = bed.of('ci').list()[0]!
  assert.deepEqual([state, error?.code], ['cancelled', 'delivery-forgotten'])
  assert.ok(bed.logged.some((line) => line.includes('may have ended while this node was away')))
  await wait(bed, 60_000)
  await assert.rejects(bed.delivered('web2', 'f'), { code: 'ENOENT' })
})

test('a standing order below the floor still reaches a new replica, and gets a standby', async (t) => {
  const bed = await standing(t)
  await raiseFloors(bed, SEEDS)
  bed.crash('seed2')
  await bed.startEmpty('seed2')
  await passUntil(bed.clock, () => bed.of('seed2').records.isPinned('delivery/d1'))
  bed.kill('ci')
  await bed.start('web2', { role: 'web' })
  await bed.shown('seed2', 'd1', ({ members }) => members.filter(({ receipt }) => receipt?.status === 'done').length === 2)
})
