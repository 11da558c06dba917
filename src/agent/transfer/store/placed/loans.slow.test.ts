import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { isPolycastError } from '../../../../system/errors.ts'
import {
  copyDataDirectory,
  makeTreeSample,
  mountDisk,
  openSample,
  partsOf,
  put,
  randomBytes,
  temporaryDirectory,
} from '../testing/store-fixture.ts'
import type { Sample } from '../testing/store-fixture.ts'
import type { Store, StoredContent } from '../store.ts'
import type { Content } from '../stored-content.ts'

const FILE_BYTES = 4 * 1024 * 1024

/** A directory with four files; `versions` says which of each. */
function version(...versions: number[]): Sample {
  const files = Object.fromEntries(versions.map((of, i) => [`${i}`, randomBytes(`${i} ${of}`, FILE_BYTES)]))
  const entries = Object.keys(files).map((path) => ({ kind: 'file', path, mode: 0o644, bytes: 0 }) as const)
  return makeTreeSample(entries, files, 16_384)
}

/** A store that has delivered the first version to a disk with hardly more room than one. */
async function makeBed(context: TestContext): Promise<{ store: Store; directory: string; site: string } | undefined> {
  const disk = mountDisk(context, 'size=28m')
  if (disk === undefined) return undefined
  const [directory, site] = [join(disk, 'data'), join(disk, 'site')]
  const { store } = await openSample(context, directory)
  await (await put(store, version(1, 1, 1, 1), 'site')).output(site)
  return { store, directory, site }
}

/** Receives a content: reuses chunks of this disk, and writes the rest as if fetched. */
async function receive(store: Store, sample: Sample): Promise<StoredContent> {
  const content = await store.create(sample.manifest, { name: 'site' })
  await content.reuse(0)
  for (let chunk = content.have.nextClear(0); chunk < content.have.length; chunk = content.have.nextClear(chunk))
    await content.write(chunk, 1, partsOf(sample, chunk, 1))
  await content.finish()
  return content
}

const isWhole = async (content: StoredContent, { bytes }: Sample): Promise<boolean> =>
  Buffer.from(await content.readBytes(0, bytes.length)).equals(bytes)

test('a new version of a directory is delivered where the disk has no room for both', async (context) => {
  const bed = await makeBed(context)
  if (bed === undefined) return
  const { store, directory, site } = bed
  for (const next of [version(1, 1, 2, 1), version(1, 1, 2, 1), version(3, 1, 2, 1)]) {
    const content = await receive(store, next)
    assert.ok(await isWhole(content, next), 'others can have it')
    await content.output(site, { overwrite: true })
    assert.ok(await isWhole(content, next))
    const delivered = ['0', '1', '2', '3'].map((name) => fs.readFileSync(join(site, name)))
    assert.ok(Buffer.concat(delivered).equals(next.bytes.subarray(next.manifest.treeBytes)))
  }
  assert.ok(fs.statfsSync(directory).bfree * fs.statfsSync(directory).bsize > 8 * 1024 * 1024, 'nothing is there twice')
})

test('chunks that are borrowed while earlier loans are being copied stay borrowed', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const site = join(temporaryDirectory(context), 'site')
  await (await put(store, version(1, 1, 1), 'site')).output(site)
  const next = version(1, 2, 1)
  const content = (await store.create(next.manifest, { name: 'site', dest: site })) as Content
  await content.reuse(content.have.length >> 1)
  const { data } = content
  const write = data.write.bind(data)
  data.write = async (...args) => {
    data.write = write
    await content.reuse(0)
    return write(...args)
  }
  await content.location.readyForFetch(site)
  for (let chunk = content.have.nextClear(0); chunk < content.have.length; chunk = content.have.nextClear(chunk))
    await content.write(chunk, 1, partsOf(next, chunk, 1))
  await content.finish()
  assert.ok(await isWhole(content, next))
})

test('a content that was not delivered before a crash does not count as complete', async (context) => {
  const bed = await makeBed(context)
  if (bed === undefined) return
  const next = version(1, 1, 2, 1)
  const content = await receive(bed.store, next)
  const copy = temporaryDirectory(context)
  copyDataDirectory(bed.directory, copy)
  const { store } = await openSample(context, copy)
  await store.settled()
  assert.equal(store.find(content.id)?.isComplete, false)
  assert.ok(await isWhole(await receive(store, next), next))
})

test('a borrowed chunk is missing once its file was changed', async (context) => {
  const bed = await makeBed(context)
  if (bed === undefined) return
  const next = version(1, 1, 2, 1)
  const content = await receive(bed.store, next)
  fs.writeFileSync(join(bed.site, '1'), 'edited')
  await assert.rejects(content.output(bed.site, { overwrite: true }), (error) => isPolycastError(error, 'content-incomplete'))
  assert.equal(fs.readFileSync(join(bed.site, '1'), 'utf8'), 'edited')
  assert.equal(content.isComplete, false)
  const again = await receive(bed.store, next)
  await again.output(bed.site, { overwrite: true })
  assert.ok(await isWhole(again, next))
})

test('a damaged content is whole again when it borrows its last chunks', async (context) => {
  const root = temporaryDirectory(context)
  const [site, other] = [join(root, 'site'), join(root, 'other')]
  const { store } = await openSample(context, join(root, 'data'))
  const sample = version(1, 1)
  const content = await put(store, sample, 'site')
  await content.output(other)
  await (await put(store, version(2, 1), 'site')).output(site)
  fs.rmSync(join(other, '1'))
  assert.equal(await content.checkUnchanged(), false)
  await content.location.readyForFetch(site)
  content.setDestination({ dest: site })
  assert.ok(await isWhole(await receive(store, sample), sample))
})
