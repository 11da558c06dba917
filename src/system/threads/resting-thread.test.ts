import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fail } from '../errors.ts'
import { ManualClock } from '../testing/manual-clock.ts'
import { gate, pass, turns } from '../testing/test-time.ts'
import { RestingThread, type RestingThreadOptions } from './resting-thread.ts'

const REST_MS = 1000

/** The threads are numbers, and `steps` lists their starts and ends. */
function bed(options: Partial<RestingThreadOptions<number>> = {}): { thread: RestingThread<number>; clock: ManualClock; steps: string[] } {
  const clock = new ManualClock()
  const steps: string[] = []
  let count = 0
  const thread = new RestingThread<number>({
    start: async () => {
      steps.push(`start ${++count}`)
      await options.start?.()
      return count
    },
    windDown: options.windDown ?? (async () => true),
    retire: async (id) => {
      await options.retire?.(id)
      steps.push(`retired ${id}`)
    },
    close: async (id) => void steps.push(`closed ${id}`),
    restMs: REST_MS,
    clock,
  })
  return { thread, clock, steps }
}

const itself = async (id: number): Promise<number> => id

test('the first use starts the thread, a running one holds it, and looks do neither', async () => {
  const { thread, clock, steps } = bed()
  assert.deepEqual([await thread.peek(itself, () => 0), steps, clock.pending], [0, [], 0])
  const [ended, end] = gate()
  const used = thread.use(() => ended)
  await pass(clock, 10 * REST_MS)
  end()
  await used
  await pass(clock, REST_MS - 1)
  assert.deepEqual([await thread.peek(itself, () => 0), await thread.pass(itself)], [1, 1])
  await pass(clock, 1)
  assert.deepEqual([steps, clock.pending], [['start 1', 'retired 1'], 0])
})

test('work that comes during a retirement goes to the next thread, in its order', async () => {
  const [retired, retire] = gate()
  const { thread, clock, steps } = bed({ retire: () => retired })
  await thread.use(itself)
  await pass(clock, REST_MS)
  const note = (name: string) => async (id: number) => void steps.push(`${name} in ${id}`)
  const all = [thread.use(note('a')), thread.peek(note('b'), () => undefined), thread.pass(note('c'))]
  retire()
  await Promise.all(all)
  assert.deepEqual(steps, ['start 1', 'retired 1', 'start 2', 'a in 2', 'b in 2', 'c in 2'])
})

for (const how of ['use', 'pass'] as const) {
  test(`an agreement to end is void after a ${how} that crossed it`, async () => {
    const [agreed, agree] = gate()
    const { thread, clock } = bed({ windDown: () => agreed.then(() => true) })
    await thread.use(itself)
    await pass(clock, REST_MS)
    await thread[how](itself)
    agree()
    await turns()
    assert.equal(thread.state, 'awake')
    await pass(clock, REST_MS)
    assert.equal(thread.state, 'resting')
  })
}

test('a thread that does not agree is asked again', async () => {
  let isAgreed = false
  const { thread, clock } = bed({ windDown: async () => isAgreed })
  await thread.use(itself)
  await pass(clock, REST_MS)
  assert.equal(thread.state, 'awake')
  isAgreed = true
  await pass(clock, REST_MS)
  assert.equal(thread.state, 'resting')
})

test('a start that fails rejects the uses, and the next use tries again', async () => {
  let failures = 1
  const { thread } = bed({ start: async () => (failures-- > 0 ? Promise.reject(fail('no-space', { path: '/data' })) : 0) })
  const [used, looked] = [thread.use(itself), thread.peek(itself, () => 0)]
  await assert.rejects(used, { code: 'no-space' })
  assert.deepEqual([await looked, await thread.use(itself)], [0, 2])
})

test('work after a close for a fault rejects with that fault', async () => {
  const { thread } = bed()
  const lost = { code: 'data-dir-lost' }
  await Promise.all([assert.rejects(thread.use(itself), lost), thread.close(fail('data-dir-lost', { path: '/data' }))])
  await thread.close()
  await assert.rejects(thread.use(itself), lost)
})

test('closing waits for a start or a retirement, and starts nothing', async () => {
  const starting = bed()
  await Promise.all([assert.rejects(starting.thread.use(itself), { code: 'shutting-down' }), starting.thread.close()])
  assert.deepEqual([starting.steps, starting.clock.pending], [['start 1', 'closed 1'], 0])

  const [retired, retire] = gate()
  const { thread, clock, steps } = bed({ retire: () => retired })
  await thread.use(itself)
  await pass(clock, REST_MS)
  const ended = [assert.rejects(thread.use(itself), { code: 'shutting-down' }), thread.close()]
  retire()
  await Promise.all(ended)
  assert.deepEqual([steps, thread.state], [['start 1', 'retired 1'], 'closed'])
})
