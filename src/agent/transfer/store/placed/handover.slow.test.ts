import assert from 'node:assert/strict'
import system, * as fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { test, type TestContext } from 'node:test'
import { isPolycastError } from '../../../../system/errors.ts'
import { until } from '../../../../system/testing/test-time.ts'
import { Handover } from './handover.ts'
import {
  copyDataDirectory,
  fastDirectory,
  makeSample,
  makeTreeSample,
  mountDisk,
  openSample,
  partsOf,
  put,
  randomBytes,
  temporaryDirectory,
} from '../testing/store-fixture.ts'
import type { Sample } from '../testing/store-fixture.ts'
import type { Store } from '../store.ts'
import type { Content } from '../stored-content.ts'

const code = (wanted: string) => (error: unknown) => isPolycastError(error) && error.code === wanted

const FILES = { a: randomBytes('a', 30_000), b: new Uint8Array(0), 'c/d': randomBytes('d', 20_000), e: randomBytes('e', 10) }
const ENTRIES = ['a', 'b', 'c', 'c/d', 'e'].map(
  (path) => ({ kind: path === 'c' ? 'directory' : 'file', path, mode: 0o755, bytes: 0 }) as const,
)

async function makeBed(context: TestContext, sample: Sample) {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  const content = (await put(store, sample)) as Content
  const out = temporaryDirectory(context)
  return { directory, store, content, out, dest: join(out, 'file') }
}

/** Gives the store's copy to `dest`, as an output of one file does. */
async function give(content: Content, dest: string): Promise<boolean> {
  const handover = new Handover(content)
  const isGiven = await handover.giveTo(dest, true, async (fd) => fs.fchmodSync(fd, 0o640))
  await handover.end(dest)
  return isGiven
}

/** Writes a tree's files, the last one first, as an output of a directory does. */
async function writeTree(
  content: Content,
  sample: Sample,
  out: string,
  files: Readonly<Record<string, Uint8Array>> = FILES,
): Promise<void> {
  const handover = new Handover(content)
  const staged = listOf(sample, out, files, '.new')
  let end = sample.bytes.length
  for (const [name, bytes] of Object.entries(files).toReversed()) {
    end -= bytes.length
    fs.mkdirSync(join(out, 'c'), { recursive: true })
    fs.writeFileSync(join(out, `${name}.new`), await content.readBytes(end, bytes.length))
    await handover.liesIn(staged, end)
  }
  for (const name of Object.keys(files)) fs.renameSync(join(out, `${name}.new`), join(out, name))
  await handover.liesIn(listOf(sample, out, files), 0)
  await handover.end(out)
}

/** The files of a sample below `out`, with the stamps of those that exist. */
function listOf(sample: Sample, out: string, files: Readonly<Record<string, Uint8Array>>, suffix: string = ''): FileList {
  const list = new FileList()
  for (const [name, { length }] of Object.entries(files)) {
    const path = join(out, name + suffix)
    if (length > 0) list.looks.set(list.add(path, 0, length), fs.statSync(path, { bigint: true, throwIfNoEntry: false }))
  }
  list.lineUp(sample.manifest.treeBytes)
  return list
}

async function isReadable(store: Store, { manifest, bytes }: Sample): Promise<boolean> {
  const content = store.find(store.contents()[0]?.id ?? '')
  assert.ok(content)
  assert.equal(content.manifest.knownChunks, manifest.knownChunks)
  return Buffer.from(await content.readBytes(0, bytes.length)).equals(bytes)
}

test('a delivered file is the only copy on the disk, belongs to the machine, and the content is read from it', async (context) => {
  const sample = makeSample(randomBytes('one', 50_000))
  const { directory, store, content, dest } = await makeBed(context, sample)
  assert.equal(await give(content, dest), true)
  assert.ok(fs.readFileSync(dest).equals(sample.bytes))
  assert.equal(fs.statSync(dest).mode & 0o777, 0o640)
  assert.equal(fs.statSync(dest).nlink, 1)
  assert.equal(fs.statSync(join(content.directory, 'data')).size, 0)
  assert.ok(store.usedBytes() < sample.bytes.length / 2, 'only what is known of it takes room')
  assert.deepEqual([store.contents()[0]?.path, store.contents()[0]?.state], [dest, 'complete'])
  assert.ok(await isReadable(store, sample))
  await store.close()
  const again = (await openSample(context, directory)).store
  assert.equal(again.contents()[0]?.state, 'complete')
  assert.ok(await isReadable(again, sample))
})

