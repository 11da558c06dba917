/** Buffers that are freed before they are collected. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { discard, discardRead, noteRead, takeSpare } from './discard.ts'

test('a buffer of its own is empty afterwards, a view of nearly all of one, too', () => {
  const whole = new Uint8Array(300_000)
  const most = new Uint8Array(300_000).subarray(16)
  discard(whole)
  discard(most)
  assert.deepEqual([whole.length, whole.buffer.byteLength, most.buffer.byteLength], [0, 0, 0])
})

test('memory that others may use is not discarded: a small part of a buffer, and shared memory', () => {
  const shared = new Uint8Array(new SharedArrayBuffer(300_000)).fill(7)
  const part = new Uint8Array(300_000).subarray(0, 1000).fill(7)
  discard(shared)
  discard(part)
  assert.deepEqual([shared[0], shared.length, part[999], part.buffer.byteLength], [7, 300_000, 7, 300_000])
})

test("a short Buffer is not discarded, because it lies in Node's pool", () => {
  const pooled = Buffer.from('short')
  discard(pooled)
  assert.equal(pooled.toString(), 'short')
})

test('bytes that the data plane has read are freed by any view of them, and no others are', () => {
  const read = noteRead(new Uint8Array(300_000))
  const other = new Uint8Array(300_000)
  discardRead(read.subarray(0, 10))
  discardRead(read)
  discardRead(other)
  assert.deepEqual([read.length, other.length], [0, 300_000])
})

test('a spare buffer is used again, and its earlier view is empty', () => {
  const first = noteRead(takeSpare(1_000_000)!.fill(7))
  discardRead(first)
  assert.deepEqual([first.length, takeSpare(2_000_000)?.[0], takeSpare(1_000_000)?.[0], takeSpare(1000)], [0, 7, 0, undefined])
})
