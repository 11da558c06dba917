import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { makeSample, openSample, put, randomBytes, temporaryDirectory } from '../testing/store-fixture.ts'

const SAMPLE = makeSample(randomBytes('offered', 50_000))

async function makeBed(context: TestContext) {
  const directory = temporaryDirectory(context)
  const { store } = await openSample(context, directory)
  const content = await put(store, SAMPLE)
  const dest = join(fs.realpathSync(temporaryDirectory(context)), 'file')
  const readAll = async (): Promise<Buffer> => Buffer.from(await content.readBytes(0, SAMPLE.bytes.length))
  const take = async (): Promise<void> => fs.renameSync((await content.offerCopy('key'))!, dest)
  return { directory, store, content, dest, readAll, take }
}

function edit(path: string): void {
  fs.writeFileSync(path, 'mine', { flag: 'r+' })
}

test('when a program takes the offered copy, the store reads the content from that file, also after a restart', async (context) => {
  const { directory, store, content, dest, readAll, take } = await makeBed(context)
  const { ino } = fs.statSync(content.path)
  await take()
  await content.endOffer('key', dest)
  assert.deepEqual([fs.statSync(dest).ino, fs.statSync(dest).nlink, fs.statSync(content.path).size], [ino, 1, 0])
  assert.deepEqual([content.info().path, await readAll()], [dest, Buffer.from(SAMPLE.bytes)])
  await store.close()
  const [info] = (await openSample(context, directory)).store.contents()
  assert.deepEqual([info?.state, info?.path], ['complete', dest])
})

test('only one program at a time is offered the copy', async (context) => {
  const { content } = await makeBed(context)
  const offers = await Promise.all([content.offerCopy('first'), content.offerCopy('second')])
  assert.deepEqual([offers[0]?.endsWith('first'), offers[1]], [true, undefined])
  await content.endOffer('first', undefined)
  assert.notEqual(await content.offerCopy('third'), undefined)
})

test('a pinned content keeps a copy of its own, whether the pin comes before the offer or during it', async (context) => {
  const { store, content, dest, readAll, take } = await makeBed(context)
  await store.pin(content.id)
  assert.equal(await content.offerCopy('key'), undefined)
  await store.unpin(content.id)
  await take()
  await store.pin(content.id)
  await content.endOffer('key', dest)
  edit(dest)
  assert.deepEqual(await readAll(), Buffer.from(SAMPLE.bytes))
})

test('when the store finds another file where the copy is said to be, it keeps a copy of its own', async (context) => {
  const { content, dest, readAll, take } = await makeBed(context)
  await take()
  fs.writeFileSync(`${dest}.other`, SAMPLE.bytes)
  await content.endOffer('key', `${dest}.other`)
  edit(dest)
  assert.deepEqual([content.info().path, await readAll()], [content.path, Buffer.from(SAMPLE.bytes)])
})

test('a copy with bad bytes is not offered', async (context) => {
  const { content } = await makeBed(context)
  edit(content.path)
  await assert.rejects(content.offerCopy('key'), ({ code }: { code: string }) => /^content-(damaged|incomplete)$/.test(code))
  assert.equal(fs.statSync(content.path).nlink, 1)
})

test('when the program never ends the offer, an edit of its file is not served', async (context) => {
  const { dest, readAll, take } = await makeBed(context)
  await take()
  edit(dest)
  await assert.rejects(readAll(), { code: 'content-incomplete' })
})
