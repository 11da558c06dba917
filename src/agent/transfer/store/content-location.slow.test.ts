/** A content's bytes move between the store and files of the machine, while other work or a crash comes in between. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { FileList } from '../../../outputs/disk/file-list.ts'
import { gate, turns } from '../../../system/testing/test-time.ts'
import { Handover } from './placed/handover.ts'
import { openSource } from './placed/placed-source.ts'
import { Placement } from './placed/placement.ts'
import { savePlacements } from './placed/places-file.ts'
import type { Content } from './stored-content.ts'
import { makeEvenSample, makeSample, openSample, put, randomBytes, temporaryDirectory, type Sample } from './testing/store-fixture.ts'

const MIB = 1024 * 1024
const SAMPLE = makeSample(randomBytes('sample', 20_000))

/** A store with one complete content, and a free name on the same disk. */
async function makeBed(context: TestContext, sample: Sample = SAMPLE) {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  const content = (await put(store, sample)) as Content
  return { directory, store, content, dest: join(fs.realpathSync(temporaryDirectory(context)), 'file') }
}

const isWhole = async (content: Content, { bytes }: Sample = SAMPLE): Promise<boolean> =>
  Buffer.from(await content.readBytes(0, bytes.length)).equals(bytes)

const listOf = (path: string, stampedLike: string = path): FileList =>
  FileList.of([{ path, offset: 0, bytes: SAMPLE.bytes.length, stamp: fs.statSync(stampedLike, { bigint: true }) }])

/** Opens a store again after an output has saved `dest` as the place of the bytes. `move` is the part of the move that was done. */
async function afterCrash(context: TestContext, setsTimes: boolean, move: (data: string, dest: string) => void) {
  const { directory, store, content, dest } = await makeBed(context)
  await store.close()
  if (setsTimes) fs.utimesSync(content.path, 1, 1)
  await savePlacements(join(content.directory, 'places'), [new Placement(listOf(dest, content.path))])
  move(content.path, dest)
  const again = (await openSample(context, directory)).store
  return { store: again, content: again.find(content.id) as Content, dest }
}

for (const setsTimes of [false, true]) {
  const times = setsTimes ? 'with new times' : 'with its old times'

  test(`a data file that a crash has left linked to its destination, ${times}, gives no edited bytes`, async (context) => {
    const { store, content, dest } = await afterCrash(context, setsTimes, fs.linkSync)
    await store.settled()
    assert.ok(await isWhole(content))
    fs.writeFileSync(dest, 'edited', { flag: 'r+' })
    await assert.rejects(content.read(0, 1), { code: 'content-incomplete' })
  })

  test(`when a crash keeps a data file from replacing an old file, ${times}, the next output delivers it`, async (context) => {
    const { store, content, dest } = await afterCrash(context, setsTimes, (_, old) => fs.writeFileSync(old, randomBytes('old', 20_000)))
    await store.settled()
    assert.equal(await content.checkUnchanged(), true)
    await content.output(dest, { overwrite: true })
    assert.ok(fs.readFileSync(dest).equals(SAMPLE.bytes))
    assert.ok(await isWhole(content))
  })
}

test('a pin right after a crash waits for the recovery, and so copies all chunks', async (context) => {
  const { store, content, dest } = await afterCrash(context, true, fs.renameSync)
  await store.pin(content.id)
  await store.settled()
  fs.rmSync(dest)
  assert.ok(await isWhole(content))
})

test('a content that is pinned while an output gives its copy away gets a copy again', async (context) => {
  const { store, content, dest } = await makeBed(context)
  const relocate = content.relocate.bind(content)
  let pinned: Promise<void> | undefined
  content.relocate = (...args) => {
    pinned ??= store.pin(content.id)
    return relocate(...args)
  }
  await content.output(dest)
  await pinned
  fs.rmSync(dest)
  assert.ok(await isWhole(content))
})

