import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { pathToFileURL } from 'node:url'

const SCRIPT = pathToFileURL(path.join(import.meta.dirname, '../../tools/strip-types.mjs')).href
const { stripTypes } = (await import(SCRIPT)) as { stripTypes: (root: string, folders: readonly string[]) => Promise<number> }

function projectOf(t: TestContext, files: Readonly<Record<string, string>>): string {
  const root = mkdtempSync(path.join(tmpdir(), 'polycast-test-'))
  t.after(() => rmSync(root, { recursive: true, force: true }))
  for (const [name, text] of Object.entries({ 'package.json': '{"type":"module"}', ...files })) {
    mkdirSync(path.dirname(path.join(root, name)), { recursive: true })
    writeFileSync(path.join(root, name), text)
  }
  return root
}

test('stripped sources import each other, and a stack trace has the line of the source', async (t) => {
  const root = projectOf(t, {
    'src/room/fail.ts': 'export interface Unused {\n  a: 1\n}\nexport function fail(text: string): never {\n  throw new Error(text)\n}\n',
    'src/main.ts': "import { fail } from './room/fail.ts'\nfail('on purpose')\n",
  })
  assert.equal(await stripTypes(root, ['src']), 0)
  const { stderr } = spawnSync(process.execPath, ['--enable-source-maps', path.join(root, 'dist/main.js')], { encoding: 'utf8' })
  assert.match(stderr, /Error: on purpose\n +at fail \(.*src\/room\/fail\.ts:5:9\)/)
})

test('a later build writes only what has changed or is missing, and removes the outputs of deleted sources', async (t) => {
  const names = ['same', 'edited', 'lost', 'deleted']
  const root = projectOf(t, Object.fromEntries([...names.map((name) => [`src/${name}.ts`, 'export const a = 1\n']), ['tools/tool.ts', '']]))
  const at = (name: string): string => path.join(root, name)
  await stripTypes(root, ['src', 'tools'])
  const { ino } = statSync(at('dist/same.js'))
  writeFileSync(at('src/edited.ts'), 'export const a = 22\n')
  for (const name of ['dist/lost.js', 'src/deleted.ts']) rmSync(at(name))
  await stripTypes(root, ['src'])
  assert.equal(statSync(at('dist/same.js')).ino, ino)
  assert.match(readFileSync(at('dist/edited.js'), 'utf8'), /a = 22/)
  const outputs = readdirSync(at('dist'), { recursive: true, encoding: 'utf8' }).filter((name) => /\.[jt]s$|deleted/.test(name))
  assert.deepEqual(outputs.toSorted(), ['edited.js', 'lost.js', 'same.js', 'tools/tool.js'])
})

test('a source with a syntax error is named, and fails every build until it is fixed', async (t) => {
  const root = projectOf(t, { 'src/good.ts': '', 'src/broken.ts': '' })
  await stripTypes(root, ['src'])
  writeFileSync(path.join(root, 'src/broken.ts'), 'export const = 1\n')
  const said = t.mock.method(process.stderr, 'write', () => true)
  assert.deepEqual([await stripTypes(root, ['src']), await stripTypes(root, ['src'])], [1, 1])
  assert.match(String(said.mock.calls[0]?.arguments[0]), /src\/broken\.ts:1/)
  writeFileSync(path.join(root, 'src/broken.ts'), 'export const a = 1\n')
  assert.equal(await stripTypes(root, ['src']), 0)
})