test('a content stays available while its data file is renamed to the destination', async (context) => {
  const { store, content, out } = await makeBed(context, makeSample(randomBytes('moved', 100)))
  for (let round = 0; round < 50; round++) {
    let isWritten = false
    const written = content.output(join(out, `${round}`)).finally(() => (isWritten = true))
    while (!isWritten) {
      assert.equal(await content.checkUnchanged(), true)
      await new Promise((resolve) => setImmediate(resolve))
    }
    await written
    // The store has its own copy again, which the next output gives away.
    await store.pin(content.id)
    await store.unpin(content.id)
  }
})

test('bytes appended to a delivered file stay there, and are not part of the content', async (context) => {
  const sample = makeSample(randomBytes('journal', 5000))
  const { directory, store, content, dest } = await makeBed(context, sample)
  await give(content, dest)
  fs.appendFileSync(dest, 'order 4711 paid')
  const inode = fs.statSync(dest).ino
  assert.equal(await content.checkUnchanged(), true)
  assert.deepEqual(await store.verify(content.id), { chunks: sample.manifest.knownChunks, bad: [] })
  await store.close()
  const again = (await openSample(context, directory)).store
  await again.settled()
  assert.ok(await isReadable(again, sample))
  assert.equal(fs.readFileSync(dest, 'utf8').endsWith('order 4711 paid'), true)
  assert.equal(fs.statSync(dest).ino, inode)
})

test('when a delivered file is edited, its changed chunks go missing, and are restored without touching the file', async (context) => {
  const sample = makeSample(randomBytes('changed', 50_000))
  const { store, content, out, dest } = await makeBed(context, sample)
  await give(content, dest)
  const fd = fs.openSync(dest, 'r+')
  fs.writeSync(fd, 'mine', sample.manifest.chunkOffset(7))
  fs.closeSync(fd)
  const edited = fs.readFileSync(dest)
  await assert.rejects(content.read(7, 1), code('content-incomplete'))
  assert.equal(content.have.has(7), false)
  assert.equal(store.contents()[0]?.state, 'partial')
  assert.deepEqual(Buffer.from(await content.read(6, 1)), Buffer.from(partsOf(sample, 6, 1)[0] ?? ''))
  await content.write(7, 1, partsOf(sample, 7, 1))
  await content.finish()
  assert.ok(await isReadable(store, sample))
  assert.equal(await give(content, join(out, 'second')), true)
  assert.ok(fs.readFileSync(join(out, 'second')).equals(sample.bytes))
  assert.ok(fs.readFileSync(dest).equals(edited), 'the file with the edit is as its owner left it')
})

test('when a delivered file is removed, its chunks go missing, and a link in its place is not followed', async (context) => {
  const sample = makeSample(randomBytes('removed', 5000))
  const { content, out, dest } = await makeBed(context, sample)
  await give(content, dest)
  fs.renameSync(dest, join(out, 'elsewhere'))
  fs.symlinkSync('elsewhere', dest)
  assert.equal(await content.checkUnchanged(), false)
  assert.equal(content.have.count, 0)
})

test('a delivered directory holds its content, and each file supplies the chunks that it still has', async (context) => {
  const sample = makeTreeSample(ENTRIES, FILES)
  const { directory, store, content, out } = await makeBed(context, sample)
  await writeTree(content, sample, out)
  assert.equal(fs.statSync(join(content.directory, 'data')).size, sample.manifest.treeBytes)
  assert.ok(await isReadable(store, sample))
  await store.close()
  const again = (await openSample(context, directory)).store
  assert.ok(await isReadable(again, sample))
  const found = again.find(content.id) as Content
  fs.rmSync(join(out, 'c'), { recursive: true })
  assert.equal(await found.checkUnchanged(), false)
  const first = sample.manifest.chunkAt(sample.manifest.treeBytes + FILES.a.length - 1)
  assert.ok(found.have.hasRange(0, first) && !found.have.has(first + 1))
  assert.equal((await found.readBytes(0, sample.manifest.treeBytes)).length, sample.manifest.treeBytes)
})

