/** Shell commands as a user types them at an agent's machine, with pipes and other programs. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import type { TestContext } from 'node:test'
import { MAIN, until, watchCli, type Agent, type RunningCli } from './cluster.ts'

/** The time limit of a script. */
const LIMIT_SECONDS = 150

/** Runs a script in which `polycast` speaks with the agent. All its processes end with the test, or by `kill`. */
export function startShell(t: TestContext, agent: Agent, script: string, environment: NodeJS.ProcessEnv = process.env): RunningCli {
  const full = `set -eo pipefail; polycast() { "$NODE" "$MAIN" "$@"; }; ${script}`
  const [command, ...args] = [...agent.launcher, 'timeout', String(LIMIT_SECONDS), 'bash', '-c', full]
  const env = { ...environment, NODE: process.execPath, MAIN, POLYCAST_API: agent.http }
  const child = spawn(command, args, { env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
  const kill = (signal: NodeJS.Signals): void => {
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, signal)
  }
  t.after(() => kill('SIGKILL'))
  return { ...watchCli(child), kill }
}

/** The output of a script that has to succeed. */
export async function shell(t: TestContext, agent: Agent, script: string): Promise<string> {
  return outputOf(startShell(t, agent, script))
}

export async function outputOf({ result }: RunningCli): Promise<string> {
  const { code, stdout, stderr } = await result
  assert.equal(code, 0, `${stderr}\n${stdout.slice(0, 500)}`)
  return stdout
}

/** The complaint of a script that has to fail with this exit code. */
export async function refusal(t: TestContext, agent: Agent, script: string, exitCode: number): Promise<string> {
  const { code, stderr } = await startShell(t, agent, script).result
  assert.equal(code, exitCode, stderr)
  return stderr
}

/** Starts `polycast sub --verbose` with the rest of a command line, and waits until it listens. */
export async function listening(t: TestContext, agent: Agent, rest: string): Promise<RunningCli> {
  const running = startShell(t, agent, `polycast sub --verbose ${rest}`)
  await until(`sub ${rest} listens`, () => running.complained() !== '')
  assert.match(running.complained(), /^listening/)
  return running
}

/** Where a program is; empty where it is not installed. */
export function pathOf(program: string): string {
  return spawnSync('sh', ['-c', 'command -v "$0"', program], { encoding: 'utf8' }).stdout.trim()
}

/** Options of a test that is skipped without these programs. */
export function needs(...programs: string[]): { skip: string | false } {
  const missing = programs.filter((program) => pathOf(program) === '')
  return { skip: missing.length > 0 && `NOT TESTED: ${missing.join(', ')} is not installed` }
}
