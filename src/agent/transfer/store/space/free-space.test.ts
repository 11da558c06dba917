import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { isPolycastError } from '../../../../system/errors.ts'
import { freeBytes, requireRoom } from './free-space.ts'
import { makeSample, mountDisk, openSample, put, randomBytes, temporaryDirectory } from '../testing/store-fixture.ts'

const MIB = 1024 * 1024

test('a content that will not fit on the disk of its destination is refused before it is fetched', async (context) => {
  const disk = mountDisk(context, 'size=8m')
  if (disk === undefined) return
  const store = temporaryDirectory(context)
  const dest = join(disk, 'not', 'there', 'yet')
  assert.ok((await freeBytes(dest)) <= 8 * MIB)
  await requireRoom(dest, store, 7 * MIB)
  await assert.rejects(requireRoom(dest, store, 9 * MIB), (error) => isPolycastError(error, 'no-space') && error.params['path'] === dest)
  await requireRoom(join(store, 'x'), store, Number.MAX_SAFE_INTEGER)
  fs.mkdirSync(join(disk, 'app'))
  fs.writeFileSync(join(disk, 'app', 'unchanged'), randomBytes('unchanged', 5 * MIB))
  await requireRoom(join(disk, 'app'), store, 7 * MIB)
  await assert.rejects(requireRoom(join(disk, 'other'), store, 7 * MIB), (error) => isPolycastError(error, 'no-space'))
})

test('an image that is mostly holes fits where its length would not', async (context) => {
  const disk = mountDisk(context, 'size=8m')
  if (disk === undefined) return
  const { store } = await openSample(context, join(disk, 'data'))
  const bytes = new Uint8Array(20 * MIB)
  bytes.set(randomBytes('island', MIB), 5 * MIB)
  const sample = makeSample(bytes, 64 * 1024)
  await assert.rejects(store.create(sample.manifest, { name: 'image' }), (error) => isPolycastError(error, 'no-space'))
  await store.create(sample.manifest, { name: 'image', diskBytes: 2 * MIB })
  const content = await put(store, sample)
  assert.equal(content.isComplete, true)
})
