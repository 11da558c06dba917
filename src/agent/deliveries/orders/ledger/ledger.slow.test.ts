import assert from 'node:assert/strict'
import { mkdtemp, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { PACK_AFTER_MS } from '../../../../system/memory/packed.ts'
import { mountDisk } from '../../../transfer/store/testing/store-fixture.ts'
import type { GetRecord, OrderRecord } from './ledger-records.ts'
import { LedgerState } from './ledger-state.ts'
import { Ledger } from './ledger.ts'
import type { Receipt } from '../delivery-info.ts'

const ID = 'ab'.repeat(32)
const TICKET = { swarmId: ID, trackers: ['127.0.0.1:1'], name: 'f' }

async function inTemp(t: { after: (clean: () => Promise<void>) => void }): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-catalog-'))
  t.after(() => rm(directory, { recursive: true, force: true }))
  return join(directory, 'catalog')
}

function order(id: string): OrderRecord {
  return {
    id,
    source: { kind: 'path', path: '/f' },
    name: 'f',
    selector: 'all',
    dest: '',
    createDirectories: false,
    timeoutMs: 0,
    createdAt: 1,
    givenAt: 1,
    ticket: TICKET,
    isTracker: true,
    attempt: 0,
    members: { n1: null, __proto__: null },
  }
}

function receipt(member: string, status: Receipt['status'] = 'done'): Receipt {
  return { member, status, totalBytes: 1, receivedBytes: 1, reusedBytes: 0, durationMs: 1, at: 2 }
}

function get(id: string): GetRecord {
  return { id, source: { kind: 'id', id: ID }, isFresh: false, isAttended: false, createdAt: 1 }
}

test('records survive a restart', async (t) => {
  const path = await inTemp(t)
  const first = await Ledger.open(path)
  await first.record({ t: 'name', url: 'http://a/', contentId: ID })
  await first.record({ t: 'digest', digest: 'sha256:00', contentId: ID })
  await first.record({ t: 'order', order: order('d1') })
  await first.record({ t: 'order-member', id: 'd1', member: '__proto__' })
  await first.record({ t: 'order-receipt', id: 'd1', receipt: receipt('__proto__') })
  await first.record({ t: 'order-receipt', id: 'd1', receipt: receipt('n1', 'failed') })
  await first.record({ t: 'order-again', id: 'd1', member: 'n1' })
  await first.record({ t: 'order-sealed', id: 'd1', contentId: ID, totalBytes: 5 })
  await first.record({ t: 'order-ticket', id: 'd1', ticket: { ...TICKET, name: 'g' }, isTracker: false, attempt: 1 })
  await first.record({ t: 'order-ended', id: 'd1', at: 9, isCancelled: false, sentBytes: 5 })
  await first.record({ t: 'get', get: get('g1') })
  await first.record({ t: 'get-ended', id: 'g1', at: 3, isCancelled: true })
  await first.record({
    t: 'inbound',
    inbound: {
      id: 'i1',
      origin: { name: 'n9', address: 'x' },
      ticket: TICKET,
      attempt: 0,
      name: 'f',
      dest: '',
      createDirectories: false,
      receivedAt: 1,
      progressMs: 0,
      isAcknowledged: false,
    },
  })
  await first.record({ t: 'inbound-receipt', endedAt: 1, id: 'i1', receipt: receipt('n1') })
  const seen = JSON.stringify([[...first.orders], [...first.inbounds], [...first.gets]])
  await first.close()

  const second = await Ledger.open(path)
  assert.equal(JSON.stringify([[...second.orders], [...second.inbounds], [...second.gets]]), seen)
  assert.equal(second.nameOf('http://a/')?.contentId, ID)
  assert.equal(second.contentOfDigest('sha256:00'), ID)
  const found = second.orders.get('d1')
  assert.equal(found?.members['__proto__']?.status, 'done')
  assert.equal(found?.members['n1'], null)
  assert.equal(found?.ticket.name, 'g')
  assert.equal(found?.ended?.at, 9)
  await second.close()
})

test('ended work is dropped beyond the limit and running work is kept; the least recently used names go first', async (t) => {
  const ledger = await Ledger.open(await inTemp(t), { names: 2, ended: 3 })
  await ledger.record({ t: 'order', order: order('runs') })
  for (let count = 0; count < 10; count++) {
    await ledger.record({ t: 'order', order: order(`d${count}`) })
    await ledger.record({ t: 'order-ended', id: `d${count}`, at: count, isCancelled: false, sentBytes: 5 })
  }
  assert.deepEqual([...ledger.orders.keys()], ['runs', 'd7', 'd8', 'd9'])
  for (const name of ['a', 'b', 'a', 'c']) await ledger.record({ t: 'name', url: name, contentId: ID })
  assert.deepEqual(
    ['a', 'b', 'c'].map((name) => ledger.nameOf(name)?.contentId),
    [ID, undefined, ID],
  )
  await ledger.close()
})