test('a pinned content keeps a copy of its own, also when it is pinned later', async (context) => {
  const sample = makeSample(randomBytes('pinned', 5000))
  const { store, content, out, dest } = await makeBed(context, sample)
  await store.pin(content.id)
  assert.equal(await give(content, dest), false)
  assert.equal(fs.existsSync(dest), false)
  await store.unpin(content.id)
  assert.equal(await give(content, dest), true)
  await store.pin(content.id)
  fs.rmSync(out, { recursive: true })
  assert.ok(await isReadable(store, sample))
  assert.equal(fs.statSync(join(content.directory, 'data')).size, 5000)
})

test("when another file takes the destination's name meanwhile, it is left alone, and the store keeps its copy", async (context) => {
  const sample = makeSample(randomBytes('taken', 5000))
  const { store, content, dest } = await makeBed(context, sample)
  fs.writeFileSync(dest, 'mine')
  await assert.rejects(
    new Handover(content).giveTo(dest, false, async () => undefined),
    { code: 'EEXIST' },
  )
  assert.equal(fs.readFileSync(dest, 'utf8'), 'mine')
  assert.ok(await isReadable(store, sample))
  assert.equal(fs.statSync(join(content.directory, 'data')).size, 5000)
})

test('after a crash right after the rename, the bytes are found at the destination', async (context) => {
  const sample = makeSample(randomBytes('crash', 50_000))
  const { directory, content, dest } = await makeBed(context, sample)
  const copy = temporaryDirectory(context)
  copyDataDirectory(directory, copy)
  await give(content, dest)
  const inCopy = join(copy, 'contents', content.id)
  fs.copyFileSync(join(content.directory, 'places'), join(inCopy, 'places'))
  fs.rmSync(join(inCopy, 'data'))
  const { store } = await openSample(context, copy)
  await store.settled()
  assert.equal(store.contents()[0]?.state, 'complete')
  assert.ok(await isReadable(store, sample))
})

test('after a crash right before the rename, the bytes are found in the store', async (context) => {
  const sample = makeSample(randomBytes('crash', 50_000))
  const { directory, content, dest } = await makeBed(context, sample)
  const copy = temporaryDirectory(context)
  copyDataDirectory(directory, copy)
  await give(content, dest)
  const inCopy = join(copy, 'contents', content.id)
  fs.copyFileSync(join(content.directory, 'places'), join(inCopy, 'places'))
  fs.utimesSync(join(inCopy, 'data'), 1, 1)
  fs.rmSync(dest)
  const { store } = await openSample(context, copy)
  await store.settled()
  assert.ok(await isReadable(store, sample))
})

test('a directory is written where the disk has hardly more room than its own size', async (context) => {
  const disk = mountDisk(context, 'size=24m')
  if (disk === undefined) return
  const names = ['1', '2', '3', '4']
  const files = Object.fromEntries(names.map((name) => [name, randomBytes(name, 4 * 1024 * 1024)]))
  const sample = makeTreeSample(
    names.map((path) => ({ kind: 'file', path, mode: 0o644, bytes: 0 })),
    files,
  )
  const { store } = await openSample(context, join(disk, 'data'))
  const content = (await put(store, sample)) as Content
  const handover = new Handover(content)
  const staged = listOf(sample, disk, files, '.new')
  let end = sample.bytes.length
  for (const name of names.toReversed()) {
    end -= 4 * 1024 * 1024
    fs.writeFileSync(join(disk, `${name}.new`), await content.readBytes(end, 4 * 1024 * 1024))
    await handover.liesIn(staged, end)
    assert.ok(await isReadable(store, sample), 'others can go on fetching it')
  }
  for (const name of names) fs.renameSync(join(disk, `${name}.new`), join(disk, name))
  await handover.liesIn(listOf(sample, disk, files), 0)
  assert.ok(await isReadable(store, sample), 'also after the renames')
  await handover.end(disk)
  for (const name of names) assert.ok(fs.readFileSync(join(disk, name)).equals(files[name] as Uint8Array))
  assert.ok(await isReadable(store, sample))
})

