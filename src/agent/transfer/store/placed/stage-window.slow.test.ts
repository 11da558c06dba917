/** A new directory's chunks bypass the store and go straight to its staged files. They are not lost, however the stage ends. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { Tree } from '../../../../core/content/tree.ts'
import { Random } from '../../../../core/lib/random.ts'
import { partPath } from '../../../../outputs/stage-name.ts'
import { until } from '../../../../system/testing/test-time.ts'
import type { Store } from '../store.ts'
import type { Content } from '../stored-content.ts'
import { copyDataDirectory, fastDirectory, makeTreeSample, mountDisk, openSample, partsOf, randomBytes } from '../testing/store-fixture.ts'
import { SAVE_MS, StageWindow, WINDOW_BYTES } from './stage-window.ts'

const { setTimeout: realTimeout } = globalThis
const MIB = 1024 * 1024
const RUN_CHUNKS = 16

/** Small files, a file with holes, and a large one. Together they are longer than the window. */
const FILES: Record<string, Uint8Array> = {
  ...Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`a${i}`, randomBytes(`${i}`, 1 + ((i * 7919) % 40_000))])),
  empty: new Uint8Array(0),
  holes: Buffer.concat([randomBytes('holes', MIB), Buffer.alloc(8 * MIB)]),
  large: randomBytes('large', WINDOW_BYTES),
}
const SAMPLE = makeTreeSample(
  Object.keys(FILES).map((path) => ({ kind: 'file', path, mode: 0o644, bytes: 0 })),
  FILES,
  16_384,
)
const { manifest } = SAMPLE
const FIRST = manifest.chunkAt(manifest.treeBytes) + 1
/** The chunks before this one fill the small files, the file with holes, and half of the large one. */
const MIDDLE = manifest.chunkAt(SAMPLE.bytes.length - WINDOW_BYTES / 2)

async function makeBed(context: TestContext, { root = fastDirectory(context), saveMs = 3_600_000 } = {}) {
  const [directory, site] = [join(root, 'data'), join(root, 'sites', 'site')]
  fs.mkdirSync(dirname(site), { recursive: true })
  const { store } = await openSample(context, directory)
  const content = (await store.create(manifest, { name: 'site' })) as Content
  const abort = new AbortController()
  const write = (first: number, count: number) => content.write(first, count, partsOf(SAMPLE, first, count))
  const asides = (): string[] => [site, dirname(site)].flatMap(asidesIn)
  context.mock.restoreAll()
  const wrote = context.mock.method(StageWindow.prototype, 'wrote')
  context.mock.method(globalThis, 'setTimeout', (run: () => void, ms: number) => realTimeout(run, ms === SAVE_MS ? saveMs : ms))
  function stagedEnd(): number {
    const ends = new Map(wrote.mock.calls.flatMap(({ arguments: [offset, bytes] }) => (bytes > 0 ? [[offset, offset + bytes]] : [])))
    let end = manifest.treeBytes
    while (ends.has(end)) end = ends.get(end)!
    return end
  }
  async function begin(): Promise<{ ended: Promise<void> }> {
    const ended = content.stageEarly(site, { overwrite: true }, abort.signal)
    await write(0, FIRST)
    // The window opens before the first directory is made.
    await until(() => asides().some((aside) => fs.readdirSync(aside).length > 0))
    return { ended }
  }
  /** Writes runs in order, at the pace of a network that is slower than the disk. */
  async function receive(end: number): Promise<void> {
    for (let chunk; (chunk = content.have.nextClear(0)) < end;) {
      const count = Math.min(RUN_CHUNKS, end - chunk)
      await until(() => manifest.chunkOffset(chunk + count) <= stagedEnd() + WINDOW_BYTES)
      await write(chunk, count)
    }
  }
  function assertDelivered(): void {
    for (const [path, bytes] of Object.entries(FILES)) assert.ok(fs.readFileSync(join(site, path)).equals(bytes), path)
    assert.deepEqual(asides(), [])
  }
  return { directory, site, store, content, abort, write, asides, stagedEnd, begin, receive, assertDelivered }
}

function stagedPath(aside: string, path: string): string {
  const tree = Tree.read(SAMPLE.bytes.subarray(0, manifest.treeBytes)) as Tree
  return join(aside, 'site', partPath(path, tree.indexOf(path)! + 1))
}

function asidesIn(path: string): string[] {
  const names = fs.existsSync(path) ? fs.readdirSync(path) : []
  return names.filter((name) => name.startsWith('.polycast-')).map((name) => join(path, name))
}

function takenBytes(path: string): number {
  return fs.statSync(path).blocks * 512
}

async function assertHolds(content: Content, end: number): Promise<void> {
  assert.deepEqual(content.have.ranges(), [[0, end]])
  assert.ok(Buffer.from(await content.read(0, end)).equals(SAMPLE.bytes.subarray(0, manifest.chunkOffset(end))))
}

async function contentIn(store: Store): Promise<Content> {
  const content = (await store.create(manifest, { name: 'site' })) as Content
  await store.settled()
  return content
}

test('chunks that come in order bypass the store, and peers can read them all the time', async (context) => {
  const bed = await makeBed(context)
  const { ended } = await bed.begin()
  for (const end of [MIDDLE, manifest.knownChunks]) {
    await bed.receive(end)
    await assertHolds(bed.content, end)
  }
  await bed.content.finish()
  assert.ok(takenBytes(bed.content.path) < MIB, 'the store has only the tree')
  assert.equal(bed.content.toRecord().complete, undefined)
  const write = context.mock.method(bed.content.data, 'write')
  await bed.content.output(bed.site, { overwrite: true })
  await ended
  assert.equal(write.mock.callCount(), 0)
  bed.assertDelivered()
  assert.ok(takenBytes(join(bed.site, 'holes')) < 2 * MIB)
  assert.notEqual(bed.content.toRecord().complete, undefined)
  assert.ok(!fs.existsSync(join(bed.content.directory, 'stage')))
  await assertHolds(bed.content, manifest.knownChunks)
})

