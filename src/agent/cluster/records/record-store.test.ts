/** The records of one node: its log after crashes and on a full disk, its room, its floors. */
import assert from 'node:assert/strict'
import { appendFile, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { RecordLog } from '../../../system/files/record-log.ts'
import { fail } from '../../../system/errors.ts'
import { bucketOf, RecordStore } from './record-store.ts'
import type { HeldRecord } from './record.ts'

async function scratch(t: TestContext): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-record-store-'))
  t.after(() => rm(directory, { recursive: true, force: true }))
  return join(directory, 'records')
}

function record(stamp: number, more: Partial<HeldRecord> = {}): HeldRecord {
  return { key: 'k', value: String(stamp), by: 'n', term: 0, stamp, at: 0, ...more }
}

async function subjectsIn(path: string): Promise<string[]> {
  const store = await RecordStore.open(path)
  await store.close()
  return [...store.subjects()]
}

test('a log that is cut at any length gives all that was written before the cut', async (t) => {
  const path = await scratch(t)
  const store = await RecordStore.open(path)
  const states = [{ bytes: 0, subjects: [] as string[] }]
  for (const step of [
    () => store.put('source/a', [record(1)]),
    () => store.put('source/b', [record(5), record(6, { key: 'é' })]),
    () => store.raiseFloor('source', 3),
    () => store.drop('source/b'),
  ]) {
    await step()
    states.push({ bytes: (await stat(path)).size, subjects: [...store.subjects()] })
  }
  await store.close()
  const whole = await readFile(path)
  await Promise.all(
    Array.from({ length: whole.length + 1 }, async (_, length) => {
      await writeFile(`${path}${length}`, whole.subarray(0, length))
      const { subjects, bytes } = states.findLast((state) => state.bytes <= length)!
      assert.deepEqual(await subjectsIn(`${path}${length}`), subjects, `${length} bytes`)
      assert.equal((await stat(`${path}${length}`)).size, bytes, 'the next line follows a whole one')
    }),
  )
})

test('a log that ends with zeros opens', async (t) => {
  const path = await scratch(t)
  const store = await RecordStore.open(path)
  await store.put('source/a', [record(1)])
  await store.close()
  await appendFile(path, Buffer.alloc(4096))
  assert.deepEqual(await subjectsIn(path), ['source/a'])
})

test('a record that a full disk has refused is not called written before it is', async (t) => {
  const path = await scratch(t)
  const store = await RecordStore.open(path)
  const full = t.mock.method(RecordLog.prototype, 'append', () => Promise.reject(fail('data-dir-unusable', { path, reason: 'full' })))
  await assert.rejects(store.put('source/a', [record(1)]))
  await store.put('source/a', [record(1)])
  await assert.rejects(store.sync())
  full.mock.restore()
  await store.sync()
  await store.close()
  assert.deepEqual(await subjectsIn(path), ['source/a'])
})

test('a kind that outgrows its room loses its oldest subjects, keeps pinned ones, and refuses more at last', async (t) => {
  const store = await RecordStore.open(await scratch(t), () => 2000)
  await store.put('source/pinned', [record(1, { isPinned: true })])
  await Promise.all(Array.from({ length: 50 }, (_, index) => store.put(`source/${index}`, [record(10 + index)])))
  const left = [...store.subjects()]
  assert.ok(left.length < 15 && left.includes('source/pinned') && left.includes('source/49'), left.join())
  assert.equal(await store.put('source/0', [record(10)]), false)
  await store.put('source/pinned', [record(2)])
  assert.equal(store.get('source/pinned'), undefined, 'only its pin kept it above the floor')

  const large = (key: string): HeldRecord[] => [record(100, { key, value: 'x'.repeat(2500), isPinned: true })]
  for (const key of ['a', 'b']) await store.put('delivery/a', large(key))
  await assert.rejects(store.put('delivery/b', large('a')), { code: 'overloaded' })
  await store.put('delivery/a', large('c'))
  await assert.rejects(store.put('delivery/a', large('d')), { code: 'overloaded' })
  assert.equal(await store.put('delivery/a', [record(101, { key: 'a' })]), true, 'a subject may still shrink')
  await store.close()
})

test('the order in which records come changes neither sums nor what a floor drops', async (t) => {
  const records = [record(90), record(5, { term: 1 }), record(7, { key: 'other' })]
  const sums = []
  for (const order of [records, records.toReversed()]) {
    const store = await RecordStore.open(await scratch(t))
    for (const one of order) await store.put('source/a', [one])
    sums.push(store.sumOfBucket(bucketOf('source/a')))
    await store.raiseFloor('source', 50)
    assert.deepEqual([store.isEmpty, store.sumOfBucket(bucketOf('source/a'))], [true, 0])
    await store.close()
  }
  assert.equal(sums[0], sums[1])
})

test('about 500 ended deliveries are kept, however small they are, beside all that run', async (t) => {
  const store = await RecordStore.open(await scratch(t))
  t.after(() => store.close())
  await store.put('delivery/runs', [record(1, { isPinned: true })])
  await Promise.all(Array.from({ length: 2_000 }, (_, index) => store.put(`delivery/${index}`, [record(index + 2)])))
  const left = [...store.subjects('delivery')]
  assert.ok(left.length > 500 && left.length < 560, `${left.length} are left`)
  assert.ok(left.includes('delivery/runs') && left.includes('delivery/1500'))
  assert.equal(await store.put('delivery/old', [record(5, { isPinned: true })]), false, 'its end may have been dropped')
})

test('when the removal of a token for joining is damaged, the token stays away and the later records stay', async (t) => {
  const path = await scratch(t)
  const store = await RecordStore.open(path)
  await store.put('token/t', [record(1, { key: 'made', value: '{}' })])
  await store.put('token/t', [record(2, { key: 'removed' })])
  await store.put('source/a', [record(3)])
  await store.close()
  await writeFile(path, (await readFile(path, 'latin1')).replace('removed', 'remover'), 'latin1')
  for (const _ of ['finds the damage', 'has kept the result']) assert.deepEqual(await subjectsIn(path), ['source/a'])
})
