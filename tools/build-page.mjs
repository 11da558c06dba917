// Builds the dashboard's page with Vite, from src/dashboard/page into dist/dashboard/page.
//
// Vite takes about a second to load, so the build is skipped while a hash of its inputs is the same as last time.

import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'

/** Everything that may end up in the page, or decides how it is built. */
const INPUTS = ['src/dashboard', 'src/core/lib', 'package-lock.json', 'tools/build-page.mjs']
const OUTPUTS = ['index.html', 'page.js', 'page.css', 'icon.svg']

/** @param {string} root @returns {Promise<number>} exit code */
export async function buildPage(root) {
  const outDir = path.join(root, 'dist/dashboard/page')
  const hashFile = path.join(root, 'dist/page-types/inputs.sha256')
  const hash = hashOf(root)
  const isWhole = [hashFile, ...OUTPUTS.map((name) => path.join(outDir, name))].every((file) => existsSync(file))
  if (isWhole && readFileSync(hashFile, 'utf8') === hash) return 0
  const { build } = await import('vite')
  try {
    await build({
      root: path.join(root, 'src/dashboard/page'),
      configFile: false,
      envDir: false,
      logLevel: 'warn',
      build: {
        outDir,
        emptyOutDir: true,
        // A classic script, because browsers send an Origin header for modules, which the API's guard refuses behind a proxy.
        lib: { entry: 'page-entry.tsx', formats: ['iife'], name: 'polycast', fileName: () => 'page.js', cssFileName: 'page' },
        license: { fileName: 'licenses.md' },
      },
    })
  } catch (error) {
    process.stderr.write(`polycast: the dashboard's page cannot be built: ${error instanceof Error ? error.message : String(error)}\n`)
    return 1
  }
  mkdirSync(path.dirname(hashFile), { recursive: true })
  writeFileSync(hashFile, hash)
  return 0
}

/** @param {string} root */
function hashOf(root) {
  const hash = createHash('sha256')
  for (const file of INPUTS.flatMap((input) => filesOf(path.join(root, input))).toSorted())
    hash.update(`${path.relative(root, file)}\0`).update(readFileSync(file))
  return hash.digest('hex')
}

/** @param {string} input a file or a folder @returns {string[]} */
function filesOf(input) {
  if (path.extname(input) !== '') return [input]
  const entries = readdirSync(input, { recursive: true, withFileTypes: true })
  return entries.filter((entry) => entry.isFile()).map((entry) => path.join(entry.parentPath, entry.name))
}
