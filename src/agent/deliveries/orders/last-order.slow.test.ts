/** The last order for a destination wins, regardless of slow transfers and absent nodes. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import type { Delivery } from './sending/sent-deliveries.ts'
import { Bed, KIB, receiptOf } from './testing/test-bed.ts'
import { gate, pass, passUntil, until } from '../../../system/testing/test-time.ts'

const MINUTE = 60_000
const YEARS = 20 * 365 * 24 * 60 * MINUTE
const [OLD, NEW] = [randomBytes(4 * KIB), randomBytes(2 * KIB)]

async function send(bed: Bed, from: string, bytes: Buffer, order: object = {}): Promise<Delivery> {
  const source = await bed.file(`${from}-${bytes.length}`, bytes)
  return bed.of(from).send({ source, selector: 'name=r', dest: 'app', timeoutMs: 60 * MINUTE, ...order })
}

async function deliver(bed: Bed, from: string, bytes: Buffer): Promise<void> {
  const { ended } = await send(bed, from, bytes)
  await ended
}

/** Waits until an order has ended at the receiver, and makes sure that it is the older one. */
async function isSuperseded(bed: Bed, old: Delivery, by: Delivery): Promise<void> {
  await passUntil(bed.clock, () => old.info().state !== 'running')
  const { error } = receiptOf(old.info(), 'r')
  assert.equal(error?.code, 'delivery-superseded', bed.logged.join('\\n'))
  assert.equal(error.params['newer'], by.id)
  assert.deepEqual(await bed.delivered('r', 'app'), NEW)
}

/** Cuts or joins two nodes. */
function cut(bed: Bed, a: string, b: string): void {
  bed.cluster.cuts.add(`${bed.node(a).address} ${bed.node(b).address}`)
}

/** Delays n2, so that an order to n2 and another member still runs when the sender reaches that member again. Returns the release. */
function keepOpen(bed: Bed): () => void {
  const [held, release] = gate()
  bed.cluster.pieceGate = (node) => (node === 'n2' ? held : Promise.resolve())
  return release
}

test('an order that takes longer does not write over a later one', async (t) => {
  const bed = await Bed.open(t, ['n1', 'r'])
  const [held, release] = gate()
  bed.cluster.pieceGate = (_node, piece) => (piece === 3 ? held : Promise.resolve())
  const old = await send(bed, 'n1', OLD)
  await until(() => old.info().members[0]?.haveBytes === 3 * KIB)
  const later = await send(bed, 'n1', NEW)
  await later.ended
  assert.equal(later.info().state, 'done')
  release()
  await isSuperseded(bed, old, later)
})

test('a superseded transfer is stopped', async (t) => {
  const bed = await Bed.open(t, ['n1', 'r'])
  bed.cluster.pieceGate = (_node, piece) => (piece === 3 ? new Promise(() => undefined) : Promise.resolve())
  const old = await send(bed, 'n1', OLD)
  await until(() => old.info().members[0]?.haveBytes === 3 * KIB)
  await isSuperseded(bed, old, await send(bed, 'n1', NEW))
})

test('an order that arrives later, from a sender that was cut off, does not write over one that was given later', async (t) => {
  for (const isRestarted of [false, true]) {
    const bed = await Bed.open(t, ['n1', 'n2', 'r'])
    // Clocks are no help: the first sender's clock is wrong by years.
    bed.clockError.set('n1', YEARS)
    cut(bed, 'n1', 'r')
    const release = keepOpen(bed)
    const old = await send(bed, 'n1', OLD, { selector: 'name=r,name=n2' })
    await pass(bed.clock, MINUTE)
    const later = await send(bed, 'n2', NEW)
    // The clock stands still. If it ran while a slow disk writes, n1 would give r up.
    await later.ended
    if (isRestarted) {
      for (const name of ['n1', 'r']) {
        bed.crash(name)
        bed.clockError.set(name, -YEARS)
        await bed.start(name)
      }
    }
    bed.cluster.cuts.clear()
    const again = bed.of('n1').find(old.id)
    assert.ok(again)
    await passUntil(bed.clock, () => again.info().members.some(({ name, receipt }) => name === 'r' && receipt?.status === 'failed'))
    release()
    await isSuperseded(bed, again, later)
  }
})

test('a later order wins over one of a sender whose clock is years ahead', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'r'])
  bed.clockError.set('n1', YEARS)
  await deliver(bed, 'n1', OLD)
  await pass(bed.clock, 1_000)
  const later = await send(bed, 'n2', NEW)
  await later.ended
  assert.equal(later.info().state, 'done', JSON.stringify(later.info().members))
  assert.deepEqual(await bed.delivered('r', 'app'), NEW)
})

