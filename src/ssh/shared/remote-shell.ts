/**
 * A POSIX shell on a host, at the other end of the system's ssh (docs/specs/23-ssh.md §1).
 *
 * The login shell may be csh or fish, so it gets only the words `exec sh`. Scripts then travel on standard input, where no other user of
 * the host can read them. Lines with a random mark frame each answer, so a login script may print anything.
 *
 * A shell reads ahead. So input for a script is sent only once the script runs, and the next script only once it has ended. After each
 * script the shell exits unless the next line is the mark. Input that a script has left unread therefore never runs as commands.
 */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import type { Readable, Writable } from 'node:stream'
import { explainError } from '../../agent/base/errno.ts'
import { fail, type PolycastError } from '../../agent/base/errors.ts'
import { awakeClock } from '../../agent/base/time/clock.ts'
import { unlessAborted, within } from '../../agent/base/waiting.ts'
import { shellWord } from '../../core/lib/escaped-text.ts'
import type { SshTarget } from './host-list.ts'
import { lastWords, loginFailure } from './login-failure.ts'
import { sshOptions, type OptionWishes } from './ssh-options.ts'

/**
 * A background loop that writes a byte every second. Without traffic, the host's TCP would not notice a lost connection, and the shell
 * would keep waiting for input.
 */
const KEEP_WRITING = String.raw`(while sleep 1 2>/dev/null && kill -0 $$ 2>/dev/null && printf '\000' >&2; do :; done) </dev/null >/dev/null & writer=$!`
const STOP_WRITING = '[ -z "$writer" ] || kill "$writer" 2>/dev/null; writer='
/** Only this much of the most recent output is kept. */
const MAX_OUTPUT_CHARACTERS = 64 * 1024
/** After ssh has exited, its master connection may keep the pipes open. So the wait for their last bytes is limited to this time. */
const LAST_WORDS_MS = 200
/** The time that a host gets to shut down cleanly. */
const CLOSE_MS = 15_000

export interface ScriptResult {
  readonly code: number
  /** Standard output and standard error. */
  readonly output: string
}

export interface Pipes {
  readonly input: Readable
  readonly output: Writable
}

export class RemoteShell {
  readonly target: SshTarget
  /** Aborts with a `PolycastError` when the connection has ended. */
  readonly ended: AbortSignal
  readonly #end = new AbortController()
  readonly #ssh: ChildProcessWithoutNullStreams
  readonly #exit: Promise<void>
  readonly #mark = `polycast-${randomBytes(8).toString('hex')}`
  #output = ''
  #errors = ''
  #onOutput: () => void = () => undefined
  #isLoggedIn = false

