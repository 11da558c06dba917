/** Members that gossip reaches and deliveries don't: a port that a firewall closes. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { Bed, KIB, receiptOf } from './testing/test-bed.ts'
import { gate, pass, passUntil, until } from '../../../system/testing/test-time.ts'

test('a live member whose port does not answer is named, and holds nobody up', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  bed.cluster.cuts.add(`${bed.node('n1').address} ${bed.node('n3').address}`)
  const source = await bed.file('f', randomBytes(KIB))
  for (const timeoutMs of [undefined, 3_600_000]) {
    const delivery = await bed.of('n1').send({ source, selector: 'all', dest: 'f', ...(timeoutMs === undefined ? {} : { timeoutMs }) })
    await passUntil(bed.clock, () => delivery.info().state !== 'running')
    assert.equal(delivery.info().state, 'partial')
    const { status, error } = receiptOf(delivery.info(), 'n3')
    assert.equal(status, 'unreachable')
    assert.match(error?.message ?? '', /^n3 \(.*\) cannot be reached: it is alive, and its TCP port for deliveries does not answer/)
  }
})

test('one that answers again while others still receive gets the delivery', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const bytes = randomBytes(4 * KIB)
  const [held, release] = gate()
  bed.cluster.pieceGate = (node) => (node === 'n2' ? held : Promise.resolve())
  const cut = `${bed.node('n1').address} ${bed.node('n3').address}`
  bed.cluster.cuts.add(cut)
  const delivery = await bed.of('n1').send({ source: await bed.file('f', bytes), selector: 'all', dest: 'f' })
  await passUntil(bed.clock, () => delivery.info().members.some(({ receipt }) => receipt?.status === 'unreachable'))
  assert.equal(delivery.info().state, 'running')
  bed.cluster.cuts.delete(cut)
  await passUntil(bed.clock, () => delivery.info().members.some(({ name, receipt }) => name === 'n3' && receipt?.status === 'done'))
  release()
  await until(() => delivery.info().state === 'done')
  await pass(bed.clock, 60_000)
  assert.deepEqual(await bed.delivered('n3', 'f'), bytes)
})
