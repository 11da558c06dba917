/** Checks that run a built program of the project and go by its exit code. */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { runChild, type ChildResult } from './child.ts'
import { addResults, verdict, type Context, type PartResult } from './part.ts'
import { BACKGROUND, FOREGROUND } from './turns.ts'

/** The longest that one program may take in the foreground, in milliseconds. */
const PROGRAM_LIMIT_MS = 20 * 60_000

/** Checks that the generated pages of docs/reference, and the bytes of the kernel, are up to date. */
export async function checkDocs(context: Context): Promise<PartResult> {
  const runs = ['docs', 'architecture-table', 'kernel'].map((name) => runProgram(context, [`dist/tools/${name}.js`, '--check']))
  return addResults(await Promise.all(runs))
}

/** Short scenarios with failures, loss and chance in them. */
const SAMPLE_SCENARIOS = ['swarm/loss', 'swarm/one-straggler', 'swarm/growing', 'gossip/loss-30', 'gossip/starved', 'multicast/bursts-100']

/**
 * With a larger young generation, most simulated messages have arrived before the garbage collector would copy them. The collector's
 * helper threads gain nothing on full cores.
 */
const SIMULATOR = ['--min-semi-space-size=64', '--max-semi-space-size=64', '--single-threaded-gc', 'dist/sim/main.js', 'check']

/** Checks that some scenarios give the committed figures, and prints any difference. */
export async function checkSampleScenarios(context: Context): Promise<PartResult> {
  return await runProgram(context, [...SIMULATOR, ...SAMPLE_SCENARIOS])
}

/**
 * The same for all scenarios, in the background, with one process for each simulator. The swarms come first and take one core. The others
 * together take about as long on a second one.
 */
export async function checkAllScenarios(context: Context): Promise<PartResult> {
  const figures = JSON.parse(readFileSync(path.join(context.root, 'src/sim/figures.json'), 'utf8')) as object
  const simulators = new Set(Object.keys(figures).map((name) => name.slice(0, name.indexOf('/'))))
  return addResults(await Promise.all([...simulators].map((name) => runProgram(context, [...SIMULATOR, name], true))))
}

/** Another Node gives the committed figures too. They include the hash of the trace, so its runs are the same, event for event. */
export async function checkSameTraces(context: Context, otherNode: string): Promise<PartResult> {
  const { output } = await runNode(context, otherNode, [...SIMULATOR, ...SAMPLE_SCENARIOS], false)
  const isSame = output.split('\n').includes(`${SAMPLE_SCENARIOS.length} passed, 0 failed`)
  process.stdout.write(
    isSame ? `  the same traces of ${SAMPLE_SCENARIOS.join(', ')}\n` : `  FAILED: other traces on a newer Node\n${output}`,
  )
  return verdict(isSame)
}

async function runProgram(context: Context, args: readonly string[], isBackground = false): Promise<PartResult> {
  const { status, output, isOverLimit, ms } = await runNode(context, process.execPath, args, isBackground)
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

/** These programs begin before any test. In the background they may get little time, so only the deadline limits them. */
function runNode(context: Context, node: string, args: readonly string[], isBackground: boolean): Promise<ChildResult> {
  return (isBackground ? BACKGROUND : FOREGROUND).run(Infinity, () => {
    const limitMs = Math.min(isBackground ? Infinity : PROGRAM_LIMIT_MS, Math.max(1, context.deadline - performance.now()))
    return runChild(node, args, { cwd: context.root, limitMs, isBackground })
  })
}
