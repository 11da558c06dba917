/** Runs the tests on hosts in network namespaces, if this machine can. No two of their files may use the same prefix for a LAN. */
import path from 'node:path'
import { runChild, withBackgroundStopped } from './child.ts'
import { addResults, type Context, type PartResult } from './part.ts'
import { isCommand } from './programs.ts'
import { findTestFiles, runEach } from './test-files.ts'

const COMMANDS = ['ip', 'tc', 'nft', 'nsenter', 'ping', 'curl']

/**
 * These files wait for a state, and count no datagrams, so they run beside the tests of other tiers. All other files run alone, because an
 * agent that lacks the CPU loses datagrams and answers probes late.
 */
const BESIDE_OTHERS = [
  ...['addresses', 'discovery', 'doctor', 'group', 'manual', 'memory-limit', 'partition', 'reach', 'readme'],
  ...['secured', 'serf', 'sharing', 'ssh', 'ssh-images', 'ssh-up'],
]

/** These files leave the cores mostly idle, so they run beside each other. */
const MOSTLY_IDLE = ['gossip', 'lan', 'outbound', 'up']

/** The verdicts of these files rest on measured times, so the background is paused while they run. */
const MEASURING = ['link-rates', 'why']

export function runTestbedBesideOthers(context: Context): Promise<PartResult> {
  const files = findTestFiles(context, 'test/testbed').filter(isAmong(BESIDE_OTHERS))
  return whereItCan(context, files, () => runEach(context, files))
}

export function runTestbedAlone(context: Context): Promise<PartResult> {
  const files = findTestFiles(context, 'test/testbed').filter((file) => !isAmong(BESIDE_OTHERS)(file))
  const groups = [files.filter(isAmong(MOSTLY_IDLE)), ...files.filter((file) => !isAmong(MOSTLY_IDLE)(file)).map((file) => [file])]
  return whereItCan(context, files, async () => {
    const results: PartResult[] = []
    for (const group of groups) {
      const run = (): Promise<PartResult> => runEach(context, group)
      results.push(await (group.some(isAmong(MEASURING)) ? withBackgroundStopped(run) : run()))
    }
    return addResults(results)
  })
}

function isAmong(names: readonly string[]): (file: string) => boolean {
  return (file) => names.includes(path.basename(file, '.test.ts'))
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
