import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ManualClock } from '../testing/manual-clock.ts'
import { gate } from '../testing/test-time.ts'
import { limitGarbage, withLittleGarbage } from './garbage-limit.ts'

function watch(maxBytes: number) {
  const thread = { bytes: 5, liveBytes: 5, collections: 0, look: undefined as (() => void) | undefined, later: () => undefined as void }
  const collect = async (): Promise<void> => {
    thread.collections++
    thread.bytes = thread.liveBytes
  }
  const schedule = (_: number, later: () => void): (() => void) => ((thread.later = later), () => undefined)
  limitGarbage({ bytes: () => thread.bytes, collect, whileBusy: (look) => (thread.look = look) }, maxBytes, { schedule })
  const work = async (moreBytes: number): Promise<number> => {
    thread.bytes += moreBytes
    thread.look!()
    await nextTurn()
    return thread.collections
  }
  return { thread, work }
}

test('a thread collects when its buffers have grown by the limit, and again after work that held many buffers', async () => {
  const { thread, work } = watch(10)
  assert.deepEqual([await work(9), await work(1), await work(9)], [0, 1, 1])
  thread.liveBytes = 40
  assert.deepEqual([await work(30), await work(0)], [2, 2])
  thread.liveBytes = 5
  thread.later()
  assert.equal(thread.bytes, 5)
})

test('with ample memory a thread is not watched', () => {
  assert.equal(watch(2 ** 30).thread.look, undefined)
})

test('while work with many objects runs, the heap is collected each time that it has grown by the limit', async () => {
  const [clock, [ended, end]] = [new ManualClock(), gate()]
  let [bytes, collections] = [5, 0]
  const collect = async (): Promise<void> => {
    collections++
    bytes -= 2
  }
  const done = withLittleGarbage(() => ended, { bytes: () => bytes, collect }, 10, clock)
  const grow = async (moreBytes: number): Promise<number> => {
    bytes += moreBytes
    clock.advance(1000)
    await nextTurn()
    return collections
  }
  assert.deepEqual([await grow(9), await grow(1), await grow(9), await grow(1)], [0, 1, 1, 2])
  end()
  await done
  assert.equal(await grow(100), 2)
})
