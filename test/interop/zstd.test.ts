/** Compressed runs beside the program zstd. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { compress, decompress } from '#src/agent/transfer/data-plane/compression/compressed-bytes.js'
import { MIB, sampleText } from '../testing/cluster.ts'
import { pathOf } from '../testing/shell.ts'

const skip = pathOf('zstd') === '' && 'NOT RUN: the program zstd is missing'

for (const bytes of [200, 5000, 70_000, 5 * MIB])
  test(`zstd reads a compressed run of ${bytes} bytes, and its own frames are taken`, { skip }, () => {
    const zstd = (input: Uint8Array, ...flags: string[]): Buffer => execFileSync('zstd', ['-c', ...flags], { input, maxBuffer: 8 * MIB })
    const plain = sampleText('run', bytes)
    assert.ok(zstd(compress(plain, 3)!, '-d').equals(plain))
    for (const level of ['--fast=5', '-1', '-9']) {
      const target = Buffer.alloc(bytes)
      assert.ok(decompress(zstd(plain, level, '--no-check', `--stream-size=${bytes}`), target), level)
      assert.ok(target.equals(plain))
    }
  })
