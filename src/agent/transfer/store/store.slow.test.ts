import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Manifest } from '../../../core/content/manifest.ts'
import { toHex } from '../../../core/lib/bytes.ts'
import { isPolycastError } from '../../../system/errors.ts'
import { FileList } from '../../../outputs/disk/file-list.ts'
import { until } from '../../../system/testing/test-time.ts'
import { openSource } from './placed/placed-source.ts'
import { BLOCK_BYTES } from './space/garbage.ts'
import {
  fill,
  hash,
  makeAuthor,
  makeSample,
  openSample,
  partsOf,
  put,
  randomBytes,
  temporaryDirectory,
  verifySignature,
  type Sample,
} from './testing/store-fixture.ts'
import { openStore, type Store, type StoredContent } from './store.ts'
import type { Content } from './stored-content.ts'

const code = (wanted: string) => (error: unknown) => isPolycastError(error) && error.code === wanted

function sampleOf(seed: string, bytes: number = 20_000): Sample {
  return makeSample(randomBytes(seed, bytes))
}

async function readAll(content: { readBytes(offset: number, length: number): Promise<Uint8Array> }, { bytes }: Sample): Promise<boolean> {
  return Buffer.from(await content.readBytes(0, bytes.length)).equals(bytes)
}

test('chunks are written in any order, read back, and there after a restart', async (context) => {
  const directory = temporaryDirectory(context)
  const sample = sampleOf('order')
  const { store } = await openSample(context, directory)
  const content = await store.create(sample.manifest, { name: 'a file' })
  const count = sample.manifest.knownChunks
  assert.equal(content.isComplete, false)
  await Promise.all(
    Array.from({ length: count }, (_, i) => (i * 7) % count).map((chunk) => content.write(chunk, 1, partsOf(sample, chunk, 1))),
  )
  assert.ok(content.isComplete && content.have.isFull())
  await content.finish()
  assert.deepEqual(fs.readFileSync(content.path), Buffer.from(sample.bytes))
  const third = await content.read(3, 2)
  assert.deepEqual(Buffer.from(third), Buffer.concat(partsOf(sample, 3, 2)))
  const into = new Uint8Array(third.length)
  assert.equal(await content.read(3, 2, into), into)
  assert.deepEqual(into, new Uint8Array(third))
  await store.close()

  const again = (await openSample(context, directory)).store
  assert.equal(again.contents().length, 1)
  const info = again.contents()[0]
  assert.equal(info?.state, 'complete')
  assert.equal(info.name, 'a file')
  assert.equal(info.haveBytes, sample.bytes.length)
  const found = again.find(info.id)
  assert.ok(found !== undefined && found.isComplete && (await readAll(found, sample)))
})

test('after a restart, a partial content resumes where it stopped', async (context) => {
  const directory = temporaryDirectory(context)
  const sample = sampleOf('partial')
  const { store } = await openSample(context, directory)
  const content = await store.create(sample.manifest, { name: 'x' })
  await content.write(2, 3, partsOf(sample, 2, 3))
  await assert.rejects(content.read(1, 2), code('content-incomplete'))
  await assert.rejects(content.finish(), code('content-incomplete'))
  await assert.rejects(content.output(join(directory, 'out')), code('content-incomplete'))
  await store.close()
  await assert.rejects(content.write(0, 1, partsOf(sample, 0, 1)), code('shutting-down'))

  const again = (await openSample(context, directory)).store
  const found = await again.create(sample.manifest, { name: 'x' })
  assert.deepEqual(found.have.ranges(), [[2, 3]])
  await fill(found, sample)
  assert.ok(await readAll(found, sample))
  assert.equal(again.contents()[0]?.haveBytes, sample.bytes.length)
})

test('an empty content is stored like any other', async (context) => {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  const content = await put(store, makeSample(new Uint8Array(0)))
  assert.ok(content.isComplete)
  assert.equal((await content.readBytes(0, 0)).length, 0)
  await content.output(join(directory, 'empty'))
  assert.equal(fs.statSync(join(directory, 'empty')).size, 0)
})

