/**
 * Runs the chosen tiers of checks, and prints their sum: `N passed, N failed, N skipped`. A part that did not run is named when its turn
 * comes and again at the end, since a check that silently isn't there is one that always passes. No test is repeated when it has failed,
 * because a test that fails at times has often found a race.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { IS_WHOLE } from '#src/core/lib/testing/sampling.js'
import { killChildren } from './child.ts'
import { TEST_UMASK } from './own-settings.ts'
import { addResults, STAGES, verdict, type Context, type Part, type PartResult } from './part.ts'
import { installPrograms } from './programs.ts'
import { countsOf, seconds, summaryOf, type FinishedPart } from './summary.ts'
import { namesLeftOut, partsCalled, partsToRun, QUICK, SETS, TIERS } from './tiers.ts'
import { expectedTimes, recordTimes } from './times.ts'

/** A run is ended after this many minutes. That is over twice its time on two cores, so a slow machine still gets a result. */
const LIMIT_MINUTES = { usual: 80, withRelease: 300 }
/** The summary warns if a run of just these checks takes longer, in minutes. The run does not fail, because the machine may be busy. */
const BUDGET_MINUTES = { quick: 4, ci: 35 }
/** The quick tier leaves its results here, for `--after-quick`. */
const QUICK_RESULTS = '.work/quick-results.json'

export interface ChecksInput {
  readonly root: string
  /** Names of tiers and parts, `--files TEXT` and `--after-quick`. */
  readonly args: readonly string[]
  /** The tiers that run if the arguments name none. */
  readonly byDefault: 'quick' | 'all'
}

interface Choice {
  readonly parts: ReadonlySet<Part>
  readonly filter: string | undefined
  /** The quick tier has run just before. It is not repeated, and its results are counted. */
  readonly isAfterQuick: boolean
}

interface FinishedRun {
  readonly results: readonly FinishedPart[]
  /** With the set-up. */
  readonly ms: number
}

/** @returns the exit code: 0 only when nothing failed. */
export async function runChecks(input: ChecksInput): Promise<number> {
  const { root } = input
  const choice = choose(input)
  if (choice === undefined) {
    process.stderr.write(usage())
    return 2
  }
  stopOnSignals()
  process.umask(TEST_UMASK)
  const hasRelease = partsCalled('release').some((part) => choice.parts.has(part))
  const deadline = 60_000 * LIMIT_MINUTES[hasRelease || IS_WHOLE ? 'withRelease' : 'usual']
  const context: Context = { root, filter: choice.filter, deadline, expectedMs: expectedTimes(root) }
  const before = choice.isAfterQuick ? readQuickRun(root) : { results: [], ms: 0 }
  const results = [...before.results, ...(await runStages(choice, context))]
  const run = { results, ms: before.ms + performance.now() }
  if (!choice.isAfterQuick && isJust(QUICK.name, choice)) writeQuickRun(root, run)
  for (const [name, minutes] of Object.entries(BUDGET_MINUTES))
    if (isJust(name, choice) && run.ms > minutes * 60_000) process.stdout.write(`!! SLOW: ${name} has a budget of ${minutes} minutes.\n`)
  process.stdout.write(summaryOf(results, namesLeftOut(choice.parts), run.ms))
  return addResults(results).failed === 0 ? 0 : 1
}

async function runStages(choice: Choice, context: Context): Promise<FinishedPart[]> {
  const chosen = TIERS.flatMap(({ parts }) => parts).filter((part) => choice.parts.has(part))
  // The programs of later stages are installed while earlier ones run.
  let lastSetUp = Promise.resolve()
  const stages = STAGES.filter((stage) => stage !== 'quick' || !choice.isAfterQuick).map((stage) => {
    const parts = chosen.filter((part) => part.stage === stage)
    const needs = parts.flatMap(({ programs }) => programs ?? [])
    lastSetUp = lastSetUp.then(() => installPrograms(context.root, needs))
    return { stage, parts, setUp: lastSetUp }
  })
  // With no tests beside it, as in `npm run lint`, the background would only yield to the machine's other programs.
  const hasTestsBeside = chosen.some(({ stage }) => stage !== 'quick' && stage !== 'background')
  const running: Promise<FinishedPart[]>[] = []
  for (const { stage, parts, setUp } of stages) {
    await setUp
    const isBackground = stage === 'background' && hasTestsBeside
    running.push(Promise.all(parts.map((part) => runPart(part, isBackground ? { ...context, priority: 'lowest' } : context))))
    if (!isBackground) await running.at(-1)
  }
  return (await Promise.all(running)).flat()
}

