/** A receiver loses a part of the content while it puts the files into place, and fetches that part again. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { fail } from '../../../../system/errors.ts'
import { gate, until } from '../../../../system/testing/test-time.ts'
import { idOf, PIECE_BYTES } from '../../contents/testing/fake-content.ts'
import type { Delivery } from '../sending/sent-deliveries.ts'
import { Bed, receiptOf } from '../testing/test-bed.ts'

const BYTES = randomBytes(4 * PIECE_BYTES)

/** The first write of n2 finds that one piece has gone. `onLoss` is called then. */
async function sendWithLoss(bed: Bed, onLoss?: () => void): Promise<Delivery> {
  bed.cluster.outputGate = () => {
    bed.cluster.outputGate = undefined
    bed.node('n2').find(idOf(BYTES))?.have.delete(3)
    onLoss?.()
    throw fail('content-incomplete', { id: idOf(BYTES), have: 3 * PIECE_BYTES, total: BYTES.length })
  }
  return bed.of('n1').send({ source: await bed.file('f', BYTES), selector: 'name=n2', dest: 'f' })
}

test('a cancel during the second fetch is too late, for some files may be in place', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const [held, release] = gate()
  let isFetchingAgain = false
  const delivery = await sendWithLoss(bed, () => {
    bed.cluster.pieceGate = () => {
      isFetchingAgain = true
      return held
    }
  })
  await until(() => isFetchingAgain)
  delivery.cancel('too late')
  await until(() => bed.cluster.calls.includes('n1>n2 delivery.cancel'))
  release()
  await delivery.ended
  assert.equal(receiptOf(delivery.info(), 'n2').status, 'done')
  assert.deepEqual(await bed.delivered('n2', 'f'), BYTES)
})

for (const [reusable, received, reused] of [
  [0, 5, 0],
  [2, 3, 1],
] as const) {
  test(`the receipt counts the bytes of both fetches, with ${reusable} pieces there before`, async (t) => {
    const bed = await Bed.open(t, ['n1', 'n2'])
    if (reusable > 0)
      await bed.send('n1', { source: await bed.file('old', BYTES.subarray(0, reusable * PIECE_BYTES)), selector: 'name=n2' })
    const delivery = await sendWithLoss(bed)
    await delivery.ended
    const { status, receivedBytes, reusedBytes } = receiptOf(delivery.info(), 'n2')
    assert.deepEqual([status, receivedBytes, reusedBytes], ['done', received * PIECE_BYTES, reused * PIECE_BYTES])
  })
}