test('a growing content is found by both its ids once it is sealed, and survives a restart', async (context) => {
  const directory = temporaryDirectory(context)
  const bytes = randomBytes('growing', 8000)
  const author = makeAuthor()
  const manifest = Manifest.growing(author.headerBytes, hash, verifySignature) as Manifest
  const { store } = await openSample(context, directory)
  const content = await store.create(manifest, { name: 'growing' })
  for (let at = 0; at < bytes.length; at += 1000) {
    const part = bytes.subarray(at, at + 1000)
    author.append(1000, hash(part))
    manifest.addSegment(author.flush() as Uint8Array)
    await content.manifestGrew()
    await content.write(at / 1000, 1, [part])
  }
  assert.equal(content.isComplete, false, 'it may go on')
  const { sealBytes, contentId } = author.finish()
  assert.equal(manifest.seal(sealBytes), undefined)
  await content.manifestGrew()
  assert.ok(content.isComplete)
  await content.finish()
  const ids = [toHex(contentId), toHex(manifest.swarmId)]
  for (const id of ids) for (const name of [id, id.slice(0, 8), id.toUpperCase()]) assert.equal(store.find(name)?.id, ids[1])
  await store.close()

  const again = (await openSample(context, directory)).store
  for (const id of ids) assert.equal(again.find(id)?.isComplete, true)
  const found = await again.create(manifest, { name: 'growing' })
  assert.deepEqual(Buffer.from(await found.readBytes(0, bytes.length)), Buffer.from(bytes))
  assert.equal(again.contents()[0]?.id, ids[0])
})

/** Puts a content that was published growing and then sealed. Each call gives another swarm id. */
async function putGrown(store: Store, bytes: Uint8Array, name: string): Promise<StoredContent> {
  const author = makeAuthor()
  const manifest = Manifest.growing(author.headerBytes, hash, verifySignature) as Manifest
  const content = await store.create(manifest, { name })
  author.append(bytes.length, hash(bytes))
  manifest.addSegment(author.flush() as Uint8Array)
  manifest.seal(author.finish().sealBytes)
  await content.manifestGrew()
  await content.write(0, 1, [bytes])
  await content.finish()
  return content
}

async function untilOne(store: Store): Promise<void> {
  for (let tries = 0; store.contents().length > 1; tries++) {
    assert.ok(tries < 5000, 'the other one goes')
    await new Promise((resolve) => setTimeout(resolve, 2))
  }
}

test('when the same bytes are published twice, the older content goes once it is released, and its pin is kept', async (context) => {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  const bytes = randomBytes('twice', 1000)
  const first = await putGrown(store, bytes, 'first')
  const id = store.contents()[0]!.id
  await store.pin(id)
  const release = first.hold('a transfer')
  const second = await putGrown(store, bytes, 'second')
  assert.notEqual(first.id, second.id)
  assert.equal(store.contents().length, 2, 'one that is in use stays')
  release()
  await untilOne(store)
  assert.equal(store.find(id)?.id, second.id)
  assert.equal(store.contents()[0]?.pinned, true)
  const third = await putGrown(store, bytes, 'third')
  await untilOne(store)
  assert.equal(store.find(id)?.id, third.id)
  await store.close()
  const again = (await openSample(context, directory)).store
  assert.deepEqual(
    again.contents().map((info) => [info.id, info.state, info.name, info.pinned]),
    [[id, 'complete', 'third', true]],
  )
  assert.equal(fs.readdirSync(join(directory, 'contents')).length, 1)
})

test('when contents with the same bytes are released at once, one stays, and is pinned if any of them was', async (context) => {
  for (const [count, pinned] of [
    [2, undefined],
    [3, undefined],
    [2, 0],
    [3, 1],
  ] as const) {
    const directory = temporaryDirectory(context)
    const { store } = await openSample(context, directory)
    const bytes = randomBytes('twins', 1000)
    const twins: StoredContent[] = []
    const releases: (() => void)[] = []
    for (let index = 0; index < count; index++) {
      twins.push(await putGrown(store, bytes, `twin ${index}`))
      releases.push(twins[index]!.hold('a transfer'))
    }
    if (pinned !== undefined) await store.pin(twins[pinned]!.id)
    for (const release of releases) release()
    await untilOne(store)
    await store.close()
    const again = (await openSample(context, directory)).store
    assert.deepEqual(
      again.contents().map((info) => [info.state, info.pinned]),
      [['complete', pinned !== undefined]],
    )
  }
})

