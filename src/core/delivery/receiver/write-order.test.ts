import assert from 'node:assert/strict'
import test from 'node:test'
import { ReceiverLedger } from './receiver-ledger.ts'
import { WriteOrder } from './write-order.ts'
import type { GivenOrder } from './written-places.ts'

function open(reliableFromMs = 0): { order: WriteOrder; wrote: (path: string, by: GivenOrder) => void } {
  const ledger = new ReceiverLedger()
  return {
    order: new WriteOrder(ledger.written, reliableFromMs),
    wrote: (path, by) => ledger.apply({ t: 'written', written: { ...by, path, contentId: 'c' } }),
  }
}

function given(from: string, number: number, at: number = number, series = 's'): GivenOrder {
  return { id: `${from}-${number}`, from, series, number, givenAt: at, arrivedAt: at }
}

test('orders of one sender are compared by its numbers, those of several by when they were given', () => {
  const { order, wrote } = open()
  wrote('/srv/app', given('a', 5, 50))
  assert.equal(order.newerAt('/srv/app', given('a', 4, 90))?.id, 'a-5', 'whatever its age is said to be')
  assert.equal(order.newerAt('/srv/app', given('a', 6, 10)), undefined)
  assert.equal(order.newerAt('/srv/app', given('a', 5, 50)), undefined, 'the order itself')
  assert.equal(order.newerAt('/srv/app', given('b', 9, 40))?.id, 'a-5')
  assert.equal(order.newerAt('/srv/app', given('b', 1, 60)), undefined)
  assert.equal(order.newerAt('/srv/app', given('a', 1, 60, 'anew')), undefined, 'a sender that lost its data counts from the beginning')
  assert.equal(order.newerAt('/srv/other', given('a', 1)), undefined)
  wrote('/srv/app', given('b', 1, 60))
  assert.equal(order.newerAt('/srv/app', given('a', 4, 90))?.id, 'a-5', 'what a sender wrote is remembered beside what others wrote')
})

test('a newer order for a directory wins over what is older inside; an older one spares what is newer inside', () => {
  const { order, wrote } = open()
  wrote('/srv/app', given('a', 5))
  assert.equal(order.newerAt('/srv/app/config/x', given('a', 4))?.path, '/srv/app')
  assert.equal(order.newerAt('/srv/app2', given('a', 4)), undefined)
  wrote('/srv/app/config', given('a', 7))
  assert.equal(order.newerAt('/srv/app', given('a', 6)), undefined)
  assert.deepEqual(order.newerInside('/srv/app', given('a', 6)), ['config'])
  assert.deepEqual(order.newerInside('/srv/app', given('a', 8)), [])
})

test('a run waits for earlier runs that write to the same place, into it or around it', () => {
  const { order } = open()
  const paths = ['/srv/app', '/srv/app/config', '/srv', '/srv/app', '/srv/app2']
  for (const [run, path] of paths.entries()) order.enqueue(run, path)
  const writing = (): number[] => [...paths.keys()].filter((run) => order.mayWrite(run))
  assert.deepEqual(writing(), [0])
  order.leave(2)
  assert.deepEqual(writing(), [0, 4])
  order.leave(0)
  assert.deepEqual(writing(), [1, 4])
  order.leave(1)
  assert.deepEqual(writing(), [3, 4])
})

test('orders from before a boot of unknown length do not win over those of other senders that come after it', () => {
  const { order, wrote } = open(100)
  wrote('/srv/app', given('a', 5, 50))
  assert.equal(order.newerAt('/srv/app', { ...given('b', 1, 20), arrivedAt: 101 }), undefined)
  assert.equal(order.newerAt('/srv/app', { ...given('b', 1, 20), arrivedAt: 60 })?.id, 'a-5')
  assert.equal(order.newerAt('/srv/app', { ...given('a', 4, 90), arrivedAt: 101 })?.id, 'a-5')
})

test('ranked orders are compared by their ranks and then their ids, whatever their ages and senders', () => {
  const { order, wrote } = open(100)
  const ranked = (by: GivenOrder, rank: number): GivenOrder => ({ ...by, rank, isRanked: true })
  wrote('/srv/app', ranked(given('b', 5, 50), 7))
  assert.equal(order.newerAt('/srv/app', ranked(given('c', 1, 900_000), 6))?.id, 'b-5')
  assert.equal(order.newerAt('/srv/app', ranked(given('a', 1, 1), 8)), undefined)
  assert.equal(order.newerAt('/srv/app', ranked(given('a', 1, 60), 7))?.id, 'b-5')
  assert.equal(order.newerAt('/srv/app', ranked(given('c', 1, 40), 7)), undefined)
  assert.equal(order.isContested('/srv/app', ranked(given('a', 1, 50), 8)), false)
})

test("an older agent's order is compared with a ranked one by age, even if it has a rank by its own clock", () => {
  const { order, wrote } = open()
  wrote('/srv/app', { ...given('a', 5, 50_000), rank: 1e15, isRanked: true })
  assert.equal(order.newerAt('/srv/app', given('b', 1, 50_001)), undefined)
  assert.equal(order.newerAt('/srv/app', { ...given('b', 1, 70_000), rank: 3 }), undefined)
  assert.equal(order.newerAt('/srv/app', given('b', 1, 49_000))?.id, 'a-5')
  assert.equal(order.isContested('/srv/app', given('b', 1, 49_000)), true)
})
