// `npm run release`: the steps of a release before and after `npm run package`. .github/workflows/ci.yml calls them.
//
// Publishing runs with a token that can write to the repository. So this is plain JavaScript, which needs no build and no dependency.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'

const USAGE = `Usage: npm run release -- STEP
  check TAG    refuse a tag that disagrees with package.json, the chart or the changelog
  set-up       install the programs that build the packages, with apt-get and, if needed, sudo
  test         run the release tier of the tests as root, by sudo if needed
  publish TAG  make the GitHub release of a pushed tag from packages/, with gh
`

/** On Ubuntu, mmdebstrap needs Debian's keys to fetch the libraries of the image. */
const BUILD_PACKAGES = ['mmdebstrap', 'debian-archive-keyring', 'rpm']
const AS_ROOT = process.getuid?.() === 0 ? 'env' : 'sudo'
const CHART = 'deploy/helm/polycast/Chart.yaml'

/** @param {readonly string[]} args @returns {number} exit code */
function main([step, tag, ...rest]) {
  try {
    if (step === 'set-up' && tag === undefined) setUp()
    else if (step === 'test' && tag === undefined) runReleaseTier()
    else if (step === 'check' && tag !== undefined && rest.length === 0) process.stdout.write(`Polycast ${check(tag)} can be released.\n`)
    else if (step === 'publish' && tag !== undefined && rest.length === 0) publish(tag)
    else {
      process.stderr.write(USAGE)
      return 2
    }
    return 0
  } catch (error) {
    process.stderr.write(`polycast: ${error instanceof Error ? error.message : String(error)}\n`)
    return 1
  }
}

/** @param {string} tag @returns {string} the version */
function check(tag) {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'))
  if (tag !== `v${version}`)
    throw new Error(`the tag is ${tag}, but package.json has the version ${version}. Tag v${version}, or change the version first.`)
  for (const field of ['version', 'appVersion'])
    if (!linesOf(CHART).includes(`${field}: ${version}`)) throw new Error(`${CHART} has another ${field}. Set it to ${version}.`)
  if (!linesOf('CHANGELOG.md').includes(`## ${version}`)) throw new Error(`CHANGELOG.md has no section "## ${version}". Write it first.`)
  return version
}

function setUp() {
  run(AS_ROOT, ['apt-get', '-qq', 'update'])
  run(AS_ROOT, ['apt-get', '-qq', 'install', '-y', '--no-install-recommends', ...BUILD_PACKAGES])
}

/** Most tests of the packages need root. sudo resets the PATH, which leads to this Node. */
function runReleaseTier() {
  run(AS_ROOT, ['env', `PATH=${process.env['PATH']}`, 'npm', 'test', '--', 'release'])
}

/** gh keeps the release a draft until all files are uploaded, so install.sh never sees half of one. @param {string} tag */
function publish(tag) {
  const version = check(tag)
  if (!existsSync('packages/SHA256SUMS')) throw new Error('packages/ has no SHA256SUMS. Run `npm run package` first.')
  const names = linesOf('packages/SHA256SUMS').map((line) => line.replace(/^\S+ +/, ''))
  const stale = names.find((name) => name !== 'install.sh' && !name.includes(version))
  if (stale !== undefined) throw new Error(`packages/${stale} is of another version. Delete packages/, and run \`npm run package\` again.`)
  run('sha256sum', ['--check', '--quiet', 'SHA256SUMS'], 'packages')
  const flags = ['--verify-tag', '--title', `Polycast ${version}`, '--notes', notesOf(version)]
  run('gh', ['release', 'create', tag, ...flags, ...(version.includes('-') ? ['--prerelease'] : []), ...names, 'SHA256SUMS'], 'packages')
}

/**
 * The changelog's section for a version. Its relative links are meant for the repository, so only their text stays.
 * @param {string} version
 */
function notesOf(version) {
  const [, rest = ''] = readFileSync('CHANGELOG.md', 'utf8').split(`\n## ${version}\n`)
  const [section = ''] = rest.split(/^## /m)
  return section.replaceAll(/\[([^\]]*)\]\((?!https?:)[^)]*\)/g, '$1').trim()
}

/** @param {string} file */
function linesOf(file) {
  return readFileSync(file, 'utf8').trimEnd().split('\n')
}

/** @param {string} program @param {readonly string[]} args */
function run(program, args, cwd = '.') {
  const { status, error } = spawnSync(program, args, { cwd, stdio: 'inherit' })
  if (error) throw new Error(`cannot run ${program}: ${error.message}. Is it installed?`)
  if (status !== 0) throw new Error(`${program} ${args[0]} failed (see above).`)
}

process.exitCode = main(process.argv.slice(2))
