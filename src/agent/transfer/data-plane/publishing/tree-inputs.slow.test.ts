/** New versions of a directory of many files, between data nodes in the test's thread. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import os from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { withoutUndefined } from '../../../../core/lib/testing/without-undefined.ts'
import { variation } from '../../../../core/lib/testing/sampling.ts'
import { partPath } from '../../../../outputs/stage-name.ts'
import { maxEntriesInMemory } from '../../../../system/memory/directory-memory.ts'
import { until } from '../../../../system/testing/test-time.ts'
import { useBundledThreads } from '../../../../system/threads/testing/bundled-threads.ts'
import { isSettled } from '../../sources/source-file.ts'
import { ContentLocation } from '../../store/content-location.ts'
import { fastDirectory } from '../../store/testing/store-fixture.ts'
import { heldFiles } from '../../store/placed/held-files.ts'
import { LooksAhead } from '../../store/placed/looks-ahead.ts'
import type { Ticket } from '../data-plane.ts'
import { LifeSigns } from '../../../../system/threads/life-signs.ts'
import { FileThreads } from '../lanes/file-threads.ts'
import { PATIENT_MS } from '../testing/plane-settings.ts'
import { openNode } from '../testing/thread-node.ts'
import { openTree } from './tree-source.ts'

const FILES = 1100
const FILE_BYTES = 4000
const FEW_BYTES = (FILES * FILE_BYTES) / 8
/** The last file of the tree, while it is in its stage. */
const LAST_STAGED = partPath('got/6/993', FILES + 7)

function assertHas(found: object | undefined, wanted: object): void {
  assert.deepEqual(found, { ...found, ...wanted })
}

async function openBed(t: TestContext) {
  useBundledThreads(t)
  const root = fs.realpathSync(fastDirectory(t))
  const [site, dest] = [join(root, 'site'), join(root, 'got')]
  const [sender, receiver] = await Promise.all([openNode(t, 's'), openNode(t, 'r')])
  let newest = site
  const write = (index: number, bytes: number = FILE_BYTES): void => {
    fs.mkdirSync(join(site, String(index % 7)), { recursive: true })
    fs.writeFileSync((newest = join(site, `${index % 7}/${index}`)), randomBytes(bytes))
  }
  for (let index = 0; index < FILES; index++) write(index)
  const publish = async (isFresh = false): Promise<{ ticket: Ticket; contentId: string }> => {
    await until(() => isSettled(fs.lstatSync(newest, { bigint: true }).ctimeNs, Date.now()))
    let ticket!: Ticket
    const end = await sender.node.publishing.publish({ path: site, isFresh }, {}, (begun) => (ticket = begun.ticket))
    return { ticket, contentId: end!.contentId }
  }
  const fetch = (ticket: Ticket, orderId = 'order') =>
    receiver.node.fetching.fetch(ticket, { dest, orderId }, () => undefined, new AbortController().signal)
  const output = async (contentId: string, followsFetch = false) => {
    const { files } = await receiver.node.contents.output(contentId, dest, { overwrite: true, followsFetch })
    execFileSync('diff', ['-r', site, dest])
    return files
  }
  const deliver = async () => {
    const { ticket, contentId } = await publish()
    return { ...(await fetch(ticket)), ...(await output(contentId, true)), isSealedAtOnce: ticket.swarmId === contentId }
  }
  return { site, dest, sender, receiver, write, publish, fetch, output, deliver }
}

test(variation('a new version has the id of the whole directory, and the receiver copies none of the unchanged files'), async (t) => {
  const bed = await openBed(t)
  assert.equal((await bed.deliver()).isSealedAtOnce, false)
  fs.rmSync(join(bed.site, '3/3'))
  bed.write(500)
  bed.write(FILES, 10)
  const { ticket, contentId } = await bed.publish()
  assert.equal(ticket.swarmId, contentId, 'the chunks were known before the sending began')
  assert.ok((await bed.fetch(ticket)).receivedBytes < FEW_BYTES)
  const { path } = (await bed.receiver.node.contents.content(contentId))!
  assert.ok(fs.statSync(path).blocks * 512 < FEW_BYTES, 'the store has only the new chunks')
  assert.deepEqual(withoutUndefined(await bed.output(contentId)), { written: 2, unchanged: FILES - 2, removed: 1, changedHere: 0 })
  const fresh = await bed.publish(true)
  assert.deepEqual([fresh.contentId, fresh.ticket.swarmId === contentId], [contentId, false])
})

