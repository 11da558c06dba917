/** Runs the tests on hosts in network namespaces, if this machine can. No two of their files may use the same prefix for a LAN. */
import path from 'node:path'
import { runChild } from './child.ts'
import { addResults, type Context, type PartResult } from './part.ts'
import { isCommand } from './programs.ts'
import { ALONE, filesToRun, findTestFiles, runEach } from './test-files.ts'

const COMMANDS = ['ip', 'tc', 'nft', 'nsenter', 'ping', 'curl']

/** These files wait for a state, and count no datagrams, so they run like the tests of other tiers. */
const PATIENT = [
  ...['addresses', 'discovery', 'doctor', 'group', 'interfaces', 'manual', 'memory-limit', 'partition', 'reach', 'readme'],
  ...['secured', 'sharing', 'ssh', 'ssh-bench', 'ssh-deploy', 'ssh-images', 'ssh-up', 'ssh-ways'],
]

export function runTestbedShared(context: Context): Promise<PartResult> {
  const files = filesToRun(context, findTestFiles(context, 'test/testbed')).filter(isPatient)
  return whereItCan(context, files, () => runEach(context, files))
}

/**
 * Runs all other files one at a time and at a high priority, because an agent that lacks the CPU loses datagrams and answers probes late.
 * Each takes the next free turn, so that this sequence does not outlast the tests beside it.
 */
export function runTestbedTimed(context: Context): Promise<PartResult> {
  const files = filesToRun(context, findTestFiles(context, 'test/testbed')).filter((file) => !isPatient(file))
  const urgent: Context = { ...context, priority: 'high', expectedMs: () => Infinity }
  return whereItCan(context, files, async () => {
    // The files that run alone ask for their turns together. Later on, each would have to wait for the longest tests to end.
    const alone = files.filter((file) => ALONE.includes(file))
    const results: PartResult[] = alone.length === 0 ? [] : [await runEach(urgent, alone)]
    for (const file of files) if (!alone.includes(file)) results.push(await runEach(urgent, [file]))
    return addResults(results)
  })
}

function isPatient(file: string): boolean {
  return PATIENT.includes(path.basename(file, '.test.ts'))
}

async function whereItCan(context: Context, files: readonly string[], run: () => Promise<PartResult>): Promise<PartResult> {
  const reason = await whyNoTestbed(context)
  return reason === undefined ? await run() : { passed: 0, failed: 0, skipped: files.length, notRun: reason }
}

async function whyNoTestbed(context: Context): Promise<string | undefined> {
  if (process.platform !== 'linux') return 'network namespaces need Linux'
  if (process.getuid?.() !== 0) return 'network namespaces need root'
  const missing = COMMANDS.find((command) => !isCommand(command))
  if (missing !== undefined) return `the command ${missing} is missing and could not be installed`
  const namespace = await runChild('unshare', ['--net', 'true'], { cwd: context.root, limitMs: 5_000 })
  return namespace.status === 0 ? undefined : 'this machine does not allow network namespaces'
}
