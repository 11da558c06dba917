// Bundles the compiled program with its libraries into dist/bundle: the launcher polycast.cjs, and program.code with all chunks.
// src/cli/launcher has the reader and the file's grammar, and docs/decisions/0013-bundle.md the reasons.
//
// Bundling takes about a second, so it is skipped while no input has changed.

import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { replaceFile } from './replace-file.mjs'

/** Native addons cannot be bundled. AWS's packages are larger than all the rest, and run in a short-lived thread of their own. */
const INSTALLED = /^(?:koffi|@napi-rs\/|@aws-sdk\/|@smithy\/|bufferutil$|utf-8-validate$)/
/** Libraries that the program loads by `require` at their first use. A module below dist/ stands for each, as an entry of its own. */
const REQUIRED_LATER = { zod: 'agent/schemas/schema-parts.js' }
/** Modules that are loaded when one of their exports is first used, although they are imported. Most agents never use them. */
const IMPORTED_LATER = /^(let \w+ = )require\("(re2js|node:(?:child_process|dns\/promises|https|tls))"\);$/gm
const OUTPUT = /** @type {const} */ ({ format: 'cjs', strict: true, comments: false, dynamicImportInCjs: false })

/**
 * @param {string} root
 * @param {string} folder where the bundle goes
 * @param {readonly string[]} preloads modules below dist/ that run first in each thread; for tests that change parts of the program
 * @returns {Promise<number>} exit code
 */
export async function bundleProgram(root, folder = path.join(root, 'dist/bundle'), preloads = []) {
  const stampFile = path.join(folder, 'inputs.json')
  if (['polycast.cjs', 'program.code', 'inputs.json'].every((name) => existsSync(path.join(folder, name)))) {
    const { files, stamp } = JSON.parse(readFileSync(stampFile, 'utf8'))
    if (stamp === stampOf(root, files)) return 0
  }
  try {
    const [check, launcher, chunks] = await Promise.all([
      bundleScript(root, 'node-check'),
      bundleScript(root, 'launcher'),
      bundleChunks(root, preloads),
    ])
    const modules = [check, launcher, ...chunks].flatMap((chunk) => chunk.moduleIds).filter((id) => path.isAbsolute(id))
    const own = modules.map((id) => path.relative(root, id)).filter((file) => file.startsWith('dist/'))
    const files = [...own, 'package-lock.json', 'tools/bundle-program.mjs']
    const codes = chunks.map(({ fileName, code }) => [
      fileName,
      `(function (exports, require, module, __requireChunk, __requireLater, __urlOf) {${withLateImports(code)}\n})`,
    ])
    const index = { dist: path.relative(folder, path.join(root, 'dist')), preloads: preloads.map((file) => path.basename(file, '.js')) }
    mkdirSync(folder, { recursive: true })
    replaceFile(path.join(folder, 'program.code'), joinChunks(index, [['launcher', launcher.code], ...codes]))
    replaceFile(path.join(folder, 'polycast.cjs'), `#!/usr/bin/env node\n${check.code}${launcher.code}`, 0o755)
    replaceFile(path.join(folder, 'licenses.md'), licencesOf(modules))
    replaceFile(stampFile, JSON.stringify({ files, stamp: stampOf(root, files) }))
    return 0
  } catch (error) {
    process.stderr.write(`polycast: the program cannot be bundled: ${error instanceof Error ? error.message : String(error)}\n`)
    return 1
  }
}

/**
 * Bundles a part of polycast.cjs. Node parses that whole file before it runs the check of its version, so old Nodes must know its syntax.
 * @param {string} root
 * @param {string} name of a module in src/cli/launcher
 */
async function bundleScript(root, name) {
  const { build } = await import('rolldown')
  const input = path.join(root, `dist/cli/launcher/${name}.js`)
  return (await build({ input, cwd: root, platform: 'node', transform: { target: 'es2019' }, write: false, output: OUTPUT })).output[0]
}

