/**
 * Runs agents as processes for the tests of all tiers. Each has an address of 127.0.0.0/8 that no other test process uses, and a data
 * directory that is removed at the end. Each is ended by its pid.
 *
 * These tests see the real program, not a simulation. A watchdog ends an agent that takes more memory than a correct one would, and fails
 * its test. So a leak fails a test and not the machine.
 */
import assert from 'node:assert/strict'
import { spawn, type ChildProcessByStdio } from 'node:child_process'
import { createCipheriv, createHash } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync, readFileSync, writeSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { Agent as Connections, request, type IncomingMessage } from 'node:http'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { text as textOf } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import type { SendOrder } from '#src/agent/deliveries/orders/order-requests.js'
import type { DeliveryEvent, DeliveryInfo, GetInfo, Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import type { MemberList } from '#src/agent/api/http/schemas/schemas-gossip.js'
import type { ContentList } from '#src/agent/api/http/schemas/schemas.js'
import type { ErrorBody } from '#src/system/errors.js'
import { unlistedFiles } from './unlisted-files.ts'

export const KIB = 1024
export const MIB: number = 1024 * KIB

/** The program as it ships. */
export const MAIN: string = path.join(import.meta.dirname, '../../bundle/polycast.cjs')
/** No agent of these tests needs a tenth of this; one that has it is ended. */
const MAX_RSS_BYTES = 1.5 * 1024 * MIB
const WATCH_EVERY_MS = 250
/** How long a condition may take to come true. No test is about this time: it only prevents hangs. */
export const PATIENCE_MS = 180_000
/** Flags for an event or a query whose deadline the test is not about. The command still ends when all members have reported. */
export const PATIENT: readonly string[] = ['--timeout', '2m']
/** Each look at a condition costs CPU in the test and in its agents. So the pauses grow to a tenth of the time waited. */
const POLL_MS = { least: 20, most: 200, share: 0.1 }
const MAX_LOG_LINES = 20_000
const SHOWN_LOG_LINES = 10
const KEPT_CONNECTIONS = new Connections({ keepAlive: true })

/** The result of a command of the CLI. */
export interface CliResult {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly stdout: string
  readonly stderr: string
}

/** A line of an agent's log. */
export interface LogLine {
  readonly msg: string
  readonly level: string | number
  readonly [key: string]: unknown
}

/** How an agent is started; further flags are those of `polycast agent`. */
export interface AgentStart {
  readonly join?: readonly Agent[]
  readonly flags?: readonly string[]
  /** By default a directory of its own. */
  readonly dataDirectory?: string
  /** By default an address of 127.0.0.0/8 that nobody else has. */
  readonly address?: string
  /** The command prefix for its process and its commands: `nsenter --net=…` on a host of the testbed. */
  readonly launcher?: readonly string[]
  /** Another program than the cluster's, for the agent and its commands. */
  readonly main?: string
}

type AgentProcess = ChildProcessByStdio<null, Readable, Readable>

/** Processes that run; a test process that is ended itself takes them with it. */
const running = new Map<AgentProcess, Agent>()
process.on('exit', () => {
  for (const child of running.keys()) child.kill('SIGKILL')
})
process.on('SIGINT', () => process.exit(1))
// The runner sends this signal to a test that hangs, and shows its output.
process.on('SIGTERM', () => {
  for (const { log } of running.values()) for (const line of log.slice(-SHOWN_LOG_LINES)) writeSync(2, `${JSON.stringify(line)}\n`)
  process.exit(1)
})

/** Resolves once the condition holds. Rejects with the description `what` when that takes too long. */
export async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const startedAt = performance.now()
  while (!(await condition())) {
    const waitedMs = performance.now() - startedAt
    assert.ok(waitedMs < PATIENCE_MS, `it never happened: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, Math.min(POLL_MS.most, Math.max(POLL_MS.least, POLL_MS.share * waitedMs))))
  }
}

/** The duration of a long-running test, ms: `seconds`, or the value of the environment variable `TEST_SECONDS`. */
export function runMs(seconds: number): number {
  return 1000 * Number(process.env['TEST_SECONDS'] ?? seconds)
}

/** Deterministic bytes from a seed, which neither compression nor reuse can shrink. */
export function sampleBytes(seed: string, bytes: number): Buffer {
  const key = createHash('sha256').update(seed).digest()
  return createCipheriv('aes-256-ctr', key, Buffer.alloc(16)).update(Buffer.alloc(bytes))
}

/** Deterministic lines as in a log. They compress to about a sixth, and differ enough for the chunker to find its cuts. */
export function sampleText(seed: string, bytes: number): Buffer {
  const ids = sampleBytes(seed, Math.ceil(bytes / 64) * 4).toString('hex')
  return Buffer.alloc(bytes, ids.replaceAll(/.{8}/g, 'GET /orders/$&/items HTTP/1.1 200 "-" "curl/8.5.0" cached\n'))
}

export function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

/** The SHA-256 of a file, in hex. */
export async function hashOf(file: string): Promise<string> {
  return sha256(await readFile(file))
}

/** Runs a command of the CLI to its end. */
export async function runCli(...args: string[]): Promise<CliResult> {
  return await startCli(...args).result
}

function launch(launcher: readonly string[], args: readonly string[], main: string = MAIN): AgentProcess {
  // No flag of V8 is given: with any of them, each thread compiles Node's own modules anew, and a start costs half as much again.
  const [command = '', ...rest] = [...launcher, process.execPath, main, ...args]
  return spawn(command, rest, { stdio: ['ignore', 'pipe', 'pipe'] })
}

/** Starts a command of the CLI; `kill` ends it by a signal. */
export function startCli(...args: string[]): RunningCli {
  return watchCli(launch([], args))
}

/** A command of the CLI that runs. */
export interface RunningCli {
  readonly result: Promise<CliResult>
  /** Its standard output so far. */
  readonly printed: () => string
  /** Its standard error so far. */
  readonly complained: () => string
  readonly kill: (signal: NodeJS.Signals) => void
}

export function watchCli(child: AgentProcess): RunningCli {
  const text = { stdout: '', stderr: '' }
  child.stdout.setEncoding('utf8').on('data', (piece: string) => (text.stdout += piece))
  child.stderr.setEncoding('utf8').on('data', (piece: string) => (text.stderr += piece))
  const result = once(child, 'close').then(([code, signal]) => ({
    code: code as number | null,
    signal: signal as NodeJS.Signals | null,
    stdout: text.stdout,
    // Any command may stand still on a busy machine. `complained` has these lines.
    stderr: text.stderr.replaceAll(/^polycast: No progress[.:] .*\n/gm, ''),
  }))
  return { result, printed: () => text.stdout, complained: () => text.stderr, kill: (signal) => void child.kill(signal) }
}

/** The agents of one test. */
export class Cluster {
  readonly directory: string
  readonly agents: Agent[] = []
  readonly #guard: NodeJS.Timeout
  readonly #tooLarge: string[] = []
  /** The data directories whose files must all be in the table. Earlier versions and programs with test hooks may write others. */
  readonly #checked = new Set<string>()
  readonly #main: string

  private constructor(directory: string, main: string) {
    this.directory = directory
    this.#main = main
    this.#guard = setInterval(() => this.#watch(), WATCH_EVERY_MS)
  }

  /** A cluster without agents; everything that it started and wrote is gone when the test ends. Its agents run `main`. */
  static async open(t: TestContext, main: string = MAIN): Promise<Cluster> {
    const cluster = new Cluster(await mkdtemp(path.join(tmpdir(), 'polycast-test-')), main)
    t.after(() => cluster.#close())
    return cluster
  }

  /** Starts an agent and waits until it is ready. */
  async start(name: string, options: AgentStart = {}): Promise<Agent> {
    const agent = new Agent(name, options.address ?? nextAddress(), {
      main: this.#main,
      ...options,
      dataDirectory: options.dataDirectory ?? path.join(this.directory, `data-${name}`),
    })
    this.agents.push(agent)
    if ((options.main ?? this.#main) === MAIN && agent.dataDirectory.startsWith(this.directory)) this.#checked.add(agent.dataDirectory)
    await agent.start()
    return agent
  }

  /** Starts one agent and then the others that join it, and waits until all know all. */
  async startAll(names: readonly string[], options: (name: string) => AgentStart = () => ({})): Promise<Agent[]> {
    const [first = '', ...others] = names
    const seed = await this.start(first, options(first))
    await Promise.all(others.map((name) => this.start(name, { join: [seed], ...options(name) })))
    const agents = names.map((name) => this.agents.find((agent) => agent.name === name)!)
    await this.joined(...agents)
    return agents
  }

  /** A sender that takes its time, and a member that it may send to. */
  async slowPair(uploadRate: string): Promise<[sender: Agent, member: Agent]> {
    const [sender, member] = await this.startAll(['s', 'n1'], (name) => (name === 's' ? { flags: ['--upload-rate', uploadRate] } : {}))
    return [sender!, member!]
  }

  /** Waits until each of these agents sees each other one alive. */
  async joined(...agents: Agent[]): Promise<void> {
    for (const agent of agents) {
      await until(`${agent.name} sees ${agents.length} members alive`, async () => {
        const alive = (await agent.members()).filter(({ status }) => status === 'alive').map(({ name }) => name)
        return agents.every(({ name }) => alive.includes(name))
      })
    }
  }

  /** Writes a file of the test's directory; gives its path. */
  async file(name: string, bytes: Uint8Array): Promise<string> {
    const file = path.join(this.directory, name)
    await mkdir(path.dirname(file), { recursive: true })
    await writeFile(file, bytes)
    return file
  }

  #watch(): void {
    for (const agent of this.agents) {
      if (agent.rssBytes() < MAX_RSS_BYTES) continue
      this.#tooLarge.push(agent.name)
      void agent.end('SIGKILL')
    }
  }

  async #close(): Promise<void> {
    await Promise.all(this.agents.map((agent) => agent.end('SIGKILL')))
    clearInterval(this.#guard)
    const unlisted = [...this.#checked].flatMap((directory) => unlistedFiles(directory))
    await rm(this.directory, { recursive: true, force: true })
    assert.deepEqual(this.#tooLarge, [], `agents that grew beyond ${MAX_RSS_BYTES} bytes and were ended`)
    assert.deepEqual(unlisted, [], 'files of data directories that need a row in data-files.ts')
  }
}

interface TestOrder extends Pick<SendOrder, 'selector' | 'dest' | 'id' | 'timeoutMs' | 'allow' | 'placing'> {
  /** Undefined leaves the field out. */
  readonly here?: boolean
}

/** One agent, over all its starts: a restarted one has the same name, data directory and ports. */
export class Agent {
  readonly name: string
  readonly address: string
  readonly dataDirectory: string
  readonly log: LogLine[] = []
  /** `host:port`, known once it was ready. */
  gossip = ''
  swarm = ''
  http = ''
  #options: AgentStart
  #process: AgentProcess | undefined
  #ended: Promise<unknown> = Promise.resolve()
  #stderr = ''

  constructor(name: string, address: string, options: AgentStart & { readonly dataDirectory: string }) {
    this.name = name
    this.address = address
    this.dataDirectory = options.dataDirectory
    this.#options = options
  }

  /** Starts it, again after it ended; resolves when it is ready, rejects with its last words when it ends before. */
  async start(): Promise<void> {
    const { join = [], flags = [], launcher = [] } = this.#options
    // By default, the time of earlier transfers would decide whether an update travels as a difference.
    const isOwnBuild = (this.#options.main ?? MAIN).startsWith(path.join(import.meta.dirname, '../../..'))
    const port = (known: string): string => known.split(':').at(-1) || '0'
    const ports = { 'gossip-port': port(this.gossip), 'swarm-port': port(this.swarm), 'http-port': port(this.http) }
    const usual = { name: this.name, data: this.dataDirectory, bind: this.address, ...ports, ...(isOwnBuild && { differences: 'off' }) }
    const args = [
      'agent',
      ...Object.entries(usual).flatMap(([name, value]) => (flags.includes(`--${name}`) ? [] : [`--${name}`, value])),
      ...join.flatMap((other) => ['--join', other.gossip]),
      ...flags,
    ]
    const child = launch(launcher, args, this.#options.main)
    this.#process = child
    this.#stderr = ''
    running.set(child, this)
    const ended = once(child, 'close').finally(() => running.delete(child))
    this.#ended = ended
    createInterface({ input: child.stderr }).on('line', (line) => this.#logged(line))
    const lines = createInterface({ input: child.stdout })
    const [first] = (await Promise.race([once(lines, 'line'), ended.then(() => [''])])) as [string]
    const ready = /^ready name=\S+ gossip=(\S+) swarm=(\S+) http=http:\/\/(\S+)$/.exec(first)
    if (ready === null) {
      await ended
      throw new Error(`${this.name} ended with ${child.exitCode ?? child.signalCode}: ${this.#stderr}`)
    }
    ;[, this.gossip = '', this.swarm = '', this.http = ''] = ready
  }

  /** Restarts an agent of an older version as one of this version. */
  async upgrade(): Promise<void> {
    const { main: _main, ...options } = this.#options
    this.#options = options
    await this.end('SIGTERM')
    await this.start()
  }

  /** Ends its process by a signal and waits until it is gone. */
  async end(signal: NodeJS.Signals): Promise<void> {
    this.#process?.kill(signal)
    await this.#ended
  }

  /** Waits until its process has ended by itself, and all of its log has been read. */
  async exited(): Promise<void> {
    await until(`${this.name} ends`, () => !this.isRunning)
    await this.#ended
  }

  /** Sends its process a signal that does not end it. */
  signal(signal: 'SIGSTOP' | 'SIGCONT' | 'SIGTERM' | 'SIGINT' | 'SIGHUP' | 'SIGUSR1' | 'SIGUSR2' | 'SIGWINCH'): void {
    this.#process?.kill(signal)
  }

  get isRunning(): boolean {
    return this.#process !== undefined && this.#process.exitCode === null && this.#process.signalCode === null
  }

  /** The exit code of its last process, or the signal that ended it. Null while it runs. */
  get exit(): number | NodeJS.Signals | null {
    return this.#process?.exitCode ?? this.#process?.signalCode ?? null
  }

  /** The prefix for commands on its host. */
  get launcher(): readonly string[] {
    return this.#options.launcher ?? []
  }

  get pid(): number | undefined {
    return this.#process?.pid
  }

  /** Resident memory of its process; 0 when it doesn't run. */
  rssBytes(): number {
    const { pid } = this
    if (!this.isRunning || pid === undefined) return 0
    try {
      return Number(readFileSync(`/proc/${pid}/statm`, 'utf8').split(' ')[1]) * 4096
    } catch {
      return 0 // It ended in between, or this is not Linux.
    }
  }

  /** A command of the CLI to this agent. */
  async cli(...args: string[]): Promise<CliResult> {
    return await this.startCli(...args).result
  }

  /** The same, while it runs. */
  startCli(...args: string[]): RunningCli {
    return watchCli(launch(this.launcher, [...args, '--api', this.http], this.#options.main))
  }

  /** A request to its API; the JSON of the answer, whatever its status. */
  async api<T>(method: string, route: string, body?: unknown): Promise<T> {
    return JSON.parse(await this.#ask(method, route, body)) as T
  }

  /** The body of the answer to a request. Tests poll by it, and `fetch` would cost several times the CPU. */
  async #ask(method: string, route: string, body?: unknown): Promise<string> {
    const json = body === undefined ? undefined : JSON.stringify(body)
    const content = json === undefined ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(json) }
    const headers = { ...this.#credentials(), ...content }
    // The agent may close an idle connection just as it is used again. So only requests that can be repeated share connections.
    const asking = request(`http://${this.http}${route}`, { method, headers, agent: method === 'GET' && KEPT_CONNECTIONS })
    try {
      return await textOf(
        await new Promise<IncomingMessage>((resolve, reject) => asking.on('error', reject).on('response', resolve).end(json)),
      )
    } catch (error) {
      if (!asking.reusedSocket) throw error
      return await this.#ask(method, route, body)
    }
  }

  /** The headers that an agent in a secured cluster requires. */
  #credentials(): Record<string, string> {
    const file = path.join(this.dataDirectory, 'api-token')
    const token = existsSync(file) ? readFileSync(file, 'utf8').trim() : ''
    return token === '' ? {} : { authorization: `Bearer ${token}` }
  }

  async members(): Promise<MemberList['members']> {
    // The API of an agent on a host of the testbed is on that host's loopback.
    if (this.#options.launcher !== undefined) return (JSON.parse((await this.cli('members', '--json')).stdout) as MemberList).members
    return (await this.api<MemberList>('GET', '/v1/members')).members
  }

  async contents(): Promise<ContentList['contents']> {
    if (this.#options.launcher !== undefined)
      return (JSON.parse((await this.cli('content', 'ls', '--json')).stdout) as ContentList).contents
    return (await this.api<ContentList>('GET', '/v1/contents')).contents
  }

  /** The text of all its metrics. */
  async metrics(): Promise<string> {
    return await this.#ask('GET', '/metrics')
  }

  async metric(name: string): Promise<number> {
    const text = await this.metrics()
    const line = text.split('\n').find((one) => one.startsWith(`${name} `))
    assert.ok(line !== undefined, `there is no metric ${name}`)
    return Number(line.split(' ')[1])
  }

  /** Orders a delivery and gives it as it ended. */
  async send(source: string, order: TestOrder): Promise<DeliveryInfo> {
    const answer = await this.api<DeliveryInfo | { delivery?: DeliveryInfo; error: ErrorBody }>(
      'POST',
      '/v1/deliveries?reply=end',
      this.#bodyOf(source, order),
    )
    if (!('error' in answer) || 'members' in answer) return answer
    assert.ok(answer.delivery !== undefined, answer.error.message)
    return answer.delivery
  }

  /** Orders a delivery and gives it as it began. */
  async begin(source: string, order: TestOrder): Promise<DeliveryInfo> {
    return await this.api<DeliveryInfo>('POST', '/v1/deliveries?reply=start', this.#bodyOf(source, order))
  }

  /** Most tests have one agent send and the others receive, so the sender is left out unless the order names it or says otherwise. */
  #bodyOf(source: string, order: TestOrder): object {
    return { source, ...(!order.selector.split(',').includes(`name=${this.name}`) && { here: false }), ...order }
  }

  async delivery(id: string): Promise<DeliveryInfo> {
    return await this.api<DeliveryInfo>('GET', `/v1/deliveries/${id}`)
  }

  /** Waits until a delivery ordered here has ended. */
  async ended(id: string): Promise<DeliveryInfo> {
    let info = await this.delivery(id)
    await until(`delivery ${id} ends`, async () => {
      info = await this.delivery(id)
      return info.state !== 'running'
    })
    return info
  }

  /** The bytes that a member has of a delivery that was ordered here. */
  async haveBytes(id: string, member: string): Promise<number> {
    return (await this.delivery(id)).members.find(({ name }) => name === member)?.haveBytes ?? 0
  }

  /** Fetches a URL or a content id into this agent's store, or into a file; gives the get as it ended. */
  async get(source: string, order: { output?: string; digest?: string; staleIfError?: boolean } = {}): Promise<GetInfo> {
    const answer = await this.api<GetInfo | { get: GetInfo; error: ErrorBody }>('POST', '/v1/gets?reply=end', { source, ...order })
    return 'get' in answer ? answer.get : answer
  }

  /** Where deliveries to this agent are written. */
  received(dest: string): string {
    return path.join(this.dataDirectory, 'files', dest)
  }

  /** Log lines whose message or fields have this text. */
  logged(text: string): LogLine[] {
    return this.log.filter((line) => JSON.stringify(line).includes(text))
  }

  #logged(line: string): void {
    if (this.log.length >= MAX_LOG_LINES) return
    try {
      this.log.push(JSON.parse(line) as LogLine)
    } catch {
      // Not a line of the log: a crash's last words, which are shown when the agent ends before it is ready.
      this.#stderr += `${line}\n`
      this.log.push({ msg: line, level: 'stderr' })
    }
  }
}

/** The receipt of a member. */
export function receiptOf(delivery: DeliveryInfo, member: string): Receipt {
  const receipt = delivery.members.find(({ name }) => name === member)?.receipt
  assert.ok(receipt !== undefined, `${member} has no receipt: ${JSON.stringify(delivery)}`)
  return receipt
}

/** The events that a command with `--json` printed. */
export function eventsOf(result: CliResult): DeliveryEvent[] {
  return result.stdout
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as DeliveryEvent)
}

/** Addresses by process id, so that test processes that run side by side do not meet. */
let addresses = 0
export function nextAddress(): string {
  addresses++
  return `127.${64 + ((process.pid >> 8) & 127)}.${process.pid & 255}.${addresses}`
}

/** A UDP port that nobody has at this moment. */
export async function freePort(): Promise<number> {
  const socket = createSocket('udp4')
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve))
  const { port } = socket.address()
  await new Promise<void>((resolve) => socket.close(resolve))
  return port
}
