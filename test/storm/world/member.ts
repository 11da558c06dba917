/** One member of a storm: its agent over all its starts, and the ways to talk to it. */
import { readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import path from 'node:path'
import type { ErrorBody } from '#src/system/errors.js'
import type { Agent, LogLine } from '../../testing/cluster.ts'
import { EVERYBODY } from '../history.ts'
import type { Recorder } from '../recorder.ts'
import { onJsonLines, startCommand, type Command } from './commands.ts'
import type { LoopDisk } from './loop-disk.ts'
import { runTool } from './run-tool.ts'
import type { AgentInfo } from '#src/agent/api/http/schemas/schemas.js'

export interface Call<Line> {
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
  /** Gets each line of the answer. */
  readonly hear?: (line: Line) => void
  /** By default the call is given up after half a minute. */
  readonly signal?: AbortSignal
}

export type Answer<Line> = (Line & { readonly error?: ErrorBody }) | undefined

const CALL_TIMEOUT_MS = 30_000

export class Member {
  readonly name: string
  readonly agent: Agent
  /** The addresses of its last start. */
  addresses: Partial<AgentInfo['addresses']> = {}
  /** Its agent is ready and has not been told to end. */
  isMeantToRun = false
  /** Its disk is broken, so its agent may end with an error. */
  mayEnd = false
  /** The number of commands that run on its host. They keep the token that they have read at their start. */
  commands = 0
  /** The disk of the data directory first. Empty if the member has no disks that can hang and break. */
  readonly disks: readonly LoopDisk[]
  /** The former bytes of damaged files, by their paths. The operator puts a file back if the agent refuses to start and names it. */
  readonly backups: Map<string, Buffer> = new Map()
  /** The lines of its log that tell of an orderly end for which a disk gave cause. */
  readonly expectedLines: Set<LogLine> = new Set()
  #token = ''
  readonly #recorder: Recorder
  readonly #connections: http.Agent

  constructor(agent: Agent, recorder: Recorder, disks: readonly LoopDisk[]) {
    this.disks = disks
    this.name = agent.name
    this.agent = agent
    this.#recorder = recorder
    // From another host the API answers only over TLS.
    const ca = readFileSync(path.join(agent.dataDirectory, 'trust/authorities.pem'))
    this.#connections = agent.launcher.length === 0 ? new http.Agent() : new https.Agent({ ca, servername: agent.name })
  }

  /** Its API, as other machines reach it. */
  get api(): string {
    return `${this.#connections instanceof https.Agent ? 'https' : 'http'}://${this.agent.address}:${this.#port}`
  }

  get isReadable(): boolean {
    return this.disks.every(({ state }) => state === 'sound' || state === 'frozen')
  }

  /** A write to a frozen disk would stop the storm's own process. */
  get isWritable(): boolean {
    return this.disks.every(({ state }) => state === 'sound')
  }

  get #port(): string {
    return this.agent.http.split(':').at(-1)!
  }

  get #tokenFile(): string {
    return path.join(this.agent.dataDirectory, 'api-token')
  }

  /** Rejects if the agent does not come up. No storm can go on then. */
  async start(): Promise<void> {
    const logged = this.agent.log.length
    let isReady = false
    let failure: unknown
    this.agent.start().then(
      () => (isReady = true),
      (error: unknown) => (failure = error),
    )
    let addresses: AgentInfo['addresses'] | undefined
    await this.#until('starts', async () => {
      if (isReady) addresses = (await this.call<Partial<AgentInfo>>('GET', '/v1/agent'))?.addresses
      return failure !== undefined || addresses !== undefined
    })
    const [named, bytes] = [...this.backups].find(([file]) => String(failure).includes(`${file} `)) ?? []
    if (named !== undefined) {
      this.#recorder.note(EVERYBODY, `${this.name} refuses to start, and its operator restores ${named}`)
      this.expectEnd(logged)
      this.backups.delete(named)
      // Unless it is synced, a later power cut would empty it again.
      writeFileSync(named, bytes!, { mode: 0o600, flush: true })
      return await this.start()
    }
    if (addresses === undefined) throw new Error(`${this.name} does not start`, { cause: failure })
    this.addresses = addresses
    this.#reservePorts()
    this.isMeantToRun = true
  }

  /** Accepts an error message and its advice among the lines of the log from this one on. A stack trace stays a bug. */
  expectEnd(firstLine: number): void {
    for (const line of this.agent.log.slice(firstLine)) {
      const isError = line['logCode'] === 'agent-failed' && /"code":"data-dir-/.test(JSON.stringify(line))
      if (isError || (line.level === 'stderr' && /^(polycast: | {2}\S)/.test(line.msg))) this.expectedLines.add(line)
    }
  }

  /** Keeps the kernel from giving the agent's ports to another socket of its host before a restart has bound them again. */
  #reservePorts(): void {
    const { launcher, gossip, swarm, http: api } = this.agent
    const ports = [gossip, swarm, api].flatMap((address) => /:(\d+)$/.exec(address)?.[1] ?? [])
    if (launcher.length > 0) runTool([...launcher, 'tee', '/proc/sys/net/ipv4/ip_local_reserved_ports'], [ports.join()])
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.isMeantToRun = false
    if (signal === 'SIGTERM') {
      this.agent.signal(signal)
      const hasEnded = await this.#until('ends after SIGTERM', () => !this.agent.isRunning)
      if (hasEnded && this.agent.exit !== 0) this.#recorder.crash(this.name, `the agent ends with ${this.agent.exit} after SIGTERM`)
    }
    await this.agent.end('SIGKILL')
  }

  /** Gives the last line of the answer, whatever its status, or undefined if the agent has given none. */
  call<Line = object>(method: string, route: string, { body, headers, hear, signal }: Call<Line> = {}): Promise<Answer<Line>> {
    const authorization = `Bearer ${this.#readToken()}`
    const options = {
      method,
      headers: { authorization, 'content-type': 'application/json', ...headers },
      agent: this.#connections,
      signal: signal ?? AbortSignal.timeout(CALL_TIMEOUT_MS),
    }
    return new Promise((resolve) => {
      let last: Answer<Line>
      const request = (this.#connections instanceof https.Agent ? https : http).request(this.api + route, options, (response) => {
        onJsonLines<NonNullable<Answer<Line>>>(response, (line) => {
          last = line
          hear?.(line)
        })
        response.on('close', () => setImmediate(() => resolve(last)))
      })
      request.on('error', () => resolve(last)).end(body === undefined ? undefined : JSON.stringify(body))
    })
  }

  /** Starts a command on its host. */
  command<Line>(words: readonly string[], hear: (line: Line) => void): Command {
    const address = this.agent.launcher.length === 0 ? this.agent.address : '127.0.0.1'
    const target = ['--api', `http://${address}:${this.#port}`, '--token-file', this.#tokenFile]
    const command = startCommand(this.agent.launcher, [...words, ...target], hear)
    this.commands++
    void command.ended.then(() => this.commands--)
    return command
  }

  /** While the file is unreadable or garbled, the last token stands in. */
  #readToken(): string {
    try {
      this.#token = /^[!-~]+$/.exec(readFileSync(this.#tokenFile, 'utf8').trim())?.[0] ?? this.#token
    } catch {
      // The agent refuses the call then.
    }
    return this.#token
  }

  #until(what: string, condition: () => boolean | Promise<boolean>): Promise<boolean> {
    return this.#recorder.until({ check: 'hang', subject: this.name, what: `${this.name} ${what}`, parties: [] }, condition)
  }
}