test('a sender that has lost its data and whose clock went back is heard all the same', async (t) => {
  const bed = await Bed.open(t, ['n1', 'r'])
  await deliver(bed, 'n1', OLD)
  bed.crash('n1')
  await rm(join(bed.directory, 'n1', 'catalog'))
  bed.clockError.set('n1', -YEARS)
  await pass(bed.clock, MINUTE)
  await bed.start('n1')
  const later = await send(bed, 'n1', NEW)
  await later.ended
  assert.equal(later.info().state, 'done', JSON.stringify(later.info().members))
  assert.deepEqual(await bed.delivered('r', 'app'), NEW)
})

/** Holds back a node's offers, as a member does that stands still. Returns the function that lets it go on. */
function holdOffers(bed: Bed, at: string, from: string): () => void {
  const [held, release] = gate()
  const { handlers } = bed.node(at)
  const take = handlers.get('delivery.offer')!
  handlers.set('delivery.offer', async (params, caller) => {
    if (caller.name === from) await held
    return take(params, caller)
  })
  return release
}

test('an offer that is delayed, and written first, does not supersede an order that was given later', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'r'])
  const [takeOld, takeNew] = [holdOffers(bed, 'r', 'n1'), holdOffers(bed, 'r', 'n2')]
  const old = await send(bed, 'n1', OLD)
  await pass(bed.clock, 1_500)
  const later = await send(bed, 'n2', NEW)
  await pass(bed.clock, 12_000)
  takeOld()
  await old.ended
  takeNew()
  await later.ended
  assert.equal(later.info().state, 'done', JSON.stringify(later.info().members))
  assert.deepEqual(await bed.delivered('r', 'app'), NEW)
})

test('members that get two simultaneous orders in opposite sequence end with the same one', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'r', 's'])
  const releases = [holdOffers(bed, 'r', 'n1'), holdOffers(bed, 's', 'n2')]
  const to = { selector: 'name=r,name=s' }
  const both = await Promise.all([send(bed, 'n1', OLD, to), send(bed, 'n2', NEW, to)])
  await until(() => both.every((one) => one.info().members.some(({ state }) => state === 'ended')))
  for (const release of releases) release()
  await Promise.all(both.map(({ ended }) => ended))
  assert.deepEqual(await bed.delivered('r', 'app'), await bed.delivered('s', 'app'))
})

test('an order wins over one that has just ended, whatever the clocks say and although the only seed is gone', async (t) => {
  const bed = await Bed.open(t, [])
  const senders = { seed1: YEARS, n1: -60 * MINUTE, n2: -YEARS, n3: 0 }
  await bed.start('r')
  for (const [index, [name, errorMs]] of Object.entries(senders).entries()) {
    bed.clockError.set(name, errorMs)
    await bed.start(name, name === 'seed1' ? { role: 'seed' } : {})
    const bytes = index % 2 === 0 ? OLD : NEW
    await deliver(bed, name, bytes)
    assert.deepEqual(await bed.delivered('r', 'app'), bytes, name)
    bed.kill(name)
  }
})

test('the ranks of a cluster go on rising after all its agents have restarted with other clocks', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'r'])
  bed.clockError.set('n1', YEARS)
  await deliver(bed, 'n1', OLD)
  await pass(bed.clock, 1_000)
  bed.clockError.clear()
  for (const name of ['n1', 'n2', 'r']) bed.crash(name)
  for (const name of ['n2', 'r']) await bed.start(name)
  await deliver(bed, 'n2', NEW)
  assert.deepEqual(await bed.delivered('r', 'app'), NEW)
})

test('a sender that could ask nobody for the time learns it from the member that calls its order superseded', async (t) => {
  const bed = await Bed.open(t, ['n1', 'r'])
  bed.clockError.set('n1', YEARS)
  await deliver(bed, 'n1', NEW)
  bed.kill('n1')
  await bed.start('n2')
  cut(bed, 'n2', 'r')
  const blind = await send(bed, 'n2', OLD)
  bed.cluster.cuts.clear()
  await passUntil(bed.clock, () => blind.info().state !== 'running')
  assert.equal(receiptOf(blind.info(), 'r').error?.code, 'delivery-superseded')
  await pass(bed.clock, 100)
  cut(bed, 'n2', 'r')
  const again = await send(bed, 'n2', OLD)
  bed.cluster.cuts.clear()
  await passUntil(bed.clock, () => again.info().state !== 'running')
  assert.deepEqual(await bed.delivered('r', 'app'), OLD)
})

