import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import { fail } from '../../../system/errors.ts'
import { idOf } from '../contents/testing/fake-content.ts'
import { Bed, KIB, receiptOf, URL_A } from './testing/test-bed.ts'
import { gate, pass, passUntil, until } from '../../../system/testing/test-time.ts'

test('a receiver that is killed and started again goes on and sends its receipt', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const bytes = randomBytes(20 * KIB)
  bed.cluster.pieceGate = (_node, piece) => (piece === 10 ? new Promise(() => undefined) : Promise.resolve())
  const delivery = await bed.of('n1').send({ source: await bed.file('f', bytes), selector: 'all' })
  await until(
    () =>
      bed.node('n2').find(idOf(bytes))?.have.size === 10 ||
      [...bed.node('n2').disk.contents.values()].some((content) => content.have.size === 10),
  )
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'dead')
  bed.cluster.pieceGate = undefined
  await bed.start('n2', { role: 'web' })
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  const receipt = receiptOf(delivery.info(), 'n2')
  assert.equal(receipt.status, 'done')
  assert.equal(receipt.receivedBytes, 10 * KIB, 'only what was missing is fetched again')
  assert.deepEqual(await bed.delivered('n2', 'f'), bytes)
})

test('an interrupted delivery counts as running before its origin confirms it, so the store keeps its chunks', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const [held, release] = gate()
  bed.cluster.pieceGate = () => held
  const delivery = await bed.of('n1').send({ source: await bed.file('f', randomBytes(KIB)), selector: 'all' })
  await until(() => bed.node('n2').transfers.size === 1)
  bed.crash('n2')
  bed.cluster.pieceGate = undefined
  release()
  const [asked, ask] = gate()
  const [answered, answer] = gate()
  const { handlers } = bed.node('n1')
  const confirm = handlers.get('delivery.confirm')!
  handlers.set('delivery.confirm', async (params, from) => {
    ask()
    await answered
    return confirm(params, from)
  })
  await bed.start('n2', { role: 'web' })
  await asked
  assert.equal(bed.node('n2').uploadLimits.size, 1)
  answer()
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.deepEqual([delivery.info().state, bed.node('n2').uploadLimits.size], ['done', 0])
})

test('a receipt that the origin could not take is told when it is back; the delivery tells the truth after a restart of the origin', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const bytes = randomBytes(12 * KIB)
  const [held, release] = gate()
  bed.cluster.pieceGate = (_node, piece) => (piece === 5 ? held : Promise.resolve())
  const delivery = await bed.of('n1').send({ source: await bed.file('f', bytes), selector: 'all', id: 'd1', dest: 'f' })
  await until(() => bed.node('n2').transfers.size === 1 && bed.node('n3').transfers.size === 1)
  await until(() => delivery.info().contentId !== undefined)
  bed.crash('n1')
  bed.cluster.setStatus('n1', 'dead')
  // n2 and n3 lack the pieces that only n1 had. Both stall, and cannot report it.
  release()
  await pass(bed.clock, 1_000)
  bed.cluster.pieceGate = undefined
  await bed.start('n1', { role: 'web' })
  const again = bed.of('n1').find('d1')
  assert.ok(again)
  await passUntil(bed.clock, () => again.info().state !== 'running')
  assert.equal(again.info().state, 'done', [...bed.logged, JSON.stringify(again.info().members)].join('\n'))
  assert.deepEqual(await bed.delivered('n2', 'f'), bytes)
  assert.deepEqual(await bed.delivered('n3', 'f'), bytes)
})