test(variation("each first delivery of a process ends with the bytes in the destination's files alone"), async (t) => {
  for (const bed of [await openBed(t), await openBed(t)]) {
    const { contentId } = await bed.deliver()
    const { path } = (await bed.receiver.node.contents.content(contentId))!
    assert.ok(fs.statSync(path).size < FEW_BYTES)
  }
})

test('a directory of more files than the sender can hold open may be replaced and removed during its delivery', async (t) => {
  const bed = await openBed(t)
  t.mock.method(heldFiles, 'hasRoomFor', (count: number) => count < FILES)
  const { ticket, contentId } = await bed.publish()
  fs.cpSync(bed.site, `${bed.site}.copy`, { recursive: true })
  fs.rmSync(bed.site, { recursive: true })
  await bed.fetch(ticket)
  fs.renameSync(`${bed.site}.copy`, bed.site)
  assertHas(await bed.output(contentId), { written: FILES })
})

test(variation('a version can still be fetched when the next one has been published'), async (t) => {
  const bed = await openBed(t)
  const { ticket, contentId } = await bed.publish()
  bed.write(FILES)
  await bed.publish()
  assertHas(await bed.fetch(ticket), { contentId })
})

test(variation('files are staged while they are fetched, and are removed if the order ends first'), async (t) => {
  const bed = await openBed(t)
  const { ticket, contentId } = await bed.publish()
  const beside = (): string[] => fs.readdirSync(dirname(bed.dest)).filter((name) => name !== 'site')
  for (const isCancelled of [true, false]) {
    const [fetched, abort] = [bed.fetch(ticket), new AbortController()]
    const staging = bed.receiver.node.contents.stageEarly(ticket.swarmId, bed.dest, { overwrite: true }, abort.signal)
    await fetched
    await until(() => beside().some((name) => fs.existsSync(join(dirname(bed.dest), name, LAST_STAGED))))
    const inode = fs.statSync(join(dirname(bed.dest), beside()[0]!, LAST_STAGED)).ino
    if (isCancelled) abort.abort()
    else assertHas(await bed.output(contentId), { written: FILES })
    await staging
    assert.deepEqual(beside(), isCancelled ? [] : ['got'])
    if (isCancelled) await bed.receiver.node.contents.remove(contentId, { force: true })
    else assert.equal(fs.statSync(join(bed.dest, '6/993')).ino, inode)
  }
})

test(variation('a stage needs ample room, also on a disk that compresses, and gives way to another content'), async (t) => {
  const bed = await openBed(t)
  const { contents } = bed.receiver.node
  const { ticket, contentId } = await bed.publish()
  const beside = (): string[] => fs.readdirSync(dirname(bed.dest)).filter((name) => name !== 'site')
  const btrfs = Object.assign(fs.statfsSync(bed.site), { type: 0x9123683e, bsize: 1, frsize: 1, blocks: 100 * FILES * FILE_BYTES })
  let freeBytes = 3 * FILES * FILE_BYTES
  t.mock.method(fs.promises, 'statfs', async () => Object.assign(btrfs, { bfree: freeBytes, bavail: freeBytes }))
  const stage = () =>
    Promise.all([bed.fetch(ticket), contents.stageEarly(ticket.swarmId, bed.dest, { overwrite: true }, new AbortController().signal)])
  await stage()
  assert.deepEqual(beside(), [])

  await contents.remove(contentId, { force: true })
  freeBytes = 40 * FILES * FILE_BYTES
  const staging = stage()
  await until(() => beside().some((name) => fs.existsSync(join(dirname(bed.dest), name, LAST_STAGED))))
  const other = join(bed.receiver.directory, 'other')
  fs.writeFileSync(other, '')
  fs.truncateSync(other, freeBytes / 2)
  await bed.receiver.node.publishing.publish({ path: other, isKept: true }, {}, () => undefined)
  assert.deepEqual(beside(), [])
  await staging
  assertHas(await bed.output(contentId), { written: FILES })
})