/** @param {string} root @param {readonly string[]} preloads */
async function bundleChunks(root, preloads) {
  const { build } = await import('rolldown')
  const dist = path.join(root, 'dist')
  const workers = readdirSync(path.join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.worker.ts') && !file.includes('/testing/'))
    .map((file) => file.replace(/ts$/, 'js'))
    .toSorted()
  const entries = ['cli/command-line.js', 'cli/ssh/host-entry.js', ...workers, ...preloads].map((file) => [
    path.basename(file, '.js'),
    path.join(dist, file),
  ])
  const { output } = await build({
    input: Object.fromEntries([
      ...entries,
      ['re2js', 're2js'],
      ...Object.entries(REQUIRED_LATER).map(([name, file]) => [name, path.join(dist, file)]),
    ]),
    cwd: root,
    platform: 'node',
    external: (id, importer) => INSTALLED.test(id) || (id === 're2js' && importer !== undefined),
    plugins: [
      {
        name: 'paths',
        transform: { filter: { code: 'import.meta.url' }, handler: (code, id) => withPaths(code, path.relative(dist, id)) },
      },
    ],
    // Rolldown warns when a module is imported both statically and dynamically. Here that is intended: the agent needs some modules
    // at once, and the command line loads them only on demand.
    checks: { ineffectiveDynamicImport: false, pluginTimings: false },
    write: false,
    output: { ...OUTPUT, entryFileNames: '[name]', chunkFileNames: '[name]' },
  })
  return output.filter((part) => part.type === 'chunk')
}

/**
 * Lets a module find late libraries in the bundle, and all other files from its place in dist/.
 * @param {string} code
 * @param {string} file
 */
function withPaths(code, file) {
  const late = new RegExp(`createRequire\\(import\\.meta\\.url\\)\\("(${Object.keys(REQUIRED_LATER).join('|')})"\\)`, 'g')
  return code.replaceAll(late, "__requireChunk('./$1')").replaceAll('import.meta.url', `__urlOf(${JSON.stringify(file)})`)
}

/** @param {string} code */
function withLateImports(code) {
  return code.replaceAll(
    IMPORTED_LATER,
    (_, declared, name) => `${declared}__requireLater("${name.startsWith('node:') ? '' : './'}${name}");`,
  )
}

/** @param {object} index @param {readonly string[][]} chunks the name and the code of each @returns {string} the text of program.code */
function joinChunks(index, chunks) {
  /** @type {Record<string, number[]>} */
  const places = {}
  let body = ''
  let line = 2
  for (const [name = '', code = ''] of chunks) {
    // One character beyond Latin-1 would make V8 keep the whole source with two bytes for each.
    const text = `${code.replaceAll(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)}\n`
    places[name] = [body.length, text.length, line]
    body += text
    line += text.split('\n').length - 1
  }
  const json = JSON.stringify({ ...index, chunks: places })
  const id = createHash('sha256').update(json).update(body).digest('hex').slice(0, 16)
  return `// ${id} ${String(json.length).padStart(8, '0')}\n${json}\n${body}`
}

/** The licences of the libraries whose code is in the bundle. @param {readonly string[]} modules */
function licencesOf(modules) {
  const folders = new Set(modules.flatMap((id) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id) ?? []))
  const texts = [...folders].toSorted().map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'))
    const file = readdirSync(folder).find((one) => /^licen[cs]e/i.test(one))
    return `## ${name} ${version} (${license})\n\n${file === undefined ? '' : readFileSync(path.join(folder, file), 'utf8').trim()}\n`
  })
  return `# Licences of the bundled libraries\n\n${texts.join('\n')}`
}

/** @param {string} root @param {readonly string[]} files */
function stampOf(root, files) {
  const times = files.map((file) => statSync(path.join(root, file), { throwIfNoEntry: false })?.mtimeMs)
  return createHash('sha256').update(times.join()).digest('hex')
}