test('the next version waits for a pin that is copying the file which it replaces', async (context) => {
  const { store, content, dest } = await makeBed(context)
  await content.output(dest)
  const next = await put(store, makeSample(randomBytes('next', 20_000)))
  const { location } = content
  const [opened, open] = gate()
  void location.inTurn(() => opened)
  const pinned = store.pin(content.id)
  // The copy is held back until the output waits for it, or has ended.
  const reclaim = location.reclaim.bind(location)
  location.reclaim = () => (open(), reclaim())
  await next.output(dest, { overwrite: true }).finally(open)
  await pinned
  assert.ok(await isWhole(content))
})

test('finishing a content does not truncate the data file while the source is being copied into it', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const path = join(fs.realpathSync(temporaryDirectory(context)), 'source')
  fs.writeFileSync(path, SAMPLE.bytes)
  const content = (await store.create(SAMPLE.manifest, { name: 'source', source: await openSource(path, listOf(path)) })) as Content
  content.noteWritten(0, SAMPLE.manifest.knownChunks)
  const { data, location } = content
  const [write, inTurn] = [data.write.bind(data), location.inTurn.bind(location)]
  let finished: Promise<void> | undefined
  data.write = async (...args) => {
    await write(...args)
    // The copy goes on when `finish` waits for its turn, or has ended.
    const [opened, open] = gate()
    location.inTurn = (work) => (open(), inTurn(work))
    finished ??= content.finish()
    await Promise.race([opened, finished])
  }
  await location.reclaim()
  await finished
  assert.ok(await isWhole(content))
})

test('finishing a content again does not wait for its output', async (context) => {
  const { content } = await makeBed(context)
  const [opened, open] = gate()
  void content.location.inTurn(() => opened)
  const isFinished = await Promise.race([content.finish().then(() => true), turns().then(() => false)])
  open()
  assert.ok(isFinished)
})

test('the edited bytes of a delivered file are not copied back into the data file', async (context) => {
  const { content, dest } = await makeBed(context)
  await content.output(dest)
  fs.writeFileSync(dest, 'edited', { flag: 'r+' })
  await content.location.reclaim()
  const firstBytes = SAMPLE.manifest.chunkBytes(0)
  assert.ok(fs.readFileSync(content.path).equals(Buffer.from(SAMPLE.bytes).fill(0, 0, firstBytes)))
  assert.deepEqual(content.have.ranges(), [[1, SAMPLE.manifest.knownChunks - 1]])
})

test('the chunks that a failed output has truncated from the data file are missing at once', async (context) => {
  const sample = makeEvenSample(randomBytes('tight', 5 * MIB), MIB / 16, MIB / 16)
  const { content, dest } = await makeBed(context, sample)
  const full = Object.assign(fs.statfsSync(content.path), { blocks: 1, bfree: 0, bavail: 0 })
  context.mock.method(fs.promises, 'statfs', async () => full)
  const handover = new Handover(content)
  fs.writeFileSync(dest, sample.bytes.subarray(MIB))
  await handover.liesIn(FileList.of([{ path: dest, offset: MIB, bytes: 4 * MIB, stamp: fs.statSync(dest, { bigint: true }) }]), MIB)
  assert.equal(fs.statSync(content.path).size, MIB)
  fs.rmSync(dest)
  const givenUp = handover.giveUp()
  await assert.rejects(content.read(16, 1), { code: 'content-incomplete' })
  await givenUp
  assert.deepEqual(content.have.ranges(), [[0, 16]])
})

test('a content that is collected while it is being created keeps the open files of its source', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const path = join(fs.realpathSync(temporaryDirectory(context)), 'source')
  fs.writeFileSync(path, SAMPLE.bytes)
  const source = await openSource(path, listOf(path))
  const inner = store as unknown as { record: (...args: unknown[]) => Promise<void> }
  const record = inner.record.bind(store)
  context.mock.method(inner, 'record', (...args: unknown[]) => record(...args).then(() => store.gc()), { times: 1 })
  await store.create(SAMPLE.manifest, { name: 'source', source })
  assert.notEqual(source?.placement.fdOf(0), undefined)
})
