/** A short blob goes to its client before the store has it. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { fail } from '../../../../system/errors.ts'
import { gate, pass } from '../../../../system/testing/test-time.ts'
import { BlobBed, readAll } from '../testing/blob-bed.ts'
import { blobKey } from './blob-key.ts'
import type { BlobOrder } from './blob-supply.ts'

const bytes = randomBytes(3000)

/** Reads a blob as an engine does: it leaves after the last byte. */
async function pull(bed: BlobBed, name: string, order: BlobOrder): Promise<Buffer> {
  const blob = await bed.of(name).open(order, new AbortController().signal)
  return readAll(blob).finally(() => blob.release())
}

test('the client does not wait for the store; the blob is kept, and the registry is still read once', async (t) => {
  const bed = await BlobBed.open(t, ['n1', 'n2', 'n3'])
  const { source, order } = bed.blob(bytes)
  const [stored, store] = gate()
  bed.storeLate('n1', bytes, stored)
  assert.deepEqual(await bed.during(pull(bed, 'n1', order)), bytes)
  const later = Promise.all([bed.of('n1').held(order.digest), pull(bed, 'n2', order)])
  await pass(bed.clock, 100)
  store()
  const [held, second] = await bed.during(later)
  assert.notEqual(held, undefined)
  assert.deepEqual([second, source.fetches], [bytes, 1])
})

test('a full disk fails no pull of a short blob, and is logged', async (t) => {
  const bed = await BlobBed.open(t, ['n1'])
  const { source, order } = bed.blob(bytes)
  source.failure = fail('no-space', { path: 'data' })
  bed.storeLate('n1', bytes, Promise.resolve())
  assert.deepEqual(await bed.during(pull(bed, 'n1', order)), bytes)
  assert.equal(await bed.of('n1').held(order.digest), undefined)
  assert.match(bed.logged.join('\n'), /blob-passed-through.*no-space/)
})

test('a private blob that is not stored yet goes only to a client with its key', async (t) => {
  const bed = await BlobBed.open(t, ['n1'], { isSecured: true })
  const { order } = bed.blob(bytes)
  const [stored, store] = gate()
  bed.storeLate('n1', bytes, stored)
  const owner = pull(bed, 'n1', { ...order, key: () => Promise.resolve(blobKey(order.digest, bytes.length, [bytes])) })
  const stranger = pull(bed, 'n1', { digest: order.digest, key: () => Promise.resolve('00') })
  const [got] = await bed.during(Promise.all([owner, assert.rejects(stranger, { code: 'content-not-found' })]))
  assert.deepEqual(got, bytes)
  store()
})
