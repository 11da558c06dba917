import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { concatBytes, copyBytes, equalBytes, fromHex, toHex, utf8Decode, utf8Encode } from './bytes.ts'

const bytesOf = (...values: number[]): Uint8Array => Uint8Array.from(values)

test('hexadecimal is lower case with two digits for each byte', () => {
  assert.equal(toHex(bytesOf(0, 1, 0xab, 0xff)), '0001abff')
  assert.equal(toHex(bytesOf()), '')
})

test('hexadecimal of either case is read back', async () => {
  assert.deepEqual(fromHex('0001aBFf'), bytesOf(0, 1, 0xab, 0xff))
  await fc.assert(fc.property(fc.uint8Array(), (bytes) => equalBytes(fromHex(toHex(bytes)) as Uint8Array, bytes)))
})

test('invalid hexadecimal gives undefined', () => {
  for (const text of ['0', 'abc', 'zz', '0g', 'g0', ' 00', '0x00', 'ａａ']) assert.equal(fromHex(text), undefined, text)
})

test('bytes are equal only with the same length and values', () => {
  assert.equal(equalBytes(bytesOf(1, 2), bytesOf(1, 2)), true)
  assert.equal(equalBytes(bytesOf(1, 2), bytesOf(1, 3)), false)
  assert.equal(equalBytes(bytesOf(1, 2), bytesOf(1, 2, 0)), false)
})

test('joined bytes stand in their order', () => {
  assert.deepEqual(concatBytes([bytesOf(1), bytesOf(), bytesOf(2, 3)]), bytesOf(1, 2, 3))
  assert.deepEqual(concatBytes([]), bytesOf())
})

test('a copy of a Node Buffer shares no memory with it', () => {
  const original = Buffer.from([1, 2, 3])
  const copy = copyBytes(original)
  original[0] = 9
  assert.deepEqual(copy, bytesOf(1, 2, 3))
})

test('a text comes back from UTF-8, with its byte-order mark, and from shared memory too', () => {
  const bytes = utf8Encode('\uFEFFaé😀')
  const shared = new Uint8Array(new SharedArrayBuffer(bytes.length))
  shared.set(bytes)
  for (const one of [bytes, shared]) assert.equal(utf8Decode(one), '\uFEFFaé😀')
  assert.equal(toHex(utf8Encode('\uD800')), 'efbfbd')
})

test('bytes that are not exactly UTF-8 give undefined, and leave nothing behind for the next text', () => {
  for (const hex of ['80', 'c0af', 'eda080', 'f4908080', 'ff', 'e282']) {
    assert.equal(utf8Decode(fromHex(hex)!), undefined, hex)
    assert.equal(utf8Decode(bytesOf(0x61)), 'a')
  }
})
