import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { LinkPaces, PaceMeter } from './link-paces.ts'

const MB = 1_000_000

/** A transfer that has received so many megabytes after each half second. */
function measured(megabytes: readonly number[], more: object = {}, queuedPerRun = 0): PaceMeter {
  let runMs = 0
  const meter = new PaceMeter(0, () => ({ runMs: ++runMs, queuedMs: queuedPerRun * runMs }))
  for (const [i, mb] of megabytes.entries()) meter.note({ receivedBytes: mb * MB, savedBytes: 0, reusedBytes: 0, ...more }, 500 * (i + 1))
  return meter
}

test('a transfer that waits for its source most of the time counts with its best interval', () => {
  assert.equal(measured([1, 2, 3, 53, 54, 55]).bytesPerSec, 100 * MB)
})

test('a transfer that is short, or has reused most of its bytes, does not show the limit of its link', () => {
  const meters = [measured([1, 2]), measured([1, 2, 3], { reusedBytes: 9 * MB }), measured([1, 2, 3])]
  assert.deepEqual(
    meters.map(({ isTelling }) => isTelling),
    [false, false, true],
  )
})

test('on a machine that is short of CPU, only a very slow transfer shows the limit of its link', () => {
  assert.deepEqual(
    [measured([4, 8, 12]).isTelling, measured([4, 8, 12], {}, 2).isTelling, measured([1, 2, 3], {}, 2).isTelling],
    [true, false, true],
  )
})

test('a slow pace survives a restart, stands for unknown senders, and is raised by any quicker transfer', async (t) => {
  const path = join(mkdtempSync(join(tmpdir(), 'polycast-paces-')), 'paces')
  t.after(() => rmSync(join(path, '..'), { recursive: true }))
  writeFileSync(path, '[["damaged')
  const first = new LinkPaces(path)
  await first.note('seed', measured([1]))
  assert.equal(await first.of('seed'), Infinity)
  await first.note('seed', measured([1, 2, 3]))
  const paces = new LinkPaces(path)
  assert.deepEqual([await paces.of('seed'), await paces.of('other')], [2 * MB, 2 * MB])
  await paces.note('seed', measured([30]))
  assert.equal(await paces.of('seed'), 60 * MB)
})
