/** Runs built test files and adds up what they report. The list of files comes from the sources, not from dist/. */
import { readdirSync, readFileSync } from 'node:fs'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { IS_WHOLE, SAMPLED_MARK, VARIATION_MARK, WHOLE_VARIABLE } from '#src/core/lib/testing/sampling.js'
import { runChild, type ChildResult } from './child.ts'
import { withoutOwnSettings } from './own-settings.ts'
import type { Context, PartResult } from './part.ts'
import { addResults } from './part.ts'
import { END_OF_FILE, type TestRecord } from './reporter.ts'
import type { FileTime } from './times.ts'
import { turnsOf } from './turns.ts'
import { VARIATION_FILES } from './variation-files.ts'

/** A test file beside the code with this ending costs too much for the quick tier. */
export const SLOW_SUFFIX = '.slow.test.ts'

/** These files run with no other test beside them. */
export const ALONE: readonly string[] = [
  // Their agents fill two cores. Beside other tests they would starve, and take their peers for lost.
  'test/storm/storm.test.ts',
  'test/faults/blobs.test.ts',
  // A writer that loses the CPU in the middle of a write looks like one that rewrites its file, and such a source is refused.
  'test/features/live-directory.test.ts',
  // A receiver gives up on a sender that is silent for a second. Beside other tests, the sender's thread can wait that long for a core.
  'test/features/multicast-sessions.test.ts',
  // A multicast session expels a receiver that lags for 250 ms, and not even a high priority rules that out on a full machine.
  ...['multicast', 'multicast-hostile', 'multicast-networks'].map((name) => `test/testbed/${name}.test.ts`),
]

/**
 * If no test of a process ends for this long, the process is taken to hang. A limit on its total time would not work, because that time
 * grows with the machine's load. Some tests run for as long as TEST_SECONDS says, so that time is added.
 */
const STALL_LIMIT_MS = 15 * 60_000 + 1000 * Number(process.env['TEST_SECONDS'] ?? 0)

/** When a test is skipped because the machine lacks something, its reason begins with this. The summary repeats those reasons. */
const NOT_RUN = 'NOT RUN: '

/** Lines of a failure that the summary repeats. */
const REPEATED_LINES = 12
/** Lines of a failed process's output that are shown. */
const SHOWN_LINES = 120

/** Sources of tests below a folder, relative to the root, sorted. */
export function findTestFiles(context: Context, folder: string): string[] {
  return readdirSync(path.join(context.root, folder), { recursive: true, encoding: 'utf8' })
    .map((name) => path.join(folder, name))
    .filter((file) => file.endsWith('.test.ts') && file.includes(context.filter ?? ''))
    .toSorted()
}

/** The tests beside the code. */
export function findPureTests(context: Context): string[] {
  return [...findTestFiles(context, 'src'), ...findTestFiles(context, 'tools')]
}

/** Runs rooms side by side, each in one process. A process for each file would cost more than most files do. */
export function runPure(context: Context, files: readonly string[], node: string = process.execPath): Promise<PartResult> {
  const rooms = Map.groupBy(filesToRun(context, files), roomOf)
  const runs = [...rooms].map(([label, own]) => ({ node, label, files: own }))
  return runAll(context, runs)
}

/** The room of a file: its folder, to the depth of `src/core/swarm` or `src/agent/transfer/store`. */
function roomOf(file: string): string {
  return path
    .dirname(file)
    .split('/')
    .slice(0, file.startsWith('src/agent/') ? 4 : 3)
    .join('/')
}

/** Runs files side by side, each in a process of its own. */
export function runEach(context: Context, files: readonly string[], node: string = process.execPath): Promise<PartResult> {
  const runs = filesToRun(context, files).map((file) => ({ node, label: file, files: [file] }))
  return runAll(context, runs)
}

/** Those of the files that a part runs. The release tier takes the files that CI leaves out or shortens, and `--files` finds any. */
export function filesToRun(context: Context, files: readonly string[]): string[] {
  if (context.isWhole === true) return files.filter((file) => hasVariations(context, file) || calls(context, file, 'sampled'))
  return files.filter((file) => IS_WHOLE || context.filter !== undefined || !VARIATION_FILES.includes(file))
}

