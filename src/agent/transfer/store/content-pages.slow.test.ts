import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isPolycastError } from '../../../system/errors.ts'
import { fileCalls } from '../../../system/files/file-calls.ts'
import { memoryBytes } from '../../../system/memory/process-limits.ts'
import type { StoredContent } from './contract.ts'
import { freeBytes } from './space/free-space.ts'
import {
  fastDirectory,
  fill,
  makeEvenSample,
  mountExt4,
  openSample,
  partsOf,
  put,
  randomBytes,
  type Sample,
} from './testing/store-fixture.ts'

const MIB = 1024 * 1024
const OPTIONS = { skip: fileCalls() === undefined && 'needs the C library', timeout: 60_000 }

/** A sample with chunks of 1 MiB, of which those in `zeros` are zeros. */
function sampleOf(chunks: number, zeros: readonly number[] = []): Sample {
  const bytes = randomBytes('pages', chunks * MIB)
  for (const chunk of zeros) bytes.fill(0, chunk * MIB, (chunk + 1) * MIB)
  return makeEvenSample(bytes, MIB, MIB)
}

function ext4(context: TestContext, bytes: number): string | undefined {
  return mountExt4(context, join(fastDirectory(context), 'image'), bytes)
}

const takenMib = ({ path }: StoredContent): number => Math.floor((fs.statSync(path).blocks * 512) / MIB)

async function until(holds: () => boolean): Promise<void> {
  for (let tries = 0; !holds();) {
    assert.ok(++tries < 6000, `never true: ${String(holds)}`)
    await sleep(5)
  }
}

test('a content is allocated ahead, and its zeros are holes in the end', OPTIONS, async (context) => {
  const disk = ext4(context, 64 * MIB)
  if (disk === undefined) return
  const { store } = await openSample(context, join(disk, 'data'))
  const sample = sampleOf(32, [3, 4, 20, 31])
  const content = await store.create(sample.manifest, { name: 'dense' })
  await content.write(0, 1, partsOf(sample, 0, 1))
  await until(() => takenMib(content) === 32)
  await fill(content, sample)
  assert.equal(takenMib(content), 28)
  assert.ok(fs.readFileSync(content.path).equals(sample.bytes))
})

test('nothing is allocated for a sparse content, or in memory', OPTIONS, async (context) => {
  const disk = ext4(context, 64 * MIB)
  if (disk === undefined) return
  const sample = sampleOf(32)
  for (const [directory, diskBytes] of [[disk, 2 * MIB], [fastDirectory(context)]] as const) {
    const { store } = await openSample(context, join(directory, 'data'))
    const content = await store.create(sample.manifest, { name: 'sparse', diskBytes })
    await content.write(0, 1, partsOf(sample, 0, 1))
    await store.close()
    assert.equal(takenMib(content), 1)
  }
})

test('a failed write to the disk fails the transfer, and its chunks are fetched again', OPTIONS, async (context) => {
  const disk = ext4(context, 64 * MIB)
  if (disk === undefined) return
  const { store } = await openSample(context, join(disk, 'data'))
  const sample = sampleOf(24)
  const content = await store.create(sample.manifest, { name: 'lost' })
  const release = content.hold()
  const failing = context.mock.method(fileCalls()!, 'startWriting', () => Promise.reject(Object.assign(new Error('EIO'), { code: 'EIO' })))
  await content.write(0, 8, partsOf(sample, 0, 8))
  await until(() => content.have.count === 0)
  const isOfTheDisk = (error: unknown): boolean => isPolycastError(error, 'data-dir-unusable') && error.message.includes('EIO')
  await assert.rejects(content.write(8, 1, partsOf(sample, 8, 1)), isOfTheDisk)
  await assert.rejects(content.finish(), isOfTheDisk)
  failing.mock.restore()
  release()
  content.hold()
  await fill(content, sample)
})

test('a disk without room for the next blocks fails the transfer before they are written', OPTIONS, async (context) => {
  const disk = ext4(context, 64 * MIB)
  if (disk === undefined) return
  const { store } = await openSample(context, join(disk, 'data'))
  const sample = sampleOf(32)
  const content = await store.create(sample.manifest, { name: 'full' })
  const calls = fileCalls()!
  const allocate = calls.allocate.bind(calls)
  const allocating = context.mock.method(calls, 'allocate', (fd: number, position: number, bytes: number) => {
    fs.writeFileSync(join(disk, 'ballast'), Buffer.alloc(40 * MIB))
    return allocate(fd, position, bytes).finally(() => fs.rmSync(join(disk, 'ballast')))
  })
  await content.write(0, 1, partsOf(sample, 0, 1))
  await until(() => allocating.mock.callCount() > 0 && !fs.existsSync(join(disk, 'ballast')))
  await assert.rejects(content.write(1, 1, partsOf(sample, 1, 1)), (error) => isPolycastError(error, 'no-space'))
})

test('the room of a large file that an output replaces counts as free at once', OPTIONS, async (context) => {
  const disk = ext4(context, 128 * MIB)
  if (disk === undefined) return
  const { store } = await openSample(context, join(disk, 'data'))
  const content = await put(store, sampleOf(1))
  const output = join(disk, 'replaced')
  fs.writeFileSync(output, Buffer.alloc(64 * MIB, 1))
  assert.equal((await content.output(output, { overwrite: true })).method, 'move')
  assert.ok((await freeBytes(disk)) > 100 * MIB)
})

test('when a content is large compared with the memory, little of its data file or output stays cached', OPTIONS, async (context) => {
  if (spawnSync('fincore', ['--version']).status !== 0) return context.skip('needs fincore')
  const [disk, other] = [ext4(context, 128 * MIB), ext4(context, 128 * MIB)]
  if (disk === undefined || other === undefined) return
  const cachedMib = (path: string): number => Number(spawnSync('fincore', ['-nb', '-o', 'RES', path]).stdout) / MIB
  context.mock.method(os, 'totalmem', () => 100 * MIB)
  await until(() => memoryBytes() === 100 * MIB)
  context.after(async () => {
    context.mock.restoreAll()
    await until(() => memoryBytes() > 100 * MIB)
  })
  const { store } = await openSample(context, join(disk, 'data'))
  const sample = sampleOf(64)
  const content = await store.create(sample.manifest, { name: 'large' })
  await fill(content, sample)
  await until(() => cachedMib(content.path) === 32)
  const output = join(other, 'large')
  await content.output(output)
  assert.deepEqual([cachedMib(output), fs.statSync(content.path).size], [0, 0])
  for (let chunk = 0; chunk < 64; chunk++) await content.read(chunk, 1)
  await until(() => cachedMib(output) <= 32)
})
