import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { WatchedTree } from './watch-tree.ts'

test('the files that a delivery is staging are not watched', async (t) => {
  const root = fs.mkdtempSync(join(tmpdir(), 'polycast-watch-'))
  t.after(() => fs.rmSync(root, { recursive: true }))
  fs.mkdirSync(join(root, '.polycast-0123abcd'), 0o700)
  for (const name of ['.polycast-0123abcd/half', '.polycast-4567abcd']) fs.writeFileSync(join(root, name), name)
  const nothing = (): void => undefined
  const tree = new WatchedTree(root, { signal: t.signal, tell: nothing }, { woken: nothing, changed: nothing })
  await tree.refresh(true).finally(() => tree.close())
  assert.deepEqual([...tree.entries.keys()], ['', '.polycast-4567abcd'])
})
