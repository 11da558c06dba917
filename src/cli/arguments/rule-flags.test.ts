import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { rulesOf, type RuleFlag } from './rule-flags.ts'

const exclude = (value: string): RuleFlag => ({ flag: 'exclude', value })
const include = (value: string): RuleFlag => ({ flag: 'include', value })

test('the later flag wins, except that exceptions may come first as in rsync', async () => {
  assert.deepEqual(await rulesOf([exclude('*'), include('*.txt'), exclude('secret.txt')]), ['*', '!*.txt', 'secret.txt'])
  assert.deepEqual(await rulesOf([include('*/'), include('*.txt'), exclude('*')]), ['*', '!*/', '!*.txt'])
  assert.deepEqual(await rulesOf([exclude('./build'), exclude('#*#'), exclude('!old')]), ['/build', '\\#*#', '\\!old'])
  await assert.rejects(rulesOf([exclude('')]), /--exclude needs a value/)
})

test('a file of rules may be saved in any way, but not as a filter of rsync', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-rules-'))
  t.after(() => rm(folder, { recursive: true }))
  const flags: RuleFlag[] = [{ flag: 'exclude-from', value: join(folder, 'rules') }]
  await assert.rejects(rulesOf(flags), { code: 'path-not-found' })
  for (const encoding of ['utf8', 'utf16le'] as const) {
    await writeFile(join(folder, 'rules'), '\ufeff*.log\r\n\r\n# a comment\r\n!keep.log', encoding)
    assert.deepEqual(await rulesOf(flags), ['*.log', '!keep.log'])
  }
  await writeFile(join(folder, 'rules'), './secret.env\n!./keep/\n.env')
  assert.deepEqual(await rulesOf(flags), ['/secret.env', '!/keep/', '.env'])
  await writeFile(join(folder, 'rules'), '\n- *.log\n')
  await assert.rejects(rulesOf(flags), /line 2 begins with the \+ or -/)
})

test('a pattern that cannot match is refused', async () => {
  const tops = [join(import.meta.dirname, '..')]
  for (const value of ['cli/uploads', './cli/uploads']) await assert.rejects(rulesOf([exclude(value)], tops), /Write \/uploads$/)
  await assert.rejects(rulesOf([exclude('*'), include('docs/a.txt')]), /the directory docs is excluded/)
  await rulesOf([exclude('*'), include('*/'), include('docs/a.txt'), exclude('cli'), exclude('arguments/cli/a')], tops)
})
