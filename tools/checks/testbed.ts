/** Runs the tests on hosts in network namespaces, if this machine can. */
import path from 'node:path'
import { runChild, withBackgroundStopped } from './child.ts'
import { addResults, type Context, type PartResult } from './part.ts'
import { isCommand } from './programs.ts'
import { findTestFiles, runEach } from './test-files.ts'

const COMMANDS = ['ip', 'tc', 'nft', 'nsenter', 'ping', 'curl']

/**
 * The files of one group run beside each other. All other files run alone, because an agent that lacks the CPU loses datagrams and answers
 * probes late. No two files of a group may use the same prefix for a LAN.
 */
const GROUPS = [
  // These wait for a state, and count neither bytes nor packets.
  ['addresses', 'discovery', 'doctor', 'partition', 'reach', 'secured', 'serf', 'sharing'],
  // These depend on no datagram and no timing.
  ['ssh', 'ssh-up'],
  // These leave the cores mostly idle.
  ['gossip', 'lan', 'up'],
]

/** The verdicts of these files rest on measured times, so the background simulations are paused while they run. */
const MEASURING = ['test/testbed/link-rates.test.ts', 'test/testbed/why.test.ts']

export async function runTestbed(context: Context): Promise<PartResult> {
  const files = findTestFiles(context, 'test/testbed')
  const reason = await whyNoTestbed(context)
  if (reason !== undefined) return { passed: 0, failed: 0, skipped: Math.max(1, files.length), notRun: reason }
  const groups = GROUPS.map((names) => files.filter((file) => names.includes(path.basename(file, '.test.ts'))))
  const alone = files.filter((file) => !groups.flat().includes(file)).map((file) => [file])
  const results: PartResult[] = []
  for (const group of [...groups, ...alone]) {
    const run = (): Promise<PartResult> => runEach(context, group)
    results.push(await (group.some((file) => MEASURING.includes(file)) ? withBackgroundStopped(run) : run()))
  }
  return addResults(results)
}

async function whyNoTestbed(context: Context): Promise<string | undefined> {
  if (process.platform !== 'linux') return 'network namespaces need Linux'
  if (process.getuid?.() !== 0) return 'network namespaces need root'
  const missing = COMMANDS.find((command) => !isCommand(command))
  if (missing !== undefined) return `the command ${missing} is missing and could not be installed`
  const namespace = await runChild('unshare', ['--net', 'true'], { cwd: context.root, limitMs: 5_000 })
  return namespace.status === 0 ? undefined : 'this machine does not allow network namespaces'
}
