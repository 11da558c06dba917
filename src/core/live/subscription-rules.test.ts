import assert from 'node:assert/strict'
import test from 'node:test'
import { Random } from '../lib/random.ts'
import { beginning, lossesAtEnd } from './losses.ts'
import { Position } from './position.ts'
import { newestOf, stampOf } from './retained.ts'
import { ShortPosition, Trails } from './trails.ts'
import { mayResume } from './workers.ts'

const epochOf = (chain: number, life: number = 0): string => String(chain).padStart(12, '0') + String(life).padStart(8, '0')
const [A, A_AGAIN, B] = [epochOf(1), epochOf(1, 1), epochOf(2)]

test('a removed topic costs the unread range, nothing if it was read, and an open range if its end is unknown', () => {
  const ending = { epoch: A, at: 10, lastSeq: 21 }
  assert.deepEqual(lossesAtEnd({ mark: { epoch: A, seq: 1 }, ending, since: 0 }), [{ epoch: A, from: 2, to: 21, reason: 'gone' }])
  assert.deepEqual(lossesAtEnd({ mark: undefined, ending, since: 0 }), [{ epoch: A, from: 1, to: 21, reason: 'gone' }])
  assert.deepEqual(lossesAtEnd({ mark: undefined, ending, since: 11 }), [])
  assert.deepEqual(lossesAtEnd({ mark: { epoch: A, seq: 21 }, ending, since: 0 }), [])
  assert.deepEqual(lossesAtEnd({ mark: { epoch: A, seq: 1 }, ending: undefined, since: 0 }), [{ epoch: A, from: 2, reason: 'reset' }])
  const expired = { mark: { epoch: A, seq: 21 }, ending: { ...ending, isExpired: true }, since: 0 }
  assert.deepEqual(beginning({ epoch: A_AGAIN }, expired), { losses: [], seq: 1 })
})

test('a publisher that was given up and comes back is read on from the same message', () => {
  assert.deepEqual(beginning({ epoch: A }, { mark: { epoch: A, seq: 4, isClosed: true }, ending: undefined, since: 0 }), {
    losses: [],
    seq: 5,
  })
})

test('the last messages are the newest over all publishers, also where a clock is wrong', () => {
  const run = (epoch: string, firstSeq: number, count: number, stamp: number) => ({ epoch, firstSeq, count, stamp, isNew: false })
  const logs = [[run(A, 1, 3, 10), run(A, 4, 1, 30)], [run(B, 1, 1, 20)]]
  assert.deepEqual(newestOf(logs, 1), [run(A, 4, 1, 30)])
  assert.deepEqual(newestOf(logs, 3), [run(A, 3, 1, 10), run(B, 1, 1, 20), run(A, 4, 1, 30)])
  assert.deepEqual(newestOf([logs[1]!], 1, 30), [])
  assert.deepEqual([stampOf(5000, 1000, 6100), stampOf(9e9, 1000, 6100)], [5000, 5100])
})

test('a slow answer does not make a right clock look wrong', () => {
  assert.deepEqual(
    [stampOf(5000, 1000, 10_000, 4000), stampOf(5, 1000, 10_000, 4000), stampOf(9e9, 1000, 10_000, 4000)],
    [5000, 7000, 7000],
  )
})

test('a position over 2,000 topics stays short, and stands for the whole one after a restart', () => {
  const random = new Random(1)
  const saved = new Map<string, string>()
  const save = (key: string, text: string | undefined): void => void (text === undefined ? saved.delete(key) : saved.set(key, text))
  let trail = 0
  const position = new ShortPosition(new Position(), new Trails([], save), () => String(trail++).padStart(24, '0'))
  position.limit(16)
  for (let seq = 1; seq <= 30_000; seq++) {
    const epoch = epochOf(random.below(2000))
    position.makeRoom(epoch)
    if (random.below(50) === 0) position.close(epoch)
    else position.set(epoch, seq)
    if (seq % 2999 !== 0) continue
    assert.ok(position.text().length < 700)
    const [short, again] = [new Position(), new Position()]
    assert.ok(short.add(position.text()))
    const { text, isExact } = new Trails(saved, save).resolve(short.bookmark!)
    assert.ok(isExact && again.add(`${text},${position.text()}`))
    for (const mark of position.whole.marks()) assert.deepEqual(again.of(mark.epoch), mark)
  }
  assert.ok(saved.size <= 1024)
  assert.deepEqual(new Trails(saved, save).resolve(`${'f'.repeat(24)}.0`), { text: '', isExact: false })
})

test('a position of up to 256 topics needs no bookmark, and fits into a header with the entries that a client appends', () => {
  const random = new Random(2)
  const position = new ShortPosition(new Position(), new Trails([], () => undefined), () => '0'.repeat(24))
  position.limit(64)
  let given = position.text()
  const appended = new Map<string, string>()
  const move = (epoch: string, seq: number): void => {
    if (position.makeRoom(epoch)) {
      given = position.text()
      appended.clear()
    }
    position.set(epoch, seq)
    appended.set(epoch, `${epoch}:${seq}`)
    assert.ok([given, ...appended.values()].join(',').length < 8000 && position.text().length < 8000)
  }
  for (let seq = 1; seq <= 3000; seq++) move(epochOf(random.below(256)), seq)
  assert.equal(position.text(), position.whole.text())
  assert.equal(position.size, 256)
  for (let chain = 0; chain < 256; chain++) move(epochOf(chain), 1e14)
  assert.match(position.text(), /,b0+\./)
})

test('a subscriber resumes with its token unless the name is known to have another holder', () => {
  const holder = { worker: 'b', isStrict: true, hasRival: false }
  assert.deepEqual(
    [holder, { ...holder, worker: 'a' }, undefined].map((one) => mayResume({ holder: one, isConnected: false }, 'a')),
    [false, true, true],
  )
})
