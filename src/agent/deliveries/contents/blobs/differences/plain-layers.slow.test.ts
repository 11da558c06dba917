/** Rebuilt layers that are plain tars, in a cluster whose receivers have no registry to read. */
import assert from 'node:assert/strict'
import { tmpdir } from 'node:os'
import { test, type TestContext } from 'node:test'
import { tarOf } from '../../../../../core/differences/testing/tar-fixture.ts'
import { gate } from '../../../../../system/testing/test-time.ts'
import { applyDifference } from '../../../../transfer/differences/apply-difference.ts'
import type { DifferenceThreads } from '../../../../transfer/differences/difference-threads.ts'
import { makeDifference } from '../../../../transfer/differences/make-difference.ts'
import { BlobBed, digestOf, readAll } from '../../testing/blob-bed.ts'
import type { BlobOrder, RebuildOutcome } from '../blob-supply.ts'

const scratch = { directory: tmpdir(), keepFreeBytes: 0 }
/** The real code for differences, run without its threads, because the test bed's clock would not wait for them. */
const layers: Pick<DifferenceThreads, 'make' | 'apply'> = {
  make: (older, newer, { maxBytes }) => makeDifference(older, newer, { maxBytes, scratch }),
  apply: (older, difference, { blobBytes }) => applyDifference(older, difference, { blobBytes, scratch }),
}

/** The fake data plane is slow with a thousand pieces, unless they are all the same. */
const zeros = { name: 'zeros', bytes: new Uint8Array(2 ** 20), time: 0 }
const [older, newer] = [1, 2].map((time) => Buffer.from(tarOf([zeros, { name: 'app', bytes: Uint8Array.of(1), time }]))) as [Buffer, Buffer]

async function get(bed: BlobBed, name: string, order: BlobOrder): Promise<Buffer> {
  const blob = await bed.of(name).open(order, new AbortController().signal)
  try {
    const bytes = await readAll(blob)
    await blob.whole
    return bytes
  } finally {
    blob.release()
  }
}

/** The receiver has the older layer, and asks the cluster for the newer one. Returns the outcome of its rebuild. */
async function send(t: TestContext, atSender: readonly Buffer[]): Promise<RebuildOutcome | undefined> {
  const bed = await BlobBed.open(t, ['sender'], { isSecured: false, layers: layers as DifferenceThreads })
  await bed.start('receiver')
  await bed.during(get(bed, 'receiver', bed.blob(older).order))
  for (const bytes of atSender) await bed.during(get(bed, 'sender', bed.blob(bytes).order))
  const [reported, report] = gate()
  // The difference has one piece. The plain bytes wait, so that they do not overtake the rebuild.
  bed.cluster.pieceGate = (_node, piece) => (piece === 0 ? Promise.resolve() : reported)
  let outcome: RebuildOutcome | undefined
  const onRebuild = (told: RebuildOutcome): void => {
    outcome = told
    report()
  }
  const order = { digest: digestOf(newer), size: newer.length, older: [digestOf(older)], preload: {}, onRebuild }
  assert.ok((await bed.during(get(bed, 'receiver', order))).equals(newer))
  await bed.during(reported)
  return outcome
}

test('a layer that is a plain tar arrives as a difference, even without a source', async (t) => {
  assert.equal(await send(t, [older, newer]), 'done')
})

test('when only the receiver has the older layer, the newer one arrives whole', async (t) => {
  assert.equal(await send(t, [newer]), 'no-difference')
})
