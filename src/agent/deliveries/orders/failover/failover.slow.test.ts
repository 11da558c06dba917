/** A delivery outlives the node that it was ordered at, on the fake cluster. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { withoutUndefined } from '../../../../core/lib/testing/without-undefined.ts'
import { gate, pass, passUntil, until } from '../../../../system/testing/test-time.ts'
import type { DeliveryEvent, DeliveryInfo } from '../delivery-info.ts'
import type { OfferParams } from '../delivery-messages.ts'
import { newId } from '../ids.ts'
import { Bed, failsWith, KIB, URL_A } from '../testing/test-bed.ts'

const SEEDS = ['seed1', 'seed2', 'seed3']
const hasEnded = ({ endedAt }: DeliveryInfo): boolean => endedAt !== undefined
const statuses = ({ members }: DeliveryInfo): string => members.map(({ receipt }) => receipt?.error?.code ?? receipt?.status).join()

/** `ci` has ordered a file to web1 and web2. The members named are held in the middle of it, and the others have it. */
async function underWay(
  t: TestContext,
  others: string[],
  held: string[],
): Promise<{ bed: Bed; bytes: Buffer; source: string; letGo: () => void }> {
  const bed = await Bed.open(t, [...others, 'web1', 'web2'])
  await bed.start('ci')
  const bytes = randomBytes(8 * KIB)
  const [waiting, letGo] = gate()
  const reached = new Set<string>()
  bed.cluster.pieceGate = (node, piece) => (held.includes(node) && piece === 4 ? (reached.add(node), waiting) : Promise.resolve())
  const source = await bed.file('f', bytes)
  const delivery = await bed.of('ci').send({ source, selector: 'role=web', id: 'd1' })
  await until(
    () =>
      reached.size === held.length && delivery.info().members.every(({ name, receipt }) => held.includes(name) || receipt !== undefined),
  )
  return { bed, bytes, source, letGo }
}

for (const others of [SEEDS, ['seed1'], []]) {
  test(`with ${others.length} seeds the origin is lost for good, and every node shows all receipts`, async (t) => {
    const { bed, bytes, letGo } = await underWay(t, others, ['web2'])
    const events: DeliveryEvent[] = []
    bed
      .of('web2')
      .cluster.watch(await bed.of('web2').cluster.show('d1'))
      .follow((event) => events.push(event))
    bed.kill('ci')
    letGo()
    const info = await bed.shown('web1', 'd1', hasEnded)
    assert.deepEqual([info.state, info.origin, statuses(info)], ['done', 'ci', 'done,done'])
    assert.deepEqual(await bed.delivered('web2', 'f'), bytes)
    await bed.shown('web1', 'd1', () => events.at(-1)?.event === 'done')
    assert.equal(events.filter(({ event }) => event === 'receipt').length, 2)
    for (const name of bed.services.keys())
      assert.deepEqual(withoutUndefined(await bed.of(name).cluster.list()), [withoutUndefined(info)], name)
  })
}

test('when a replica misses a receipt and then gets the end, it shows the delivery as done', async (t) => {
  const bed = await Bed.open(t, [...SEEDS, 'web1', 'web2'])
  await bed.start('ci')
  const gates = { web1: gate(), web2: gate() }
  bed.cluster.outputGate = (node) => gates[node as keyof typeof gates][0]
  const delivery = await bed.of('ci').send({ source: await bed.file('f', randomBytes(KIB)), selector: 'role=web', id: 'd1' })
  const cut = `${bed.of('ci').calls.selfAddress} ${bed.of('seed2').calls.selfAddress}`
  bed.cluster.cuts.add(cut)
  gates.web1[1]()
  await until(() => statuses(delivery.info()) === 'done,')
  await bed.of('ci').cluster.leadership.flush('d1')
  bed.cluster.cuts.delete(cut)
  gates.web2[1]()
  await delivery.ended
  await bed.of('ci').cluster.leadership.flush('d1')
  const info = await bed.of('seed2').cluster.show('d1')
  assert.deepEqual([info.state, statuses(info)], ['done', 'done,done'])
})