  /** Starts ssh. `sshCommand` is a command line of this machine's shell, as in `GIT_SSH_COMMAND`. */
  constructor(target: SshTarget, sshCommand: string, wishes: OptionWishes = {}) {
    const { name, host, user, port } = target
    this.target = target
    this.ended = this.#end.signal
    const login = [...(user === undefined ? [] : ['-l', user]), ...(port === undefined ? [] : ['-p', String(port)])]
    const options = [...sshOptions(sshCommand, wishes), ...login]
    // ssh runs detached, in a session of its own, so it has no terminal to prompt on. BatchMode alone would not stop the prompts for a jump
    // host. Ctrl-C does not reach ssh either, so the command can still cancel its delivery.
    this.#ssh = spawn('/bin/sh', ['-c', `exec env ${withFirst(sshCommand, login)} "$@"`, 'ssh', '-T', '-x', ...options, host, 'exec sh'], {
      detached: true,
      env: { SSH_ASKPASS_REQUIRE: 'never', ...process.env },
    })
    this.#exit = new Promise((resolve) => {
      const closed = new Promise((close) => this.#ssh.once('close', close))
      this.#ssh.on('error', (error) =>
        resolve(this.abort(fail('ssh-failed', { host: name, reason: explainError(error), variant: 'local' }))),
      )
      this.#ssh.once('exit', (code) => void within(awakeClock, LAST_WORDS_MS, closed).then(() => resolve(this.#exited(code))))
    })
    if (this.#ssh.pid === undefined) return
    // Errors of the pipes are ignored: when one breaks, ssh exits next, and its exit gives the reason.
    for (const pipe of this.#ssh.stdio) pipe!.on('error', () => undefined)
    this.#ssh.stdout.on('data', this.#hear)
    this.#ssh.stderr.on('data', (bytes: Buffer) => {
      this.#errors = (this.#errors + bytes.toString().replaceAll('\0', '')).slice(-MAX_OUTPUT_CHARACTERS)
    })
  }

  /** The last lines of the error output of ssh and the host. */
  get lastWords(): string {
    return lastWords(this.#errors)
  }

  /** Resolves once the shell runs in the home directory, which a login script may have left. Errors: ssh-failed. */
  async logIn(): Promise<void> {
    if (this.#ssh.pid !== undefined) this.#send(`cd || cd /; ${KEEP_WRITING}; trap ${shellWord(STOP_WRITING)} EXIT`)
    await this.#result()
    this.#isLoggedIn = true
    this.#errors = ''
  }

  /**
   * Runs a script in a subshell, one at a time. The script must read exactly the bytes of `input`, because no end-of-file follows them.
   * `onOutput` is called whenever the script prints.
   * Errors: ssh-lost.
   */
  async run(script: string, input?: AsyncIterable<Uint8Array> | Iterable<Uint8Array>, onOutput?: () => void): Promise<ScriptResult> {
    this.#send(`echo ${this.#mark}:begun; (${script}\n) 2>&1${input === undefined ? ' </dev/null' : ''}`)
    await this.#until('begun')
    for await (const piece of input ?? []) await unlessAborted(new Promise((resolve) => this.#ssh.stdin.write(piece, resolve)), this.ended)
    return this.#result(onOutput)
  }

  /**
   * Runs a command line with a line of text as its last argument. Once the program prints that line, the connection is the caller's.
   * If the program ends before, the shell stays usable. Errors: ssh-lost.
   */
  async handOver(commandLine: string): Promise<Pipes | ScriptResult> {
    // The shell keeps the program's error output, and prints it when the program has ended.
    const running = `{ errors=$(${commandLine} ${this.#mark}:ready 2>&1 >&3 3>&-); code=$?; } 3>&1`
    this.#send(`${STOP_WRITING}; ${running}; ${KEEP_WRITING}; printf '%s\\n' "$errors"; (exit $code)`)
    const { word, output } = await this.#until(String.raw`ready|\d+`)
    if (word !== 'ready') return { code: Number(word), output }
    return { input: this.#ssh.stdout.off('data', this.#hear).pause(), output: this.#ssh.stdin }
  }

  /** Reads the shell's report on a program that has ended after `handOver`. `begun` is the part that the caller has read. */
  resultAfter(begun: Buffer): Promise<ScriptResult> {
    this.#hear(begun)
    this.#ssh.stdout.on('data', this.#hear)
    return this.#result()
  }

  /** Ends the input, and waits until the host has ended. */
  async close(): Promise<void> {
    if (!this.ended.aborted) this.#ssh.stdin.end()
    await within(awakeClock, CLOSE_MS, this.#exit)
    this.abort(fail('ssh-lost', { host: this.target.name, reason: 'the command has ended' }))
  }

  /** Ends ssh at once. All waiting calls reject with the error. */
  abort(error: PolycastError): void {
    if (this.ended.aborted) return
    this.#end.abort(error)
    const { pid, exitCode, signalCode } = this.#ssh
    if (pid === undefined) return
    for (const pipe of this.#ssh.stdio) pipe!.destroy()
    this.#ssh.unref()
    try {
      // The signal goes to the whole process group, which includes the ssh to a jump host.
      if (exitCode === null && signalCode === null) process.kill(-pid)
    } catch {
      // ssh has just exited by itself.
    }
  }

  #exited(code: number | null): void {
    const host = this.target.name
    if (this.#isLoggedIn) this.abort(fail('ssh-lost', { host, reason: this.lastWords || 'ssh has ended' }))
    else this.abort(loginFailure(host, code, code === 255 ? this.#errors : `${this.#errors}\n${this.#output}`))
  }

  #send(commands: string): void {
    const mark = this.#mark
    const guard = `IFS= read -r line && [ "$line" = ${mark} ] || exit`
    this.#ssh.stdin.write(`${this.#isLoggedIn ? `${mark}\n` : ''}{ ${commands}; echo ${mark}:$?; ${guard}; }\n`)
  }

  readonly #hear = (bytes: Buffer): void => {
    this.#output = this.#output.slice(-MAX_OUTPUT_CHARACTERS) + bytes.toString('latin1')
    this.#onOutput()
  }

  async #result(onOutput?: () => void): Promise<ScriptResult> {
    const { word, output } = await this.#until(String.raw`\d+`, onOutput)
    return { code: Number(word), output }
  }

  /** Waits for the mark with a word that matches `words`, and takes the output before it. */
  async #until(words: string, onOutput?: () => void): Promise<{ word: string; output: string }> {
    for (const line = new RegExp(`${this.#mark}:(${words})\n`); ;) {
      const found = line.exec(this.#output)
      if (found !== null) {
        const output = Buffer.from(this.#output.slice(0, found.index), 'latin1').toString()
        this.#output = this.#output.slice(found.index + found[0].length)
        return { word: found[1]!, output }
      }
      await unlessAborted(new Promise<void>((resolve) => (this.#onOutput = resolve)), this.ended)
      onOutput?.()
    }
  }
}

/**
 * Puts options directly behind the word `ssh` of a command line. ssh takes the first user and the first port that it is given, and those of
 * a host's entry have to win. A command without that word is left as it is.
 */
function withFirst(sshCommand: string, options: readonly string[]): string {
  const program = /^\s*(?:[^\s'"\\]+\s+)*?(?:[^\s'"\\=]*\/)?ssh(?=\s)/
  return sshCommand.replace(program, (head) => [head, ...options.map(shellWord)].join(' '))
}