test('receipts of members that finished while the origin was dead count, and a lost content is reported', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  bed.cluster.source(URL_A, randomBytes(6 * KIB), new Promise(() => undefined))
  const delivery = await bed.of('n1').send({ source: URL_A, selector: 'all', id: 'd2', dest: 'f' })
  await until(() => delivery.info().members.every((member) => member.haveBytes === 2 * KIB))
  bed.cluster.cuts.add(`${bed.node('n2').address} ${bed.node('n3').address}`)
  const [content] = bed.node('n2').disk.contents.values()
  assert.ok(content)
  // n2 gets the rest by another way before anybody notices; nobody else ever will.
  bed.crash('n1')
  for (let piece = 0; piece < 6; piece++) content.have.add(piece)
  bed.node('n2').seal(content)
  await passUntil(bed.clock, () => bed.node('n2').outputs === 1 && bed.node('n3').transfers.size === 0)
  bed.node('n2').disk.contents.clear()
  bed.cluster.disks.get('n1')?.contents.clear()
  bed.cluster.sources.clear()
  await bed.start('n1', { role: 'web' })
  const again = bed.of('n1').find('d2')
  assert.ok(again)
  await passUntil(bed.clock, () => again.info().state !== 'running')
  assert.equal(receiptOf(again.info(), 'n2').status, 'done')
  assert.equal(receiptOf(again.info(), 'n3').error?.code, 'transfer-stalled')
  assert.equal(again.info().state, 'partial')
})

test('a source that is gone after a restart of the origin is not needed where a receiver has the content', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const bytes = randomBytes(6 * KIB)
  const source = await bed.file('f', bytes)
  bed.cluster.pieceGate = (node, piece) => (node === 'n3' && piece === 2 ? new Promise(() => undefined) : Promise.resolve())
  const delivery = await bed.of('n1').send({ source, selector: 'all', id: 'd3', dest: 'f' })
  await until(() => delivery.info().members.some((member) => member.receipt?.status === 'done'))
  bed.crash('n1')
  bed.cluster.pieceGate = undefined
  bed.cluster.disks.get('n1')?.contents.clear()
  await rm(source)
  await bed.start('n1', { role: 'web' })
  const again = bed.of('n1').find('d3')
  assert.ok(again)
  bed.crash('n3')
  await bed.start('n3', { role: 'web' })
  await passUntil(bed.clock, () => again.info().state !== 'running')
  assert.equal(again.info().state, 'done', [...bed.logged, JSON.stringify(again.info().members)].join('\n'))
  assert.deepEqual(await bed.delivered('n3', 'f'), bytes)
})

test('an offer is repeated to a member that did not know the call yet', async (t) => {
  const bed = await Bed.open(t, ['n1'])
  bed.cluster.announce(await bed.cluster.start('n2', { role: 'web' }))
  const delivery = await bed.of('n1').send({ source: await bed.file('f', randomBytes(KIB)), selector: 'all', dest: 'f' })
  await until(() => bed.logged.some((line) => line.includes('no method delivery.offer')))
  await bed.start('n2', { role: 'web' })
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(delivery.info().state, 'done')
})

test('a late receipt corrects a delivery that has ended', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const bytes = randomBytes(4 * KIB)
  const [held, release] = gate()
  bed.cluster.pieceGate = (node, piece) => (node === 'n2' && piece === 3 ? held : Promise.resolve())
  const delivery = await bed.of('n1').send({ source: await bed.file('f', bytes), selector: 'all', dest: 'f' })
  await until(() => delivery.info().members.some(({ name, receipt }) => name === 'n3' && receipt?.status === 'done'))
  // n2 is cut off from the origin alone: it gets the rest from n3, and nobody can be told.
  bed.cluster.cuts.add(`${bed.node('n1').address} ${bed.node('n2').address}`)
  bed.cluster.setStatus('n2', 'dead')
  release()
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(receiptOf(delivery.info(), 'n2').status, 'unreachable')
  await passUntil(bed.clock, () => bed.node('n2').outputs === 1)
  bed.cluster.cuts.clear()
  bed.cluster.setStatus('n2', 'alive')
  await passUntil(bed.clock, () => bed.of('n1').find(delivery.id)?.info().state === 'done')
  assert.deepEqual(await bed.delivered('n2', 'f'), bytes)
})

