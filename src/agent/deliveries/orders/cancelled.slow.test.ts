/** Machines that were away do not carry out a delivery that was cancelled, has failed or is over. The receipts show the outcome. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import test from 'node:test'
import { fail, serialiseError } from '../../../system/errors.ts'
import type { Delivery } from './sending/sent-deliveries.ts'
import { Bed, failsWith, KIB, receiptOf } from './testing/test-bed.ts'
import { pass, passUntil, until } from '../../../system/testing/test-time.ts'

const MINUTE = 60_000

/** Starts a delivery from n1 of which n2 has a part. No more data flows until `bed.cluster.pieceGate` is removed. */
async function begun(
  t: { after: (clean: () => Promise<void>) => void },
  order: object = {},
): Promise<{ bed: Bed; delivery: Delivery; bytes: Buffer }> {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const bytes = randomBytes(4 * KIB)
  bed.cluster.pieceGate = (_node, piece) => (piece === 2 ? new Promise(() => undefined) : Promise.resolve())
  const delivery = await bed.of('n1').send({ source: await bed.file('f', bytes), selector: 'name=n2', dest: 'f', ...order })
  await until(() => delivery.info().members[0]?.haveBytes === 2 * KIB)
  return { bed, delivery, bytes }
}

/** Sender and receiver die, and another node has the content. Only the sender's confirmation is missing. */
async function leaveToOthers(bed: Bed): Promise<void> {
  const [content] = bed.node('n1').disk.contents.values()
  assert.ok(content)
  bed.crash('n2')
  bed.crash('n1')
  bed.cluster.pieceGate = undefined
  await bed.start('n3')
  bed.node('n3').disk.contents.set(content.id, { ...content, have: new Set(content.have) })
}

function isThere(bed: Bed, name: string): boolean {
  return existsSync(join(bed.directory, name, 'files', 'f'))
}

/** Waits until a node has given a delivery up, and makes sure that it wrote nothing. */
async function isGivenUp(bed: Bed, name: string): Promise<void> {
  await passUntil(bed.clock, () => bed.logged.some((line) => line.startsWith(`${name}: a delivery failed here`)))
  assert.equal(bed.node(name).outputs, 0)
  assert.equal(isThere(bed, name), false)
  await until(() => bed.node(name).transfers.size === 0)
}

test('a machine that was down when a delivery was cancelled does not write it when it is back', async (t) => {
  const { bed, delivery } = await begun(t)
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'dead')
  delivery.cancel('it was wrong')
  await delivery.ended
  assert.equal(delivery.info().state, 'cancelled')
  bed.cluster.pieceGate = undefined
  await bed.start('n2', { role: 'web' })
  await isGivenUp(bed, 'n2')
})

test('a sender that is restarted after a cancel still knows it', async (t) => {
  const { bed, delivery } = await begun(t)
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'dead')
  delivery.cancel('it was wrong')
  await delivery.ended
  bed.crash('n1')
  await bed.start('n1')
  bed.cluster.pieceGate = undefined
  await bed.start('n2', { role: 'web' })
  await isGivenUp(bed, 'n2')
  assert.equal(bed.of('n1').find(delivery.id)?.info().state, 'cancelled')
})

test('a machine that does not ask is told of the cancel when it is back', async (t) => {
  const { bed, delivery } = await begun(t)
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'dead')
  delivery.cancel('it was wrong')
  await delivery.ended
  const old = await bed.cluster.start('n2', { role: 'web' })
  const told: unknown[] = []
  let isStarting = true
  old.onCall('delivery.cancel', (params) => {
    if (isStarting) return Promise.reject(fail('shutting-down', {}))
    told.push(params)
    return Promise.resolve({})
  })
  bed.cluster.announce(old)
  await pass(bed.clock, 1_000)
  isStarting = false
  await passUntil(bed.clock, () => told.length > 0)
  assert.equal((told[0] as { id: string }).id, delivery.id)
  await pass(bed.clock, MINUTE)
  bed.cluster.setStatus('n2', 'alive')
  await pass(bed.clock, MINUTE)
  assert.equal(told.length, 1, 'once')
})

test('a delivery that ended without a machine is not carried out by it later', async (t) => {
  const { bed, delivery } = await begun(t)
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'dead')
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(receiptOf(delivery.info(), 'n2').status, 'unreachable')
  bed.cluster.pieceGate = undefined
  await bed.start('n2', { role: 'web' })
  await isGivenUp(bed, 'n2')
})

