/** A delivery names every member that its selector matches, including dead members and the ordering node. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { Bed, KIB, receiptOf } from './testing/test-bed.ts'
import { gate, pass, passUntil } from '../../base/testing/test-time.ts'

test("a member that was already down when the order was given gets a receipt at once, whatever the order's timeout", async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const source = await bed.file('f', randomBytes(KIB))
  bed.crash('n3')
  bed.cluster.setStatus('n3', 'dead')
  await pass(bed.clock, 3_600_000)
  const delivery = await bed.of('n1').send({ source, selector: 'role=web', dest: 'f', timeoutMs: 3_600_000 })
  assert.equal(receiptOf(delivery.info(), 'n3').status, 'unreachable')
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(delivery.info().state, 'partial')
  assert.ok((delivery.info().endedAt ?? Infinity) - delivery.info().createdAt < 60_000)
})

test('a dead member that comes back before the delivery ends gets the content', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const [held, release] = gate()
  bed.cluster.pieceGate = (node) => (node === 'n2' ? held : Promise.resolve())
  bed.crash('n3')
  bed.cluster.setStatus('n3', 'dead')
  await pass(bed.clock, 3_600_000)
  const delivery = await bed.of('n1').send({ source: await bed.file('f', randomBytes(KIB)), selector: 'all', dest: 'f' })
  await bed.start('n3', { role: 'web' })
  await passUntil(bed.clock, () => delivery.info().members.some(({ name, receipt }) => name === 'n3' && receipt?.status === 'done'))
  release()
  await passUntil(bed.clock, () => delivery.info().state === 'done')
})

test('the sending node reports that it is left out, unless the order includes it as a receiver', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const bytes = randomBytes(KIB)
  const source = await bed.file('f', bytes)
  const without = await bed.of('n1').send({ source, selector: 'role=web', dest: 'f' })
  await without.ended
  assert.equal(without.info().leftOut, 'n1')
  assert.equal(without.info().members.length, 1)
  const withIt = await bed.of('n1').send({ source, selector: 'role=web', dest: 'g', here: true })
  await withIt.ended
  assert.equal(withIt.info().leftOut, undefined)
  assert.equal(withIt.info().state, 'done')
  assert.deepEqual(await bed.delivered('n1', 'g'), bytes)
})

test('members that have left are named in a warning at every node, unless they have a receipt', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2', 'n3'])
  const source = await bed.file('f', randomBytes(KIB))
  for (const name of ['n2', 'n3']) {
    bed.crash(name)
    bed.cluster.setStatus(name, 'left')
  }
  const { id, state, warnings } = await bed.send('seed1', { source, selector: 'role=web' })
  assert.deepEqual([state, warnings], ['done', ['Not included, because they have left the cluster: n2, n3.']])
  assert.deepEqual((await bed.shown('n1', id, ({ endedAt }) => endedAt !== undefined)).warnings, warnings)
  const named = await bed.awaited(bed.send('seed1', { source, selector: 'name=n1,name=n2' }))
  assert.deepEqual([receiptOf(named, 'n2').status, named.warnings], ['left', undefined])
  bed.cluster.prune('n2')
  const pruned = await bed.send('seed1', { source, selector: 'role=web' })
  assert.deepEqual(pruned.warnings, ['Not included, because they have left the cluster: n3.'], 'a pruned member is not named')
})

function stop(bed: Bed, name: string): void {
  bed.crash(name)
  bed.cluster.change({ ...bed.cluster.members.get(name)!, status: 'left', isStopped: true })
}

test('a stopped member is named, and fails a delivery only if that requires all', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2', 'n3'])
  const source = await bed.file('f', randomBytes(KIB))
  stop(bed, 'n2')
  bed.crash('n3')
  bed.cluster.setStatus('n3', 'left')
  const plain = await bed.send('seed1', { source, selector: 'role=web', id: 'plain' })
  const retired = 'Not included, because they have left the cluster: n3.'
  assert.deepEqual([plain.state, plain.warnings], ['done', ['Not included, because they are stopped: n2.', retired]])
  await assert.rejects(bed.of('seed1').send({ source, selector: 'role=web', id: 'plain', requireAll: true }), /without --require-all/)
  await assert.rejects(bed.of('seed1').send({ source, selector: 'name=n2' }), /matches no live member; these are stopped: n2\./)
  for (const fields of [{}, { timeoutMs: 120_000 }, { batch: '1', maxFailed: '1' }]) {
    const strict = await bed.awaited(bed.send('seed1', { source, selector: 'role=web', requireAll: true, ...fields }))
    assert.deepEqual([strict.state, receiptOf(strict, 'n2').status, strict.warnings], ['partial', 'left', [retired]])
  }
})

test('a delivery that requires all waits within its timeout for members that are stopped or long dead, also in batches', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const source = await bed.file('f', randomBytes(KIB))
  stop(bed, 'n1')
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'dead')
  await pass(bed.clock, 3_600_000)
  const order = { source, selector: 'role=web', requireAll: true, timeoutMs: 3_600_000 }
  const deliveries = [await bed.of('seed1').send(order), await bed.of('seed1').send({ ...order, dest: 'g', batch: '1' })]
  const states = (): string[] => deliveries.map((delivery) => delivery.info().state)
  await pass(bed.clock, 120_000)
  assert.deepEqual(states(), ['running', 'running'])
  for (const name of ['n1', 'n2']) await bed.start(name, { role: 'web' })
  await passUntil(bed.clock, () => !states().includes('running'))
  assert.deepEqual(states(), ['done', 'done'])
})
