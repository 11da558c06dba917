/** Checks that run a built program of the project and go by its exit code. */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { addResults, verdict, type Context, type PartResult } from './part.ts'
import { runInTurn } from './turns.ts'

/** Checks that the generated pages of docs/reference, and the tables of src/README.md, are up to date. */
export async function checkDocs(context: Context): Promise<PartResult> {
  const runs = ['docs', 'architecture-table'].map((name) => runProgram(context, [`dist/tools/${name}.js`, '--check']))
  return addResults(await Promise.all(runs))
}

/** Checks that the committed bytes of the kernels are those that their sources compile to. */
export async function checkKernels(context: Context): Promise<PartResult> {
  return await runProgram(context, ['dist/tools/kernel.js', '--check'])
}

/** Short scenarios with failures, loss and chance in them. */
const SAMPLE_SCENARIOS = [
  'swarm/loss',
  'swarm/one-straggler',
  'swarm/site-thin-uplinks',
  'swarm/slow-3-of-24',
  'swarm/mesh-8-at-1',
  'swarm/growing',
  'gossip/loss-30',
  'gossip/starved',
  'multicast/bursts-100',
]
/** These take a few seconds together, so the sample has all of their scenarios. */
const CHEAP_GROUPS = ['priorities', 'paths']

/**
 * With a larger young generation, most simulated messages have arrived before the garbage collector would copy them. The collector's
 * helper threads gain nothing on full cores.
 */
const SIMULATOR = ['--min-semi-space-size=64', '--max-semi-space-size=64', '--single-threaded-gc', 'dist/sim/main.js', 'check']

/** Checks that some scenarios give the committed figures, and prints any difference. */
export async function checkSampleScenarios(context: Context): Promise<PartResult> {
  return await runProgram(context, [...SIMULATOR, ...SAMPLE_SCENARIOS, ...CHEAP_GROUPS])
}

/**
 * The same for all scenarios, with one process for each simulator. The swarms come first and take one core. The others together
 * take about as long on a second one.
 */
export async function checkAllScenarios(context: Context): Promise<PartResult> {
  const figures = JSON.parse(readFileSync(path.join(context.root, 'src/sim/figures.json'), 'utf8')) as object
  const simulators = new Set(Object.keys(figures).map((name) => name.slice(0, name.indexOf('/'))))
  return addResults(await Promise.all([...simulators].map((name) => runProgram(context, [...SIMULATOR, name]))))
}

/** Another Node gives the committed figures too. They include the hash of the trace, so its runs are the same, event for event. */
export async function checkSameTraces(context: Context, otherNode: string): Promise<PartResult> {
  const { output } = await runInTurn(context, otherNode, [...SIMULATOR, ...SAMPLE_SCENARIOS])
  const isSame = output.split('\n').includes(`${SAMPLE_SCENARIOS.length} passed, 0 failed`)
  process.stdout.write(
    isSame ? `  the same traces of ${SAMPLE_SCENARIOS.join(', ')}\n` : `  FAILED: other traces on an older Node\n${output}`,
  )
  return verdict(isSame)
}

async function runProgram(context: Context, args: readonly string[]): Promise<PartResult> {
  const { status, output, isOverLimit, ms } = await runInTurn(context, process.execPath, args)
  const command = args.join(' ')
  if (status === 0) {
    process.stdout.write(`  ${command}: passed (${Math.round(ms / 1000)} s)\n`)
    return verdict(true)
  }
  process.stdout.write(
    `  FAILED ${command}${isOverLimit ? `: not over after ${Math.round(ms / 1000)} s and killed` : ''}\n${output.trimEnd()}\n`,
  )
  return { ...verdict(false), failures: [command] }
}
