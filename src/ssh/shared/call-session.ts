/**
 * The calling end of Polycast's process on a host. It makes calls, and takes the connections of the host's agent.
 * Under sudo the calls and their answers are sealed, because sudo may log all input and output.
 */
import type { Duplex } from 'node:stream'
import { deserialiseError, fail, type PolycastError } from '../../system/errors.ts'
import { awakeClock } from '../../system/time/clock.ts'
import { unlessAborted, within } from '../../system/waiting.ts'
import { asRecord } from '../../core/lib/unknown-values.ts'
import { HOST_COMMAND } from './host-context.ts'
import { CallSeal, SEAL_CALL } from './call-seal.ts'
import { Channels } from './channels.ts'
import { lastWords } from './login-failure.ts'
import type { Pipes, RemoteShell, ScriptResult } from './remote-shell.ts'

/** How long to wait for the shell's report after the process has ended. The shell normally prints it at once. */
const REPORT_MS = 2000
/** A shell adds this to the number of the signal that has ended a program. */
const SIGNALLED = 128

/** The functions that the process runs for each call. */
export type CallTable<Calls> = Record<keyof Calls, (host: never, params: never) => unknown>

/** Checks the result of each call. */
export type Answers<Calls> = Record<keyof Calls, { safeParse(result: unknown): { success: boolean; data?: unknown } }>

export class CallSession<Calls extends CallTable<Calls>> {
  readonly name: string
  readonly shell: RemoteShell
  /** Called for each connection that the host's agent opens, to make the matching connection on this machine. */
  connect: () => Duplex | undefined = () => undefined
  readonly #channels: Channels
  readonly #answers = new Map<unknown, (answer: Record<string, unknown>) => void>()
  readonly #shapes: Answers<Calls>
  #seal: Promise<CallSeal> | undefined
  #lastId = 0

  private constructor(shell: RemoteShell, pipes: Pipes, shapes: Answers<Calls>) {
    this.#shapes = shapes
    this.name = shell.target.name
    this.shell = shell
    this.#channels = new Channels(pipes, {
      onMessage: (message) => this.#answers.get(asRecord(message)['id'])?.(asRecord(message)),
      connect: () => this.connect(),
      onBroken: (reason, rest) => void this.#broken(reason, rest),
    })
    pipes.input.once('close', () => this.#channels.close())
  }

  /**
   * Starts the process. `program` is the shell's command line for `polycast` on that host. If it does not start, or is not of this
   * `version`, the result says why and the shell stays usable. Errors: ssh-lost.
   */
  static async start<Calls extends CallTable<Calls>>(
    shell: RemoteShell,
    program: string,
    version: string,
    shapes: Answers<Calls>,
  ): Promise<CallSession<Calls> | ScriptResult> {
    const started = await shell.handOver(`${program} ${HOST_COMMAND} ${version}`)
    return 'code' in started ? started : new CallSession(shell, started, shapes)
  }

  /** A malformed answer ends the connection. Errors: ssh-lost, and those of the call. */
  async call<Name extends keyof Calls & string>(name: Name, params: Parameters<Calls[Name]>[1]): Promise<Awaited<ReturnType<Calls[Name]>>> {
    const seal = this.shell.isElevated ? await (this.#seal ??= this.#openSeal()) : undefined
    const answer = await this.#ask(seal === undefined ? { name, params } : { sealed: seal.close({ name, params }) })
    const opened = seal === undefined ? answer : seal.open(answer['sealed'])
    if (opened?.['error'] !== undefined) throw deserialiseError(opened['error'])
    const { success, data } = this.#shapes[name].safeParse(opened?.['result'])
    if (opened === undefined || !success) throw this.#malformed(name)
    return data as Awaited<ReturnType<Calls[Name]>>
  }

  /** Resolves when the host's process has ended. Never rejects. */
  close(): Promise<void> {
    this.#channels.close()
    return this.shell.close()
  }

  #ask(call: object): Promise<Record<string, unknown>> {
    const id = ++this.#lastId
    const answer = new Promise<Record<string, unknown>>((resolve) => this.#answers.set(id, resolve))
    this.#channels.tell({ id, ...call })
    return unlessAborted(answer, this.shell.ended).finally(() => this.#answers.delete(id))
  }

  async #openSeal(): Promise<CallSeal> {
    const seal = new CallSeal()
    const { result } = await this.#ask({ name: SEAL_CALL, params: seal.publicKey })
    if (!seal.agree(result)) throw this.#malformed(SEAL_CALL)
    return seal
  }

  /** Ends the connection, and returns the error. */
  #malformed(call: string): PolycastError {
    const error = fail('ssh-lost', { host: this.name, reason: `its answer to ${call} is malformed` })
    this.shell.abort(error)
    return error
  }

  async #broken(reason: string, rest: Buffer | undefined): Promise<void> {
    // If ssh exits during this wait, the shell is aborted with ssh's reason, which takes precedence over the one below.
    const ended = rest && (await within(awakeClock, REPORT_MS, this.shell.resultAfter(rest)).catch(() => undefined))
    this.shell.abort(fail('ssh-lost', { host: this.name, reason: ended === undefined ? reason : `its process ${endText(ended)}` }))
  }
}

/** Describes how a program ended, in words that complete a sentence such as "its process …". */
export function endText({ code, output }: ScriptResult): string {
  const how = code > SIGNALLED ? `was ended by signal ${code - SIGNALLED}` : `exited with ${code}`
  return lastWords(output) === '' ? how : `${how} (${lastWords(output)})`
}
