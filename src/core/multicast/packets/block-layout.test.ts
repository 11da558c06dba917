/** How a sealed block becomes symbols: copied, or where it lies. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fillSymbols, layoutOf, sealedOf, symbolsInPlace } from './block-layout.ts'

const PARAMETERS = { sessionId: '0011223344556677', datagramBytes: 132, blockSymbols: 10 }

for (const sealedBytes of [0, 1, 99, 100, 555, 998, 999]) {
  void test(`${sealedBytes} bytes are the same symbols where they lie as in a copy`, () => {
    const { k, symbolBytes } = layoutOf(sealedBytes, PARAMETERS)
    const copy = new Uint8Array(k * symbolBytes).fill(7)
    const memory = new Uint8Array(2000).fill(9)
    const sealed = memory.subarray(500, 500 + sealedBytes).fill(5)
    fillSymbols(copy, sealed)
    const inPlace = symbolsInPlace(sealed, k * symbolBytes)
    assert.deepEqual(inPlace, copy)
    assert.equal(inPlace?.buffer, memory.buffer)
    assert.deepEqual(sealedOf(copy), sealed)
    assert.equal(memory[499], 9)
    assert.equal(memory[500 + k * symbolBytes], 9)
  })
}

void test('a block at the end of its buffer has no room for its padding', () => {
  assert.equal(symbolsInPlace(new Uint8Array(100), 101), undefined)
  assert.equal(symbolsInPlace(new Uint8Array(200).subarray(100), 101), undefined)
})
