import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { zstdCompressSync } from 'node:zlib'
import { unpacked } from './compressions.ts'

test('all frames of a layer in zstd are unpacked, wherever its pieces end', async () => {
  const skippable = Buffer.from('5e2a4d18020000004141', 'hex')
  const layer = Buffer.concat([zstdCompressSync('one '), zstdCompressSync('two '), skippable, zstdCompressSync('three'), skippable])
  for (let cut = 1; cut < layer.length; cut++) {
    const plain = await Array.fromAsync(unpacked(Readable.from([layer.subarray(0, cut), layer.subarray(cut)]), 'zstd'))
    assert.equal(Buffer.concat(plain).toString(), 'one two three', `cut at ${cut}`)
  }
})
