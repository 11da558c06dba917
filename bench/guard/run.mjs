/**
 * Runs the main deliveries in turns with the last release, and exits with 1 if one has become slower.
 *
 *   node bench/guard/run.mjs [--release COMMIT | --checkout DIR]
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { median } from '../bed.mjs'

const LAST_RELEASE = '80253fad'
const MAX_RATIO = 1.05
/** The arguments of bench/deliver/run.mjs. Short deliveries vary more, so they get more turns. */
const ROWS = [
  { work: '1 KB to 4', args: ['4', '1K', 'none'], turns: 5 },
  { work: '100 MB to 4, no limit', args: ['4', '100M', 'none'], turns: 5 },
  { work: '512 MB to 4, no limit', args: ['4', '512M', 'none'], turns: 3 },
  { work: '64 MB to 16 at 50 Mbit/s', args: ['16', '64M', '50mbit'], turns: 3 },
]
const ROOT = join(import.meta.dirname, '../..')

const { values } = parseArgs({ options: { release: { type: 'string', default: LAST_RELEASE }, checkout: { type: 'string' } } })
const released = values.checkout === undefined ? build(values.release) : resolve(values.checkout)

console.log('| work | this checkout, s | the release, s | ratio |\n| --- | --- | --- | --- |')
for (const { work, args, turns } of ROWS) {
  const [ours, theirs] = [[], []]
  for (let turn = 0; turn < turns; turn++) {
    const pair = [() => ours.push(deliver(ROOT, args)), () => theirs.push(deliver(released, args))]
    // The second of two runs may find the machine warmer, so they swap places.
    for (const run of turn % 2 === 0 ? pair : pair.toReversed()) run()
  }
  const ratio = median(ours, 'makespan') / median(theirs, 'makespan')
  console.log(`| ${work} | ${spread(ours)} | ${spread(theirs)} | ${ratio.toFixed(2)}${ratio > MAX_RATIO ? ' SLOWER' : ''} |`)
  if (ratio > MAX_RATIO) process.exitCode = 1
}

/** Builds a commit of the history with its own dependencies, in a folder that lasts as long as this process. */
function build(commit) {
  const folder = mkdtempSync(join(tmpdir(), 'polycast-guard-'))
  process.once('exit', () => rmSync(folder, { recursive: true }))
  const run = (command, ...args) => execFileSync(command, args, { cwd: folder, stdio: ['ignore', 2, 2] })
  run('git', 'clone', '--quiet', '--no-checkout', ROOT, '.')
  run('git', 'checkout', '--quiet', commit)
  run('npm', 'ci', '--silent')
  run('npm', 'run', '--silent', 'build')
  return folder
}

/** One delivery to new agents. `makespan` is the time until the last one has the file. Throws if one has not. */
function deliver(checkout, args) {
  const output = execFileSync(process.execPath, ['bench/deliver/run.mjs', ...args], { cwd: checkout, encoding: 'utf8' })
  const { makespan, failures } = JSON.parse(output.trim().split('\n').at(-1))
  if (failures > 0 || !(makespan > 0)) throw new Error(`a delivery in ${checkout} has failed: ${output}`)
  return { makespan }
}

function spread(runs) {
  const times = runs.map(({ makespan }) => makespan)
  return `${median(runs, 'makespan').toFixed(2)} (${Math.min(...times).toFixed(2)} to ${Math.max(...times).toFixed(2)})`
}
