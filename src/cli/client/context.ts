/** The context of every command: the API, its output streams, and its interruption. */
import type { ErrorBody } from '../../system/errors.ts'
import { onAbort } from '../../system/waiting.ts'
import { ApiClient, DEFAULT_API } from './api-client.ts'
import { configuredApi } from './configured-api.ts'
import { failure, INTERRUPTED } from './failure.ts'
import type { SshFlags } from '../ssh/ssh-flags.ts'
import { adviceOverSsh } from '../ssh/ssh-advice.ts'
import { LiveLines } from '../terminal/live-lines.ts'
import { readTokenFile } from './token.ts'

/** The options that every command has. */
export interface CommonOptions {
  readonly api?: string
  readonly tokenFile?: string
  readonly json?: boolean
  readonly verbose?: boolean
}

/** When `--api` lists several agents, an agent that does not answer within this time is skipped. */
const PROBE_MS = 5000

/** A command's surroundings. */
export class Context {
  readonly isJson: boolean
  /** Ids are printed only with --verbose. Scripts get them from JSON. */
  readonly isVerbose: boolean
  /** Progress and errors; standard output has the result alone. */
  readonly live: LiveLines
  /** Aborts at the first Ctrl-C or SIGTERM. */
  readonly interrupted: AbortSignal
  readonly #options: CommonOptions & SshFlags
  readonly #apis: readonly ApiClient[]
  #api: ApiClient
  readonly #interruption = new AbortController()
  readonly #endSignals: () => void
  readonly #closing = new AbortController()
  /** Aborts when the command has ended. */
  readonly closed: AbortSignal = this.#closing.signal

  private constructor(apis: readonly ApiClient[], options: CommonOptions) {
    const { json = false, verbose = false } = options
    this.#options = options
    this.#apis = apis
    this.#api = apis[0]!
    this.isJson = json
    this.isVerbose = verbose
    this.live = new LiveLines(process.stderr)
    const abort = this.#interruption
    this.interrupted = abort.signal
    const interrupt = (): void => {
      // A second signal exits at once.
      if (abort.signal.aborted) process.exit(INTERRUPTED)
      abort.abort()
    }
    process.on('SIGINT', interrupt)
    process.on('SIGTERM', interrupt)
    this.#endSignals = () => {
      process.off('SIGINT', interrupt)
      process.off('SIGTERM', interrupt)
    }
  }

  /** Errors: usage. */
  static async open(options: CommonOptions): Promise<Context> {
    const token = options.tokenFile === undefined ? process.env['POLYCAST_TOKEN'] : await readTokenFile(options.tokenFile)
    const urls = (options.api ?? process.env['POLYCAST_API'] ?? (await configuredApi()) ?? DEFAULT_API).split(',')
    const context = new Context(await Promise.all(urls.map((url) => ApiClient.at(url.trim(), token))), options)
    await context.chooseAgent()
    return context
  }

  /**
   * Creates the context for a command that starts its own agent and then passes it to `useAgent`. The environment variables and files that
   * point to an existing cluster are ignored.
   */
  static async overSsh(options: CommonOptions): Promise<Context> {
    return new Context([await ApiClient.at(DEFAULT_API)], options)
  }

  async useAgent(url: string): Promise<void> {
    this.#api = await ApiClient.at(url)
  }

  get isOverSsh(): boolean {
    return this.#options.ssh !== undefined
  }

  /** The agent that the command talks to. */
  get api(): ApiClient {
    return this.#api
  }

  /** When `--api` lists several agents, keeps the current agent if it answers. Otherwise switches to the first agent that does. */
  async chooseAgent(): Promise<void> {
    if (this.#apis.length === 1) return
    for (const api of new Set([this.#api, ...this.#apis])) {
      // If no agent answers, the command's own request reports why.
      if ((await api.json('GET /readyz', { signal: AbortSignal.timeout(PROBE_MS) }).catch(() => undefined)) === undefined) continue
      if (api !== this.#api) this.note(`polycast: ${this.#api.url} does not answer; using ${api.url}\n`)
      this.#api = api
      return
    }
  }

  /** Ends the command's work as Ctrl-C does. */
  interrupt(): void {
    this.#interruption.abort()
  }

  /** Gives signals back to Node, and ends the work in the background. */
  close(): void {
    this.#closing.abort()
    this.#endSignals()
  }

  [Symbol.dispose](): void {
    this.close()
  }

  /** Prints a command's result: the document if --json was given, and the text otherwise. */
  report(document: unknown, text: () => string): void {
    if (this.isJson) this.printJson(document)
    else this.print(text())
  }

  /** Prints one JSON document on standard output. */
  printJson(document: unknown): void {
    const line = `${JSON.stringify(this.advised(document))}\n`
    this.live.afterQuestion(() => process.stdout.write(line))
  }

  /** Over ssh, returns a copy of a document in which each field `error` has the advice that fits this command. */
  advised<Document>(document: Document): Document {
    if (!this.isOverSsh) return document
    const advise = (key: string, value: Partial<ErrorBody> | undefined): unknown =>
      key === 'error' && value?.advice !== undefined ? { ...value, advice: adviceOverSsh(value as ErrorBody, this.#options) } : value
    return JSON.parse(JSON.stringify(document, advise)) as Document
  }

  /** Clears the progress lines, and prints text on standard output. */
  print(text: string): void {
    this.live.clear()
    this.live.afterQuestion(() => process.stdout.write(text))
  }

  /** Prints text on standard error, above the progress lines. */
  note(text: string): void {
    this.live.print(text)
  }

  /** Copies bytes to standard output, at the speed of its reader. */
  async copyOut(bytes: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const piece of bytes) await this.writeOut(piece)
  }

  /** Writes bytes to standard output. Resolves once their buffer may be reused. The stream's own listener deals with errors. */
  async writeOut(piece: Uint8Array): Promise<void> {
    await new Promise((resolve) => process.stdout.write(piece, resolve))
  }
}

/**
 * The effect of Ctrl-C on a command. `fail`: it fails with the error `cancelled`. `end`: it ends without a message, with the exit code that
 * shells expect; this suits commands without an end of their own. `handle`: the command watches `interrupted` itself.
 */
export type OnInterrupt = 'fail' | 'end' | 'handle'

/** Runs a command in a context of its own, and returns its exit code. */
export async function withContext(
  options: CommonOptions,
  onInterrupt: OnInterrupt,
  run: (context: Context) => Promise<number>,
): Promise<number> {
  using context = await Context.open(options)
  if (onInterrupt === 'handle') return await run(context)
  context.api.endWith(context.interrupted)
  const interrupted = new Promise<void>((resolve) => onAbort(context.interrupted, resolve)).then(async () => {
    if (onInterrupt === 'end') return INTERRUPTED
    throw await failure('cancelled', { reason: 'Ctrl-C' })
  })
  // An interruption aborts the command's request too, which is not a failure of its own.
  const ended = run(context).catch((error: unknown) => (context.interrupted.aborted ? interrupted : Promise.reject(error)))
  return await Promise.race([ended, interrupted])
}