function hasVariations(context: Context, file: string): boolean {
  return VARIATION_FILES.includes(file) || calls(context, file, 'variation')
}

/** Whether a test file imports a function of sampling.ts whose name begins with `name`. */
function calls(context: Context, file: string, name: string): boolean {
  const source = readFileSync(path.join(context.root, file), 'utf8')
  return new RegExp(`^import {[^}]*\\b${name}[^}]*} from '.*/sampling\\.[jt]s'$`, 'm').test(source)
}

/** Node's flags that choose among the tests of a run. A variation may need the tests before it, so its file is repeated in full. */
function choosingFlags(context: Context, run: TestRun): string[] {
  if (context.isWhole !== true) return IS_WHOLE ? [] : [`--test-skip-pattern=${VARIATION_MARK}$`]
  return run.files.some((file) => hasVariations(context, file)) ? [] : [`--test-name-pattern=${SAMPLED_MARK}$`]
}

/** One process of tests. */
interface TestRun {
  readonly node: string
  /** A room, or the only file. */
  readonly label: string
  readonly files: readonly string[]
}

async function runAll(context: Context, runs: readonly TestRun[]): Promise<PartResult> {
  if (runs.length === 0) return nothingToRun(context)
  const results = runs.map((run) => {
    const expectedMs = run.files.reduce((sum, file) => sum + context.expectedMs(file + formOf(context, run)), 0)
    return turnsOf(context).run(
      expectedMs,
      () => runTests(context, run),
      run.files.some((file) => ALONE.includes(file)),
    )
  })
  return addResults(await Promise.all(results))
}

/** A file may also run with all its cases, or on an older Node. This suffix tells those runs apart in the output and the times. */
function formOf({ isWhole }: Context, { node }: TestRun): string {
  return isWhole === true ? ' (whole)' : node === process.execPath ? '' : ' (older Node)'
}

function nothingToRun(context: Context): PartResult {
  if (context.filter !== undefined || context.isWhole === true) return { passed: 0, failed: 0, skipped: 0 }
  return { passed: 0, failed: 0, skipped: 1, notRun: 'there is no such test file yet' }
}