test('when two contents have the same bytes and one loses its file, a lookup by id finds the other', async (context) => {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  const bytes = randomBytes('twice', 1000)
  const first = await putGrown(store, bytes, 'first')
  const id = store.contents()[0]!.id
  const release = first.hold('a transfer')
  const dest = join(temporaryDirectory(context), 'delivered')
  await first.output(dest)
  const second = await putGrown(store, bytes, 'second')
  fs.rmSync(dest)
  assert.equal(await first.checkUnchanged(), false)
  assert.equal(store.find(id), second)
  release()
})

test('creating an existing content returns it, with the new entries of the manifest added', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const sample = sampleOf('twice')
  const rootOnly = Manifest.sealed(sample.manifest.rootBytes() as Uint8Array, hash) as Manifest
  const [first, second] = await Promise.all([store.create(rootOnly, { name: 'a' }), store.create(rootOnly, { name: 'b' })])
  assert.equal(first, second)
  assert.equal(first.manifest.knownChunks, 0)
  const third = await store.create(sample.manifest, { name: 'c' })
  assert.equal(third, first)
  assert.equal(first.manifest.knownChunks, sample.manifest.knownChunks)
  assert.equal(first.have.length, sample.manifest.knownChunks)
  await fill(third, sample)
  assert.equal(store.contents().length, 1)
})

test('a prefix of at least 8 digits finds a content, unless several ids share it', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const content = await put(store, sampleOf('prefix'))
  assert.equal(store.find(content.id.slice(0, 8)), content)
  assert.equal(store.find(content.id.slice(0, 63)), content)
  assert.equal(store.find(content.id.slice(0, 7)), undefined)
  assert.equal(store.find(`${content.id}0`), undefined)
  await assert.rejects(store.remove('0123456789'), code('content-not-found'))
})

test('a removed content leaves the disk and the table, even if it was in use, and can be created again', async (context) => {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  const sample = sampleOf('removed')
  const content = await put(store, sample)
  await store.pin(content.id)
  await assert.rejects(store.remove(content.id), code('content-pinned'))
  await store.unpin(content.id)
  const release = content.hold('the delivery of x')
  await assert.rejects(
    store.remove(content.id),
    (error) => isPolycastError(error, 'content-in-use') && /the delivery of x/.test(error.message),
  )
  const removal = store.remove(content.id, { force: true })
  assert.equal(store.find(content.id), undefined, 'at once')
  const anew = await store.create(sample.manifest, { name: 'again' })
  await removal
  assert.notEqual(anew, content)
  assert.equal(anew.have.count, 0)
  await assert.rejects(content.read(0, 1), code('content-not-found'))
  await assert.rejects(
    content.write(0, 1, partsOf(sample, 0, 1)).then(() => content.finish()),
    code('content-not-found'),
  )
  release()
  await store.remove(anew.id)
  assert.deepEqual(fs.readdirSync(join(directory, 'contents')), [])
  assert.equal(store.usedBytes(), 0)
})

test('pins, names and times of use outlast a restart', async (context) => {
  const directory = temporaryDirectory(context)
  let now = 1000
  const { store } = await openSample(context, directory, { now: () => now })
  const content = await put(store, sampleOf('pin'), 'pinned')
  await store.pin(content.id)
  now = 5000
  content.touch()
  await store.close()
  const info = (await openSample(context, directory)).store.contents()[0]
  assert.deepEqual([info?.pinned, info?.name, info?.createdAt, info?.usedAt], [true, 'pinned', 1000, 5000])
})

