/** A delivery counts every machine that its selector matches, including those that are off and the ordering node. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { subjectOf } from '../../cluster/inventory/inventory-records.ts'
import type { DeliveryInfo } from './delivery-info.ts'
import type { SendOrder } from './order-requests.ts'
import { lastEventOf } from './receivers.ts'
import type { Delivery } from './sending/sent-deliveries.ts'
import { secured, WEB_AND_DB } from './testing/secured-bed.ts'
import { Bed, KIB, receiptOf } from './testing/test-bed.ts'
import { gate, pass, passUntil } from '../../../system/testing/test-time.ts'

test("a member that was already down when the order was given gets a receipt at once, whatever the order's timeout", async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const source = await bed.file('f', randomBytes(KIB))
  bed.crash('n3')
  bed.cluster.setStatus('n3', 'dead')
  await pass(bed.clock, 3_600_000)
  const delivery = await bed.of('n1').send({ source, selector: 'role=web', dest: 'f', timeoutMs: 3_600_000 })
  assert.equal(receiptOf(delivery.info(), 'n3').status, 'unreachable')
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(delivery.info().state, 'partial')
  assert.ok((delivery.info().endedAt ?? Infinity) - delivery.info().createdAt < 60_000)
})

test('a dead member that comes back before the delivery ends gets the content', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const [held, release] = gate()
  bed.cluster.pieceGate = (node) => (node === 'n2' ? held : Promise.resolve())
  bed.crash('n3')
  bed.cluster.setStatus('n3', 'dead')
  await pass(bed.clock, 3_600_000)
  const delivery = await bed.of('n1').send({ source: await bed.file('f', randomBytes(KIB)), selector: 'all', dest: 'f' })
  await bed.start('n3', { role: 'web' })
  await passUntil(bed.clock, () => delivery.info().members.some(({ name, receipt }) => name === 'n3' && receipt?.status === 'done'))
  release()
  await passUntil(bed.clock, () => delivery.info().state === 'done')
})

test('the ordering node is a receiver by its tag or name, and under all if there is a destination', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const source = await bed.file('f', randomBytes(KIB))
  const cases: [Omit<SendOrder, 'source'>, string[]][] = [
    [{ selector: 'role=web' }, ['n1', 'n2']],
    [{ selector: 'all', dest: 'f' }, ['n1', 'n2']],
    [{ selector: 'all', here: true }, ['n1', 'n2']],
    [{ selector: 'all' }, ['n2']],
    [{ selector: 'role=web', here: false }, ['n2']],
    [{ selector: 'name=n1,name=n2', here: false }, ['n2']],
  ]
  for (const [order, names] of cases) {
    const delivery = await bed.of('n1').orders.send({ source, ...order })
    await delivery.ended
    const { state, members, warnings, leftOut } = delivery.info()
    const expected = ['done', names, undefined, names.includes('n1') ? undefined : 'n1']
    assert.deepEqual([state, members.map(({ name }) => name), warnings, leftOut], expected, JSON.stringify(order))
  }
})

test('an ordering node that lacks the hook or the root is not meant by all, but fails if its tag is selected', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  bed.hooks.set('n2', ['restart=true'])
  const source = await bed.file('f', randomBytes(KIB))
  const outcomeOf = async (order: Omit<SendOrder, 'source'>): Promise<unknown[]> => {
    const delivery = await bed.of('n1').orders.send({ source, ...order })
    await delivery.ended
    const { members, warnings } = delivery.info()
    return [members.map(({ name, receipt }) => `${name} ${receipt?.error?.code ?? receipt?.status}`), warnings]
  }
  const hooked = { dest: 'f', hook: 'restart' }
  assert.deepEqual(await outcomeOf({ selector: 'all', ...hooked }), [
    ['n2 done'],
    ['n1 only gives the order, because it has no hook restart.'],
  ])
  for (const order of [{ selector: 'role=web' }, { selector: 'all', here: true }])
    assert.deepEqual(await outcomeOf({ ...order, ...hooked }), [['n1 hook-unknown', 'n2 done'], undefined])
  const dest = `${bed.directory}/n2/files/g`
  assert.deepEqual(await outcomeOf({ selector: 'all', dest }), [
    ['n2 done'],
    [`n1 only gives the order, because ${dest} is outside its dest-roots.`],
  ])
})

test('members that have retired do not count and get no note, even if they retire during the delivery', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2', 'n3'])
  const source = await bed.file('f', randomBytes(KIB))
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'left')
  stop(bed, 'n3')
  const delivery = await bed.of('seed1').send({ source, selector: 'role=web', timeoutMs: 3_600_000 })
  const { isStopped: _isStopped, ...retired } = bed.cluster.members.get('n3')!
  bed.cluster.change(retired)
  await bed.awaited(delivery.ended)
  const { state, warnings, members, skipped } = delivery.info()
  assert.deepEqual([state, warnings, members.length, skipped], ['done', undefined, 1, undefined])
  await assert.rejects(bed.send('seed1', { source, selector: 'name=n1,name=n2' }), { code: 'selector-unmatched', message: /name=n2/ })
})

function stop(bed: Bed, name: string): void {
  bed.crash(name)
  bed.cluster.change({ ...bed.cluster.members.get(name)!, status: 'left', isStopped: true })
}

test('a stopped member fails a delivery and its undo, and the error names the ways out for a group that has shrunk', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const order = { source: await bed.file('f', randomBytes(KIB)), selector: 'role=web', dest: 'app', release: true }
  await bed.send('seed1', order)
  stop(bed, 'n2')
  const advice = /polycast forget NAME.*--allow absent-members/
  for (const fields of [{}, { requireAll: true }, { timeoutMs: 120_000 }, { batch: '1', maxFailed: '1' }]) {
    const strict = await bed.awaited(bed.send('seed1', { ...order, ...fields }))
    assert.deepEqual([strict.state, receiptOf(strict, 'n2').status], ['partial', 'left'])
    assert.match(strict.error!.advice, advice)
  }
  const rollout = await bed.of('seed1').send({ ...order, dest: 'other', batch: '1' })
  await passUntil(bed.clock, () => rollout.info().state === 'paused')
  assert.match(rollout.info().error!.advice, advice)
  for (const fields of [{ allow: ['absent-members'] as const }, { requireAll: false }]) {
    const source = await bed.file('f', randomBytes(KIB))
    const { state, skipped } = await bed.send('seed1', { ...order, source, ...fields })
    assert.deepEqual([state, skipped], ['done', ['n2']])
  }
  for (const [wishes, state] of [
    [{}, 'partial'],
    [{ allow: ['absent-members'] }, 'done'],
  ] as const) {
    const undo = await bed.awaited(bed.of('seed1').orders.undo('app', wishes))
    await bed.awaited(undo.ended)
    assert.equal(undo.info().state, state)
  }
})

test('a member that reboots during a delivery is waited for, unless absent members are allowed', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const [held, release] = gate()
  bed.cluster.pieceGate = (node) => (node === 'n2' ? held : Promise.resolve())
  const order = { source: await bed.file('f', randomBytes(KIB)), selector: 'role=web' }
  const strict = await bed.of('seed1').send(order)
  const lenient = await bed.of('seed1').send({ ...order, dest: 'g', allow: ['absent-members'], timeoutMs: 3_600_000 })
  stop(bed, 'n2')
  await lenient.ended
  assert.deepEqual([lenient.info().state, lenient.info().skipped, strict.info().state], ['done', ['n2'], 'running'])
  release()
  await bed.start('n2', { role: 'web' })
  await passUntil(bed.clock, () => strict.info().state === 'done')
})

test('a standing order owes the content to machines that are off, and does not fail for them', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2', 'n3'])
  const source = await bed.file('f', randomBytes(KIB))
  stop(bed, 'n2')
  bed.kill('n3')
  const courses = [{}, { batch: '1' }, { batch: '1', skipAbsent: true }, { batch: '2,100%', skipAbsent: true }]
  const deliveries = []
  for (const [index, course] of courses.entries()) {
    const delivery = await bed.of('seed1').send({ source, selector: 'role=web', dest: `f${index}`, standing: true, ...course })
    const events: string[] = []
    delivery.follow(({ event }) => events.push(event))
    await passUntil(bed.clock, () => events.includes('done') || events.includes('error'))
    assert.deepEqual([events.includes('error'), delivery.info().owed], [false, ['n2', 'n3']], JSON.stringify(course))
    deliveries.push(delivery)
  }
  const strict = await bed.of('seed1').send({ source, selector: 'role=web', dest: 'g', standing: true, requireAll: true })
  await passUntil(bed.clock, () => lastEventOf(strict.info())?.event === 'error')
  await bed.start('n2', { role: 'web' })
  for (const delivery of deliveries) {
    await passUntil(bed.clock, () => delivery.info().members.some(({ name, receipt }) => name === 'n2' && receipt?.status === 'done'))
    assert.deepEqual(delivery.info().owed, ['n3'])
  }
})

test('a term that no machine has is refused, unless the order stands or allows it', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const source = await bed.file('f', randomBytes(KIB))
  for (const selector of ['role=web,role=wroker', 'name=n1,name=m2', 'role=web,name=n1,name=m2'])
    for (const dryRun of [true, false])
      await assert.rejects(bed.send('seed1', { source, selector, dryRun }), {
        code: 'selector-unmatched',
        message: /has \w+=(wroker|m2)\./,
      })
  assert.deepEqual(bed.of('seed1').list(), [])
  await assert.rejects(bed.send('seed1', { source, selector: 'role=worker' }), { code: 'selector-empty', advice: /--standing/ })
  const order = { source, selector: 'role=web,role=worker' }
  assert.equal((await bed.send('seed1', { ...order, allow: ['selector-unmatched'] })).state, 'done')
  const standing = await bed.of('seed1').send({ ...order, standing: true })
  assert.match(standing.info().warnings![0]!, /no machine had role=worker/)
})

test('an upgrade stands, and still refuses a slip in a name', async (t) => {
  const { bed } = await secured(t, WEB_AND_DB)
  const asProgram = { version: '9.0.0', processor: 'x64', sha256: '0'.repeat(64), trialMs: 1000, otherProcessors: [] }
  const order = { source: await bed.file('f', randomBytes(KIB)), asProgram, standing: true, batch: '1', skipAbsent: true }
  await assert.rejects(bed.send('seed1', { ...order, selector: 'name=web1,name=wbe2' }), { code: 'selector-unmatched' })
})

test('a node without the inventory counts its machines too, and does not guess when no seed answers', async (t) => {
  const { bed, signer } = await secured(t, WEB_AND_DB)
  const source = await bed.file('f', randomBytes(KIB))
  const send = async (order: Omit<SendOrder, 'source'>): Promise<DeliveryInfo> => {
    const delivery = await bed.awaited(bed.of('db1').send({ source, ...order }, false, 0, signer({ name: 'ci', role: 'deliver' })))
    await bed.awaited(delivery.ended)
    return delivery.info()
  }
  await bed.of('seed1').records.write(subjectOf('web3'), [{ key: 'seen', value: { at: 1, isLive: false, tags: { role: 'web' } } }])
  const counted = await send({ selector: 'role=web' })
  assert.deepEqual([counted.state, receiptOf(counted, 'web3').status], ['partial', 'unreachable'])
  assert.match(counted.error!.advice, /--allow absent-members/)
  bed.kill('seed1')
  await assert.rejects(send({ selector: 'role=web' }), { code: 'absent-members' })
  assert.equal((await send({ selector: 'name=web1' })).state, 'done')
  assert.equal((await send({ selector: 'role=web', allow: ['absent-members'] })).state, 'done')
})

test('a delivery that requires all waits within its timeout for members that are stopped or long dead, also in batches', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const source = await bed.file('f', randomBytes(KIB))
  stop(bed, 'n1')
  bed.crash('n2')
  bed.cluster.setStatus('n2', 'dead')
  await pass(bed.clock, 3_600_000)
  const order = { source, selector: 'role=web', requireAll: true, timeoutMs: 3_600_000 }
  const deliveries = [await bed.of('seed1').send(order), await bed.of('seed1').send({ ...order, dest: 'g', batch: '1' })]
  const states = (): string[] => deliveries.map((delivery) => delivery.info().state)
  await pass(bed.clock, 120_000)
  assert.deepEqual(states(), ['running', 'running'])
  for (const name of ['n1', 'n2']) await bed.start(name, { role: 'web' })
  await passUntil(bed.clock, () => !states().includes('running'))
  assert.deepEqual(states(), ['done', 'done'])
})

test('in a secured cluster, gossip alone retires nobody from an order, be it given at a seed or with a token', async (t) => {
  const { bed, signer } = await secured(t, WEB_AND_DB)
  const order = { source: await bed.file('f', randomBytes(KIB)), selector: 'role=web', timeoutMs: 60_000 }
  const giveBoth = (): Promise<Delivery[]> =>
    Promise.all([
      bed.of('seed1').orders.send({ ...order, dest: 'a' }),
      bed.of('db1').orders.send({ ...order, dest: 'b' }, false, 0, signer({ name: 'ci', role: 'deliver' })),
    ])
  const statesOf = async (deliveries: readonly Delivery[]): Promise<string[]> => {
    await bed.awaited(Promise.all(deliveries.map(({ ended }) => ended)))
    return deliveries.map((delivery) => delivery.info().state)
  }
  const gossipRetirement = (): void => {
    const { isStopped: _isStopped, ...retired } = bed.cluster.members.get('web2')!
    bed.cluster.change(retired)
  }
  stop(bed, 'web2')
  const running = await giveBoth()
  gossipRetirement()
  assert.deepEqual(await statesOf([...running, ...(await giveBoth())]), ['partial', 'partial', 'partial', 'partial'])

  bed.cluster.change({ ...bed.cluster.members.get('web2')!, isStopped: true })
  const waiting = await giveBoth()
  await assert.rejects(bed.of('db1').inventory.retire('web2'), { code: 'seed-needed' })
  await bed.of('seed1').inventory.retire('web2')
  gossipRetirement()
  assert.deepEqual(await statesOf([...waiting, ...(await giveBoth())]), ['done', 'done', 'done', 'done'])
})

test('other tags take a machine out of a selector only if the machine confirms them', async (t) => {
  const { bed } = await secured(t, WEB_AND_DB)
  const seen = { at: 1, isLive: true, address: '10.0.0.1', tags: { role: 'web' } }
  for (const name of ['web2', 'db1']) await bed.of('seed1').records.write(subjectOf(name), [{ key: 'seen', value: seen }])
  stop(bed, 'web2')
  bed.cluster.change({ ...bed.cluster.members.get('web2')!, tags: { role: 'db' } })
  const { state, members } = await bed.awaited(bed.send('seed1', { source: await bed.file('f', randomBytes(KIB)), selector: 'role=web' }))
  assert.deepEqual([state, members.map(({ name }) => name)], ['partial', ['web1', 'web2']])
})
