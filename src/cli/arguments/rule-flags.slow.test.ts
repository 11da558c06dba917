/** The files with rules in the subdirectories of a source. The real git is the reference. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import * as fc from 'fast-check'
import { Selection } from '../../outputs/selection.ts'
import { DirectSource } from '../../ssh/operator/direct/direct-source.ts'
import { rulesOf } from './rule-flags.ts'

const skip = spawnSync('git', ['--version']).status !== 0 && 'NOT RUN: it needs git'
const DIRECTORIES = ['', 'a/', 'a/b/', 'a/b/a/', 'c [1]/', 'c [1]/b/']
const FILES = DIRECTORIES.flatMap((directory) => ['x', 'y.log', 'up/z'].map((name) => directory + name))
const PATTERNS = ['*', 'x', '/x', '*.log', 'b', 'b/', 'b/ ', '/b/*', 'up/*', '**/up', 'b/**', 'a/b/x', '*/', '**', '.gitignore']

function folderWith(t: TestContext, files: Readonly<Record<string, string>>): string {
  const top = mkdtempSync(join(tmpdir(), 'polycast-nested-'))
  t.after(() => rmSync(top, { recursive: true }))
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(top, path)), { recursive: true })
    writeFileSync(join(top, path), text)
  }
  return top
}

test("the source's .gitignore leaves out the files that git leaves out", { skip }, async (t) => {
  const top = folderWith(t, Object.fromEntries(FILES.map((path) => [path, ''])))
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: top, encoding: 'utf8', stdio: 'pipe' })
  git('init')
  symlinkSync('../.gitignore', join(top, 'up/.gitignore'))
  const rule = fc.tuple(fc.constantFrom('', '', '!'), fc.constantFrom(...PATTERNS)).map((parts) => parts.join(''))
  const texts = fc.array(fc.array(rule, { maxLength: 3 }), { minLength: DIRECTORIES.length, maxLength: DIRECTORIES.length })
  const agrees = fc.asyncProperty(texts, async (lines) => {
    for (const [index, directory] of DIRECTORIES.entries()) writeFileSync(join(top, directory, '.gitignore'), lines[index]!.join('\n'))
    const selection = new Selection(await rulesOf([{ flag: 'exclude-from', value: join(top, '.gitignore') }], [top]))
    const kept = git('ls-files', '-z', '--others', '--exclude-per-directory=.gitignore').split('\0')
    assert.deepEqual(
      FILES.filter((path) => !selection.excludes(path, false)),
      FILES.filter((path) => kept.includes(path)),
    )
  })
  await fc.assert(agrees, { seed: 1, numRuns: 200 })
})

test('a .gitignore that is not the top of a source brings no others, and none is read in an excluded directory', async (t) => {
  const top = folderWith(t, { '.gitignore': 'x', 'a/.gitignore': 'y', 'b/.gitignore': '/z' })
  const flags = [{ flag: 'exclude-from', value: join(top, '.gitignore') }] as const
  assert.deepEqual(await rulesOf(flags, [join(top, 'a')]), ['x'])
  assert.deepEqual(await rulesOf([...flags, { flag: 'exclude', value: 'a' }], [top]), ['x', '/b/z', 'a'])
})

test('a .polycastignore in a subdirectory is refused unless the order has its rules, or excludes it', async (t) => {
  const source = folderWith(t, { '.polycastignore': '', index: '', 'a/.polycastignore': 'key', 'b/.polycastignore': '# none' })
  const open = async (exclude: string[]): Promise<unknown> =>
    (await DirectSource.open({ source, selector: 'all', exclude }, true, t.signal)).ids
  await assert.rejects(open([]), { code: 'rules-unusable', message: /a\/\.polycastignore/ })
  await open(await rulesOf([{ flag: 'exclude-from', value: join(source, '.polycastignore') }], [source]))
  await open(['.polycastignore'])
})