/** Undefined if the arguments are not understood. */
function choose({ args, byDefault }: ChecksInput): Choice | undefined {
  try {
    const options = { files: { type: 'string' }, 'after-quick': { type: 'boolean' } } as const
    const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true })
    if (positionals.some((name) => partsCalled(name).length === 0)) return undefined
    const isAfterQuick = values['after-quick'] === true
    const usual = (byDefault === 'all' ? TIERS : [QUICK]).map(({ name }) => name)
    const names = [...(positionals.length > 0 ? positionals : usual), ...(isAfterQuick ? [QUICK.name] : [])]
    return { parts: partsToRun(names), filter: values.files, isAfterQuick }
  } catch {
    return undefined // An unknown flag, or one without its value.
  }
}

/** Whether all checks of this name are chosen, and no other. */
function isJust(name: string, { parts, filter }: Choice): boolean {
  const named = partsCalled(name)
  return filter === undefined && parts.size === named.length && named.every((part) => parts.has(part))
}

function usage(): string {
  const tiers = TIERS.map(({ name, parts }) => [name, parts.length > 1 ? parts.map((part) => part.name) : []] as const)
  const lines = [...tiers, ...Object.entries(SETS)].map(([name, names]) => `  ${name.padEnd(12)}${names.join(' ')}`.trimEnd())
  return `Usage: npm test -- [TIER|PART …] [--files TEXT]\n${lines.join('\n')}\n`
}

function stopOnSignals(): void {
  for (const [signal, code] of Object.entries({ SIGINT: 130, SIGTERM: 143 })) {
    process.once(signal, () => {
      killChildren()
      process.exit(code)
    })
  }
}

async function runPart(part: Part, context: Context): Promise<FinishedPart> {
  const { name, title } = part
  process.stdout.write(`== ${name}: ${title}\n`)
  const beganAt = performance.now()
  const result = await resultOf(part, context)
  const endedAt = performance.now()
  recordTimes(context.root, result.files ?? [])
  process.stdout.write(`-- ${name}: ${countsOf(result)} (${seconds(endedAt - beganAt)} s)\n`)
  if (result.notRun !== undefined) process.stdout.write(`!! NOT RUN, ${name}: ${result.notRun}\n`)
  return { ...result, name, beganAt, endedAt }
}

async function resultOf(part: Part, context: Context): Promise<PartResult> {
  if (performance.now() > context.deadline) {
    return { passed: 0, failed: 1, skipped: 0, notRun: `the ${context.deadline / 60_000} minutes for all checks were used up before it` }
  }
  try {
    return await part.run(context)
  } catch (error) {
    process.stdout.write(`  the check itself failed: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`)
    return verdict(false)
  }
}

function writeQuickRun(root: string, run: FinishedRun): void {
  mkdirSync(path.dirname(path.join(root, QUICK_RESULTS)), { recursive: true })
  writeFileSync(path.join(root, QUICK_RESULTS), JSON.stringify(run))
}

function readQuickRun(root: string): FinishedRun {
  const file = path.join(root, QUICK_RESULTS)
  if (existsSync(file)) return JSON.parse(readFileSync(file, 'utf8')) as FinishedRun
  const notRun = '`npm test` has not run to its end'
  return { results: [{ name: QUICK.name, passed: 0, failed: 1, skipped: 0, notRun, beganAt: 0, endedAt: 0 }], ms: 0 }
}
