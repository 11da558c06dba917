#!/usr/bin/env node
// The entry of every npm script: `node tools/run.mjs COMMAND [arguments]`.
//
// It does the set-up that the command needs on a machine that has only Node and npm (dependencies as the lock file says, the build) and
// hands over to what was built. It is plain JavaScript without a dependency because it runs before there is a compiler.
// The checks themselves are in tools/checks/.

import { spawn, spawnSync } from 'node:child_process'
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { buildPage } from './build-page.mjs'
import { bundleProgram } from './bundle-program.mjs'
import { stripTypes } from './strip-types.mjs'

const ROOT = path.dirname(path.dirname(fileURLToPath(import.meta.url)))

const COMMANDS = {
  test: { help: 'the quick tier; `-- TIER|PART …` only these, `--files TEXT` only test files with TEXT in their path', run: runChecks },
  'test:all': {
    help: 'all tiers, also the one for releases; as root on Debian it installs the programs that they need',
    run: (args) => runChecks(args, 'all'),
  },
  storm: { help: 'real agents under random orders and faults, with new seeds; `-- --help` tells how to choose', run: storm },
  demo: { help: 'one seed and 8 agents on this machine, and a file delivered to them; `-- PATH|URL` to choose the file', run: demo },
  build: { help: 'strip the types into dist/, and bundle the program; `npm test -- types` checks them', run: () => build() },
  lint: {
    help: 'types, formatting, lint rules, the direction of imports and comments',
    run: (args) => runChecks(['format', 'lint-types', 'rooms', 'comments', ...args]),
  },
  format: { help: 'format the sources in place; `-- PATH …` only these', run: (args) => tool('oxfmt/bin/oxfmt', args) },
  docs: { help: 'write anew what is generated: the pages of docs/reference, the table of rooms, the kernels', run: docs },
  site: { help: 'the manual as a site with search, served on loopback; `-- build` only builds it', run: site },
  screenshots: { help: "make the dashboard's pictures in docs/images anew", run: screenshots },
  bench: { help: 'the questions in bench/; `-- QUESTION [arguments]` measures one', run: bench },
  package: { help: 'all kinds of packages, into packages/; `-- --help` tells how to choose', run: packages },
}

/**
 * Runs a command to its end with this terminal.
 * @param {string} command
 * @param {readonly string[]} args
 * @param {string} cwd
 * @returns {number} the exit code; 128 and more after a signal
 */
function run(command, args, cwd = ROOT) {
  const { status, error } = spawnSync(command, args, { cwd, stdio: 'inherit' })
  if (error) complain(`cannot run ${command}: ${error.message}`)
  return status ?? 128
}

/** @param {string} script path below node_modules @param {readonly string[]} args @returns {number} exit code */
function tool(script, args) {
  return run(process.execPath, [path.join(ROOT, 'node_modules', script), ...args])
}

/** @param {string} text */
function complain(text) {
  process.stderr.write(`polycast: ${text}\n`)
}

/** Ends the process on a Node below the `engines` of package.json. */
function requireNode() {
  const { engines } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  const required = Number(engines.node.replace('>=', ''))
  if (parseInt(process.versions.node, 10) >= required) return
  complain(`This is Node ${process.versions.node}, and Polycast's scripts need Node ${required} or newer.`)
  process.exit(1)
}

/** @param {string} folder @returns {string | undefined} why node_modules is not what package-lock.json says, or undefined when it is */
function dependenciesMissing(folder) {
  const installedFile = path.join(folder, 'node_modules/.package-lock.json')
  if (!existsSync(installedFile)) return 'node_modules is missing'
  const wanted = JSON.parse(readFileSync(path.join(folder, 'package-lock.json'), 'utf8')).packages
  const installed = JSON.parse(readFileSync(installedFile, 'utf8')).packages
  for (const [name, entry] of Object.entries(wanted)) {
    if (name === '') continue
    const found = installed[name]
    if (found === undefined && entry.optional) continue
    if (found?.version !== entry.version) return `${name} is ${found?.version ?? 'missing'}, the lock file says ${entry.version}`
    if (!existsSync(path.join(folder, name))) return `${name} is missing`
  }
  return undefined
}

function installDependencies(folder = ROOT) {
  const reason = dependenciesMissing(folder)
  if (reason === undefined) return
  process.stdout.write(`set-up: npm ci (${reason})\n`)
  if (run('npm', ['ci', '--include=dev', '--ignore-scripts', '--no-audit', '--no-fund'], folder) === 0) return
  complain('npm ci failed (see above). The npm registry must be reachable for the first run; then run the command again.')
  process.exit(1)
}

/** @param {readonly string[]} folders the sources that are needed @returns {Promise<number>} exit code */
async function build(folders = ['src', 'test', 'tools']) {
  return (await stripTypes(ROOT, folders)) || (await bundleProgram(ROOT)) || (await buildPage(ROOT))
}

/** Writes the declarations that the npm package ships, without a check of types. @returns {number} exit code */
function writeDeclarations() {
  return tool('typescript/bin/tsc', ['-b', 'src/cli', '--noCheck'])
}

