/**
 * Runs one storm in a process of its own, and judges its history.
 *
 * As root that process gets its own network, mounts and process ids. So it changes nothing outside its folder, and its children end
 * with it. It has its own session too: Ctrl-C ends only the caller, and the storm's process then cleans up (storm-process.ts).
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { violationsOf } from './checks/all-checks.ts'
import type { Violation } from './checks/violation.ts'
import type { History } from './history.ts'
import { HISTORY_FILE, type StormOptions, type StormRequest } from './storm-options.ts'

export interface Verdict {
  readonly history: History
  readonly violations: readonly Violation[]
  /** The storm could not be played to its end, and has printed why. */
  readonly isBroken: boolean
  /** The folder with the logs, unless it was removed. */
  readonly folder: string | undefined
}

const UNSHARE = ['unshare', '--net', '--mount', '--pid', '--fork', '--mount-proc']

/** Fails unless the machine has all that a sandbox needs. */
const PROBE = [
  'ip link add br0 type bridge && ip link add v1 type veth peer name v2 && nft add table bridge probe && nsenter --version',
  "nft 'table ip probe { chain out { type nat hook postrouting priority srcnat; masquerade; }; }'",
].join(' && ')

/**
 * Environment variables that are kept from the agents, because they would change their behaviour. Extra certificates would slow each start
 * of Node. The log level is passed on.
 */
const FOREIGN_VARIABLE = /_proxy$|^POLYCAST_(?!LOG_LEVEL$)|^NODE_EXTRA_CA_CERTS$/i

/** Names the parts of the storm that cannot run here, and why. */
export function leftOutHere(): string | undefined {
  const parts = 'partitions, the router, multicast and full disks'
  if (process.getuid?.() !== 0) return `${parts} need root`
  const { status, stderr, error } = spawnSync(UNSHARE[0]!, [...UNSHARE.slice(1), 'sh', '-c', PROBE], { encoding: 'utf8' })
  return status === 0 ? undefined : `${parts} need namespaces, iproute2 and nftables: ${error?.message ?? stderr.trim()}`
}

export async function runStorm(options: StormOptions, isSandboxed: boolean): Promise<Verdict> {
  const folder = mkdtempSync(path.join(tmpdir(), `polycast-storm-${options.seed}-`))
  const request: StormRequest = { ...options, folder, isSandboxed }
  const node = [process.execPath, '--enable-source-maps', path.join(import.meta.dirname, 'storm-process.js'), JSON.stringify(request)]
  const [program = '', ...args] = [...(isSandboxed ? UNSHARE : []), ...node]
  const env = { ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !FOREIGN_VARIABLE.test(name))), TMPDIR: folder }
  const [exitCode] = await once(spawn(program, args, { env, stdio: ['pipe', 'inherit', 'inherit'], detached: true }), 'close')
  const history = JSON.parse(readFileSync(path.join(folder, HISTORY_FILE), 'utf8')) as History
  const violations = violationsOf(history)
  const isBroken = exitCode !== 0
  const isKept = options.isKept || isBroken || (violations.length > 0 && !options.isSabotaged)
  if (!isKept) rmSync(folder, { recursive: true })
  return { history, violations, isBroken, folder: isKept ? folder : undefined }
}
