/** `npm run storm`: plays storms one after the other. The exit code is 1 after a violation, and 2 if a storm could not be played. */
import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { CHECKS } from './checks/violation.ts'
import { leftOutHere, runStorm, type Verdict } from './launch.ts'
import { DISK_FAULTS } from './play/disk-faults.ts'
import { commandFor, describeViolation, summaryOf } from './report.ts'
import { SCENES } from './scenes/all-scenes.ts'
import { playOverSsh } from './ssh/ssh-launch.ts'
import { SSH_SCENES } from './ssh/ssh-scenes.ts'
import type { StormOptions } from './storm-options.ts'

const USAGE = `Usage: npm run storm -- [options]
  --seed N       the first seed, which later runs count up from; by default a new one
  --seconds S    the time in which scenes and faults begin; by default 75
  --runs N       so many storms; by default one
  --minutes M    storms until this time is over
  --only A,B     only these scenes: ${Object.keys(SCENES).join(' ')}
  --disks A,B    only these faults of disks, or none: ${Object.keys(DISK_FAULTS).join(' ')}
  --busy         a busy loop on each core
  --thorough     frequent faults, and no end before each kind of scene and fault was played, as in the tests
  --keep         keep the logs and the agents' data
  --sabotage     break each promise, and fail unless each check fires
  --ssh          the storm over ssh, which plays each of its scenes once: ${Object.keys(SSH_SCENES).join(' ')}
  --checkout DIR with --ssh: run the program of another built checkout
`

interface Plan {
  readonly first: StormOptions
  readonly runs: number
  readonly minutes: number
}

/** Undefined if the arguments are not understood. */
function planOf(args: string[]): Plan | undefined {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean', default: false }] as const
  const options = {
    seed: text,
    seconds: text,
    runs: text,
    minutes: text,
    only: text,
    disks: text,
    busy: flag,
    thorough: flag,
    keep: flag,
    sabotage: flag,
    ssh: flag,
    checkout: text,
  }
  try {
    const { values } = parseArgs({ args, options })
    const seed = Number(values.seed ?? randomInt(1_000_000))
    const seconds = Number(values.seconds ?? (values.sabotage ? 2 : 75))
    const runs = Number(values.runs ?? (values.minutes === undefined ? 1 : Infinity))
    const minutes = Number(values.minutes ?? Infinity)
    const only = values.only?.split(',') ?? (values.sabotage && !values.ssh ? ['series'] : undefined)
    const disks = values.disks?.split(',').filter((name) => name !== 'none') ?? (values.sabotage && !values.ssh ? [] : undefined)
    if (disks?.some((name) => values.ssh || !(name in DISK_FAULTS))) return undefined
    const scenes = values.ssh ? SSH_SCENES : SCENES
    if (!Number.isInteger(seed) || ![seconds, runs, minutes].every((number) => number > 0) || only?.some((name) => !(name in scenes)))
      return undefined
    if (values.ssh ? values.busy || values.thorough || values.seconds !== undefined : values.checkout !== undefined) return undefined
    const flags = { isBusy: values.busy, isThorough: values.thorough, isKept: values.keep, isSabotaged: values.sabotage }
    return { first: { seed, seconds, only, disks, isOverSsh: values.ssh, checkout: values.checkout, ...flags }, runs, minutes }
  } catch {
    return undefined // An unknown flag, or one without its value.
  }
}

/** Prints the verdict, and gives its exit code. */
function report(options: StormOptions, { history, violations, isBroken, folder }: Verdict): number {
  const silent = CHECKS.filter((name) => !violations.some(({ check }) => check === name))
  for (const violation of violations)
    print(options.isSabotaged ? `fired: ${violation.check}: ${violation.what}` : describeViolation(history, violation))
  const outcome = isBroken ? 'BROKEN OFF' : `${violations.length} violations`
  print(`seed ${options.seed}: ${outcome} in ${Math.round(history.now / 1000)} s\n${summaryOf(history).trimEnd()}`)
  if (folder !== undefined) print(`  logs: ${folder}`)
  if (options.isSabotaged) print(`checks that missed their sabotage: ${silent.join(', ') || 'none'}`)
  return isBroken ? 2 : Number((options.isSabotaged ? silent : violations).length > 0)
}

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}

async function main(): Promise<number> {
  const plan = planOf(process.argv.slice(2))
  if (plan === undefined) {
    process.stderr.write(USAGE)
    return 2
  }
  const leftOut = plan.first.isOverSsh === true ? {} : leftOutHere()
  const failed: StormOptions[] = []
  let [runs, exitCode] = [0, 0]
  for (; runs < plan.runs && performance.now() < plan.minutes * 60_000; runs++) {
    const options = { ...plan.first, seed: plan.first.seed + runs }
    print(`== ${commandFor(options)}`)
    const code = options.isOverSsh === true ? await playOverSsh(options, print) : report(options, await runStorm(options, leftOut))
    if (code !== 0) failed.push(options)
    exitCode = Math.max(exitCode, code)
  }
  print(`\n${runs - failed.length} of ${runs} storms passed`)
  for (const options of failed) print(`!! FAILED; repeat it with: ${commandFor(options)}`)
  for (const reason of Object.values(leftOut)) print(`!! NOT RUN: ${reason}`)
  return exitCode
}

process.exitCode = await main()
