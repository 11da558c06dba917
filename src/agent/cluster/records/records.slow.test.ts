/** Records on a cluster whose nodes crash, lose their disks and are parted. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { Random } from '../../../core/lib/random.ts'
import { gate, pass, until } from '../../../system/testing/test-time.ts'
import { valueOf } from './record.ts'
import type { Records, Written } from './records.ts'
import { RecordBed } from './testing/record-bed.ts'

const A = 'source/a'
const SEEDS = ['s1', 's2', 's3']

function put(records: Records, subject: string, value: unknown, term = 0): Promise<Written> {
  return records.write(subject, [{ key: 'k', value }], { term })
}

async function got(records: Records, subject: string): Promise<unknown> {
  return valueOf((await records.read(subject)).records.get('k'))
}

/** Keeps a node from answering a call until the function returned is called. */
function holdBack(bed: RecordBed, name: string, method: string): () => void {
  const [opened, open] = gate()
  const handler = bed.node(name).handlers.get(method)!
  bed.node(name).onCall(method, (params, from) => opened.then(() => handler(params, from)))
  return open
}

/** Whether each subject lies on its three replicas and nowhere else. */
function isInPlace(bed: RecordBed, subjects: readonly string[]): boolean {
  const { replicas } = [...bed.running.values()][0]!.records
  const replicasOf = (subject: string): string[] => replicas.of(subject).map(({ name }) => name)
  return subjects.every(
    (subject) => replicasOf(subject).length === 3 && bed.holders(subject).join() === replicasOf(subject).toSorted().join(),
  )
}

async function fill(records: Records, count: number): Promise<string[]> {
  const subjects = Array.from({ length: count }, (_, index) => `source/${index}`)
  await Promise.all(subjects.map((subject) => records.write(subject, [{ key: 'k', value: subject }], { isEnough: () => false })))
  return subjects
}

test('a write is answered when two disks have it, and ends up on exactly the three replicas', async (t) => {
  const bed = await RecordBed.open(t, [...SEEDS, 'n1'])
  const opens = SEEDS.map((name) => holdBack(bed, name, 'records.write'))
  let isAnswered = false
  const writing = put(bed.of('n1'), A, 1).finally(() => (isAnswered = true))
  await bed.pass(1)
  assert.equal(isAnswered, false)
  opens[1]!()
  assert.deepEqual(await writing, { by: ['n1', 's2'] })
  for (const name of ['n1', 's2']) assert.equal(await bed.onDisk(name, A, 'k'), 1)
  for (const open of opens) open()
  await until(() => isInPlace(bed, [A]))
})

test('a later write wins, also in the same millisecond and on a clock that is behind', async (t) => {
  const bed = await RecordBed.open(t, [...SEEDS, 'n1', 'n2'])
  bed.clockError.set('n2', -3_600_000)
  for (const [name, value] of [['n1', 9] as const, ['n1', 8] as const, ['n2', 7] as const]) {
    if (name === 'n2') await bed.of(name).read(A)
    await put(bed.of(name), A, value)
    await until(() => isInPlace(bed, [A]))
    assert.equal(await got(bed.of('s1'), A), value)
  }
  await bed.of('s1').write(
    A,
    [9, 1].map((value) => ({ key: 'k', value })),
  )
  assert.equal(await got(bed.of('n1'), A), 1)
})

test('one node keeps its records over a restart, and hands them to members that come; no seed is needed', async (t) => {
  const bed = await RecordBed.open(t, ['n1'])
  assert.deepEqual(await put(bed.of('n1'), A, 1), { by: ['n1'] })
  bed.crash('n1')
  assert.equal(await got(await bed.start('n1'), A), 1)
  for (const name of ['n2', 'n3', 'n4', 'n5', 'n6']) await bed.start(name)
  await bed.pass(20)
  assert.ok(isInPlace(bed, [A]), bed.holders(A).join())
  for (const name of SEEDS) await bed.start(name)
  await bed.pass(20)
  assert.deepEqual(bed.holders(A), SEEDS)
})

test('replicas that were down, partitioned, or have lost their disk catch up', async (t) => {
  const bed = await RecordBed.open(t, SEEDS)
  bed.crash('s3')
  bed.cut('s1', 's2')
  assert.deepEqual(await put(bed.of('s1'), A, 1), { by: ['s1'] })
  await put(bed.of('s2'), 'source/b', 2)
  await bed.pass(5)
  bed.cluster.cuts.clear()
  await bed.start('s3')
  await bed.pass(20)
  assert.ok(isInPlace(bed, [A, 'source/b']))
  await bed.loseDisk('s1')
  await bed.start('s1')
  await bed.pass(2)
  assert.ok(isInPlace(bed, [A, 'source/b']))
})

