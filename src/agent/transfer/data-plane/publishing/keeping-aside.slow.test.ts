/** Sources that change after they were read, between data nodes in the test's thread. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { until } from '../../../../system/testing/test-time.ts'
import { useBundledThreads } from '../../../../system/threads/testing/bundled-threads.ts'
import { isSettled, RECENT_MS } from '../../sources/source-file.ts'
import { KeptBytes } from '../../store/placed/kept-bytes.ts'
import { mountXfs } from '../../store/testing/store-fixture.ts'
import type { Ticket } from '../data-plane.ts'
import { ReadAhead } from '../sessions/read-ahead.ts'
import { fetch, openNode } from '../testing/thread-node.ts'

const MIB = 2 ** 20

async function openBed(t: TestContext, quota?: number, disk?: string) {
  useBundledThreads(t)
  const [sender, receiver] = await Promise.all([
    openNode(t, 's', quota === undefined ? {} : { storeLimits: { quota, keepFree: 0 } }, disk),
    openNode(t, 'r'),
  ])
  const app = join(sender.directory, 'app')
  fs.mkdirSync(app)
  const write = (name: string, bytes: number): Buffer => {
    const written = randomBytes(bytes)
    fs.writeFileSync(join(app, name), written)
    return written
  }
  const publish = async (path: string = app): Promise<Ticket> => {
    const newest = fs.readdirSync(app).map((name) => fs.statSync(join(app, name), { bigint: true }).ctimeNs)
    await until(() => newest.every((ctimeNs) => isSettled(ctimeNs, Date.now())))
    let ticket!: Ticket
    await sender.node.publishing.publish({ path, allow: ['source-open'] }, {}, (begun) => (ticket = begun.ticket))
    return ticket
  }
  /** Simulates a running delivery, and returns the function that ends it. */
  const order = ({ swarmId }: Ticket): (() => void) => {
    const abort = new AbortController()
    void sender.node.sessions.watch(swarmId, () => undefined, abort.signal)
    t.after(() => abort.abort())
    return () => abort.abort()
  }
  const receive = async (ticket: Ticket, name: string = ''): Promise<Buffer> => {
    const dest = join(receiver.directory, 'got')
    await receiver.node.contents.output((await fetch(receiver, ticket)).contentId, dest, { overwrite: true })
    return fs.readFileSync(join(dest, name))
  }
  /** The bytes of disk that the sender's files without a name take. */
  const keptBytes = (): number =>
    fs.readdirSync('/proc/self/fd').reduce((sum, fd) => {
      try {
        const path = `/proc/self/fd/${fd}`
        return fs.readlinkSync(path).startsWith(join(sender.directory, 'data/kept-')) ? sum + 512 * fs.statSync(path).blocks : sum
      } catch {
        return sum // It was closed meanwhile.
      }
    }, 0)
  return { sender, app, write, publish, order, receive, keptBytes }
}

/** Makes all files look as if they had changed long ago. */
function age(t: TestContext): void {
  const now = Date.now
  t.mock.method(Date, 'now', () => now() + 2 * RECENT_MS)
}

test('a recently changed file is delivered as ordered, even beyond the quota, and its copy is freed when the order ends', async (t) => {
  const bed = await openBed(t, MIB)
  const ordered = bed.write('image', 40 * MIB)
  const ticket = await bed.publish(join(bed.app, 'image'))
  const end = bed.order(ticket)
  bed.write('image', 10)
  assert.equal((await bed.sender.node.contents.content(ticket.swarmId))?.state, 'complete')
  assert.ok((await bed.receive(ticket)).equals(ordered))
  end()
  await until(() => bed.keptBytes() === 0)
  assert.equal((await bed.sender.node.contents.content(ticket.swarmId))?.state, 'partial')
})

test('an old file is kept aside only if it is open for writing, and its writer is not held up', async (t) => {
  const bed = await openBed(t)
  bed.write('archive', 20 * MIB)
  const ordered = bed.write('db', 2 * MIB)
  const fd = fs.openSync(join(bed.app, 'db'), 'r+')
  t.after(() => fs.closeSync(fd))
  age(t)
  const ticket = await bed.publish()
  assert.ok(bed.keptBytes() > 0 && bed.keptBytes() < 12 * MIB)
  fs.closeSync(fs.openSync(join(bed.app, 'archive'), fs.constants.O_WRONLY | fs.constants.O_NONBLOCK))
  fs.writeSync(fd, randomBytes(4096), 0, 4096, MIB)
  assert.ok((await bed.receive(ticket, 'db')).equals(ordered))
})

test('when only changed files are read, the newest small file is kept at once, and the others if the delivery is slow', async (t) => {
  const bed = await openBed(t)
  bed.write('archive', 8 * MIB)
  await bed.publish()
  const ordered = { db: bed.write('db', 2 * MIB), status: bed.write('status', 10) }
  const keepRest = t.mock.method(KeptBytes.prototype, 'keepRest')
  const ticket = await bed.publish()
  assert.equal((await bed.sender.node.contents.content(ticket.swarmId))?.id, ticket.swarmId, 'its chunks were known')
  bed.write('status', 10)
  bed.order(ticket)
  await until(() => keepRest.mock.callCount() > 0)
  await keepRest.mock.calls[0]!.result
  bed.write('db', 2 * MIB)
  for (const [name, bytes] of Object.entries(ordered)) assert.ok((await bed.receive(ticket, name)).equals(bytes), name)
})

test('a large file that peers take at once is not copied beyond its first blocks', async (t) => {
  const bed = await openBed(t)
  bed.write('image', 64 * MIB)
  t.mock.getter(ReadAhead.prototype, 'isOn', () => true)
  t.mock.method(ReadAhead.prototype, 'turn', async () => undefined)
  await bed.publish(join(bed.app, 'image'))
  assert.ok(bed.keptBytes() <= 33 * MIB)
})

test('on a full disk a file is delivered without being kept aside, and kept bytes are freed when the room is needed', async (t) => {
  const bed = await openBed(t)
  bed.write('first', 2 * MIB)
  const ticket = await bed.publish(join(bed.app, 'first'))
  assert.ok(bed.keptBytes() > 0)
  await bed.sender.node.contents.checkRoom(ticket, bed.app)
  assert.ok(bed.keptBytes() > 0)
  const statfs = fs.promises.statfs
  t.mock.method(fs.promises, 'statfs', async (path: string) =>
    Object.assign(await statfs(path), { bavail: 800, bsize: 4096, frsize: 4096 }),
  )
  await bed.sender.node.contents.checkRoom(ticket, bed.app)
  assert.equal(bed.keptBytes(), 0)
  const ordered = bed.write('second', 2 * MIB)
  const second = await bed.publish(join(bed.app, 'second'))
  assert.equal(bed.keptBytes(), 0)
  t.mock.restoreAll()
  assert.ok((await bed.receive(second)).equals(ordered))
})

test('on XFS a large file is cloned, so only its first blocks take room', async (t) => {
  const disk = mountXfs(t)
  if (disk === undefined) return
  // The nodes end with the inner test, before the disk is unmounted.
  await t.test('with its sender on that disk', async (inner) => {
    const bed = await openBed(inner, undefined, disk)
    const ordered = bed.write('image', 80 * MIB)
    const freeBytes = (): number => fs.statfsSync(disk).bavail * 4096
    const before = freeBytes()
    const ticket = await bed.publish(join(bed.app, 'image'))
    assert.ok(before - freeBytes() < 70 * MIB)
    bed.write('image', 100)
    assert.ok((await bed.receive(ticket)).equals(ordered))
  })
})