test('a long log is rewritten at start, with the same state', async (t) => {
  const path = await inTemp(t)
  const first = await Ledger.open(path)
  const writes: Promise<void>[] = []
  for (let count = 0; count < 20_000; count++) writes.push(first.record({ t: 'name', url: 'http://a/', contentId: ID }))
  await Promise.all(writes)
  await first.close()
  const before = (await stat(path)).size
  const second = await Ledger.open(path)
  assert.equal(second.nameOf('http://a/')?.contentId, ID)
  await second.record({ t: 'unname', url: 'http://a/' })
  await second.close()
  assert.ok((await stat(path)).size < before / 100)
  const third = await Ledger.open(path)
  assert.equal(third.nameOf('http://a/')?.contentId, undefined)
  await third.close()
})

test('deliveries to many machines are kept for less long, and one to more than a record holds is kept whole', async (t) => {
  const path = await inTemp(t)
  const limits = { names: 10, ended: 10, receipts: 20_000 }
  const ledger = await Ledger.open(path, limits)
  const names = Array.from({ length: 6000 }, (_, index) => `web${index}`)
  for (const id of ['d1', 'd2', 'd3', 'd4', 'd5']) {
    await ledger.record({ t: 'order', order: { ...order(id), members: Object.fromEntries(names.map((name) => [name, null])) } })
    await Promise.all(names.map((name) => ledger.record({ t: 'order-receipt', id, receipt: receipt(name) })))
    await ledger.record({ t: 'order-ended', id, at: 9, isCancelled: false, sentBytes: 5 })
  }
  assert.deepEqual([...ledger.orders.keys()], ['d3', 'd4', 'd5'])
  const before = structuredClone(ledger.orders.get('d5'))
  await ledger.close()
  // The first start rewrites the log, the second reads what was written.
  for (let start = 0; start < 2; start++) {
    const again = await Ledger.open(path, limits)
    assert.deepEqual({ ...again.orders.get('d5') }, { ...before, members: again.orders.get('d5')?.members })
    assert.deepEqual({ ...again.orders.get('d5')?.members }, { ...before?.members })
    await again.close()
  }
})

test('the receipts of an ended delivery are packed, and can still be read, corrected and written', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const state = new LedgerState({ names: 10, ended: 10 })
  const idle = (): void => [1, 2].forEach(() => t.mock.timers.tick(PACK_AFTER_MS))
  const first = receipt('__proto__')
  state.apply({ t: 'order', order: order('d1') })
  state.apply({ t: 'order-receipt', id: 'd1', receipt: first })
  state.apply({ t: 'order-ended', id: 'd1', at: 9, isCancelled: true, sentBytes: 5 })
  idle()
  assert.notEqual(state.orders.get('d1')?.members['__proto__'], first)
  state.apply({ t: 'order-receipt', id: 'd1', receipt: receipt('n1') })
  idle()
  const replayed = new LedgerState({ names: 10, ended: 10 })
  for (const record of state.records()) replayed.apply(record)
  for (const { orders } of [state, replayed]) assert.deepEqual(Object.values(orders.get('d1')!.members), [receipt('n1'), first])
})

test('the changes that a full disk has refused are written once there is room', async (t) => {
  const disk = mountDisk(t, 'size=256k')
  if (disk === undefined) return
  const [path, filler] = [join(disk, 'ledger'), join(disk, 'filler')]
  const ledger = await Ledger.open(path)
  await assert.rejects(writeFile(filler, Buffer.alloc(256 * 1024)), { code: 'ENOSPC' })
  await assert.rejects(ledger.record({ t: 'order', order: { ...order('d'), name: 'x'.repeat(8192) } }), { code: 'no-space' })
  await assert.rejects(ledger.record({ t: 'order-receipt', id: 'd', receipt: receipt('n1') }), { code: 'no-space' })
  await assert.rejects(ledger.sync(), { code: 'no-space' })
  await rm(filler)
  await ledger.close()
  const reopened = await Ledger.open(path)
  await reopened.close()
  assert.equal(reopened.orders.get('d')?.members['n1']?.status, 'done')
})

test('a ledger that has lost its last records resumes nothing, because that work may have ended', async (t) => {
  const path = await inTemp(t)
  const first = await Ledger.open(path)
  await first.put(order('d1'))
  await first.record({ t: 'get', get: get('g1') })
  await first.record({ t: 'inbound', inbound: { id: 'd2', isPlacing: true, isAcknowledged: false } as never })
  const { size } = await stat(path)
  await first.record({ t: 'inbound-receipt', endedAt: 1, id: 'd2', receipt: receipt('n1') })
  await first.close()
  await truncate(path, size)
  for (const _ of ['finds the damage', 'has kept the result']) {
    const again = await Ledger.open(path)
    await again.close()
    assert.match(again.orders.get('d1')!.ended!.error!.message, /catalog is damaged/)
    assert.deepEqual([again.gets.get('g1')!.ended?.isCancelled, again.inbounds.size], [true, 0])
    assert.notEqual(again.series, first.series)
  }
})
