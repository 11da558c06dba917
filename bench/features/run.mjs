/**
 * Times every feature beside its best peer, and prints one table in Markdown. See README.md.
 *
 *   npm run bench -- features [ROW…] [--seed TEXT] [--executable FILE]
 */
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Random } from '../../dist/core/lib/random.js'
import { namesIn, optionsOrExit } from '../flags.mjs'
import { missingPrograms } from '../peers/peer.mjs'
import { SUBJECT_OPTIONS } from '../subject.mjs'
import { DELIVERY_ROWS } from './delivery-rows.mjs'
import { DOWNLOAD_ROWS } from './download-rows.mjs'
import { Fleet } from './fleet.mjs'
import { GOSSIP_ROWS } from './gossip-rows.mjs'
import { LIVE_ROWS } from './live-rows.mjs'
import { Results } from './results.mjs'
import { SLOW_LINK_ROWS } from './slow-link-rows.mjs'

/**
 * Each row has the programs that it `needs`, and `measure`, which gets the `fleet`, its own `random` and `compare` of `Results`.
 * The rows with slow links come last, because agents remember the rates that they have seen.
 */
const ROWS = { ...DELIVERY_ROWS, ...DOWNLOAD_ROWS, ...LIVE_ROWS, ...GOSSIP_ROWS, ...SLOW_LINK_ROWS }
const USAGE = `usage: npm run bench -- features [ROW…] [--seed TEXT] [--executable FILE]\nrows: ${Object.keys(ROWS).join(' ')}`

const { names, seed } = optionsOrExit(USAGE, () => {
  const options = { seed: { type: 'string', default: '1' }, executable: SUBJECT_OPTIONS.executable }
  const { values, positionals } = parseArgs({ allowPositionals: true, options })
  const chosen = positionals.length === 0 ? Object.keys(ROWS) : namesIn(ROWS, positionals.join())
  return { names: Object.keys(ROWS).filter((name) => chosen.includes(name)), seed: values.seed }
})

// README.md has the programs of conda-forge installed in these folders.
const CONDA_FOLDERS = ['minio', 's5cmd', 'uv'].map((name) => join(import.meta.dirname, '../../.work', name, 'bin'))
process.env.PATH = [process.env.PATH, ...CONDA_FOLDERS].join(':')

const results = new Results()
let fleet
for (const name of names) {
  const { needs, measure, hasOwnHosts = false } = ROWS[name]
  const begunAt = performance.now()
  try {
    const missing = missingPrograms({ needs })
    if (missing.length > 0) throw new Error(`not installed: ${missing.join(', ')}`)
    if (hasOwnHosts) {
      fleet?.down()
      fleet = undefined
    } else fleet ??= await Fleet.up()
    await measure({ fleet, random: new Random(seed).fork(name), compare: (...args) => results.compare(...args) })
    process.stderr.write(`${name}: measured in ${Math.round((performance.now() - begunAt) / 1000)} s\n`)
  } catch (error) {
    process.stderr.write(`NOT MEASURED: ${name}: ${error.message}\n`)
    results.fail(name, error.message)
    process.exitCode = 1
  }
  await fleet?.tidy()
}
process.stdout.write(results.table(), () => process.exit())