test('after a cancel the store has all chunks that had come, with their holes', async (context) => {
  const bed = await makeBed(context)
  const { ended } = await bed.begin()
  await bed.receive(MIDDLE)
  bed.abort.abort()
  await ended
  assert.deepEqual(bed.asides(), [])
  assert.ok(bed.content.loans.isEmpty)
  await assertHolds(bed.content, MIDDLE)
  assert.ok(takenBytes(bed.content.path) < manifest.chunkOffset(MIDDLE) - 7 * MIB)
})

test('the ring is saved to the data file while the stage waits long for a missing chunk', async (context) => {
  const bed = await makeBed(context, { saveMs: 10 })
  await bed.begin()
  await bed.write(FIRST + 1, RUN_CHUNKS)
  assert.ok(!bed.content.loans.isEmpty)
  await until(() => bed.content.loans.isEmpty)
  const [start, end] = [manifest.chunkOffset(FIRST + 1), manifest.chunkOffset(FIRST + 1 + RUN_CHUNKS)]
  assert.ok(fs.readFileSync(bed.content.path).subarray(start, end).equals(SAMPLE.bytes.subarray(start, end)))
})

test('a store that is closed in the middle has all chunks at its next start', async (context) => {
  const bed = await makeBed(context)
  const { ended } = await bed.begin()
  await bed.receive(MIDDLE)
  await bed.store.close()
  await ended
  const { store } = await openSample(context, bed.directory)
  await assertHolds(await contentIn(store), MIDDLE)
  assert.deepEqual(bed.asides(), [])
})

test('after a crash the chunks are found in the staged files, also if those have been renamed', async (context) => {
  for (const isRenamed of [false, true]) {
    const bed = await makeBed(context)
    await bed.begin()
    await bed.receive(manifest.knownChunks)
    await bed.content.finish()
    const [aside] = bed.asides() as [string]
    await until(() => bed.stagedEnd() === SAMPLE.bytes.length)
    const copy = fastDirectory(context)
    copyDataDirectory(bed.directory, copy)
    await bed.store.close()
    if (isRenamed) {
      for (const path of Object.keys(FILES)) fs.renameSync(stagedPath(aside, path), join(aside, 'site', path))
      fs.renameSync(join(aside, 'site'), bed.site)
    }
    const content = await contentIn((await openSample(context, copy)).store)
    await assertHolds(content, manifest.knownChunks)
    assert.deepEqual(bed.asides(), [])
    assert.ok(!fs.existsSync(join(content.directory, 'stage')))
  }
})

test('chunks in a staged file that another program has removed count as missing, and the others stay', async (context) => {
  const bed = await makeBed(context)
  const { ended } = await bed.begin()
  await bed.receive(MIDDLE)
  fs.rmSync(stagedPath(bed.asides()[0]!, 'a100'))
  await assert.rejects(bed.content.read(0, MIDDLE, Buffer.alloc(manifest.chunkOffset(MIDDLE))), { code: 'content-incomplete' })
  await ended
  const { count } = bed.content.have
  assert.ok(count < MIDDLE && count > MIDDLE - 8, `${count} of ${MIDDLE}`)
  for (let chunk; (chunk = bed.content.have.nextClear(0)) < manifest.knownChunks;) await bed.write(chunk, 1)
  await bed.content.finish()
  await bed.content.output(bed.site, { overwrite: true })
  bed.assertDelivered()
})

test('chunks for which the store has no room after a cancel count as missing', async (context) => {
  const disk = mountDisk(context, 'size=256m')
  if (disk === undefined) return
  const bed = await makeBed(context, { root: disk })
  const { ended } = await bed.begin()
  await bed.receive(MIDDLE)
  assert.throws(() => fs.writeFileSync(join(disk, 'filler'), Buffer.alloc(256 * MIB)), { code: 'ENOSPC' })
  bed.abort.abort()
  await ended
  assert.deepEqual(bed.asides(), [])
  assert.ok(bed.content.have.count < MIDDLE)
  assert.deepEqual((await bed.content.verify()).bad, [])
})

test('runs in any order give the same files, at a missing or an empty destination, and for a pinned content', async (context) => {
  for (let seed = 0; seed < 4; seed++) {
    const random = new Random(`order ${seed}`)
    const bed = await makeBed(context)
    if (seed % 2 === 1) fs.mkdirSync(bed.site)
    const ended = bed.content.stageEarly(bed.site, { overwrite: true }, bed.abort.signal)
    const runs = Array.from({ length: Math.ceil(manifest.knownChunks / RUN_CHUNKS) }, (_, run) => run * RUN_CHUNKS)
    const late = runs.map((first) => ({ first, at: first + random.below(1 + seed * 500) }))
    for (const { first } of late.toSorted((a, b) => a.at - b.at)) {
      await bed.write(first, Math.min(RUN_CHUNKS, manifest.knownChunks - first))
      const chunk = random.below(manifest.knownChunks)
      if (bed.content.have.has(chunk)) assert.deepEqual(new Uint8Array(await bed.content.read(chunk, 1)), partsOf(SAMPLE, chunk, 1)[0])
      await new Promise((resolve) => setTimeout(resolve, 1))
    }
    await bed.content.finish()
    if (seed === 2) await bed.store.pin(bed.content.id)
    await bed.content.output(bed.site, { overwrite: true })
    await ended
    bed.assertDelivered()
    if (bed.content.isPinned) fs.rmSync(bed.site, { recursive: true })
    await assertHolds(bed.content, manifest.knownChunks)
  }
})
