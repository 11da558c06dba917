/** Layers by every compressor of this machine. The parts that two builds share are found, and the newer one is rebuilt bit for bit. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { applyDifference } from '#src/agent/transfer/differences/apply-difference.js'
import { makeDifference } from '#src/agent/transfer/differences/make-difference.js'
import { rebuilt, someFiles, tarOf } from '#src/core/differences/testing/tar-fixture.js'
import { Random } from '#src/core/lib/random.js'

const PYTHON = 'import sys, gzip; sys.stdout.buffer.write(gzip.compress(sys.stdin.buffer.read()))'

/** Each reads a tar and writes its gzip. */
const COMPRESSORS: readonly (readonly [string, ...string[]])[] = [
  ['gzip', '-1'],
  ['gzip', '-6n'],
  ['gzip', '-9', '--rsyncable'],
  ['pigz', '-p', '3', '-b', '128'],
  ['pigz', '-p', '3', '--independent'],
  ['pigz', '-11', '-I', '1'],
  ['libdeflate-gzip', '-1'],
  ['libdeflate-gzip', '-12'],
  ['python3', '-c', PYTHON],
]

const files = someFiles(new Random(1), 15, 12_000)
const builds = [tarOf(files), tarOf(rebuilt(new Random(2), files))] as const

function compressed([program, ...args]: readonly [string, ...string[]], tar: Uint8Array): Buffer | string {
  const { error, status, stdout, stderr } = spawnSync(program, args, { input: tar, maxBuffer: 2 ** 28 })
  if (error !== undefined) return error.message
  return status === 0 ? stdout : `exit ${status}: ${stderr.toString().trim()}`
}

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array, void, undefined> {
  yield bytes
}

for (const command of COMPRESSORS) {
  const name = command.filter((word) => word !== PYTHON).join(' ')
  test(`layers compressed by ${name}`, async (t) => {
    const [older, newer] = builds.map((tar) => compressed(command, tar)) as [Buffer | string, Buffer | string]
    if (typeof older === 'string' || typeof newer === 'string') return t.skip(`NOT TESTED: ${String(older)}`)
    const scratch = { directory: mkdtempSync(join(tmpdir(), 'polycast-layers-')), keepFreeBytes: 0 }
    try {
      const difference = []
      for await (const bytes of makeDifference(once(older), once(newer), { maxBytes: Infinity, scratch })) difference.push(bytes)
      const size = Buffer.concat(difference).length
      assert.ok(size < newer.length / 2, `${size} of ${newer.length} bytes`)
      const pieces = []
      for await (const { bytes } of applyDifference(once(older), once(Buffer.concat(difference)), { blobBytes: newer.length, scratch })) {
        pieces.push(bytes)
      }
      assert.ok(Buffer.concat(pieces).equals(newer), 'the same bytes')
    } finally {
      rmSync(scratch.directory, { recursive: true })
    }
  })
}
