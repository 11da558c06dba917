import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { asOneSource } from './several-sources.ts'

type Flags = Parameters<typeof asOneSource>[1]

const FILES = {
  'dist/.polycastignore': '*.map',
  'dist/a [1]?.js': '',
  'dist/a [1]x.js': '',
  'dist/a.map': '',
  'dist/css/b': '',
  'dist/css/b.map': '',
  'dist/css/key': '',
  'img/.polycastignore': '/raw\n.polycastignore',
  'img/raw': '',
  'img/c.map': '',
  'img/css': '',
  'site/.env': '',
  'site/.htaccess': '',
  'site/.well-known/security.txt': '',
  'site/index.html': '',
}

/** Returns a function that gives the files that would be sent, and the notes. */
function project(t: TestContext): (sources: string[], flags?: Flags) => Promise<string[]> {
  const top = mkdtempSync(join(tmpdir(), 'polycast-several-'))
  t.after(() => rmSync(top, { recursive: true }))
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(top, path)), { recursive: true })
    writeFileSync(join(top, path), text)
  }
  return async (sources, flags) => {
    const { DirectSource } = await import('../../ssh/operator/direct/direct-source.ts')
    const found: string[] = []
    const notes = t.mock.method(process.stderr, 'write', (text: string) => found.push(text.trim()) > 0)
    const paths = sources.map((source) => join(top, source))
    await asOneSource<Flags>(paths, { dest: '/srv/', ...flags }, async (source, { gathered }) => {
      const order = { source, selector: 'all', exclude: gathered!.rules, sources: gathered!.sources }
      const { planned, ids } = await DirectSource.open(order, true, t.signal)
      await ids
      return found.push(...planned.flatMap(({ entry }) => (entry.kind === 'file' ? entry.path : [])))
    }).finally(() => notes.mock.restore())
    return found
  }
}

test('only the named entries of a directory are sent, whatever characters their names have', async (t) => {
  assert.deepEqual(await project(t)(['dist/a [1]?.js', 'dist/css']), ['a [1]?.js', 'css/b', 'css/key'])
})

test('files that a source or its directory would leave out by itself are left out', async (t) => {
  const sent = project(t)
  const rules = [{ flag: 'exclude', value: '/key' }] as const
  assert.deepEqual(await sent(['dist/css', 'img'], { rules }), ['css/b', 'img/c.map', 'img/css'])
  const note = 'polycast: these sources are excluded, and are not sent: a.map'
  assert.deepEqual(await sent(['dist/*'], { rules }), [note, 'a [1]?.js', 'a [1]x.js', 'css/b'])
})

test("a * that would leave out a web server's dot files is refused, unless each is named or excluded", async (t) => {
  const sent = project(t)
  await assert.rejects(sent(['site/*']), /leaves out \S*\.htaccess\b.*\.well-known/)
  await assert.rejects(sent(['site/*', 'site/.htaccess']), /leaves out \S*\.well-known\.$/)
  const rules = [{ flag: 'exclude', value: '.well-known/' }] as const
  assert.deepEqual(await sent(['site/*', 'site/.htaccess'], { rules }), ['.htaccess', 'index.html'])
  assert.deepEqual(await sent(['site/*'], { allow: ['source-incomplete'] }), ['index.html'])
  assert.deepEqual(await sent(['site/*.html']), ['index.html'])
})

test('sources that would overwrite each other or their neighbours are refused', async (t) => {
  const sent = project(t)
  await assert.rejects(sent(['dist/css', 'img/css']), /would both be written to css/)
  await assert.rejects(sent(['dist/css', 'img'], { replace: true }), /--replace would remove all other entries/)
  await assert.rejects(sent(['dist/css', 'dist/*.html']), /no file or directory .*\*\.html/)
})

test("a single pattern without a match is passed on as it is, since it may be a path of the agent's machine", async () => {
  const source = '/no/such/report?.csv'
  assert.equal(await asOneSource([source], {}, (given) => Promise.resolve(Number(given === source))), 1)
})