test('a get that a crash interrupted goes on after the restart', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const source = bed.cluster.source(URL_A, randomBytes(8 * KIB))
  bed.cluster.pieceGate = (_node, piece) => (piece === 4 ? new Promise(() => undefined) : Promise.resolve())
  const output = join(bed.directory, 'resumed')
  const get = bed.of('n1').get({ source: URL_A, output, id: 'g1' })
  await until(() => get.info().haveBytes === 4 * KIB)
  const ledger = join(bed.node('n1').disk.directory, 'catalog')
  await until(() => readFileSync(ledger, 'utf8').includes('"g1"'))
  bed.crash('n1')
  bed.cluster.pieceGate = undefined
  await bed.start('n1')
  const again = bed.of('n1').findGet('g1')
  assert.ok(again)
  await again.done
  assert.deepEqual(await readFile(output), source.bytes)
  assert.equal(source.fetches, 1)
})

test('a get with a waiting client writes nothing after a restart, until it is requested again', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const bytes = { attended: randomBytes(8 * KIB), joined: randomBytes(8 * KIB) }
  const output = join(bed.directory, 'given-up')
  const ledger = (): string => readFileSync(join(bed.node('n1').disk.directory, 'catalog'), 'utf8')
  for (const id of ['attended', 'joined'] as const) {
    bed.cluster.pieceGate = (_node, piece) => (piece === 4 ? new Promise(() => undefined) : Promise.resolve())
    const order = { source: `${URL_A}.${id}`, output: `${output}-${id}`, id }
    bed.cluster.source(order.source, bytes[id])
    const get = bed.of('n1').get(order, 0, true)
    if (id === 'joined') assert.equal(bed.of('n1').get(order), get)
    await until(() => get.info().haveBytes >= 4 * KIB && ledger().includes(`"${id}"`))
    bed.crash('n1')
    bed.cluster.pieceGate = undefined
    await bed.start('n1')
  }
  await bed.of('n1').findGet('joined')?.done
  assert.deepEqual(await readFile(`${output}-joined`), bytes.joined)
  const ended = bed.of('n1').findGet('attended')
  assert.equal(ended?.info().state, 'failed')
  assert.equal(ended.info().error?.code, 'shutting-down')
  await assert.rejects(readFile(`${output}-attended`))
  const again = bed.of('n1').get({ source: `${URL_A}.attended`, output: `${output}-attended`, id: 'attended' }, 0, true)
  await again.done
  assert.deepEqual(await readFile(`${output}-attended`), bytes.attended)
})

test('a delivery is found, followed and cancelled while its agent is still starting', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  for (const isCancelled of [false, true]) {
    const id = `interrupted-${isCancelled}`
    const [held, release] = gate()
    bed.cluster.pieceGate = () => held
    await bed.of('n1').send({ source: await bed.file('f', randomBytes(12 * KIB)), selector: 'all', id, dest: id })
    await until(() => bed.node('n2').transfers.size === 1)
    bed.crash('n1')
    bed.cluster.pieceGate = undefined
    release()
    const events: string[] = []
    bed.whileStarting = (service) => {
      const delivery = service.find(id)
      delivery?.follow(({ event }) => events.push(event))
      if (isCancelled) delivery?.cancel('it was a mistake')
    }
    await bed.start('n1', { role: 'web' })
    await passUntil(bed.clock, () => ['done', 'error'].includes(events.at(-1) ?? '') && bed.node('n2').transfers.size === 0)
    assert.equal(bed.of('n1').find(id)?.info().state, isCancelled ? 'cancelled' : 'done', bed.logged.join('\n'))
    assert.equal(events[0], 'started')
    assert.equal(events.at(-1), isCancelled ? 'error' : 'done')
  }
})

test('a receiver that asks a sender which has lost the content, and reads it again, gets it', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const bytes = randomBytes(4 * KIB)
  let asked = 0
  bed.node('n2').fetched = ({ swarmId }) => {
    if (asked++ === 0) throw fail('content-not-found', { id: swarmId, where: 'on n1' })
  }
  const delivery = await bed.of('n1').send({ source: await bed.file('f', bytes), selector: 'all', dest: 'f' })
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(delivery.info().state, 'done', JSON.stringify(delivery.info().members))
  assert.deepEqual(await bed.delivered('n2', 'f'), bytes)
})