test('a stand-in that starts empty and reaches nobody at first asks again', async (t) => {
  const bed = await RecordBed.open(t, ['n1', 'n2'])
  await put(bed.of('n1'), A, 1)
  await bed.pass(40)
  bed.cut('n1', 'n2')
  await bed.loseDisk('n2')
  await bed.start('n2')
  await bed.pass(3)
  bed.cluster.cuts.clear()
  await bed.pass(10)
  assert.deepEqual(bed.holders(A), ['n1', 'n2'])
})

test('a higher term ends the lower ones, and of two claims of one term the later name wins', async (t) => {
  const bed = await RecordBed.open(t, [...SEEDS, 'n1'])
  await put(bed.of('n1'), A, 'first', 1)
  await bed.of('s1').write(A, [{ key: 'k', value: 'standby' }], { term: 2, isEnough: () => false })
  assert.deepEqual(await put(bed.of('n1'), A, 'late', 1), { by: [], overruledBy: { term: 2, by: 's1' } })
  await bed.of('s2').write(A, [{ key: 'k', value: 'rival' }], { term: 2, isEnough: () => false })
  assert.deepEqual((await put(bed.of('s1'), A, 'lost', 2)).overruledBy, { term: 2, by: 's2' })
  await bed.pass(35)
  for (const name of bed.running.keys()) assert.equal(await got(bed.of(name), A), 'rival')
})

test('a seed comes and another leaves for good: three copies again within a minute, then one small call a round', async (t) => {
  const bed = await RecordBed.open(t, [...SEEDS, 's4', 'n1'])
  const subjects = await fill(bed.of('n1'), 200)
  await bed.start('s5')
  await bed.loseDisk('s1')
  bed.cluster.setStatus('s1', 'dead')
  await bed.pass(60)
  assert.ok(isInPlace(bed, subjects))
  assert.equal((await bed.of('n1').list('source')).subjects.size, 200)
  bed.cluster.calls.length = 0
  await bed.of('s2').repair()
  assert.deepEqual(bed.cluster.calls.toSorted(), ['s2>s3 records.compare', 's2>s4 records.compare', 's2>s5 records.compare'])
})

test('a subject that is longer than a call goes in pages, and a record that fits no call is refused', async (t) => {
  const bed = await RecordBed.open(t, ['s1', 's2'])
  const changes = Array.from({ length: 12 }, (_, index) => ({ key: `k${index}`, value: 'x'.repeat(100_000) }))
  await bed.of('s1').write(A, changes)
  await bed.start('s3')
  await bed.pass(2)
  assert.equal(bed.of('s3').held(A)?.size, 12)
  assert.equal((await (await bed.start('n1')).read(A)).records.size, 12)
  await assert.rejects(put(bed.of('s1'), A, 'x'.repeat(700_000)), { code: 'bad-request' })
})

test('a read with a deadline uses the replicas that have answered by then', async (t) => {
  const bed = await RecordBed.open(t, ['s1', 's2'])
  const open = holdBack(bed, 's2', 'records.read')
  const reading = bed.of('s1').read(A, { withinMs: 500 })
  await pass(bed.clock, 500)
  assert.deepEqual((await reading).from, ['s1'])
  open()
})

test('floors reach all replicas, and a writer whose clock is behind them loses nothing', async (t) => {
  const bed = await RecordBed.open(t, [...SEEDS, 'n1'])
  await fill(bed.of('s1'), 3)
  await bed.of('s1').write('source/pinned', [{ key: 'k', value: 1, isPinned: true }])
  await bed.pass(1)
  const floors = { source: bed.clock.now() }
  await bed.node('s1').call(bed.node('s2').address, 'records.compare', { sum: 0, floors, isAsking: false }, { timeoutMs: 1 })
  await bed.pass(35)
  for (const name of SEEDS) assert.deepEqual([...bed.of(name).subjects('source')], ['source/pinned'])
  bed.clockError.set('n1', -3_600_000)
  assert.equal((await put(bed.of('n1'), A, 1)).by.length, 2)
  await bed.pass(2)
  assert.deepEqual(bed.holders(A), SEEDS)
})