test('an order keeps its rank through a restart and a failover', async (t) => {
  const bed = await Bed.open(t, SEEDS)
  await bed.start('ci')
  bed.cluster.source(URL_A, randomBytes(KIB))
  const ranks: unknown[] = []
  const join = async (name: string): Promise<void> => {
    const member = await bed.cluster.start(name, { role: 'web' })
    const count = ranks.length
    member.onCall('delivery.offer', async (params) => {
      const { rank, orderTime } = params as OfferParams
      ranks.push(orderTime === undefined ? undefined : rank)
      return { state: 'running' }
    })
    bed.cluster.announce(member)
    await passUntil(bed.clock, () => ranks.length > count)
  }
  await bed.of('ci').send({ source: URL_A, selector: 'role=web', standing: true })
  await join('web1')
  bed.crash('ci')
  await bed.start('ci')
  await join('web2')
  bed.kill('ci')
  await join('web3')
  assert.equal(typeof ranks[0], 'number')
  assert.deepEqual(new Set(ranks), new Set([ranks[0]]))
})

test('a command that repeats its order at the restarted origin finds it at the standby', async (t) => {
  const bed = await Bed.open(t, [...SEEDS, 'web1'])
  await bed.start('ci')
  bed.cluster.pieceGate = () => new Promise(() => undefined)
  const order = { source: await bed.file('f', randomBytes(KIB)), selector: 'name=web1', id: newId('send', 0) }
  await bed.of('ci').send(order)
  bed.kill('ci')
  await passUntil(bed.clock, () => SEEDS.some((name) => bed.of(name).find(order.id) !== undefined))
  const origin = await bed.start('ci')
  await until(() => origin.find(order.id) === undefined)
  assert.equal((await origin.orders.findSame(order))?.id, order.id)
})

test('two nodes have the order when send answers, and a node that is alone with it says so', async (t) => {
  const bed = await Bed.open(t, [...SEEDS, 'web1'])
  bed.cluster.pieceGate = () => new Promise(() => undefined)
  const order = { source: await bed.file('f', randomBytes(KIB)), selector: 'name=web1' }
  const copied = await bed.of('seed1').send(order)
  assert.ok(['seed2', 'seed3'].some((name) => bed.of(name).records.isPinned(`delivery/${copied.id}`)))
  assert.equal(copied.info().notice, undefined)
  for (const name of ['seed2', 'seed3']) bed.crash(name)
  assert.match((await bed.of('seed1').send(order)).info().notice ?? '', /No other node has a copy/)
})

test('an origin that restarts without its disk is noticed, and cancels nothing', async (t) => {
  const { bed, letGo } = await underWay(t, SEEDS, ['web2'])
  bed.crash('ci')
  await bed.startEmpty('ci')
  letGo()
  assert.equal(statuses(await bed.shown('ci', 'd1', hasEnded)), 'done,done')
})

test("a standby never reads the origin's path on its own machine; the origin finishes when it is back", async (t) => {
  const { bed, bytes, source, letGo } = await underWay(t, SEEDS, ['web1', 'web2'])
  bed.kill('ci')
  // All nodes of the test see one file system.
  await writeFile(source, 'another file')
  letGo()
  assert.equal(statuses(await bed.shown('web1', 'd1', hasEnded)), 'transfer-stalled,transfer-stalled')
  await writeFile(source, bytes)
  await bed.start('ci')
  await bed.shown('web1', 'd1', ({ state }) => state === 'done')
  assert.deepEqual(await bed.delivered('web1', 'f'), bytes)
})

test("an origin that is about to take its order back does not report the standby's failure as the end", async (t) => {
  const { bed, letGo } = await underWay(t, SEEDS, ['web1', 'web2'])
  bed.kill('ci')
  letGo()
  await bed.shown('web1', 'd1', hasEnded)
  await bed.start('ci')
  const states = new Set<string>()
  await bed.shown('ci', 'd1', ({ state }) => states.add(state).has('done'))
  assert.deepEqual([...states], ['running', 'done'])
})

test('a standby resumes reading the URL of a lost origin', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const { bytes } = bed.cluster.source(URL_A, randomBytes(8 * KIB), new Promise(() => undefined))
  const delivery = await bed.of('n1').send({ source: URL_A, selector: 'all', dest: 'a' })
  await until(() => delivery.info().members.every(({ haveBytes }) => haveBytes > 0))
  bed.cluster.source(URL_A, bytes)
  bed.kill('n1')
  assert.equal(statuses(await bed.shown('n2', delivery.id, hasEnded)), 'done,done')
  assert.deepEqual(await bed.delivered('n3', 'a'), bytes)
})