test('a look-ahead is used only by its own order, while it is recent, and before any other output or order', async (t) => {
  const bed = await openBed(t)
  const { contents } = bed.receiver.node
  await bed.deliver()
  const small = join(bed.receiver.directory, 'small')
  fs.writeFileSync(small, 'small')
  const other = await bed.receiver.node.publishing.publish({ path: small }, {}, () => undefined)
  let validMs = 0
  t.mock.method(LooksAhead, 'validMs', () => validMs)
  for (const [round, what] of ['another order', 'old', 'output', 'used'].entries()) {
    // Each round changes another place. Otherwise a chunk of the first version may recur by chance, and cause a further look.
    bed.write(3 + round)
    const { ticket, contentId } = await bed.publish()
    validMs = what === 'old' ? 0 : 600_000
    await contents.lookAhead(bed.dest, what === 'another order' ? 'another' : 'order')
    validMs = 600_000
    if (what === 'output') await contents.output(other!.contentId, join(bed.dest, '1/701'), { overwrite: true })
    else fs.appendFileSync(join(bed.dest, '1/701'), 'edited')
    await bed.fetch(ticket)
    const { files } = await contents.output(contentId, bed.dest, { overwrite: true, followsFetch: true })
    assert.equal(files?.changedHere, what === 'used' ? 0 : 1, what)
  }
})

test(variation('a file that gets its former bytes back costs no second look at the destination'), async (t) => {
  const bed = await openBed(t)
  const [file, former] = [join(bed.site, '2/2'), randomBytes(200_000)]
  fs.writeFileSync(file, former)
  await bed.deliver()
  bed.write(2, former.length)
  await bed.deliver()
  fs.writeFileSync(file, former)
  bed.write(3)
  const looks = t.mock.method(ContentLocation.prototype, 'doubtfulChunksOf')
  assertHas(await bed.deliver(), { written: 2 })
  assert.equal(looks.mock.callCount(), 1)
})

test('a file that was rewritten with its length and time is sent, and a damaged index is ignored', async (t) => {
  const bed = await openBed(t)
  fs.utimesSync(join(bed.site, '2/9'), 1000, 1000)
  bed.write(0)
  await bed.deliver()
  bed.write(9)
  fs.utimesSync(join(bed.site, '2/9'), 1000, 1000)
  assertHas(await bed.deliver(), { written: 1, isSealedAtOnce: true })
  const indexes = join(bed.sender.directory, 'data', 'sent')
  const index = join(indexes, fs.readdirSync(indexes)[0]!)
  fs.writeFileSync(index, fs.readFileSync(index).fill(7, 500, 600))
  bed.write(10)
  assertHas(await bed.deliver(), { written: 1, isSealedAtOnce: false })
})

test('files that were changed at the receiver are fetched, also if that happens just before they are needed', async (t) => {
  const bed = await openBed(t)
  await bed.deliver()
  fs.writeFileSync(join(bed.dest, '1/701'), 'edited')
  fs.rmSync(join(bed.dest, '5'), { recursive: true })
  bed.write(2)
  assertHas(await bed.deliver(), { changedHere: 1 })

  bed.write(2)
  const { ticket, contentId } = await bed.publish()
  await bed.fetch(ticket)
  fs.rmSync(join(bed.dest, '4/704'))
  await assert.rejects(bed.output(contentId), { code: 'content-incomplete' })
  assert.ok((await bed.fetch(ticket)).receivedBytes < FEW_BYTES)
  assertHas(await bed.output(contentId), { written: 2 })
})

test('after a crash between the renames the receiver has all chunks without asking anybody', async (t) => {
  const bed = await openBed(t)
  bed.write(8, 1_000_000)
  await bed.deliver()
  fs.appendFileSync(join(bed.site, '1/8'), 'more')
  bed.write(1099)
  const { ticket, contentId } = await bed.publish()
  await bed.fetch(ticket)
  const { rename } = fs.promises
  const renames = t.mock.method(fs.promises, 'rename', (from: string, to: string) =>
    to.endsWith('/8') ? rename(from, to).then(() => Promise.reject(new Error('the agent was killed'))) : rename(from, to),
  )
  await assert.rejects(bed.output(contentId), /the agent was killed/)
  renames.mock.restore()
  await Promise.all([bed.sender.node.close(), bed.receiver.node.close()])
  const { node } = await openNode(t, 'r', { dataDirectory: join(bed.receiver.directory, 'data') })
  assertHas(await node.fetching.fetch(ticket, {}, () => undefined, new AbortController().signal), { contentId, receivedBytes: 0 })
  await node.contents.output(contentId, bed.dest, { overwrite: true })
  execFileSync('diff', ['-r', bed.site, bed.dest])
  await node.close()
})