test('in a secured cluster a member writes and reads its own deliveries, and nothing else', async (t) => {
  const bed = await RecordBed.open(t, [...SEEDS, 's4', 'n1', 'n2'], true)
  const own = (name: string, subject: string, term = 1): Promise<Written> =>
    bed.of(name).write(subject, [{ key: 'owner', value: name }], { term, isEnough: () => false })
  await put(bed.of('s1'), A, 'for seeds')
  assert.equal((await own('n1', 'delivery/1')).by.length, 4)
  assert.equal((await own('n2', 'delivery/')).by.length, 4)
  assert.deepEqual((await bed.of('n2').list('delivery')).from, ['n2'])
  for (const subject of [A, 'delivery/1']) assert.equal((await bed.of('n2').read(subject)).records.size, 0)
  assert.deepEqual((await own('n2', 'delivery/1', 2)).by, ['n2'])
  assert.deepEqual((await put(bed.of('n2'), A, 'forged')).by, ['n2'])
  const claim = { key: 'owner', value: '"n2"', by: 'n2', term: 9, stamp: 1, ageMs: 0 }
  for (const seed of [...SEEDS, 's4']) {
    const call = (method: string, params: unknown): Promise<unknown> =>
      bed.node('n2').call(bed.node(seed).address, method, params, { timeoutMs: 1 })
    await assert.rejects(call('records.write', { subject: 'delivery/1', records: [claim] }), { code: 'not-a-seed' })
    await assert.rejects(call('records.compare', { sum: 0, floors: { source: 2 ** 50 }, isAsking: false }), { code: 'not-a-seed' })
    assert.deepEqual(await call('records.sums', { subjects: [A, 'delivery/1'] }), [0, 0])
  }
  // Subjects that are refused do not keep the member's own from the replicas.
  for (const seed of [...SEEDS, 's4']) bed.cut('n2', seed)
  await own('n2', 'delivery/2')
  bed.cluster.cuts.clear()
  await bed.pass(35)
  assert.ok(isInPlace(bed, ['delivery/2']))
  assert.equal(valueOf((await bed.of('s1').read('delivery/1')).records.get('owner')), 'n1')
  assert.equal(await got(bed.of('s1'), A), 'for seeds')
})

test('a member that only calls itself a seed gets no records, and keeps its own beside the only seed', async (t) => {
  const bed = await RecordBed.open(t, ['s1', 'n1'], true)
  await bed.start('self-styled', false)
  assert.deepEqual(await put(bed.of('s1'), A, 1), { by: ['s1'] })
  for (const name of ['n1', 'self-styled']) await bed.of(name).write(`delivery/${name}`, [{ key: 'owner', value: name }])
  await bed.pass(35)
  assert.deepEqual(bed.holders(A), ['s1'])
  for (const name of ['n1', 'self-styled']) assert.deepEqual(bed.holders(`delivery/${name}`), [name, 's1'].toSorted())
})

for (const seed of [1, 2, 3, 4]) {
  test(`random writes, crashes and cuts end with equal copies, and lose no write that two nodes had (seed ${seed})`, async (t) => {
    const random = new Random(seed)
    const names = [...[...SEEDS, 's4'].slice(0, seed === 1 ? 0 : seed), 'n1', 'n2', 'n3', 'n4'].slice(0, 6)
    const bed = await RecordBed.open(t, names)
    const pick = <T>(list: readonly T[]): T => list[random.below(list.length)]!
    const subjects = ['source/a', 'source/b', 'source/c', 'delivery/d']
    const promised: [subject: string, key: string][] = []
    const diskLostAt = random.below(80)
    for (let step = 0; step < 80; step++) {
      const up = [...bed.running.keys()]
      const down = names.filter((name) => !up.includes(name))
      const [name, subject, choice] = [pick(up), pick(subjects), random.below(12)]
      if (step === diskLostAt) {
        await bed.loseDisk(name)
        await bed.start(name)
      } else if (choice < 6) {
        const changes = [`k${step}`, 'shared'].map((key) => ({ key, value: step }))
        if ((await bed.of(name).write(subject, changes)).by.length >= 2) promised.push([subject, `k${step}`])
      } else if (choice === 6 && up.length > 2) {
        // A write is under way.
        bed
          .of(name)
          .write(subject, [{ key: 'shared', value: step }])
          .catch(() => undefined)
        bed.crash(name)
        if (random.below(2) === 0) bed.cluster.setStatus(name, 'dead')
      } else if (choice === 7 && down.length > 0) await bed.start(pick(down))
      else if (choice === 8) bed.cut(name, pick(up))
      else if (choice === 9) bed.cluster.cuts.clear()
      else await bed.pass(1 + random.below(20))
    }
    bed.cluster.cuts.clear()
    for (const name of names) if (!bed.running.has(name)) await bed.start(name)
    await bed.pass(100)
    assert.ok(promised.length > 10 && isInPlace(bed, subjects))
    const copyOf = (name: string, subject: string): unknown =>
      new Map([...bed.of(name).held(subject)!].map(([key, { at: _at, ...record }]) => [key, record]))
    for (const subject of subjects)
      for (const name of bed.holders(subject))
        assert.deepEqual(withoutUndefined(copyOf(name, subject)), withoutUndefined(copyOf(bed.holders(subject)[0]!, subject)))
    for (const [subject, key] of promised) assert.ok(bed.of(bed.holders(subject)[0]!).held(subject)!.has(key), `${subject} ${key}`)
  })
}