test('beyond the quota the least recently used content is evicted, and pinned or held ones stay', async (context) => {
  let now = 0
  const { store, events } = await openSample(context, temporaryDirectory(context), { now: () => ++now })
  const contents = [await put(store, sampleOf('a'), 'a')]
  const oneBytes = store.usedBytes()
  await store.setLimits({ quota: 3.5 * oneBytes, keepFree: 0 })
  for (const seed of ['b', 'c']) contents.push(await put(store, sampleOf(seed), seed))
  const [a, b, c] = contents as [(typeof contents)[0], (typeof contents)[0], (typeof contents)[0]]
  a?.touch()
  await put(store, sampleOf('d'), 'd')
  const names = (): string[] =>
    store
      .contents()
      .map((info) => info.name)
      .toSorted()
  assert.deepEqual(names(), ['a', 'c', 'd'])
  assert.deepEqual(
    events.map((event) => event.type === 'evicted' && event.name),
    ['b'],
  )
  await assert.rejects(b?.read(0, 1) ?? Promise.resolve(), code('content-not-found'))
  await store.pin(a?.id ?? '')
  const release = c?.hold()
  await put(store, sampleOf('e'), 'e')
  assert.deepEqual(names(), ['a', 'c', 'e'])
  await assert.rejects(
    store.create(sampleOf('f', 50_000).manifest, { name: 'f' }),
    (error) => isPolycastError(error, 'quota-exceeded') && error.params['free'] === 1.5 * oneBytes,
  )
  assert.deepEqual(names(), ['a', 'c', 'e'], 'what would not be enough is not evicted')
  release?.()
  await put(store, sampleOf('f', 50_000), 'f')
  assert.deepEqual(names(), ['a', 'f'])
})

test('the content of a running delivery stays, regardless of its holder', async (context) => {
  let now = 0
  const { store } = await openSample(context, temporaryDirectory(context), { now: () => ++now })
  const { id } = await put(store, sampleOf('a'), 'a')
  await put(store, sampleOf('b'), 'b')
  await store.setLimits({ quota: store.usedBytes(), keepFree: 0 })
  store.need(id)
  assert.equal(store.contents()[0]?.kept, 'in-use')
  await put(store, sampleOf('c'), 'c')
  assert.deepEqual(
    store.contents().map(({ name }) => name),
    ['a', 'c'],
  )
})

test('a content that an order needs outlives the delivered file that held it', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const dest = join(temporaryDirectory(context), 'app')
  const [first, second] = [sampleOf('v1'), sampleOf('v2')]
  const needed = await put(store, first, 'v1')
  store.need(needed.id)
  await needed.output(dest, { overwrite: true })
  await (await put(store, second, 'v2')).output(dest, { overwrite: true })
  assert.deepEqual(Buffer.from(await needed.readBytes(0, first.bytes.length)), Buffer.from(first.bytes))
  assert.deepEqual(fs.readFileSync(dest), Buffer.from(second.bytes))
})

test('an output waits while its content is being copied back into the store', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const out = temporaryDirectory(context)
  const sample = makeSample(randomBytes('large', 3 * 1024 * 1024), 65_536)
  const content = (await put(store, sample)) as Content
  await content.output(join(out, 'first'))
  const { data } = content
  const write = data.write.bind(data)
  let second: Promise<unknown> | undefined
  data.write = async (...args) => {
    // If the second output wrongly does not wait, this gives it the time to finish.
    if (second !== undefined) await Promise.race([second, sleep(50)])
    await write(...args)
    second ??= content.output(join(out, 'second'))
  }
  await content.location.reclaim()
  await second
  assert.ok(fs.readFileSync(join(out, 'second')).equals(sample.bytes))
})

test('a source that is pinned while it is read is copied once it is complete, and its file is closed', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const [file, sample] = [join(fs.realpathSync(temporaryDirectory(context)), 'source'), sampleOf('pinned')]
  fs.writeFileSync(file, sample.bytes)
  const files = FileList.of([{ path: file, offset: 0, bytes: sample.bytes.length, stamp: fs.statSync(file, { bigint: true }) }])
  const content = await store.create(sample.manifest, { name: 'source', source: await openSource(file, files) })
  const release = content.hold()
  await store.pin(content.id)
  content.noteWritten(0, sample.manifest.knownChunks)
  await content.finish()
  await until(() => (content as Content).load().placements.length === 0)
  release()
  const { ino, dev } = fs.statSync(file)
  const stats = () => fs.readdirSync('/proc/self/fd').map((fd) => fs.statSync(`/proc/self/fd/${fd}`, { throwIfNoEntry: false }))
  await until(() => !stats().some((open) => open?.ino === ino && open.dev === dev))
  fs.rmSync(file)
  assert.ok(await readAll(content, sample))
})