test('a machine that cannot reach the sender goes by the deadline; without one it waits for the sender', async (t) => {
  for (const timeoutMs of [0, 5 * MINUTE]) {
    const { bed, bytes } = await begun(t, { timeoutMs })
    await leaveToOthers(bed)
    await bed.start('n2', { role: 'web' })
    if (timeoutMs === 0) {
      await passUntil(bed.clock, () => bed.logged.some((line) => line.includes('waiting for the origin')))
      await pass(bed.clock, 24 * 60 * MINUTE)
      assert.equal(bed.node('n2').outputs, 0)
      await bed.start('n1')
    }
    await passUntil(bed.clock, () => isThere(bed, 'n2'))
    assert.deepEqual(await bed.delivered('n2', 'f'), bytes)
  }
})

test('a machine that returns after the timeout writes nothing, even with the sender unreachable', async (t) => {
  const { bed } = await begun(t, { timeoutMs: 5 * MINUTE })
  await leaveToOthers(bed)
  await pass(bed.clock, 6 * MINUTE)
  await bed.start('n2', { role: 'web' })
  await isGivenUp(bed, 'n2')
  assert.ok(bed.logged.some((line) => line.includes('delivery-timeout')))
})

for (const isSlow of [false, true]) {
  test(`a cancel that comes while the files are being put into place, ${isSlow ? 'slowly' : 'quickly'}, is too late, and the receipt says so`, async (t) => {
    const bed = await Bed.open(t, ['n1', 'n2'])
    let release: (() => void) | undefined
    bed.cluster.outputGate = () =>
      new Promise((resolve) => {
        release = resolve
      })
    const bytes = randomBytes(4 * KIB)
    const delivery = await bed.of('n1').send({ source: await bed.file('f', bytes), selector: 'name=n2', dest: 'f' })
    await until(() => release !== undefined)
    delivery.cancel('too late')
    // The sender waits a while for its members' answers, and also accepts those that come later.
    if (isSlow) {
      let hasEnded = false
      void delivery.ended.then(() => (hasEnded = true))
      await passUntil(bed.clock, () => hasEnded)
      assert.equal(delivery.info().state, 'cancelled')
    }
    release?.()
    const isTold = (): boolean => bed.of('n1').find(delivery.id)?.info().members[0]?.receipt?.status === 'done'
    if (isSlow) await passUntil(bed.clock, isTold)
    else {
      // No time passes: the sender is still waiting for the answer.
      await until(isTold)
      await delivery.ended
      assert.equal(delivery.info().state, 'done', 'all have it: there was nothing left to cancel')
    }
    assert.deepEqual(await bed.delivered('n2', 'f'), bytes)
  })
}

test('a cancel that overtakes its offer counts', async (t) => {
  const bed = await Bed.open(t, ['n2'])
  const origin = await bed.cluster.start('n1')
  bed.cluster.announce(origin)
  const { ticket } = await origin.publish({ path: await bed.file('f', randomBytes(KIB)) }, {})
  const call = (method: string, params: object): Promise<unknown> =>
    origin.call(bed.node('n2').address, method, params, { timeoutMs: 1000 })
  await call('delivery.cancel', { id: 'd', error: serialiseError(fail('cancelled', { reason: 'x' })) })
  const offer = { id: 'd', ticket, attempt: 0, name: 'f', dest: 'f', createDirectories: false, progressMs: 0 }
  await assert.rejects(call('delivery.offer', offer), failsWith('cancelled'))
  assert.deepEqual(await call('delivery.ask', { id: 'd' }), { state: 'unknown' })
})

test('files that were half put into place when the machine failed are put there whole, also when the delivery was cancelled meanwhile', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  let crash = (): void => undefined
  let isPlacing = false
  bed.cluster.outputGate = () => {
    isPlacing = true
    return new Promise((resolve) => {
      crash = resolve
    })
  }
  const bytes = randomBytes(4 * KIB)
  const delivery = await bed.of('n1').send({ source: await bed.file('f', bytes), selector: 'name=n2', dest: 'f' })
  await until(() => isPlacing)
  bed.crash('n2')
  crash()
  bed.cluster.setStatus('n2', 'dead')
  delivery.cancel('too late')
  await delivery.ended
  assert.equal(receiptOf(delivery.info(), 'n2').status, 'failed')
  bed.cluster.outputGate = undefined
  await bed.start('n2', { role: 'web' })
  await passUntil(bed.clock, () => bed.of('n1').find(delivery.id)?.info().members[0]?.receipt?.status === 'done')
  assert.deepEqual(await bed.delivered('n2', 'f'), bytes)
})
