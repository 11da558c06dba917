import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { CodeCache } from './code-cache.ts'

function folderOf(t: TestContext): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'polycast-cache-'))
  t.after(() => rmSync(folder, { recursive: true }))
  return folder
}

/** Runs a chunk as a new process would, and returns whether it came from the cache. */
function isCached(folders: readonly string[], build = 'one'): boolean {
  const cache = new CodeCache(folders, build)
  const script = cache.compile('chunk', `'${build}'`, {})
  assert.equal(script.runInThisContext(), build)
  cache.save()
  return script.cachedDataRejected === false
}

test('a chunk comes from the cache at the second start, and not after another build with a source of the same length', (t) => {
  const folders = [path.join(folderOf(t), 'cache')]
  assert.deepEqual([isCached(folders), isCached(folders), isCached(folders, 'two'), isCached(folders, 'two')], [false, true, false, true])
})

test('a damaged file is not run, and is written anew', (t) => {
  const folder = folderOf(t)
  isCached([folder])
  const file = path.join(folder, readdirSync(folder)[0]!)
  const whole = readFileSync(file)
  const flipped = whole.map((byte, at) => (at === whole.length - 9 ? byte ^ 1 : byte))
  for (const damaged of [flipped, whole.subarray(0, -1), whole.subarray(0, 2), Buffer.alloc(whole.length)]) {
    writeFileSync(file, damaged)
    assert.deepEqual([isCached([folder]), isCached([folder])], [false, true])
  }
})

test('a folder that cannot be made, that others can enter or that is a link is passed over', (t) => {
  const at = path.join.bind(path, folderOf(t))
  writeFileSync(at('file'), '')
  mkdirSync(at('open'))
  chmodSync(at('open'), 0o777)
  mkdirSync(at('target'), { mode: 0o700 })
  symlinkSync(at('target'), at('link'))
  const unusable = [at('file/cache'), at('open'), at('link')]
  assert.deepEqual([isCached(unusable), isCached(unusable)], [false, false])
  assert.deepEqual([isCached([...unusable, at('own')]), isCached([...unusable, at('own')])], [false, true])
  assert.deepEqual([...readdirSync(at('open')), ...readdirSync(at('target'))], [])
})

test('an eager cache has the functions that were never called, and leaves the flags as they were', (t) => {
  const folder = folderOf(t)
  const source = `() => () => [${Array.from({ length: 200 }, (_, at) => `function (a) { return a.b${at} }`).join()}]`
  const compile = (isEager: boolean): boolean | undefined => {
    const cache = new CodeCache([folder], 'one', isEager)
    const { cachedDataRejected } = cache.compile('chunk', source, { filename: String(Math.random()) })
    cache.save()
    return cachedDataRejected
  }
  assert.deepEqual([compile(false), compile(true), compile(false), compile(true)], [undefined, undefined, false, false])
  const [lazy, eager] = readdirSync(folder).toSorted()
  assert.equal(eager, `${lazy}.eager`)
  assert.ok(readFileSync(path.join(folder, eager)).length > 5 * readFileSync(path.join(folder, lazy!)).length)
})

test('a process that needs a new chunk also saves the functions that it has called in a cached one', (t) => {
  const folder = folderOf(t)
  const source = `() => [${Array.from({ length: 200 }, (_, at) => `a.b${at}`).join()}]`
  const savedBytes = (isCalled: boolean, ...others: string[]): number => {
    const cache = new CodeCache([folder], 'one')
    const run = cache.compile('chunk', source, { filename: String(Math.random()) }).runInNewContext({ a: {} }) as () => unknown
    if (isCalled) run()
    for (const name of others) cache.compile(name, '0', {})
    cache.save()
    return readFileSync(path.join(folder, readdirSync(folder).toSorted()[0]!)).length
  }
  const first = savedBytes(false)
  assert.equal(savedBytes(true), first)
  assert.ok(savedBytes(true, 'other') > 2 * first)
})
