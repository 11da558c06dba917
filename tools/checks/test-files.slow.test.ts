import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { IS_WHOLE } from '#src/core/lib/testing/sampling.js'
import type { Context, PartResult } from './part.ts'
import { filesToRun, findTestFiles, runEach, runPure } from './test-files.ts'
import { VARIATION_FILES } from './variation-files.ts'

/** A project of test files, given as they would be after compiling. */
async function project(t: TestContext, files: Readonly<Record<string, string>>, overrides: Partial<Context> = {}): Promise<Context> {
  const root = await mkdtemp(path.join(tmpdir(), 'polycast-test-'))
  t.after(() => rm(root, { recursive: true, force: true }))
  await mkdir(path.join(root, 'test'))
  await mkdir(path.join(root, 'dist/test'), { recursive: true })
  await writeFile(path.join(root, 'package.json'), '{"type":"module"}')
  for (const [name, source] of Object.entries(files)) {
    await writeFile(path.join(root, 'test', `${name}.test.ts`), '')
    await writeFile(path.join(root, 'dist/test', `${name}.test.js`), `import { test } from 'node:test'\n${source}`)
  }
  // The output of these runs would be read as the outcome of this very run.
  t.mock.method(process.stdout, 'write', () => true)
  return { root, filter: undefined, deadline: 2 ** 30, expectedMs: () => 0, ...overrides }
}

function counts({ passed, failed, skipped }: PartResult): number[] {
  return [passed, failed, skipped]
}

const cases: { name: string; source: string; expected: [passed: number, failed: number, skipped: number] }[] = [
  { name: 'a passing test', source: "test('a', () => {})", expected: [1, 0, 0] },
  { name: 'a failing test', source: "test('a', () => { throw new Error('no') })", expected: [0, 1, 0] },
  { name: 'a skipped test', source: "test('a', { skip: 'why' }, () => {}); test('b', () => {})", expected: [1, 0, 1] },
  {
    name: 'a failure inside a test',
    source: "test('a', async (t) => { await t.test('b', () => { throw new Error('no') }) })",
    expected: [0, 1, 0],
  },
  { name: 'no test at all', source: '', expected: [0, 1, 0] },
]

for (const { name, source, expected } of cases) {
  test(`${name} is counted, in a process of its own and beside others`, async (t) => {
    const context = await project(t, { one: source })
    const files = findTestFiles(context, 'test')
    assert.deepEqual(counts(await runEach(context, files)), expected)
    assert.deepEqual(counts(await runPure(context, files)), expected)
  })
}

test('a test that this machine cannot run is said, one that is left out for another reason is only counted', async (t) => {
  const source = "test('a', { skip: 'NOT RUN: no kernel' }, () => {}); test('b', { skip: 'later' }, () => {})"
  const result = await runEach(await project(t, { one: source }), ['test/one.test.ts'])
  assert.deepEqual(counts(result), [0, 0, 2])
  assert.equal(result.notRun, 'a (no kernel)')
})

test('a file that does not load is one failure and the files after it run', async (t) => {
  const context = await project(t, { a: "import './missing.js'", b: "test('b', () => {})" })
  assert.deepEqual(counts(await runPure(context, findTestFiles(context, 'test'))), [1, 1, 0])
})

test('a process that dies after its tests have passed is a failure', async (t) => {
  const context = await project(t, { a: "test('a', () => {}); process.on('exit', () => { process.exitCode = 7 })" })
  assert.deepEqual(counts(await runEach(context, findTestFiles(context, 'test'))), [1, 1, 0])
})

test('a file that never ends is killed at the deadline and is a failure', async (t) => {
  const context = await project(t, { a: "test('a', () => {}); setInterval(() => {}, 1000)" }, { deadline: performance.now() + 1000 })
  const result = await runEach(context, findTestFiles(context, 'test'))
  assert.equal(result.failed, 1)
})

