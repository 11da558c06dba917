import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deflateSync } from 'node:zlib'
import { Random } from '#src/core/lib/random.js'
import { bytesIn, newFile, newTree } from './versions.ts'

test('a seed fixes the bytes of a version, and versions of different names differ', () => {
  assert.deepEqual(newTree('v1', new Random(1)).hashes, newTree('v1', new Random(1)).hashes)
  assert.notDeepEqual(newFile('v1', new Random(1), 0).hashes, newFile('v2', new Random(1), 0).hashes)
})

test('some files compress well, and some not at all', () => {
  const files = Array.from({ length: 12 }, (_, seed) => newFile('v1', new Random(seed), 2))
  const ratios = files.map((version) => deflateSync(version.files['']!).length / bytesIn(version))
  assert.ok(Math.min(...ratios) < 0.2 && Math.max(...ratios) > 0.99, ratios.join())
})
