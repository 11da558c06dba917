import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { ManualClock } from '../../base/testing/manual-clock.ts'
import { Catalog } from './catalog.ts'
import { SteadyTime } from '../../base/steady-time.ts'
import { failsWith } from '../testing/test-bed.ts'
import { turns } from '../../base/testing/test-time.ts'
import { WriteOrder } from './write-order.ts'
import type { GivenOrder } from './write-order.ts'

const NEVER = new AbortController().signal

async function open(t: { after: (clean: () => Promise<void>) => void }): Promise<{ order: WriteOrder; catalog: Catalog; path: string }> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-write-order-'))
  const path = join(directory, 'catalog')
  const catalog = await Catalog.open(path, { names: 10, ended: 10, written: 3 })
  t.after(async () => {
    await catalog.close()
    await rm(directory, { recursive: true, force: true })
  })
  return { order: new WriteOrder(catalog, new SteadyTime(new ManualClock(1000), { boot: '1', now: () => 0 })), catalog, path }
}

function given(from: string, number: number, at: number = number, series = 's'): GivenOrder {
  return { id: `${from}-${number}`, from, series, number, givenAt: at, arrivedAt: at }
}

test('orders of one sender are compared by its numbers, those of several by when they were given', async (t) => {
  const { order } = await open(t)
  await order.wrote('/srv/app', 'c', given('a', 5, 50))
  assert.equal(order.newerAt('/srv/app', given('a', 4, 90))?.id, 'a-5', 'whatever its age is said to be')
  assert.equal(order.newerAt('/srv/app', given('a', 6, 10)), undefined)
  assert.equal(order.newerAt('/srv/app', given('a', 5, 50)), undefined, 'the order itself')
  assert.equal(order.newerAt('/srv/app', given('b', 9, 40))?.id, 'a-5')
  assert.equal(order.newerAt('/srv/app', given('b', 1, 60)), undefined)
  assert.equal(order.newerAt('/srv/app', given('a', 1, 60, 'anew')), undefined, 'a sender that lost its data counts from the beginning')
  assert.equal(order.newerAt('/srv/other', given('a', 1)), undefined)
  await order.wrote('/srv/app', 'c', given('b', 1, 60))
  assert.equal(order.newerAt('/srv/app', given('a', 4, 90))?.id, 'a-5', 'what a sender wrote is remembered beside what others wrote')
})

test('a newer order for a directory wins over what is older inside; an older one spares what is newer inside', async (t) => {
  const { order } = await open(t)
  await order.wrote('/srv/app', 'c', given('a', 5))
  assert.equal(order.newerAt('/srv/app/config/x', given('a', 4))?.path, '/srv/app')
  assert.equal(order.newerAt('/srv/app2', given('a', 4)), undefined)
  await order.wrote('/srv/app/config', 'c', given('a', 7))
  assert.equal(order.newerAt('/srv/app', given('a', 6)), undefined)
  assert.deepEqual(order.newerInside('/srv/app', given('a', 6)), ['config'])
  assert.deepEqual(order.newerInside('/srv/app', given('a', 8)), [])
})

test('who writes to one place, or into it or around it, waits for those before; others do not', async (t) => {
  const { order } = await open(t)
  const done: string[] = []
  const take = async (path: string, signal = NEVER): Promise<() => void> => {
    const release = await order.take(path, signal)
    done.push(path)
    return release
  }
  const first = await take('/srv/app')
  const inside = take('/srv/app/config')
  const givenUp = new AbortController()
  const around = order.take('/srv', givenUp.signal)
  const same = take('/srv/app')
  givenUp.abort()
  await assert.rejects(around, failsWith('cancelled'))
  await take('/srv/app2')
  await turns()
  assert.deepEqual(done, ['/srv/app', '/srv/app2'])
  first()
  const releaseInside = await inside
  await turns()
  assert.deepEqual(done, ['/srv/app', '/srv/app2', '/srv/app/config'])
  releaseInside()
  await same
})

test('what was written is remembered over a restart, for the last destinations', async (t) => {
  const { order, catalog, path } = await open(t)
  for (let number = 1; number <= 5; number++) await order.wrote(`/srv/${number}`, 'c', given('a', number))
  assert.deepEqual(
    [...catalog.written.values()].map((written) => written.path),
    ['/srv/3', '/srv/4', '/srv/5'],
  )
  const again = await Catalog.open(path, { names: 10, ended: 10, written: 3 })
  assert.deepEqual([...again.written], [...catalog.written])
  assert.equal(again.series, catalog.series)
  await again.close()
})

test('orders from before a boot of unknown length do not win over those of other senders that come after it', async (t) => {
  const { catalog } = await open(t)
  const clock = new ManualClock(100)
  const mark = { boot: '1', uptimeMs: 0, clockMs: 100, steadyMs: 100, reliableFromMs: 0 }
  const order = new WriteOrder(catalog, new SteadyTime(clock, { boot: '2', now: () => 0 }, mark))
  await order.wrote('/srv/app', 'c', given('a', 5, 50))
  assert.equal(order.newerAt('/srv/app', { ...given('b', 1, 20), arrivedAt: 101 }), undefined)
  assert.equal(order.newerAt('/srv/app', { ...given('b', 1, 20), arrivedAt: 60 })?.id, 'a-5')
  assert.equal(order.newerAt('/srv/app', { ...given('a', 4, 90), arrivedAt: 101 })?.id, 'a-5')
})
