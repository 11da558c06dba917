/** Deliveries and gets without progress say what they wait for. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { gate, pass, passUntil, until } from '../../../system/testing/test-time.ts'
import type { Delivery } from './sending/sent-deliveries.ts'
import { ReleaseBed } from './testing/release-bed.ts'
import { Bed, KIB, URL_A } from './testing/test-bed.ts'

/** Lets time pass until a follower is told this notice, and requires `info` to agree. */
async function noticed(bed: Bed, work: Pick<Delivery, 'info' | 'follow'>, expected: string): Promise<void> {
  let told: string | undefined
  const stop = work.follow((event) => (told = event.event === 'progress' ? event.notice : told))
  await passUntil(bed.clock, () => told === expected).catch(() => assert.equal(told, expected))
  stop()
  assert.equal(work.info().notice, expected)
}

test('a delivery names the cause of each member, asks only a few, and drops the notice when it moves', async (t) => {
  const names = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7']
  const bed = await Bed.open(t, ['s'])
  const [opened, open] = gate()
  bed.cluster.pieceGate = () => opened
  for (const name of names) await bed.start(name)
  for (const name of names) bed.node(name).waitsFor = 'the disk'
  const delivery = await bed.of('s').send({ source: await bed.file('f', randomBytes(4 * KIB)), selector: 'all', dest: 'f' })
  await until(() => delivery.info().members.every(({ state }) => state === 'receiving'))
  assert.equal(delivery.info().notice, undefined)
  const others = 'n1, n2, n3 and 2 more: waiting for the disk.'
  await noticed(bed, delivery, `No progress. ${others} 2 more were not asked.`)
  await pass(bed.clock, 20_000)
  assert.equal(bed.logged.filter((line) => line.startsWith('s: a delivery makes no progress')).length, 1)

  bed.node('s').waitsFor = 'the source'
  await noticed(bed, delivery, 'No progress. s: waiting for the source.')
  open()
  await bed.awaited(delivery.ended)
  assert.deepEqual([delivery.info().state, delivery.info().notice], ['done', undefined])
})

test('when a slow member gets bytes but its tracker has not heard of them yet, the delivery is not said to stand still', async (t) => {
  const bed = await Bed.open(t, ['s', 'n1'])
  const pieces = Array.from({ length: 8 }, () => gate())
  bed.cluster.pieceGate = (_, piece) => pieces[piece]![0]
  bed.node('s').watchSwarm = () => () => undefined
  bed.node('s').waitsFor = 'its upload rate limit'
  const delivery = await bed.of('s').send({ source: await bed.file('f', randomBytes(8 * KIB)), selector: 'all', dest: 'f' })
  await until(() => delivery.info().members[0]!.state === 'receiving')
  for (const [, open] of pieces.slice(0, -1)) {
    open()
    await pass(bed.clock, 4000)
  }
  assert.ok(!bed.logged.some((line) => line.includes('makes no progress')))
  await noticed(bed, delivery, 'No progress. s: waiting for its upload rate limit.')
  pieces.at(-1)![1]()
  await bed.awaited(delivery.ended)
})

test('a delivery names the members that are down, and those that have not answered its offer', async (t) => {
  const bed = await Bed.open(t, ['s', 'n1', 'n2'])
  for (const name of ['n1', 'n2']) bed.crash(name)
  bed.cluster.setStatus('n1', 'dead')
  const delivery = await bed.of('s').send({ source: await bed.file('f', randomBytes(KIB)), selector: 'all', timeoutMs: 600_000 })
  const noCopy = 'No other node has a copy of this order yet, so it cannot fail over.'
  await noticed(bed, delivery, `${noCopy} No progress. n1: down, and waited for. n2: no answer to the offer yet.`)
})

test('a delivery names the disk of a destination, and the order that writes there', async (t) => {
  const bed = await Bed.open(t, ['s', 'n1'])
  const [opened, open] = gate()
  bed.cluster.outputGate = () => opened
  const send = async (id: string) => bed.of('s').send({ source: await bed.file(id, randomBytes(KIB)), selector: 'all', dest: 'f', id })
  const first = await send('first')
  await noticed(bed, first, `No progress. n1: waiting for the disk of ${bed.directory}/n1/files/f.`)
  const second = await send('second')
  await noticed(bed, second, 'No progress. n1: waiting for the delivery first, which writes to the same destination.')
  open()
  await bed.awaited(second.ended)
})

test('a dry run without a destination names the disk by the name of its content', async (t) => {
  const bed = await Bed.open(t, ['s', 'n1'])
  const [opened, open] = gate()
  const node = bed.node('n1')
  const read = node.read.bind(node)
  node.read = (...args) => opened.then(() => read(...args))
  const delivery = await bed.of('s').send({ source: await bed.file('f', randomBytes(KIB)), selector: 'all', dryRun: true })
  await noticed(bed, delivery, 'No progress. n1: waiting for the disk of f.')
  open()
  await bed.awaited(delivery.ended)
})

test('a rolling delivery names the hook, and the members that wait for their turn', async (t) => {
  const releases = await ReleaseBed.open(t, ['s'], 2)
  const release = await releases.holds('web1')
  const delivery = await releases.release('s', 'v1', { batch: '1' })
  await until(() => releases.runs.length > 0 && delivery.info().members[1]!.state === 'ready')
  await noticed(releases.bed, delivery, 'No progress. web1: waiting for the hook restart. web2: waiting for a turn in a batch.')
  await release()
  await delivery.ended
})

test('a get says what its transfer waits for', async (t) => {
  const bed = await Bed.open(t, ['n1'])
  const [opened, open] = gate()
  bed.cluster.source(URL_A, randomBytes(KIB), opened)
  bed.node('n1').waitsFor = 'the source'
  const get = bed.of('n1').get({ source: URL_A })
  await noticed(bed, get as unknown as Delivery, 'No progress: waiting for the source.')
  open()
  await get.done
  assert.equal(get.info().notice, undefined)
})