test('a cancel at another node holds before the origin is declared dead, and after it returns', async (t) => {
  const { bed, letGo } = await underWay(t, SEEDS, ['web2'])
  bed.crash('ci')
  assert.equal((await bed.awaited(bed.of('web1').cluster.command('d1', 'cancel'))).state, 'cancelled')
  await bed.start('ci')
  letGo()
  await bed.shown('ci', 'd1', ({ state }) => state === 'cancelled')
  await pass(bed.clock, 60_000)
  assert.deepEqual(
    [
      bed.node('web2').outputs,
      bed
        .of('ci')
        .list()
        .map(({ state }) => state),
    ],
    [0, ['cancelled']],
  )
})

test('an origin that comes back confirms nothing that its standby has cancelled', async (t) => {
  const { bed } = await underWay(t, SEEDS, ['web2'])
  for (const name of ['ci', 'web2']) bed.kill(name)
  await bed.awaited(bed.of('web1').cluster.command('d1', 'cancel'))
  let asked: Promise<unknown> = Promise.resolve()
  bed.whileStarting = () => {
    asked = bed.node('ci').handlers.get('delivery.confirm')!({ id: 'd1' }, { name: 'web2', address: '' })
  }
  await bed.start('ci')
  const answer = await asked.then(
    (told) => (told as { state: string }).state,
    (error: { code: string }) => error.code,
  )
  assert.ok(answer === 'over' || answer === 'delivery-moved', answer)
})

test('an origin that was partitioned with one receiver adds its receipt to the history', async (t) => {
  const { bed, letGo } = await underWay(t, SEEDS, ['web1', 'web2'])
  bed.cluster.part('ci', 'web1')
  letGo()
  assert.equal(statuses(await bed.shown('ci', 'd1', hasEnded)), 'done,member-unreachable')
  assert.equal(statuses(await bed.shown('seed1', 'd1', hasEnded)), 'member-unreachable,transfer-stalled')
  bed.cluster.part()
  for (const name of ['seed1', 'ci']) await bed.shown(name, 'd1', (info) => statuses(info) === 'done,transfer-stalled')
})

test('the same id at another node joins the delivery; another order with it is refused', async (t) => {
  const { bed, source, letGo } = await underWay(t, SEEDS, ['web2'])
  assert.equal((await bed.of('seed1').orders.findSame({ source, selector: 'role=web', id: 'd1' }))?.origin, 'ci')
  letGo()
  const order = { source, selector: 'name=seed2', id: 'd1' }
  await assert.rejects(bed.of('seed1').orders.findSame(order), failsWith('bad-request'))
  await assert.rejects(bed.send('seed1', order), failsWith('bad-request'))
  assert.equal((await bed.shown('seed3', 'd1', hasEnded)).selector, 'role=web')
  await assert.rejects(bed.of('seed1').cluster.show('d2'), failsWith('delivery-not-found'))
})

test('a delivery to 6,000 members is copied and shown whole', async (t) => {
  const bed = await Bed.open(t, [...SEEDS, 'web1'])
  const names = Array.from({ length: 6000 }, (_, index) => `name=${index}`)
  const delivery = await bed
    .of('seed1')
    .send({ source: await bed.file('f', randomBytes(KIB)), selector: names.join(), timeoutMs: 1000, allow: ['selector-unmatched'] })
  delivery.cancel('it is enough')
  await delivery.ended
  bed.kill('seed1')
  assert.equal(delivery.info().members.length, 6000)
  assert.deepEqual(withoutUndefined(await bed.shown('web1', delivery.id, hasEnded)), JSON.parse(JSON.stringify(delivery.info())))
})

test('a cancel holds although a standby claims the order at the same moment', async (t) => {
  for (let turn = 0; turn < 12; turn++) {
    const { bed } = await underWay(t, SEEDS, ['web2'])
    const at = SEEDS[turn % SEEDS.length]!
    bed.kill('ci')
    for (let step = 0; step < turn; step += SEEDS.length) await new Promise((resolve) => setImmediate(resolve))
    await bed.awaited(bed.of(at).cluster.command('d1', 'cancel'))
    assert.equal((await bed.shown('web1', 'd1', hasEnded)).state, 'cancelled')
  }
})

test('a cancel at a standby that is cut off holds once the standby is back', async (t) => {
  const { bed } = await underWay(t, SEEDS, ['web2'])
  bed.kill('ci')
  const { driver = '' } = await bed.shown('web1', 'd1', (info) => info.driver !== undefined)
  bed.cluster.part(driver)
  await bed.awaited(bed.of(driver).cluster.command('d1', 'cancel'))
  await bed.awaited(bed.of('web1').cluster.command('d1', 'force'))
  bed.cluster.part()
  assert.equal((await bed.shown('web1', 'd1', hasEnded)).state, 'cancelled')
})
