/** Lets an installed `polycast agent` turn into the program that an upgrade has brought (docs/specs/26-upgrades.md §3). */
import { accessSync, constants, statSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { isRunning, ProgramFolder, type Program } from '../../deliveries/upgrades/program-folder.ts'
import { findDataDirectory } from '../config/load.ts'

/** A program is given up after this many starts in a row that have ended badly (crash-count.ts). */
const MAX_UNPROVEN_STARTS = 3

/**
 * Returns only if this program is the one to run. `args` are the words after `agent`. They and the configuration may have options that
 * only the newer program knows, so nothing but the data directory is read.
 */
export async function handOver(args: readonly string[], version: string): Promise<void> {
  const options = { data: { type: 'string' }, config: { type: 'string' } } as const
  const { values } = parseArgs({ args: [...args], options, strict: false })
  const [data, file] = [values.data, values.config].map((value) => (typeof value === 'string' ? value : undefined))
  // The agent reports a configuration that cannot be read.
  const directory = await findDataDirectory({ file, flags: data === undefined ? {} : { data }, environment: process.env }).catch(() => '')
  if (directory === '') return
  const folder = new ProgramFolder(directory)
  const state = folder.read()
  const { unproven, trial } = state
  let { current } = state
  if (current?.installedVersion !== version || [current, trial?.program].some((one) => one && isRunning(folder, one))) return
  if (!isOwn(folder, current)) return
  if (unproven !== undefined && !('help' in values || 'print-config' in values)) {
    const isGivenUp = unproven.starts >= MAX_UNPROVEN_STARTS
    if (isGivenUp) current = unproven.previous
    const failure = `passed its trial, and then crashed ${unproven.starts} times in a row`
    const failed = trial?.program.sha256 === state.current?.sha256 ? trial && { ...trial, failure } : trial
    if (isGivenUp) process.stderr.write(`polycast: ${state.current?.version} ${failure}, so ${current?.version ?? version} runs again.\n`)
    const next = isGivenUp ? { current, trial: failed } : { ...state, unproven: { ...unproven, starts: unproven.starts + 1 } }
    // A full disk must not keep the agent from starting.
    await folder.write(next).catch(() => undefined)
  }
  if (current === undefined || !isOwn(folder, current)) return
  // A damaged program might crash at every start, or do anything else.
  if (await folder.isWhole(current).catch(() => false)) return turnInto(folder, current, process.env)
  process.stderr.write(`polycast: ${folder.fileOf(current)} is damaged, so ${version} runs. Check the disk, and repeat the upgrade.\n`)
}

/** Replaces this process's program, and keeps its id and its arguments. So service managers notice nothing. */
export function turnInto(folder: ProgramFolder, program: Program, environment: NodeJS.ProcessEnv): void {
  process.execve!(folder.fileOf(program), [folder.fileOf(program), ...process.argv.slice(2)], environment)
}

/** Root must not run a file that the service's user has written. And a failing `execve` would abort this process. */
function isOwn(folder: ProgramFolder, program: Program): boolean {
  try {
    accessSync(folder.fileOf(program), constants.X_OK)
    return [folder.path, folder.fileOf(program)].every((path) => statSync(path).uid === process.geteuid?.())
  } catch {
    return false // The file has gone, or its file system runs no programs.
  }
}