test('the last version that was written anywhere stays longest, also after a restart', async (context) => {
  const directory = temporaryDirectory(context)
  const out = temporaryDirectory(context)
  let now = 0
  const options = { now: (): number => ++now }
  const { store } = await openSample(context, directory, options)
  for (const seed of ['v1', 'v2', 'v3']) {
    const content = await put(store, sampleOf(seed), seed)
    await store.pin(content.id) // so that it has a copy of its own, as where disks share blocks
    await content.output(join(out, 'app'), { overwrite: true })
    await store.unpin(content.id)
  }
  for (const seed of ['x', 'y']) await put(store, sampleOf(seed), seed)
  const oneBytes = store.usedBytes() / 5
  await store.close()
  const again = (await openSample(context, directory, { ...options, limits: { quota: 5.5 * oneBytes } })).store
  assert.deepEqual(
    again
      .contents()
      .toSorted((a, b) => a.name.localeCompare(b.name))
      .map(({ name, kept, keptAt }) => [name, kept, keptAt]),
    [
      ['v1', undefined, undefined],
      ['v2', 'former-version', join(out, 'app')],
      ['v3', 'last-version', join(out, 'app')],
      ['x', undefined, undefined],
      ['y', undefined, undefined],
    ],
  )
  const names = async (seed: string): Promise<string> => {
    await put(again, sampleOf(seed), seed)
    return again
      .contents()
      .map(({ name }) => name)
      .toSorted()
      .join(' ')
  }
  assert.equal(await names('z1'), 'v2 v3 x y z1')
  assert.equal(await names('z2'), 'v2 v3 y z1 z2')
  assert.equal(await names('z3'), 'v2 v3 z1 z2 z3')
})

test('a content that lay only in files of the machine is removed when another version replaces them', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const dest = join(temporaryDirectory(context), 'app')
  for (const seed of ['v1', 'v2', 'v3']) await (await put(store, sampleOf(seed), seed)).output(dest, { overwrite: true })
  assert.deepEqual(
    store.contents().map(({ name, path }) => [name, path]),
    [['v3', dest]],
  )
})

test('a content that grows beyond the quota is refused at that point, and removed once nobody uses it', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context), { limits: { quota: 5 * BLOCK_BYTES } })
  const author = makeAuthor()
  const content = await store.create(author.manifest, { name: 'growing' })
  const [release, endNeed] = [content.hold(), store.need(content.id)]
  const part = randomBytes('part', 1000)
  for (let chunk = 0; chunk < 8; chunk++) {
    author.append(1000, hash(part))
    author.flush()
    await content.manifestGrew()
    await content.write(chunk, 1, [part])
  }
  author.append(1000, hash(part))
  author.flush()
  await assert.rejects(content.manifestGrew(), {
    code: 'quota-exceeded',
    message: 'The content is larger than the whole quota of 20.0 KiB: it takes at least 24.0 KiB.',
  })
  await assert.rejects(content.write(8, 1, [part]), code('quota-exceeded'))
  assert.equal(content.have.count, 8)
  release()
  assert.ok((await content.read(1, 1)).length === 1000)
  endNeed()
  assert.deepEqual([store.contents(), store.usedBytes()], [[], 0])
})

test('files of unknown length may take the space to keep free only while they are smaller than the space left', async (context) => {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory, { limits: { keepFree: 100 * BLOCK_BYTES } })
  const disk = Object.assign(fs.statfsSync(directory), { bsize: BLOCK_BYTES, frsize: BLOCK_BYTES, blocks: 1000, bfree: 150, bavail: 150 })
  context.mock.method(fs.promises, 'statfs', async () => disk)
  await store.checkGrowth(500 * BLOCK_BYTES, 50 * BLOCK_BYTES)
  await store.checkGrowth(75 * BLOCK_BYTES, 75 * BLOCK_BYTES)
  await assert.rejects(store.checkGrowth(76 * BLOCK_BYTES, 76 * BLOCK_BYTES), { code: 'no-space', message: /keep-free/ })
})

