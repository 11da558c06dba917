/** Deliveries while clocks are set, and while machines are away. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { Bed, failsWith, KIB, receiptOf } from './testing/test-bed.ts'
import { gate, pass, passUntil, until } from '../../../system/testing/test-time.ts'

const MINUTE = 60_000
const YEARS = 20 * 365 * 24 * 60 * MINUTE

for (const jump of [60 * MINUTE, -60 * MINUTE, YEARS, -YEARS]) {
  test(`a clock that is set by ${jump} ms, at the sender or a receiver, changes no deadline and no receipt`, async (t) => {
    const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
    const [held, release] = gate()
    bed.cluster.pieceGate = (_node, piece) => (piece === 1 ? held : Promise.resolve())
    const source = await bed.file('f', randomBytes(4 * KIB))
    const order = { source, selector: 'name=n2,name=n3', dest: 'f', timeoutMs: 5 * MINUTE }
    const delivery = await bed.of('n1').send(order)
    await until(() => bed.node('n2').transfers.size === 1 && bed.node('n3').transfers.size === 1)
    bed.clockError.set('n1', jump)
    bed.clockError.set('n2', jump)
    await pass(bed.clock, 2 * MINUTE)
    // A node that restarts now gets the rest of the five minutes.
    bed.crash('n3')
    bed.cluster.setStatus('n3', 'dead')
    bed.clockError.set('n3', jump)
    await bed.start('n3', { role: 'web' })
    await pass(bed.clock, 2 * MINUTE)
    assert.equal(delivery.info().state, 'running', bed.logged.join('\n'))
    release()
    await passUntil(bed.clock, () => delivery.info().state !== 'running')
    const info = delivery.info()
    assert.equal(info.state, 'done', JSON.stringify(info.members))
    for (const name of ['n2', 'n3']) {
      const { durationMs } = receiptOf(info, name)
      assert.ok(durationMs >= 2 * MINUTE && durationMs <= 5 * MINUTE, `${name}: ${durationMs}`)
    }
    const tookMs = (info.endedAt ?? 0) - info.createdAt
    assert.ok(tookMs >= 4 * MINUTE && tookMs <= 5 * MINUTE, String(tookMs))
  })
}

test('the time of a delivery runs on while its sender is restarted with another clock', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  bed.cluster.pieceGate = () => new Promise(() => undefined)
  const source = await bed.file('f', randomBytes(4 * KIB))
  const { id } = await bed.of('n1').send({ source, selector: 'name=n2', timeoutMs: 10 * MINUTE })
  await pass(bed.clock, 4 * MINUTE)
  bed.crash('n1')
  bed.clockError.set('n1', YEARS)
  await pass(bed.clock, 3 * MINUTE)
  await bed.start('n1', { role: 'web' })
  const again = bed.of('n1').find(id)
  assert.ok(again)
  await pass(bed.clock, 2 * MINUTE)
  assert.equal(again.info().state, 'running')
  await pass(bed.clock, MINUTE)
  await passUntil(bed.clock, () => again.info().state !== 'running')
  assert.equal(receiptOf(again.info(), 'n2').error?.code, 'delivery-timeout')
})

test('a machine that reboots, or that is named and not there yet, is waited for as long as the order says', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const bytes = randomBytes(4 * KIB)
  bed.cluster.pieceGate = () => new Promise(() => undefined)
  const order = {
    source: await bed.file('f', bytes),
    selector: 'name=n2,name=n3,name=n4',
    dest: 'f',
    timeoutMs: 10 * MINUTE,
    allow: ['selector-unmatched'] as const,
  }
  const delivery = await bed.of('n1').send(order)
  await until(() => bed.node('n2').transfers.size === 1 && bed.node('n3').transfers.size === 1)
  // n2 goes in order, as with systemctl reboot; n3 just vanishes.
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'left')
  bed.crash('n3')
  bed.cluster.setStatus('n3', 'dead')
  await pass(bed.clock, 8 * MINUTE)
  assert.equal(delivery.info().state, 'running', JSON.stringify(delivery.info().members))
  bed.cluster.pieceGate = undefined
  for (const name of ['n2', 'n3', 'n4']) await bed.start(name, { role: 'web' })
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(delivery.info().state, 'done', JSON.stringify(delivery.info().members))
  for (const name of ['n2', 'n3', 'n4']) assert.deepEqual(await bed.delivered(name, 'f'), bytes)
})

test('a machine that does not return in time gets a receipt with the reason', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  bed.cluster.pieceGate = () => new Promise(() => undefined)
  const order = {
    source: await bed.file('f', randomBytes(KIB)),
    selector: 'name=n2,name=n3,name=never',
    timeoutMs: 10 * MINUTE,
    allow: ['selector-unmatched'] as const,
  }
  const delivery = await bed.of('n1').send(order)
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'left')
  await pass(bed.clock, 10 * MINUTE)
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  const outcomes = delivery.info().members.map(({ name, receipt }) => `${name} ${receipt?.status} ${receipt?.error?.code}`)
  assert.deepEqual(outcomes.toSorted(), ['n2 left member-left', 'n3 failed delivery-timeout', 'never unreachable member-unreachable'])
})

test('a machine that is named alone and not there is waited for where the order has a time', async (t) => {
  const bed = await Bed.open(t, ['n1'])
  const bytes = randomBytes(KIB)
  const order = { source: await bed.file('f', bytes), selector: 'name=n2', dest: 'f', allow: ['selector-unmatched'] as const }
  await assert.rejects(bed.of('n1').send(order), failsWith('selector-empty'))
  const delivery = await bed.of('n1').send({ ...order, timeoutMs: 3 * MINUTE })
  await pass(bed.clock, 2 * MINUTE)
  await bed.start('n2', { role: 'web' })
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.deepEqual(await bed.delivered('n2', 'f'), bytes)
})