test('a version that was fetched but never written is fetched again once another has replaced its base', async (t) => {
  const bed = await openBed(t)
  await bed.deliver()
  bed.write(2)
  const second = await bed.publish()
  await bed.fetch(second.ticket)
  await bed.sender.node.contents.pin(second.contentId)
  bed.write(703)
  await bed.deliver()
  assert.ok((await bed.fetch(second.ticket)).receivedBytes > 0)
  assertHas((await bed.receiver.node.contents.output(second.contentId, bed.dest, { overwrite: true })).files, { written: 1 })
})

test(variation('files that another program has put at the destination are the base of the first delivery'), async (t) => {
  const bed = await openBed(t)
  fs.cpSync(bed.site, bed.dest, { recursive: true })
  bed.write(600, 3)
  const { receivedBytes, written, unchanged } = await bed.deliver()
  assert.ok(receivedBytes < FEW_BYTES, `${receivedBytes} bytes`)
  assert.deepEqual([written, unchanged], [1, FILES - 1])
})

test(variation('a batch that hangs in a call of the disk fails its output, and the next output gets a new thread'), async (t) => {
  const bed = await openBed(t)
  const { ticket, contentId } = await bed.publish()
  await bed.fetch(ticket)
  let isHanging = false
  const withThread = Reflect.get(FileThreads.prototype, 'with')
  t.mock.method(FileThreads.prototype, 'with', function (this: FileThreads, work: Parameters<FileThreads['with']>[0]) {
    return withThread.call(this, (thread) => {
      // This call lasts until its thread ends.
      const call = () => {
        isHanging = true
        return thread.remote.call('attach', 1, new SharedArrayBuffer(1024), 'receiver' as never, new AbortController().signal)
      }
      t.mock.method(thread, 'part', () => ({ call }))
      return work(thread)
    })
  })
  t.mock.getter(LifeSigns.prototype, 'running', () => 7)
  const failing = assert.rejects(bed.output(contentId), { code: 'disk-stalled' })
  await until(() => isHanging)
  bed.receiver.timeouts.advance(2 * PATIENT_MS)
  await failing
  t.mock.restoreAll()
  assert.deepEqual(fs.readdirSync(dirname(bed.dest)), ['site'])
  assertHas(await bed.output(contentId), { written: FILES })
})

test(variation('each end refuses a directory that its memory cannot hold, and takes one that just fits'), async (t) => {
  const bed = await openBed(t)
  const { contents } = bed.receiver.node
  const { ticket, contentId } = await bed.publish()
  const { signal } = new AbortController()
  const memory = t.mock.method(os, 'totalmem')
  const allow = (entries: number) => {
    memory.mock.mockImplementation(() => 4000 * entries)
    return until(() => maxEntriesInMemory() === entries)
  }
  const list = () => openTree(bed.site, { hasTimes: false, isByStamps: true, signal })
  const entries = FILES + 7

  await allow(entries - 1)
  await assert.rejects(list(), { code: 'too-little-memory', message: /more than 1106 files/ })
  const refusal = { code: 'too-little-memory', message: /has 1107 files .* limit of 4\.2 MiB allows 1106/ }
  await Promise.all([bed.fetch(ticket), assert.rejects(contents.checkMemory(ticket.swarmId, signal), refusal)])
  await assert.rejects(bed.output(contentId), refusal)
  await allow(30)
  await assert.rejects(list(), { code: 'too-little-memory', message: /more than 120 files/ })
  await allow(entries)
  assert.equal((await list()).files.count, FILES)
  assertHas(await bed.output(contentId), { written: FILES })
})

test(variation('a receiver refuses more changes in place than its memory can hold, but takes them with --replace'), async (t) => {
  const bed = await openBed(t)
  const { contents } = bed.receiver.node
  await bed.deliver()
  // Each chunk has a changed file, so all files are planned.
  for (let index = 0; index < FILES; index++) bed.write(index, FILE_BYTES + 1)
  const { ticket, contentId } = await bed.publish()
  await bed.fetch(ticket)
  t.mock.method(os, 'totalmem', () => 8 * 1000 * 1000)
  await until(() => maxEntriesInMemory() === 2000)
  const refusal = { code: 'too-little-memory', message: /would change or remove 1100 entries .* allows 650/ }
  await assert.rejects(bed.output(contentId), refusal)
  assert.equal((await contents.output(contentId, bed.dest, { overwrite: true, placing: { replace: true } })).files?.written, FILES)
})
