import assert from 'node:assert/strict'
import test from 'node:test'
import { turns } from '../../../../system/testing/test-time.ts'
import { Reads } from './read-once.ts'

/** A caller that shares the answers that it accepts, and otherwise takes the lease. */
function call(reads: Reads<string>, name: string, accepts = (_answer: string) => true, signal?: AbortSignal): Promise<string> {
  const share = (answer: string): string | undefined => (accepts(answer) ? answer : undefined)
  return reads.readOnce('key', { share, read: () => `${reads.grant('key', name).reader} reads` }, signal)
}

test('one caller reads, and the others share its answer until the lease ends', async () => {
  const reads = new Reads<string>()
  const all = Promise.all(['n1', 'n2', 'n3'].map((name) => call(reads, name)))
  await turns()
  reads.leaseOf('key')!.publish('answer')
  assert.deepEqual(await all, ['n1 reads', 'answer', 'answer'])
  assert.equal(await call(reads, 'n4'), 'answer')
  reads.leaseOf('key')!.end()
  assert.equal(await call(reads, 'n5'), 'n5 reads')
})

test('a lost reader is replaced by the first caller that still waits', async () => {
  const reads = new Reads<string>()
  const leaving = new AbortController()
  await call(reads, 'n1')
  const [left, next, last] = [call(reads, 'n2', undefined, leaving.signal), call(reads, 'n3'), call(reads, 'n4')]
  await turns()
  leaving.abort()
  await assert.rejects(left, { name: 'AbortError' })
  reads.leaseOf('key')!.end()
  assert.equal(await next, 'n3 reads')
  reads.leaseOf('key')!.publish('answer')
  assert.equal(await last, 'answer')
})

test('callers that reject an answer share the next read', async () => {
  const reads = new Reads<string>()
  await call(reads, 'n1')
  const first = reads.leaseOf('key')!
  const all = Promise.all(['n2', 'n3'].map((name) => call(reads, name, (answer) => answer === 'new')))
  first.publish('old')
  await turns()
  first.end()
  reads.leaseOf('key')!.publish('new')
  assert.deepEqual(await all, ['n2 reads', 'new'])
})