test('a member that tells an impossible time blocks no order', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'r'])
  bed.node('r').handlers.set('orders.time', () => Promise.resolve({ time: Number.MAX_SAFE_INTEGER }))
  await bed.node('r').call(bed.node('n1').address, 'orders.time', { time: Number.MAX_SAFE_INTEGER }, { timeoutMs: 1_000 })
  for (const [name, bytes] of [['n1', OLD] as const, ['n2', NEW] as const]) {
    await deliver(bed, name, bytes)
    assert.deepEqual(await bed.delivered('r', 'app'), bytes)
  }
})

test('a later order that was cancelled or failed gives way to the one before', async (t) => {
  const bed = await Bed.open(t, ['n1', 'r'])
  const [held, release] = gate()
  bed.cluster.pieceGate = () => held
  const old = await send(bed, 'n1', OLD)
  const later = await send(bed, 'n1', NEW)
  await until(() => bed.node('r').transfers.size === 2)
  later.cancel('it was wrong')
  await later.ended
  release()
  await passUntil(bed.clock, () => old.info().state !== 'running')
  assert.equal(old.info().state, 'done')
  assert.deepEqual(await bed.delivered('r', 'app'), OLD)
})

test('the same content is there, whichever order brought it', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'r'])
  cut(bed, 'n1', 'r')
  const release = keepOpen(bed)
  const old = await send(bed, 'n1', NEW, { selector: 'name=r,name=n2' })
  await pass(bed.clock, 1_000)
  const later = await send(bed, 'n2', NEW)
  await later.ended
  bed.cluster.cuts.clear()
  await passUntil(bed.clock, () => old.info().members.some(({ name, receipt }) => name === 'r' && receipt?.status === 'done'))
  release()
  await passUntil(bed.clock, () => old.info().state !== 'running')
  assert.equal(old.info().state, 'done')
  assert.equal(bed.node('r').outputs, 1)
})

test('orders without a rank and a number count as they arrive', async (t) => {
  const bed = await Bed.open(t, ['n1', 'r'])
  const origin = await bed.cluster.start('old')
  bed.cluster.announce(origin)
  const receipts: { id: string; receipt: { status: string } }[] = []
  origin.onCall('delivery.receipt', (params) => {
    receipts.push(params as (typeof receipts)[number])
    return Promise.resolve({})
  })
  const offer = async (id: string, bytes: Buffer): Promise<void> => {
    const { ticket } = await origin.publish({ path: await bed.file(id, bytes) }, {})
    const params = { id, ticket, attempt: 0, name: 'app', dest: 'app', createDirectories: false, progressMs: 0 }
    await origin.call(bed.node('r').address, 'delivery.offer', params, { timeoutMs: 1000 })
    await passUntil(bed.clock, () => receipts.some((told) => told.id === id))
  }
  await offer('first', OLD)
  await offer('second', NEW)
  assert.deepEqual(await bed.delivered('r', 'app'), NEW)
  await pass(bed.clock, 1_000)
  await deliver(bed, 'n1', OLD)
  assert.deepEqual(await bed.delivered('r', 'app'), OLD)
  await pass(bed.clock, 1_000)
  await offer('third', NEW)
  assert.deepEqual(await bed.delivered('r', 'app'), NEW)
  assert.deepEqual(
    receipts.map(({ receipt }) => receipt.status),
    ['done', 'done', 'done'],
  )
})

test('two orders for one destination are written one after the other', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'r'])
  const writing: string[] = []
  const gates: (() => void)[] = []
  bed.cluster.outputGate = (_node, dest) => {
    writing.push(dest)
    return new Promise((resolve) => gates.push(resolve))
  }
  const first = await send(bed, 'n1', OLD)
  await until(() => writing.length === 1)
  await pass(bed.clock, 1_000)
  const second = await send(bed, 'n2', NEW)
  const elsewhere = await send(bed, 'n1', NEW, { dest: 'other' })
  await until(() => writing.length === 2)
  assert.match(writing[1] ?? '', /other$/)
  await pass(bed.clock, 1_000)
  assert.equal(writing.length, 2)
  for (const go of gates.splice(0)) go()
  await until(() => writing.length === 3)
  for (const go of gates.splice(0)) go()
  await Promise.all([first.ended, second.ended, elsewhere.ended])
  assert.deepEqual(await bed.delivered('r', 'app'), NEW)
})