/** Builds, and ends the process if that fails. */
async function requireBuild() {
  if ((await build()) === 0) return
  complain('the build failed (see above).')
  process.exit(1)
}

/** @param {readonly string[]} args @param {'quick' | 'all'} byDefault @returns {Promise<number>} exit code */
async function runChecks(args, byDefault = 'quick') {
  if ((await build()) !== 0) {
    complain('the build failed (see above): NO CHECK RAN')
    process.stdout.write('0 passed, 1 failed, 0 skipped\n')
    return 1
  }
  const checks = await import(pathToFileURL(path.join(ROOT, 'dist/tools/checks/main.js')).href)
  return checks.runChecks({ root: ROOT, args, byDefault })
}

/**
 * Waits for the demonstration to clean up after itself whatever signal comes.
 * @param {readonly string[]} args
 * @returns {Promise<number>} exit code
 */
async function demo(args) {
  await requireBuild()
  const child = spawn(process.execPath, [path.join(ROOT, 'dist/tools/demo.js'), ...args], { cwd: ROOT, stdio: 'inherit' })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal))
  return new Promise((resolve) => {
    child.on('close', (code) => resolve(code ?? 128))
  })
}

/** @param {readonly string[]} args */
async function storm(args) {
  await requireBuild()
  return run(process.execPath, ['--enable-source-maps', path.join(ROOT, 'dist/test/storm/main.js'), ...args])
}

/** @param {readonly string[]} args */
async function docs(args) {
  await requireBuild()
  const statuses = ['docs', 'architecture-table', 'kernel'].map((name) =>
    run(process.execPath, [path.join(ROOT, `dist/tools/${name}.js`), ...args]),
  )
  return Math.max(...statuses)
}

/** @param {readonly string[]} args */
function site(args) {
  installDependencies(path.join(ROOT, 'site'))
  return run(process.execPath, [path.join(ROOT, 'site/site.mjs'), ...args])
}

async function screenshots() {
  await requireBuild()
  return run(process.execPath, [path.join(ROOT, 'dist/tools/screenshots.js')])
}

/** @param {readonly string[]} args */
async function bench(args) {
  const folder = path.join(ROOT, 'bench')
  const questions = readdirSync(folder).filter((name) => existsSync(path.join(folder, name, 'run')))
  const [question, ...rest] = args
  if (question === undefined || !questions.includes(question)) {
    if (question !== undefined) complain(`bench/${question}/run does not exist`)
    process.stdout.write(`Usage: npm run bench -- QUESTION [arguments]\n${questions.map((name) => `  ${name}\n`).join('')}`)
    return question === undefined ? 0 : 2
  }
  await requireBuild()
  return run(path.join(folder, question, 'run'), rest)
}

/** @param {readonly string[]} args */
async function packages(args) {
  await requireBuild()
  return writeDeclarations() || run(process.execPath, [path.join(ROOT, 'dist/tools/package.js'), ...args])
}

/**
 * npm runs this after it has installed the dependencies, in a clone and for a project that depends on the repository's URL.
 * It builds the program only, not test/ and tools/, and checks no types.
 * @returns {Promise<number>} exit code
 */
async function prepare() {
  // While npm builds a git dependency, this variable ends with its URL. If the installation is global, npm links to a temporary clone,
  // deletes that clone and reports success (npm/cli#8440). So the installation is stopped here.
  const url = process.env['_PACOTE_NO_PREPARE_']?.split('\n').at(-1)
  if (url !== undefined && (process.env.npm_config_global === 'true' || process.env.npm_config_location === 'global')) {
    complain(adviceForGlobalInstall(url))
    return 1
  }
  if (existsSync(path.join(ROOT, 'node_modules/typescript'))) return (await build(['src'])) || writeDeclarations()
  if (existsSync(path.join(ROOT, 'dist/bundle/polycast.cjs'))) return 0
  complain('this clone is not built, and has no compiler. Run `npm run build` in it first.')
  return 1
}

/** @param {string} url of the repository, with the commit */
function adviceForGlobalInstall(url) {
  const { version } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  const withoutCredentials = url.replace(/(?<=https?:\/\/)[^/]*@/, '')
  return [
    'npm cannot build from git and install globally in one step, and may have removed an earlier polycast command. Run these two:',
    `  npm pack '${withoutCredentials.replaceAll("'", '%27')}'`,
    `  npm install -g ./polycast-${version}.tgz`,
  ].join('\n')
}

async function main() {
  const [name, ...args] = process.argv.slice(2)
  if (name === 'prepare') {
    process.exitCode = await prepare()
    return
  }
  const command = Object.entries(COMMANDS).find(([key]) => key === name)?.[1]
  if (command === undefined) {
    const lines = Object.entries(COMMANDS).map(([key, { help }]) => `  ${key.padEnd(13)}${help}`)
    process.stdout.write(`Usage: npm run COMMAND [-- arguments]\n${lines.join('\n')}\n`)
    process.exitCode = name === undefined ? 0 : 2
    return
  }
  requireNode()
  installDependencies()
  process.exitCode = await command.run(args)
}

await main()
