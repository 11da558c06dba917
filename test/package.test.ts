/** The package ships the program and its libraries, and no helper of the tests. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'

const ROOT = path.join(import.meta.dirname, '../..')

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

test('the package has each module that its entries lead to, and no other', async () => {
  const { stdout } = await promisify(execFile)('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], { cwd: ROOT })
  const [{ files }] = JSON.parse(stdout) as [{ files: { path: string }[] }]
  // The compiler leaves behind the output of deleted sources.
  const hasSource = (file: string): boolean => existsSync(path.join(ROOT, file.replace(/^dist/, 'src').replace(/js$/, 'ts')))
  const shipped = new Set(files.map((file) => file.path).filter((file) => /^dist\/.*\.js$/.test(file) && hasSource(file)))
  const { bin, exports } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as Manifest
  const reached = reachedFrom([...Object.values(bin), ...Object.values(exports).map((entry) => entry.default)])
  // The simulator ships as a whole. Modules of types alone are empty, and their declarations are needed.
  const hasCode = (file: string): boolean => /^export (?!\{\};)|^import /m.test(readFileSync(path.join(ROOT, file), 'utf8'))
  assert.deepEqual(
    {
      unreached: [...shipped].filter((file) => !reached.has(file) && !file.startsWith('dist/sim/') && hasCode(file)),
      missing: [...reached].filter((file) => !shipped.has(file)),
    },
    { unreached: [], missing: [] },
  )
})
