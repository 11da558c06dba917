/**
 * Runs the chosen tiers of checks, and prints their sum: `N passed, N failed, N skipped`. A part that did not run is named when its turn
 * comes and again at the end, since a check that silently isn't there is one that always passes.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { killChildren } from './child.ts'
import { addResults, verdict, type Context, type Part, type PartResult } from './part.ts'
import { installPrograms } from './programs.ts'
import { namesLeftOut, NOT_AWAITED, partsCalled, QUICK, STAGES, TIERS } from './tiers.ts'
import { expectedTimes, longestFirst, recordTimes } from './times.ts'

/** The time for all checks together, in milliseconds: twice what they take on two cores, so that a slow machine still gets a result. */
const TOTAL_LIMIT_MS = 90 * 60_000
/** The quick tier warns if it takes longer, in milliseconds. It does not fail, because the machine may be busy. */
const QUICK_BUDGET_MS = 8 * 60_000
/** The quick tier leaves its results here, for `--after-quick`. */
const QUICK_RESULTS = '.work/quick-results.json'

const SLOWEST_SHOWN = 8

export interface ChecksInput {
  readonly root: string
  /** Names of tiers and parts, `--files TEXT` and `--after-quick`. */
  readonly args: readonly string[]
  /** The tiers that run if the arguments name none. */
  readonly byDefault: 'quick' | 'all'
  /** How the build went that came before. */
  readonly types: { readonly status: number; readonly ms: number }
}

interface Choice {
  readonly parts: ReadonlySet<Part>
  readonly filter: string | undefined
  /** The quick tier has run just before. It is not repeated, and its results are counted. */
  readonly isAfterQuick: boolean
}

interface NamedResult extends PartResult {
  readonly name: string
}

/** @returns the exit code: 0 only when nothing failed. */
export async function runChecks(input: ChecksInput): Promise<number> {
  const { root, types } = input
  const choice = choose(input)
  if (choice === undefined) {
    const tiers = TIERS.map(({ name, parts }) => `  ${name.padEnd(12)}${parts.length > 1 ? parts.map((part) => part.name).join(' ') : ''}`)
    process.stderr.write(`Usage: npm test -- [TIER|PART …] [--files TEXT]\n${tiers.map((line) => line.trimEnd()).join('\n')}\n`)
    return 2
  }
  stopOnSignals()
  const context: Context = { root, filter: choice.filter, deadline: TOTAL_LIMIT_MS, expectedMs: expectedTimes(root) }
  const results = choice.isAfterQuick ? readQuickResults(root) : []
  if (!choice.isAfterQuick || types.status !== 0) results.push(report('types', verdict(types.status === 0), types.ms))
  results.push(...(await runStages(choice, context)))
  const left = namesLeftOut(choice.parts)
  if (!choice.isAfterQuick && choice.filter === undefined && left.join() === namesLeftOut(new Set(QUICK.parts)).join())
    finishQuick(root, results)
  printSummary(results, left)
  return addResults(results).failed === 0 ? 0 : 1
}

async function runStages(choice: Choice, context: Context): Promise<NamedResult[]> {
  // The programs of later stages are installed while earlier ones run.
  let lastSetUp = Promise.resolve()
  const stages = STAGES.filter((stage) => stage !== 'quick' || !choice.isAfterQuick).map((stage) => {
    const parts = TIERS.flatMap((tier) => (tier.stage === stage ? tier.parts : [])).filter((part) => choice.parts.has(part))
    const needs = parts.flatMap(({ programs }) => programs ?? [])
    lastSetUp = lastSetUp.then(() => installPrograms(context.root, needs))
    return { stage, parts, setUp: lastSetUp }
  })
  const running: Promise<NamedResult[]>[] = []
  for (const { stage, parts, setUp } of stages) {
    await setUp
    running.push(Promise.all(parts.map((part) => runPart(part, context))))
    if (!NOT_AWAITED.includes(stage)) await running.at(-1)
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
    return { parts: new Set(names.flatMap(partsCalled)), filter: values.files, isAfterQuick }
  } catch {
    return undefined // An unknown flag, or one without its value.
  }
}

function stopOnSignals(): void {
  for (const [signal, code] of Object.entries({ SIGINT: 130, SIGTERM: 143 })) {
    process.once(signal, () => {
      killChildren()
      process.exit(code)
    })
  }
}

async function runPart(part: Part, context: Context): Promise<NamedResult> {
  process.stdout.write(`== ${part.name}: ${part.title}\n`)
  const startedAt = performance.now()
  const result = await resultOf(part, context)
  recordTimes(context.root, result.files ?? [])
  return report(part.name, result, performance.now() - startedAt)
}

async function resultOf(part: Part, context: Context): Promise<PartResult> {
  if (performance.now() > context.deadline) {
    return { passed: 0, failed: 1, skipped: 0, notRun: `the ${TOTAL_LIMIT_MS / 60_000} minutes for all checks were used up before it` }
  }
  try {
    return await part.run(context)
  } catch (error) {
    process.stdout.write(`  the check itself failed: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`)
    return verdict(false)
  }
}

function report(name: string, result: PartResult, ms: number): NamedResult {
  process.stdout.write(`-- ${name}: ${countsOf(result)} (${seconds(ms)} s)\n`)
  if (result.notRun !== undefined) process.stdout.write(`!! NOT RUN, ${name}: ${result.notRun}\n`)
  return { ...result, name }
}

function finishQuick(root: string, results: readonly NamedResult[]): void {
  mkdirSync(path.dirname(path.join(root, QUICK_RESULTS)), { recursive: true })
  writeFileSync(path.join(root, QUICK_RESULTS), JSON.stringify(results))
  if (performance.now() > QUICK_BUDGET_MS)
    process.stdout.write(`!! SLOW: the quick tier has a budget of ${QUICK_BUDGET_MS / 60_000} minutes. See .work/test-times.json.\n`)
}

function readQuickResults(root: string): NamedResult[] {
  const file = path.join(root, QUICK_RESULTS)
  if (existsSync(file)) return JSON.parse(readFileSync(file, 'utf8')) as NamedResult[]
  return [{ name: QUICK.name, passed: 0, failed: 1, skipped: 0, notRun: '`npm test` has not run to its end' }]
}

function printSummary(results: readonly NamedResult[], left: readonly string[]): void {
  const sum = addResults(results)
  const slowest = longestFirst(sum.files ?? []).slice(0, SLOWEST_SHOWN)
  const lines = [
    ...(slowest.length > 0 ? ['', 'slowest test files (wall, CPU):'] : []),
    ...slowest.map(({ file, wallMs, cpuMs }) => `  ${seconds(wallMs).padStart(6)} s ${seconds(cpuMs).padStart(6)} s  ${file}`),
    '',
    `this run: ${Math.round(performance.now() / 1000)} s`,
    ...results.flatMap(({ name, notRun }) => (notRun === undefined ? [] : [`!! NOT RUN, ${name}: ${notRun}`])),
    ...results.flatMap(({ name, failed, failures = [] }) =>
      failed === 0 ? [] : [`!! FAILED, ${name}`, ...failures.map((failure) => `     ${failure}`)],
    ),
    countsOf(sum),
    ...(left.length > 0 ? [`!! NOT RUN: ${left.join(' ')}. \`npm run test:all\` runs everything.`] : []),
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
}

function countsOf({ passed, failed, skipped }: PartResult): string {
  return `${passed} passed, ${failed} failed, ${skipped} skipped`
}

function seconds(ms: number): string {
  return (ms / 1000).toFixed(1)
}
