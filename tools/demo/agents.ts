/**
 * The agents of the demonstration: processes of their own on loopback addresses, each with a data directory below one folder.
 *
 * They get any free ports and say in their `ready` line which. They are ended by their process ids: asked first, killed when
 * that takes too long.
 */
import { spawn, type ChildProcess } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

/** The command line as it was built. */
export const POLYCAST: string = path.resolve(import.meta.dirname, '../../cli/main.js')

/** An agent that takes orders. */
export interface Agent {
  readonly name: string
  readonly gossip: string
  /** URL of its API. */
  readonly http: string
  /** The API asks a caller in another network namespace for it. */
  readonly token: string
  readonly pid: number
}

export interface AgentsOptions {
  /** Data directories are made below it. */
  readonly folder: string
  /** Further flags for every agent. */
  readonly flags: readonly string[]
  /** Called when an agent ends without being told to. */
  readonly onDeath: (error: Error) => void
}

/** The heap limit of an agent, so that a leak ends the agent and not the machine. */
const HEAP_MIB = 160
const READY_LIMIT_MS = 120_000
const STOP_LIMIT_MS = 5000
/** A lane outlasts its content by more than this, so none is missed. */
const LANES_EVERY_MS = 8000
const STDERR_KEPT = 4000

export class Agents {
  readonly #options: AgentsOptions
  readonly #children: Set<ChildProcess> = new Set()
  #isStopping = false

  constructor(options: AgentsOptions) {
    this.#options = options
  }

  /** Starts an agent, behind the command prefix `launcher`, and waits until it is ready. Rejects with its output if it fails. */
  start(name: string, host: string, flags: readonly string[], launcher: readonly string[] = []): Promise<Agent> {
    const ports = ['--gossip-port', '0', '--swarm-port', '0', '--http-port', '0']
    const data = path.join(this.#options.folder, name)
    const args = [`--max-old-space-size=${HEAP_MIB}`, POLYCAST, 'agent', '--name', name, '--bind', host, '--data', data, ...ports]
    const [command, ...prefix] = [...launcher, process.execPath]
    const child = spawn(command, [...prefix, ...args, '--log-level', 'warn', '--log-format', 'text', ...this.#options.flags, ...flags], {
      env: withoutPolycast(process.env),
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#children.add(child)
    let said = ''
    child.stderr.setEncoding('utf8')
    child.stderr.on('data', (text: string) => {
      said = (said + text).slice(-STDERR_KEPT)
    })
    return new Promise<Agent>((resolve, reject) => {
      let isReady = false
      const limit = setTimeout(
        () => reject(new Error(`agent ${name} was not ready within ${READY_LIMIT_MS / 1000} s. It said:\n${said}`)),
        READY_LIMIT_MS,
      )
      child.on('error', (error) => reject(new Error(`agent ${name} could not be started: ${error.message}`)))
      child.on('close', (code, signal) => {
        clearTimeout(limit)
        this.#children.delete(child)
        const error = new Error(`agent ${name} ended by itself (${signal ?? `exit code ${code}`}). It said:\n${said}`)
        if (!isReady) reject(error)
        else if (!this.#isStopping) this.#options.onDeath(error)
      })
      let line = ''
      child.stdout.setEncoding('utf8')
      child.stdout.on('data', (text: string) => {
        line += text
        const found = /^ready name=\S+ gossip=(?<gossip>\S+) swarm=\S+ http=(?<http>\S+)$/m.exec(line)?.groups
        if (found === undefined || isReady) return
        isReady = true
        clearTimeout(limit)
        const token = readFileSync(path.join(data, 'api-token'), 'utf8').trim()
        resolve({ name, gossip: found['gossip'] ?? '', http: found['http'] ?? '', token, pid: child.pid ?? 0 })
      })
    })
  }

  /** Ends all agents; resolves when none is left. */
  async stop(): Promise<void> {
    this.#isStopping = true
    await Promise.all([...this.#children].map((child) => stopChild(child)))
  }
}

/** The most lanes that each agent has had until `work` ended. */
export async function mostLanes(agents: readonly Agent[], work: Promise<unknown>): Promise<number[]> {
  const ended = Promise.allSettled([work])
  let most = agents.map(() => 0)
  for (let isOver = false; !isOver;) {
    isOver = (await Promise.race([ended, sleep(LANES_EVERY_MS, undefined, { ref: false })])) !== undefined
    const counts = await Promise.all(agents.map(lanesOf))
    most = most.map((count, index) => Math.max(count, counts[index]!))
  }
  return most
}

async function lanesOf({ name, http, token }: Agent): Promise<number> {
  const answer = await fetch(`${http}/metrics`, { headers: { authorization: `Bearer ${token}` } })
  const count = /^polycast_lanes (\d+)$/m.exec(await answer.text())?.[1]
  if (count === undefined) throw new Error(`the metrics of ${name} have no polycast_lanes.`)
  return Number(count)
}

/** Asks a process to end and kills it when that takes too long; resolves when it is gone. */
export async function stopChild(child: ChildProcess): Promise<void> {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return
  const gone = new Promise<void>((resolve) => {
    child.once('exit', () => resolve())
  })
  child.kill('SIGTERM')
  const limit = setTimeout(() => child.kill('SIGKILL'), STOP_LIMIT_MS)
  await gone
  clearTimeout(limit)
}

/** The environment without the variables that would configure the agents. */
export function withoutPolycast(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !name.startsWith('POLYCAST_') && name !== 'NODE_OPTIONS'))
}