test('the copy of a sent directory goes when nobody uses it any more, unless its files have changed', async (context) => {
  const sample = makeTreeSample(ENTRIES, FILES)
  for (const hasChanged of [false, true]) {
    const { store, content, out } = await makeBed(context, sample)
    let offset = sample.manifest.treeBytes
    fs.mkdirSync(join(out, 'c'))
    const files = Object.entries(FILES).map(([name, bytes]) => {
      fs.writeFileSync(join(out, name), bytes)
      const file = { path: join(out, name), offset, bytes: bytes.length, stamp: fs.statSync(join(out, name), { bigint: true }) }
      offset += bytes.length
      return file
    })
    const release = content.hold()
    content.location.leaveAt(out, FileList.of(files))
    if (hasChanged) fs.appendFileSync(join(out, 'e'), 'more')
    release()
    for (let tries = 0; !hasChanged && content.placedAt === undefined; tries++) {
      assert.ok(tries < 5000, 'the copy goes')
      await new Promise((resolve) => setTimeout(resolve, 2))
    }
    assert.ok(await isReadable(store, sample))
    assert.deepEqual([store.contents()[0]?.kept, store.contents()[0]?.keptAt], hasChanged ? [undefined, undefined] : ['last-version', out])
    await store.close()
    assert.equal(fs.statSync(join(content.directory, 'data')).size, hasChanged ? sample.bytes.length : sample.manifest.treeBytes)
  }
})

test('the lists of older directories leave the memory, and are read again when they are needed', async (context) => {
  const { store } = await openSample(context, fastDirectory(context))
  const send = async (seed: string) => {
    const files = Object.fromEntries(Array.from({ length: 1024 }, (_, index) => [`${1000 + index}`, randomBytes(seed + index, 9)]))
    const sample = makeTreeSample(
      Object.keys(files).map((path) => ({ kind: 'file', path, mode: 0o644, bytes: 0 })),
      files,
    )
    const [content, out] = [(await put(store, sample)) as Content, fastDirectory(context)]
    for (const [name, bytes] of Object.entries(files)) fs.writeFileSync(join(out, name), bytes)
    const release = content.hold()
    content.location.leaveAt(out, listOf(sample, out, files))
    return { sample, content, release }
  }
  const [older, newer] = [await send('older'), await send('newer')]
  const listedFiles = (): number[] => [older, newer].map(({ content }) => content.location.listedFiles)
  store.freeLists(2048)
  assert.deepEqual(listedFiles(), [1024, 1024])
  store.freeLists(1)
  assert.deepEqual(listedFiles(), [0, 1024])
  older.release()
  await until(() => older.content.placedAt !== undefined)
  await older.content.location.inTurn(() => older.content.location.freeLists())
  assert.deepEqual(listedFiles(), [1024, 1024], 'a list that was just used stays')
  await older.content.location.freeLists()
  assert.deepEqual(listedFiles(), [0, 1024])
  assert.ok(await isReadable(store, older.sample))
})

test('the files of a chunk are opened once for several nearby reads', async (context) => {
  const files = Object.fromEntries(
    Array.from({ length: 300 }, (_, index) => [`f${String(index).padStart(3, '0')}`, randomBytes(`${index}`, 5)]),
  )
  const entries = Object.keys(files).map((path) => ({ kind: 'file', path, mode: 0o644, bytes: 0 }) as const)
  const sample = makeTreeSample(entries, files)
  const { content, out } = await makeBed(context, sample)
  await writeTree(content, sample, out, files)
  const opened = context.mock.method(system, 'openSync')
  syncBuiltinESMExports()
  context.after(() => {
    opened.mock.restore()
    syncBuiltinESMExports()
  })
  const release = content.hold()
  let at = sample.manifest.treeBytes
  for (const bytes of Object.values(files)) {
    assert.deepEqual(Buffer.from(await content.readBytes(at, bytes.length)), Buffer.from(bytes))
    at += bytes.length
  }
  release()
  const count = opened.mock.callCount()
  assert.ok(count >= 300 && count < 4 * 300, `${count} files were opened`)
})
