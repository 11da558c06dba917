/**
 * Runs the main deliveries in turns with the last release, and exits with 1 if one has become slower. This checkout drives both programs,
 * with one testbed and one file for each row.
 *
 *   node bench/guard/run.mjs [--release COMMIT | --checkout DIR] [--rows N] [--plain] [--executable FILE --released-executable FILE]
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { addressesOfHosts, makeFile, median, onBed, parseBytes, readyOrder, spread } from '../bed.mjs'
import { startAgents, stop, wrongCopies } from '../bed.mjs'
import { program, SUBJECT_OPTIONS } from '../subject.mjs'
import { touchMemory } from '../touched-memory.mjs'

const LAST_RELEASE = '9d5d2aee'
const MAX_RATIO = 1.05
/** Short deliveries vary more, so they get more turns. */
const ROWS = [
  { work: '1 KB to 4', n: 4, size: '1K', rate: 'none', turns: 5 },
  { work: '100 MB to 4, no limit', n: 4, size: '100M', rate: 'none', turns: 5 },
  { work: '512 MB to 4, no limit', n: 4, size: '512M', rate: 'none', turns: 3 },
  { work: '64 MB to 16 at 50 Mbit/s', n: 16, size: '64M', rate: '50mbit', turns: 3 },
]

const { values } = parseArgs({
  options: {
    release: { type: 'string', default: LAST_RELEASE },
    checkout: { type: 'string' },
    rows: { type: 'string', default: String(ROWS.length) },
    'released-executable': { type: 'string' },
    ...SUBJECT_OPTIONS,
  },
})
if ((values.executable === undefined) !== (values['released-executable'] === undefined))
  throw new Error('--executable and --released-executable go together, because an executable has another Node')
const released = resolve(values['released-executable'] ?? programIn(values.checkout ?? checkOut(values.release)))

console.log('| work | this checkout, s | the release, s | ratio |\n| --- | --- | --- | --- |')
for (const row of ROWS.slice(0, Number(values.rows))) {
  const [ours, theirs] = await onBed([String(row.n), '--rate', row.rate], '/dev/shm', (bed) => inTurns(row, bed))
  const ratio = median(ours, 'seconds') / median(theirs, 'seconds')
  const verdict = `${ratio.toFixed(2)}${ratio > MAX_RATIO ? ' SLOWER' : ''}`
  console.log(`| ${row.work} | ${spread(ours, 'seconds')} | ${spread(theirs, 'seconds')} | ${verdict} |`)
  if (ratio > MAX_RATIO) process.exitCode = 1
}

function programIn(checkout) {
  return join(checkout, JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')).bin.polycast)
}

/** Builds a commit of the history with its own dependencies, in a folder that lasts as long as this process. */
function checkOut(commit) {
  const folder = mkdtempSync(join(tmpdir(), 'polycast-guard-'))
  process.once('exit', () => rmSync(folder, { recursive: true }))
  const run = (command, ...args) => execFileSync(command, args, { cwd: folder, stdio: ['ignore', 2, 2] })
  run('git', 'clone', '--quiet', '--no-checkout', join(import.meta.dirname, '../..'), '.')
  run('git', 'checkout', '--quiet', commit)
  run('npm', 'ci', '--silent')
  run('npm', 'run', '--silent', 'build')
  return folder
}

/** Runs this checkout and the release alternately, and returns the runs of each. */
async function inTurns({ n, size, turns }, { directory, processes }) {
  const source = makeFile(join(directory, 'payload.bin'), parseBytes(size))
  const contenders = [program, released].map((build) => ({ build, runs: [] }))
  for (let turn = 0; turn < turns; turn++) {
    // The second of two runs may find the machine warmer, so they swap places.
    for (const { build, runs } of turn % 2 === 0 ? contenders : contenders.toReversed())
      runs.push({ seconds: await deliver({ build, n, source, size, directory: join(directory, 'agents'), agents: processes }) })
    // Once more than half of the turns have run, each median must lie within the times measured so far. If even the worst case passes, the
    // remaining turns are skipped.
    const [ours, theirs] = contenders.map(({ runs }) => runs.map(({ seconds }) => seconds))
    if (turn + 1 > turns / 2 && Math.max(...ours) <= MAX_RATIO * Math.min(...theirs)) break
  }
  return contenders.map(({ runs }) => runs)
}

/** Runs one delivery to fresh agents. Returns the time until the last agent has the file, and throws if any agent lacks it. */
async function deliver({ source, size, ...cluster }) {
  const { build, n, directory, agents } = cluster
  mkdirSync(directory)
  await startAgents({ ...cluster, addresses: addressesOfHosts(), flags: ['no-multicast'] })
  const order = await readyOrder(source)
  touchMemory(directory, n * parseBytes(size))
  const { receipts, rest } = await order.go()
  const times = receipts.filter(({ status }) => status === 'done').map(({ seconds }) => seconds)
  if (times.length < n) throw new Error(`a delivery by ${build} has failed: ${JSON.stringify(receipts)} ${rest}`)
  await Promise.all(agents.splice(0).map((agent) => stop(agent)))
  const copies = receipts.map(({ member }) => join(directory, member, 'files/payload.bin'))
  const wrong = await wrongCopies(source, copies)
  if (wrong.length > 0) throw new Error(`a delivery by ${build} has left wrong copies: ${wrong.join(', ')}`)
  rmSync(directory, { recursive: true })
  return Math.max(...times)
}
