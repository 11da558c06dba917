import assert from 'node:assert/strict'
import test from 'node:test'
import { spareMemoryBytes } from '../../../../system/memory/process-limits.ts'
import { RelayCache } from './relay-cache.ts'
import { Payload } from './slabs.ts'

function payload(bytes: number): Payload {
  return new Payload(new Uint8Array(bytes))
}

test('unwritten bytes stay, however many; written ones are evicted, oldest first', () => {
  const cache = new RelayCache(250)
  for (const chunk of [0, 10, 20, 30]) cache.add(chunk, 10, payload(100))
  for (const chunk of [0, 10, 20, 30]) assert.ok(cache.get(chunk, 10), `${chunk} is here`)
  cache.written(10)
  assert.equal(cache.get(10, 10), undefined)
  cache.written(0)
  assert.equal(cache.get(0, 10), undefined)
  cache.written(20)
  assert.ok(cache.get(20, 10), 'within the limit written ones stay too')
  cache.add(40, 10, payload(100))
  assert.equal(cache.get(20, 10), undefined)
})

test('a lookup finds a payload only by the exact range that it was added with', () => {
  const cache = new RelayCache(1000)
  cache.add(4, 4, payload(10))
  assert.equal(cache.get(4, 3), undefined)
  assert.equal(cache.get(5, 3), undefined)
  assert.equal(cache.get(4, 4)?.bytes.length, 10)
})

test('adding the same range again changes nothing', () => {
  const cache = new RelayCache(1000)
  const first = payload(10)
  cache.add(0, 1, first)
  cache.add(0, 1, payload(10))
  assert.equal(cache.get(0, 1), first)
  cache.clear()
  assert.equal(cache.get(0, 1), undefined)
})

test('when the caches of a thread exceed their shared limit, the cache that was added to least recently loses entries', () => {
  const huge = (): Payload => new Payload({ length: Math.floor(spareMemoryBytes() / 15) } as Uint8Array)
  const caches = [0, 1, 2].map(() => new RelayCache(Infinity))
  for (const cache of caches) {
    cache.add(0, 1, huge())
    cache.written(0)
  }
  assert.deepEqual(
    caches.map((cache) => cache.take(0, 1) !== undefined),
    [false, true, true],
  )
})

test('a part of an entry has the right bytes, and a range over two entries is not found', () => {
  const cache = new RelayCache(1000, (chunk) => 2 * chunk)
  cache.add(10, 3, new Payload(Uint8Array.of(1, 2, 3, 4, 5, 6)))
  cache.add(13, 1, new Payload(Uint8Array.of(7, 8)))
  assert.deepEqual(cache.get(11, 1)?.bytes, Uint8Array.of(3, 4))
  assert.equal(cache.get(12, 2), undefined)
  cache.clear()
})
