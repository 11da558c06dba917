import assert from 'node:assert/strict'
import { mkdtempDisposableSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { FreshChunks } from './fresh-chunks.ts'

test('when another program changes the file during its last sync, its chunks are no longer fresh', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'polycast-fresh-'))
  const path = join(folder.path, 'data')
  const isFreshAfter = (duringSync: () => void): boolean => {
    writeFileSync(path, 'good')
    const fresh = new FreshChunks(path, () => 0)
    fresh.add(0, 1)
    fresh.completed(true)
    duringSync()
    fresh.completed(true)
    return fresh.has(0, 1)
  }
  const change = (): void => {
    for (const { ctimeMs } = statSync(path); statSync(path).ctimeMs === ctimeMs;) writeFileSync(path, 'evil')
  }
  assert.deepEqual([isFreshAfter(() => undefined), isFreshAfter(change)], [true, false])
})
