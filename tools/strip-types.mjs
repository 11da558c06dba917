// Turns the TypeScript of src/, test/ and tools/ into the JavaScript of dist/, one file at a time.
//
// The sources use only erasable syntax, so removing their types is all that is needed to run them. `tsc` is a check of its own, and writes
// only the declarations. A source is stripped again when its size or time has changed, and its outputs are removed when it is gone.

import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync } from 'node:fs'
import path from 'node:path'
import { replaceFile } from './replace-file.mjs'

/** The kernels are AssemblyScript, and Vite builds the dashboard's page. */
const NOT_STRIPPED = /\.(?:as|d)\.ts$|^src\/dashboard\/page\//
/** When one of these files changes, all sources are stripped again. */
const SETTINGS = ['package-lock.json', 'tools/strip-types.mjs']
const OPTIONS = { typescript: { rewriteImportExtensions: true, onlyRemoveTypeImports: true }, tsconfig: false, sourcemap: true }

/**
 * @param {string} root
 * @param {readonly string[]} folders those of src, test and tools that are needed
 * @returns {Promise<number>} exit code
 */
export async function stripTypes(root, folders) {
  const stampFile = path.join(root, 'dist/stripped.json')
  const before = existsSync(stampFile) ? JSON.parse(readFileSync(stampFile, 'utf8')) : {}
  const settings = settingsHash(root)
  const stamps = Object.fromEntries(Object.entries(before).filter(([source]) => !folders.includes(source.split('/')[0])))
  const changed = []
  for (const source of folders.flatMap((folder) => sourcesIn(root, folder))) {
    const { size, mtimeMs } = statSync(path.join(root, source))
    stamps[source] = `${settings} ${size} ${mtimeMs}`
    if (stamps[source] !== before[source] || !existsSync(outputOf(root, source))) changed.push(source)
  }
  const gone = Object.keys(before).filter((source) => !(source in stamps))
  if (changed.length + gone.length === 0) return 0
  // Declarations stay, since `tsc` would not write one again if its source came back unchanged.
  for (const source of gone) for (const suffix of ['', '.map']) rmSync(outputOf(root, source) + suffix, { force: true })

  const { transformSync } = await import('rolldown/utils')
  let status = 0
  for (const source of changed) {
    const { code, map, errors } = transformSync(source, readFileSync(path.join(root, source), 'utf8'), OPTIONS)
    if (errors.length === 0) writeOutputs(root, source, code, map)
    else {
      process.stderr.write(errors.map(({ message }) => `${message.trimEnd()}\n`).join(''))
      stamps[source] = 'failed'
      status = 1
    }
  }
  replaceFile(stampFile, JSON.stringify(stamps))
  return status
}

/** @param {string} root */
function settingsHash(root) {
  const hash = createHash('sha256')
  for (const file of SETTINGS.filter((name) => existsSync(path.join(root, name)))) hash.update(readFileSync(path.join(root, file)))
  return hash.digest('hex').slice(0, 8)
}

/** @param {string} root @param {string} folder @returns {string[]} paths from the root, with forward slashes */
function sourcesIn(root, folder) {
  return readdirSync(path.join(root, folder), { recursive: true, encoding: 'utf8' })
    .map((name) => `${folder}/${name.replaceAll(path.sep, '/')}`)
    .filter((source) => /\/[^./][^/]*\.c?ts$/.test(source) && !NOT_STRIPPED.test(source))
}

/** @param {string} root @param {string} source */
function outputOf(root, source) {
  return path.join(root, 'dist', source.replace(/^src\//, '').replace(/ts$/, 'js'))
}

/** @param {string} root @param {string} source @param {string} code @param {{mappings: string, names: string[]}} map */
function writeOutputs(root, source, code, { mappings, names }) {
  const output = outputOf(root, source)
  const file = path.basename(output)
  const sources = [path.relative(path.dirname(output), path.join(root, source)).replaceAll(path.sep, '/')]
  mkdirSync(path.dirname(output), { recursive: true })
  replaceFile(`${output}.map`, JSON.stringify({ version: 3, file, sources, names, mappings }))
  replaceFile(output, `${code}//# sourceMappingURL=${file}.map\n`)
}
