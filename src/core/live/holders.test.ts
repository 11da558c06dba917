import assert from 'node:assert/strict'
import test from 'node:test'
import { Random } from '../lib/random.ts'
import { fateOfCopy, Holders, type CopyFacts } from './holders.ts'

/** Nodes are named by their weights. */
function holdersAmong(up: ReadonlySet<string>): Holders {
  return new Holders({ all: () => up, weightOf: BigInt })
}

test('a value that was published before any member was known goes to the first ones that come', () => {
  const holders = holdersAmong(new Set())
  assert.deepEqual(holders.lacking('v1'), [])
  for (const node of ['1', '2']) assert.equal(holders.changed(node, true), true)
  holders.confirmed('2', 'v1')
  assert.deepEqual(holders.lacking('v1'), ['1'])
  assert.deepEqual(holders.lacking('v2'), ['2', '1'])
})

test('a holder that fails is passed over, and one that has restarted gets the value again', () => {
  const holders = holdersAmong(new Set(['1', '2', '3']))
  for (const node of holders.chosen) holders.confirmed(node, 'v1')
  holders.failed('3')
  assert.deepEqual(holders.lacking('v1'), ['1'])
  holders.changed('2', true)
  assert.deepEqual(holders.lacking('v1'), ['2', '1'])
})

test('where all have failed, each is tried again in turn', () => {
  const holders = holdersAmong(new Set(['1', '2', '3']))
  assert.deepEqual(holders.chosen, ['3', '2'])
  for (const node of ['3', '2', '1', '3', '2']) holders.failed(node)
  assert.deepEqual(holders.lacking('v1'), ['1', '3'])
})

test('the two heaviest nodes that are up are chosen, however members come and go', () => {
  const random = new Random(1)
  const up = new Set<string>()
  const holders = holdersAmong(up)
  for (let step = 0; step < 2000; step++) {
    const node = String(random.below(20))
    const before = holders.chosen.join()
    if (!up.delete(node)) up.add(node)
    const isDue = holders.changed(node, up.has(node))
    assert.deepEqual(holders.chosen, [...up].toSorted((a, b) => Number(b) - Number(a)).slice(0, 2))
    assert.ok(isDue || holders.chosen.join() === before)
  }
})

test('a copy is announced when the word of its publisher is lost, and dropped when its topic was removed', () => {
  const lost = { isPublisherUp: false, isStateKnown: false, isStated: false, wasStated: true, isWithdrawn: false }
  const fate = (facts: Partial<CopyFacts>): string =>
    fateOfCopy({ ...lost, unstatedMs: 60_000, orphanedMs: 0, mayGo: () => true, ...facts })
  assert.equal(fate({}), 'announce')
  assert.equal(fate({ isStateKnown: true, wasStated: false }), 'announce')
  for (const facts of [{ isStated: true }, { unstatedMs: 0 }]) assert.equal(fate(facts), 'keep')
  assert.equal(fate({ orphanedMs: 1e12, mayGo: () => false }), 'announce')
  assert.equal(fate({ isPublisherUp: true }), 'verify')
  for (const facts of [{ isWithdrawn: true }, { isStateKnown: true }, { orphanedMs: 1e9 }]) assert.equal(fate(facts), 'drop')
})
