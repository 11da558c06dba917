import assert from 'node:assert/strict'
import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { givenProgram } from './given-programs.ts'
import { LAUNCHER } from '../../shared/installed-app.ts'
import { OperatorCache } from './operator-cache.ts'
import { layFiles } from '../../shared/testing/laid-files.ts'

test('an executable is identified by its header and its digest, and other files are refused', async (t) => {
  const folder = layFiles(t, { script: LAUNCHER.repeat(9) })
  const read = (name: string) => givenProgram(join(folder, name), new OperatorCache(folder))
  writeFileSync(join(folder, 'elf'), `${'\x7fELF\x02\x01'.padEnd(18, '\0')}\xb7`.padEnd(64, '\0'), 'latin1')
  for (const name of ['script', 'elf', '.']) await assert.rejects(read(name), { code: 'usage' })
  await assert.rejects(read('missing'), { code: 'path-not-found' })
  appendFileSync(join(folder, 'elf'), LAUNCHER)
  const first = await read('elf')
  assert.equal(first.processor, 'arm64')
  appendFileSync(join(folder, 'elf'), '!')
  assert.notEqual((await read('elf')).build, first.build)
})
