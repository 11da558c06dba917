import assert from 'node:assert/strict'
import { closeSync, ftruncateSync, openSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fastDirectory, randomBytes } from '../../../store/testing/store-fixture.ts'
import { LifeSigns } from '../../../../../system/threads/life-signs.ts'
import { LaneFiles } from './lane-files.ts'
import { WriteTurns, writeTurnsFor } from './write-turns.ts'

const MIB = 1024 * 1024
const files = new LaneFiles(new LifeSigns())

test('zeros stay holes where the file has them, and are written elsewhere', (t) => {
  const bytes = Buffer.concat([randomBytes('first', 1000), Buffer.alloc(4 * MIB), randomBytes('last', 1000)])
  for (const hasHoles of [true, false]) {
    const path = join(fastDirectory(t), 'data')
    const fd = openSync(path, 'w')
    ftruncateSync(fd, 7 + bytes.length)
    files.write({ fd, path, hasHoles }, bytes, 7)
    closeSync(fd)
    assert.equal(statSync(path).blocks * 512 < MIB, hasHoles)
    assert.ok(readFileSync(path).subarray(7).equals(bytes))
  }
})

test('a read goes across files, and names the file that is gone or too short', (t) => {
  const [a, b] = ['a', 'b'].map((name) => join(fastDirectory(t), name)) as [string, string]
  writeFileSync(a, '0123456789')
  const ranges = [
    { path: a, position: 2, bytes: 8 },
    { path: b, position: 0, bytes: 5 },
  ]
  const buffer = Buffer.alloc(6)
  assert.throws(() => files.read(ranges, buffer, 5), { code: 'path-not-found', params: { path: b } })
  writeFileSync(b, 'ab')
  assert.throws(() => files.read(ranges, buffer, 5), { code: 'path-changed', params: { path: b } })
  writeFileSync(b, 'abcde')
  files.read(ranges, buffer, 5)
  assert.equal(buffer.toString(), '789abc')
})

test('a full disk is named as such', () => {
  const fd = openSync('/dev/full', 'w')
  assert.throws(() => files.write({ fd, path: 'data', hasHoles: false }, Buffer.alloc(1), 0), { code: 'no-space' })
  closeSync(fd)
})

test('a turn that an ended lane still holds, or a write that fails, keeps no later write from its file', (t) => {
  const memory = writeTurnsFor(2)!
  const inTurns = new LaneFiles(new LifeSigns(), new WriteTurns(memory))
  const isFree = (): boolean => new Int32Array(memory).every((lock) => lock === 0)
  const path = join(fastDirectory(t), 'data')
  const fd = openSync(path, 'w')
  new WriteTurns(memory).begin(fd)
  assert.equal(isFree(), false)
  inTurns.write({ fd, path, hasHoles: false }, Buffer.from('abc'), 0)
  closeSync(fd)
  assert.deepEqual([readFileSync(path, 'utf8'), isFree()], ['abc', true])
  assert.throws(() => inTurns.write({ fd, path, hasHoles: false }, Buffer.from('abc'), 0))
  assert.equal(isFree(), true)
})
