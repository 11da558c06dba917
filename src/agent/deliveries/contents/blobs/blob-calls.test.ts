/** Blobs without a digest in a secured cluster. A member whose own source has other bytes stands for one that lies. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test, { type TestContext } from 'node:test'
import { OLDEST_PROTOCOL } from '../../../cluster/membership/protocol.ts'
import { gate } from '../../../../system/testing/test-time.ts'
import { versionName } from '../digest.ts'
import { BlobBed, readAll } from '../testing/blob-bed.ts'
import type { BlobOrder } from './blob-supply.ts'

const [TRUE, FALSE] = [randomBytes(8192), randomBytes(8192)]
const NAME = versionName(['a file'])
const SIGNAL = new AbortController().signal

async function bedOf(t: TestContext, isSecured = true, end?: Promise<void>) {
  const bed = await BlobBed.open(t, ['seed', 'liar', 'a', 'b'], { isSecured })
  const [right, wrong] = [bed.blob(TRUE, end), bed.blob(FALSE, end)]
  const named = (order: BlobOrder): BlobOrder => ({ ...order, digest: NAME, version: 'v1', isPublic: true })
  const open = (name: string) => bed.during(bed.of(name).open(named((name === 'liar' ? wrong : right).order), SIGNAL))
  const get = async (name: string): Promise<Buffer> => {
    const blob = await open(name)
    return (await bed.during(Promise.all([readAll(blob), blob.whole])).finally(() => blob.release()))[0]
  }
  return { bed, source: right.source, open, get }
}

test("a seed takes no member's copy, and its own reading serves all members", async (t) => {
  const { source, get } = await bedOf(t)
  await get('liar')
  for (const name of ['seed', 'a', 'b']) assert.ok((await get(name)).equals(TRUE), name)
  assert.equal(source.fetches, 1)
})

test("members follow a seed's running reading, and not a member's", async (t) => {
  const [end, finish] = gate()
  const { bed, source, open } = await bedOf(t, true, end)
  const blobs = [await open('liar'), await open('seed'), await open('a')]
  finish()
  assert.ok((await bed.during(readAll(blobs[2]!))).equals(TRUE))
  assert.equal(source.fetches, 1)
  for (const blob of blobs) blob.release()
})

test('a member reads for itself if the only copy is at a member that calls itself a seed', async (t) => {
  const { bed, get } = await bedOf(t)
  await get('liar')
  bed.crash('seed')
  bed.cluster.change({ ...bed.cluster.members.get('liar')!, isSeed: true })
  assert.ok((await get('a')).equals(TRUE))
  await assert.rejects(bed.during(bed.of('b').open({ digest: NAME, version: 'v1' }, SIGNAL)), { code: 'content-not-found' })
})

test('the copy of a seed of 0.6.0 is not taken, because it may come from any member', async (t) => {
  const { bed, source, get } = await bedOf(t)
  bed.cluster.change({ ...bed.cluster.members.get('seed')!, protocol: OLDEST_PROTOCOL })
  for (const name of ['seed', 'a']) await get(name)
  assert.equal(source.fetches, 2)
})

test('in an unsecured cluster any member reads for all', async (t) => {
  const { source, get } = await bedOf(t, false)
  for (const name of ['a', 'b', 'seed']) await get(name)
  assert.equal(source.fetches, 1)
})