test('when pinned contents leave no room, a content is refused with its whole size, and keeps its chunks', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context), { limits: { quota: 12 * BLOCK_BYTES } })
  const other = await put(store, sampleOf('other', 3 * BLOCK_BYTES), 'other')
  await store.checkQuota(8 * BLOCK_BYTES)
  await assert.rejects(store.checkQuota(10 * BLOCK_BYTES), { message: /larger than the whole quota/ })
  await store.pin(other.id)
  await assert.rejects(store.checkQuota(8 * BLOCK_BYTES), { message: /^The content needs 44\.0 KiB, but only 24\.0 KiB/ })
  const author = makeAuthor()
  const content = await store.create(author.manifest, { name: 'growing' })
  const release = content.hold()
  for (let chunk = 0; chunk < 16; chunk++) author.append(1000, hash(randomBytes('part', 1000)))
  author.flush()
  await assert.rejects(content.manifestGrew(), { message: /has outgrown the 24\.0 KiB that the quota of 48\.0 KiB has free/ })
  release()
  assert.equal(store.count, 2)
})

test('a restart with a smaller quota evicts contents', async (context) => {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  for (const seed of ['a', 'b', 'c']) await put(store, sampleOf(seed), seed)
  await store.close()
  const again = await openSample(context, directory, { limits: { quota: 45_000 } })
  await again.store.settled()
  assert.deepEqual(
    again.store
      .contents()
      .map((info) => info.name)
      .toSorted(),
    ['b', 'c'],
  )
})

test('gc removes only unneeded contents and the leftovers of crashes', async (context) => {
  const directory = temporaryDirectory(context)
  let now = 0
  const { store } = await openSample(context, directory, { now: () => now, partialMaxAgeMs: 1000 })
  const old = sampleOf('old')
  const held = sampleOf('held')
  const expired = await store.create(old.manifest, { name: 'old' })
  await expired.write(0, 5, partsOf(old, 0, 5))
  const release = (await store.create(held.manifest, { name: 'held' })).hold()
  await put(store, sampleOf('complete'), 'complete')
  await store.pin((await put(store, sampleOf('pinned'), 'pinned')).id)
  const { id: needed } = await put(store, sampleOf('needed'), 'needed')
  now = 1001
  fs.mkdirSync(join(directory, 'contents', '.trash-01234567'))
  fs.writeFileSync(join(directory, 'contents', '.trash-01234567', 'data'), 'x'.repeat(10_000))
  fs.mkdirSync(join(directory, 'contents', 'a'.repeat(64)))
  fs.mkdirSync(join(directory, 'contents', 'of another program'))
  const { removed, bytes } = await store.gc([needed])
  assert.equal(removed, 4)
  assert.ok(bytes >= 10_000)
  assert.deepEqual(
    store
      .contents()
      .map((info) => info.name)
      .toSorted(),
    ['held', 'needed', 'pinned'],
  )
  assert.equal(fs.readdirSync(join(directory, 'contents')).length, 4)
  assert.ok(fs.existsSync(join(directory, 'contents', 'of another program')))
  release()
})

