import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { flipBit } from '../../../system/testing/rot.ts'
import { ProgramFolder } from './program-folder.ts'

test('a damaged executable is noticed, and a damaged state names no program', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'polycast-program-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const folder = new ProgramFolder(directory)
  const current = { sha256: hash('sha256', 'program'), version: '2.0.0', contentId: 'id', installedVersion: '1.0.0' }
  await folder.write({ current })
  writeFileSync(folder.fileOf(current), 'program')
  assert.deepEqual([folder.read(), await folder.isWhole(current)], [{ current }, true])
  const state = join(folder.path, 'state.json')
  flipBit(state, readFileSync(state).indexOf('sha256'))
  flipBit(folder.fileOf(current), 0)
  assert.deepEqual([folder.read(), await folder.isWhole(current)], [{}, false])
})
