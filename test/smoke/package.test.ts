/** The package ships the program and its libraries, and no helper of the tests. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { shippedFiles, shippedPage } from '../../tools/packaging/npm-package.ts'

const ROOT = path.join(import.meta.dirname, '../../..')

/** Entries of the bundle that no module names. */
const BUNDLED = ['dist/cli/command-line.js', 'dist/cli/ssh/host-entry.js', 'dist/agent/schemas/schema-parts.js']

interface Manifest {
  readonly bin: Record<string, string>
  readonly exports: Record<string, { readonly default: string }>
}

/** The modules that the entries lead to, by imports and by the paths of workers. */
function reachedFrom(entries: readonly string[]): Set<string> {
  const reached = new Set(entries.map((entry) => path.normalize(entry)))
  for (const file of reached) {
    for (const [, named = ''] of readFileSync(path.join(ROOT, file), 'utf8').matchAll(/['"]([\w./-]+\.js)['"]/g)) {
      const target = path.join(path.dirname(file), named)
      if (existsSync(path.join(ROOT, target))) reached.add(target)
    }
  }
  return reached
}

const files = await shippedFiles(ROOT)

test('the package has no test and no helper of tests, and has the page of the dashboard', () => {
  const isForTests = (file: string): boolean =>
    /\/testing\/|\/testdata\/|\.test\.|^dist\/(?:test|tools)\//.test(file) ||
    (file.endsWith('.js') && /from ['"](?:node:test|fast-check|.*\/testing\/.*)['"]/.test(readFileSync(path.join(ROOT, file), 'utf8')))
  assert.deepEqual(files.filter(isForTests), [])
  assert.ok(files.includes('dist/dashboard/page/index.html'))
})

test('the package has the manual without specifications and decisions, and no link leads out of it', () => {
  assert.deepEqual(
    files.filter((file) => /^docs\/(?:specs|decisions)\//.test(file)),
    [],
  )
  const pages = files.filter((file) => /^(?:docs\/.*|README)\.md$/.test(file))
  assert.ok(pages.includes('docs/tour.md'))
  const dangling = pages.flatMap((page) =>
    [...shippedPage(ROOT, page, files).matchAll(/\]\(([^):#\s]+)[#)]/g)]
      .map(([, link]) => path.join(path.dirname(page), link!))
      .filter((target) => existsSync(path.join(ROOT, target)) && !files.some((file) => file.startsWith(target))),
  )
  assert.deepEqual(dangling, [])
})

test('the package has each module that its entries lead to, and no other', () => {
  const shipped = new Set(files.filter((file) => /^dist\/(?!dashboard\/page\/).*\.js$/.test(file)))
  const { bin, exports } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as Manifest
  assert.deepEqual(
    files.filter((file) => file.startsWith('dist/bundle/')),
    ['dist/bundle/licenses.md', path.normalize(bin['polycast']!), 'dist/bundle/program.code'],
  )
  const reached = reachedFrom([...BUNDLED, 'dist/cli/main.js', ...Object.values(exports).map((entry) => entry.default)])
  // Two kinds of files may be shipped without being reached: the simulator, which ships as a whole, and type-only modules, which compile to
  // empty files but whose declarations are needed.
  const hasCode = (file: string): boolean => /^export (?!\{\};)|^import /m.test(readFileSync(path.join(ROOT, file), 'utf8'))
  assert.deepEqual(
    {
      unreached: [...shipped].filter((file) => !reached.has(file) && !file.startsWith('dist/sim/') && hasCode(file)),
      missing: [...reached].filter((file) => !shipped.has(file)),
    },
    { unreached: [], missing: [] },
  )
})