test('verify finds bad chunks, drops them, and they can be fetched again', async (context) => {
  const directory = temporaryDirectory(context)
  const sample = sampleOf('rot')
  const { store, events } = await openSample(context, directory)
  const content = await put(store, sample)
  assert.deepEqual(await store.verify(content.id), { chunks: sample.manifest.knownChunks, bad: [] })
  const fd = fs.openSync(content.path, 'r+')
  fs.writeSync(fd, 'rotten', sample.manifest.chunkOffset(4) + 3)
  fs.closeSync(fd)
  assert.deepEqual(await store.verify(content.id), { chunks: sample.manifest.knownChunks, bad: [4] })
  assert.equal(store.contents()[0]?.state, 'partial')
  assert.equal(store.contents()[0]?.haveBytes, sample.bytes.length - sample.manifest.chunkBytes(4))
  assert.ok(events.some((event) => event.type === 'damaged'))
  await assert.rejects(content.read(4, 1), code('content-incomplete'))
  await store.close()

  const again = (await openSample(context, directory)).store
  const found = await again.create(sample.manifest, { name: 'x' })
  assert.deepEqual([found.have.has(4), found.have.count], [false, sample.manifest.knownChunks - 1])
  await found.write(4, 1, partsOf(sample, 4, 1))
  await found.finish()
  assert.ok(await readAll(found, sample))
})

test('a content that another program wrote to is verified before it is written out', async (context) => {
  const directory = temporaryDirectory(context)
  const sample = sampleOf('edited')
  const { store } = await openSample(context, directory)
  const content = await put(store, sample)
  await store.pin(content.id) // so that its bytes stay in the store
  fs.appendFileSync(content.path, 'more')
  await content.output(join(directory, 'fine'))
  assert.deepEqual(fs.readFileSync(join(directory, 'fine')), Buffer.from(sample.bytes), 'what was appended is cut off')
  fs.writeFileSync(content.path, randomBytes('other', sample.bytes.length))
  await assert.rejects(content.output(join(directory, 'never')), code('content-damaged'))
  assert.equal(fs.existsSync(join(directory, 'never')), false)
  assert.equal(content.isComplete, false)
})

test('many contents need few open files and keep few manifests in memory', async (context) => {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  const samples = Array.from({ length: 100 }, (_, i) => sampleOf(`many ${i}`, 2000))
  const contents = []
  const openFiles = (): number => fs.readdirSync('/proc/self/fd').length
  const before = openFiles()
  for (const sample of samples) contents.push(await put(store, sample))
  const open = openFiles() - before
  // At most 64 data files, and some that are being closed.
  assert.ok(open < 64 + 16, `${open} open files`)
  for (const [i, sample] of samples.entries()) assert.ok(await readAll(contents[i] as (typeof contents)[0], sample))
})

test('a data directory that is already open or unusable is refused with the matching error', async (context) => {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  const options = { hash, verify: verifySignature }
  await assert.rejects(
    openStore({ ...options, directory }),
    (error) => isPolycastError(error, 'data-dir-locked') && error.params['pid'] === process.pid,
  )
  await store.close()
  await (await openStore({ ...options, directory })).close()
  fs.writeFileSync(join(directory, 'file'), '')
  await assert.rejects(openStore({ ...options, directory: join(directory, 'file') }), code('data-dir-unusable'))
})

test('zeros stay holes, also in a growing content, but are written over damaged chunks', async (context) => {
  const { store } = await openSample(context, temporaryDirectory(context))
  const bytes = new Uint8Array(8 * 1024 * 1024)
  bytes.set(randomBytes('island', 100_000), 3 * 1024 * 1024)
  const author = makeAuthor(256 * 1024, bytes.length)
  const content = await store.create(author.manifest, { name: 'disk.img' })
  const part = 256 * 1024
  for (let at = 0; at < bytes.length; at += part) author.append(part, hash(bytes.subarray(at, at + part)))
  while (author.flush() !== undefined);
  await content.manifestGrew()
  for (let at = 0; at < bytes.length; at += part) await content.write(at / part, 1, [bytes.subarray(at, at + part)])
  author.finish()
  await content.manifestGrew()
  await content.finish()
  const { size, blocks } = fs.statSync(content.path)
  assert.equal(size, bytes.length)
  assert.ok(blocks * 512 <= 2 * part, `${blocks} blocks`)
  fs.writeFileSync(content.path, randomBytes('bad', bytes.length))
  assert.equal((await store.verify(content.id)).bad.length, bytes.length / part)
  for (let at = 0; at < bytes.length; at += part) await content.write(at / part, 1, [bytes.subarray(at, at + part)])
  await content.finish()
  assert.deepEqual(await store.verify(content.id), { chunks: bytes.length / part, bad: [] })
})