function compiled(context: Context, file: string): string {
  return path.join(context.root, 'dist', file.replace(/^src\//, '').replace(/\.ts$/, '.js'))
}

async function runTests(context: Context, run: TestRun): Promise<PartResult> {
  const remainingMs = context.deadline - performance.now()
  if (remainingMs <= 0) {
    process.stdout.write(`  !! ${run.label} NOT RUN: the time for all checks is used up\n`)
    return { passed: 0, failed: 1, skipped: 0, notRun: 'the time for all checks is used up' }
  }
  const folder = await mkdtemp(path.join(tmpdir(), 'polycast-checks-'))
  try {
    const records = path.join(folder, 'records')
    const reporter = path.join(import.meta.dirname, 'reporter.js')
    const flags = ['--enable-source-maps', `--test-reporter=${reporter}`, `--test-reporter-destination=${records}`]
    flags.push(...choosingFlags(context, run))
    const loader = run.label.startsWith('test/') ? [] : [path.join(import.meta.dirname, 'pure.js')]
    const child = await runChild(run.node, [...flags, ...loader, ...run.files.map((file) => compiled(context, file))], {
      cwd: context.root,
      env: { ...withoutOwnSettings(run.label), ...(context.isWhole === true ? { [WHOLE_VARIABLE]: '1' } : {}) },
      limitMs: remainingMs,
      priority: context.priority,
      // At the lowest priority a test may get no CPU for a long time.
      ...(context.priority === 'lowest' ? {} : { progress: { file: records, limitMs: STALL_LIMIT_MS } }),
    })
    return summarise(context, run, child, await readRecords(records))
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

async function readRecords(file: string): Promise<TestRecord[]> {
  const text = await readFile(file, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return ''
    throw error
  })
  // A process that was killed may have left half a line at the end.
  const lines = text.slice(0, text.lastIndexOf('\n') + 1).split('\n')
  return lines.filter((line) => line !== '').map((line) => JSON.parse(line) as TestRecord)
}

function summarise(context: Context, run: TestRun, child: ChildResult, records: readonly TestRecord[]): PartResult {
  const counted = records.filter((record) => !record.isContainer)
  const passed = counted.filter((record) => record.outcome === 'passed').length
  const failures = counted.filter((record) => record.outcome === 'failed')
  const skips = counted.filter((record) => record.outcome === 'skipped')
  const label = run.label + formOf(context, run)
  const failed: string[] = []
  for (const { file, line = 0, name, detail = 'no reason given' } of failures) {
    const title = `${file === undefined ? run.label : `${sourceOf(context, file)}:${line}`} ${name}${formOf(context, run)}`
    process.stdout.write(`  FAILED ${title}\n${indent(detail)}\n`)
    // The summary repeats the beginning, because a CI server may show only the end of a long log.
    failed.push([title, ...detail.split('\n').slice(0, REPEATED_LINES)].join('\n         '))
  }
  for (const skip of skips) process.stdout.write(`  skipped: ${skip.name} (${skip.detail ?? 'no reason given'})\n`)
  const complaint = complaintAbout(child, failures.length, counted)
  if (complaint !== undefined) {
    failed.push(`${label}: ${complaint}`)
    process.stdout.write(`  FAILED ${failed.at(-1)}\n`)
  }
  if (failed.length > 0) process.stdout.write(indent(child.output.split('\n').slice(-SHOWN_LINES).join('\n')))
  process.stdout.write(
    `  ${label}: ${passed} passed${failed.length > 0 ? `, ${failed.length} FAILED` : ''} (${Math.round(child.ms / 1000)} s)\n`,
  )
  const notRun = skips.flatMap(({ name, detail }) => (detail?.startsWith(NOT_RUN) ? `${name} (${detail.slice(NOT_RUN.length)})` : []))
  return {
    passed,
    failed: failed.length,
    skipped: skips.length,
    ...(notRun.length > 0 ? { notRun: notRun.join('; ') } : {}),
    failures: failed,
    files: timesOf(context, run, child, records),
  }
}

/** A fault of the process itself, beyond the tests that it reported. */
function complaintAbout(child: ChildResult, failed: number, counted: readonly TestRecord[]): string | undefined {
  const last = counted.at(-1)
  const place = last === undefined ? 'No test has ended' : `The last test that ended: ${last.file ?? ''}:${last.line ?? 0} ${last.name}`
  if (child.isOverLimit)
    return `not over after ${Math.round(child.ms / 1000)} s and killed: a test hangs, or something it opened (server, timer, child) still is. ${place}`
  if (child.status !== 0 && failed === 0) return `exit code ${child.status}, although every test that ended had passed. ${place}`
  if (counted.length === 0) return 'it ran no test'
  if (child.leftProcesses) return 'it left processes behind (killed now)'
  return undefined
}

function timesOf(context: Context, run: TestRun, child: ChildResult, records: readonly TestRecord[]): FileTime[] {
  const isAlone = run.files.length === 1
  const times = run.files.map((file) => ({ file, wallMs: 0, cpuMs: 0 }))
  // The order tells whose a test is. Node reports a helper's file for the tests that the helper declares.
  let index = 0
  for (const { name, nesting, ms, cpuMs } of records) {
    times[index]!.wallMs += nesting === 0 ? ms : 0
    times[index]!.cpuMs += cpuMs
    if (name === END_OF_FILE && index < times.length - 1) index++
  }
  return times.map(({ file, wallMs, cpuMs }) => ({
    file: file + formOf(context, run),
    wallMs: Math.round(isAlone ? child.ms : wallMs),
    cpuMs: Math.round(cpuMs),
  }))
}

/** The path from the root for a file as Node reports it: as a path or as a URL. */
function sourceOf(context: Context, file: string): string {
  return path.relative(context.root, file.startsWith('file:') ? fileURLToPath(file) : file)
}

function indent(text: string): string {
  return text.trimEnd() === '' ? '' : `${text.trimEnd().replaceAll(/^/gm, '    ')}\n`
}