test('a file whose turn comes after the deadline is a failure and said', async (t) => {
  const context = await project(t, { a: "test('a', () => {})" }, { deadline: 0 })
  const result = await runEach(context, findTestFiles(context, 'test'))
  assert.equal(result.failed, 1)
  assert.match(result.notRun ?? '', /used up/)
})

test('a process that a test leaves behind is a failure', async (t) => {
  const source = "import { spawn } from 'node:child_process'\ntest('a', () => { spawn('sleep', ['60'], { stdio: 'ignore' }).unref() })"
  const context = await project(t, { a: source })
  assert.deepEqual(counts(await runEach(context, findTestFiles(context, 'test'))), [1, 1, 0])
})

test("a developer's own settings of Polycast and of proxies do not reach a test", async (t) => {
  const source = "test('a', () => { if (process.env.POLYCAST_API ?? process.env.https_proxy) throw new Error('inherited') })"
  const context = await project(t, { a: source })
  const before = process.env
  t.after(() => void (process.env = before))
  process.env = { ...before, POLYCAST_API: '127.0.0.1:1', https_proxy: 'http://127.0.0.1:1' }
  assert.deepEqual(counts(await runEach(context, ['test/a.test.ts'])), [1, 0, 0])
})

test('a compiled test whose source is gone does not run', async (t) => {
  const context = await project(t, { a: "test('a', () => {})", b: "test('b', () => {})" })
  await rm(path.join(context.root, 'test/b.test.ts'))
  assert.deepEqual(findTestFiles(context, 'test'), ['test/a.test.ts'])
})

test('the whole form repeats only sampled tests, and gives them all their cases', async (t) => {
  const source = `import { casesOf, sampled } from '${import.meta.resolve('#src/core/lib/testing/sampling.js')}'
    test('other', () => {})
    test(sampled('many'), () => { if (casesOf(50) !== 50) throw new Error('a sample') })`
  const context = await project(t, { a: source, b: "test('b', () => {})" })
  await writeFile(path.join(context.root, 'test/a.test.ts'), "import { sampled } from '../sampling.ts'\n")
  const result = await runEach({ ...context, isWhole: true }, findTestFiles(context, 'test'))
  assert.deepEqual(counts(result), [1, 0, 0])
  assert.equal(result.files?.[0]?.file, 'test/a.test.ts (whole)')
})

const IN_CI = { skip: IS_WHOLE && 'this run leaves nothing out' }

test('CI leaves out variations, also among subtests, and the whole form runs their file in full', IN_CI, async (t) => {
  const source = `import { variation, variationIf } from '${import.meta.resolve('#src/core/lib/testing/sampling.js')}'
    test(variation('a'), () => {})
    test('b', async (t) => { for (const n of [1, 2]) await t.test(variationIf(n > 1, 'c'), () => {}) })`
  const context = await project(t, { a: source })
  await writeFile(path.join(context.root, 'test/a.test.ts'), "import { variation, variationIf } from '../sampling.ts'\n")
  assert.deepEqual(counts(await runEach(context, ['test/a.test.ts'])), [2, 0, 0])
  assert.deepEqual(counts(await runEach({ ...context, isWhole: true }, ['test/a.test.ts'])), [4, 0, 0])
})

test('a file of variations runs only in the whole form', IN_CI, async (t) => {
  const context = await project(t, {})
  assert.deepEqual(filesToRun(context, VARIATION_FILES), [])
  assert.deepEqual(filesToRun({ ...context, isWhole: true }, VARIATION_FILES), VARIATION_FILES)
})

test("a file's CPU time includes the processes that it has started", { skip: process.platform !== 'linux' }, async (t) => {
  const busy = 'while (process.cpuUsage().user + process.cpuUsage().system < 500_000);'
  const source = `import { execFileSync } from 'node:child_process'
    test('a', () => { execFileSync(process.execPath, ['-e', '${busy}']) })`
  const { files = [] } = await runEach(await project(t, { a: source }), ['test/a.test.ts'])
  assert.ok(files[0]!.cpuMs >= 480, JSON.stringify(files))
})
