/** The lines with which a run of the checks ends: the slowest files, the time of each tier, what went wrong, and the sum. */
import { addResults, type PartResult } from './part.ts'
import { TIERS } from './tiers.ts'
import { longestFirst } from './times.ts'

const SLOWEST_SHOWN = 10

export interface FinishedPart extends PartResult {
  readonly name: string
  /** When the part began to wait for its turns, and when it ended, in milliseconds of performance.now(). */
  readonly beganAt: number
  readonly endedAt: number
}

/**
 * @param left the names of the tiers and parts that were not chosen
 * @param totalMs the time of the whole run, with its set-up
 */
export function summaryOf(results: readonly FinishedPart[], left: readonly string[], totalMs: number): string {
  const sum = addResults(results)
  const slowest = longestFirst(sum.files ?? []).slice(0, SLOWEST_SHOWN)
  const lines = [
    ...(slowest.length > 0 ? ['', 'slowest test files (wall, CPU):'] : []),
    ...slowest.map(({ file, wallMs, cpuMs }) => `  ${seconds(wallMs).padStart(6)} s ${seconds(cpuMs).padStart(6)} s  ${file}`),
    '',
    'minutes of each tier (wall, CPU of its test files); some tiers run side by side:',
    ...TIERS.flatMap(({ name, parts }) =>
      tierLine(
        name,
        results.filter((result) => parts.some((part) => part.name === result.name)),
      ),
    ),
    `  ${minutes(totalMs)}         in all, with the set-up`,
    '',
    ...results.flatMap(outgrownLines),
    ...results.flatMap(({ name, notRun }) => (notRun === undefined ? [] : [`!! NOT RUN, ${name}: ${notRun}`])),
    ...results.flatMap(({ name, failed, failures = [] }) =>
      failed === 0 ? [] : [`!! FAILED, ${name}`, ...failures.map((failure) => `     ${failure}`)],
    ),
    ...(left.length > 0 ? [`!! NOT RUN: ${left.join(' ')}. \`npm run test:all\` runs everything.`] : []),
    countsOf(sum),
  ]
  return `${lines.join('\n')}\n`
}

export function countsOf({ passed, failed, skipped }: PartResult): string {
  return `${passed} passed, ${failed} failed, ${skipped} skipped`
}

export function seconds(ms: number): string {
  return (ms / 1000).toFixed(1)
}

function tierLine(name: string, results: readonly FinishedPart[]): string[] {
  if (results.length === 0) return []
  const ms = Math.max(...results.map(({ endedAt }) => endedAt)) - Math.min(...results.map(({ beganAt }) => beganAt))
  const sum = addResults(results)
  const cpuMs = (sum.files ?? []).reduce((total, file) => total + file.cpuMs, 0)
  return [`  ${minutes(ms)} ${minutes(cpuMs)}  ${name.padEnd(12)}${countsOf(sum)}`]
}

/** A file's cost is its CPU time, which hardly grows with the machine's load. It is no failure, since machines differ. */
function outgrownLines({ name, files = [] }: FinishedPart): string[] {
  const limit = TIERS.flatMap(({ parts }) => parts).find((part) => part.name === name)?.fileLimit
  if (limit === undefined) return []
  return files
    .filter(({ cpuMs }) => cpuMs > 1000 * limit.cpuSecs)
    .map(
      ({ file, cpuMs }) =>
        `!! OUTGROWN, ${name}: ${file} took ${seconds(cpuMs)} s of CPU, and the limit is ${limit.cpuSecs}. ${limit.advice}`,
    )
}

function minutes(ms: number): string {
  return (ms / 60_000).toFixed(1).padStart(6)
}
