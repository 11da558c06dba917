/**
 * A POSIX shell on a host, at the other end of the system's ssh (docs/specs/23-ssh.md §1).
 *
 * The login shell may be csh or fish, so it gets only the words `exec /bin/sh`. Scripts then travel on standard input, where no other
 * user can read them. Lines with a random mark frame each answer, so a login script may print anything.
 *
 * A shell reads ahead. So input for a script is sent only once the script runs, and the next script only once it has ended. After each
 * script the shell exits unless the next line is the mark. Input that a script has left unread therefore never runs as commands.
 */
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import type { Readable, Writable } from 'node:stream'
import { explainError } from '../../system/errno.ts'
import { fail, type PolycastError } from '../../system/errors.ts'
import { awakeClock } from '../../system/time/clock.ts'
import { unlessAborted, within } from '../../system/waiting.ts'
import { shellWord } from '../../core/lib/escaped-text.ts'
import { pathToBytes } from '../../core/lib/path-bytes.ts'
import type { SshTarget } from './host-list.ts'
import { lastWords, loginFailure } from './login-failure.ts'
import type { OptionWishes } from './ssh-options.ts'
import { endSsh, startSsh } from './ssh-process.ts'

/**
 * A background loop that writes a byte every second. Without traffic, the host's TCP would not notice a lost connection, and the shell
 * would keep waiting for input.
 */
const KEEP_WRITING = String.raw`(while sleep 1 2>/dev/null && kill -0 $$ 2>/dev/null && printf '\000' >&2; do :; done) </dev/null >/dev/null & writer=$!`
/** A loop that has only just started would lose a TERM in the traps that it has inherited, and keep the connection open for a second. */
const STOP_WRITING = '[ -z "$writer" ] || { kill -9 "$writer"; wait "$writer"; } 2>/dev/null; writer='
/** A shell that a signal ends would skip its trap for the exit, and a signal during that trap would cut it short. */
const TRAPS = `leave() { trap '' HUP PIPE TERM; ${STOP_WRITING}; eval "$at_exit"; at_exit=; }; trap leave EXIT; trap 'leave; exit' HUP PIPE TERM`
/** A login script that ends with `exec zsh` never runs the remote command. zsh reads its input line by line, so `sh` gets the rest. */
const LEAVE_ZSH = '[ -z "$ZSH_VERSION" ] || exec /bin/sh'
/** Only this much of the most recent output is kept. */
const MAX_OUTPUT_CHARACTERS = 64 * 1024
/** After ssh has exited, its master connection may keep the pipes open. So the wait for their last bytes is limited to this time. */
const LAST_WORDS_MS = 200
/** The time that a host gets to shut down cleanly. */
const CLOSE_MS = 15_000

/** Gets a script's output as it comes. */
export type Listener = (bytes: Buffer) => void

export interface ScriptResult {
  readonly code: number
  /** Standard output and standard error. */
  readonly output: string
}

/** The change of a shell's user. */
export interface Elevation {
  /** Gives the commands that replace the shell by one that runs `script`. They ask for a password by printing `prompt` as an error. */
  readonly command: (prompt: string, script: string) => string
  /** The first commands of the new shell. */
  readonly setUp: string
  /** `words` is the error output since the last prompt. */
  readonly answer: (words: string) => Promise<string>
}

export interface Pipes {
  readonly input: Readable
  readonly output: Writable
}

export class RemoteShell {
  readonly target: SshTarget
  /** Aborts with a `PolycastError` when the connection has ended. */
  readonly ended: AbortSignal
  /** The shortest time in which the shell has answered that it is ready for input; 0 before the first input. */
  roundTripMs = 0
  /** The time that the login has taken. */
  loginMs = 0
  /** Whether the shell runs through `--sudo`. */
  isElevated = false
  readonly #end = new AbortController()
  readonly #ssh: ChildProcessWithoutNullStreams
  readonly #exit: Promise<void>
  readonly #mark = `polycast-${randomBytes(8).toString('hex')}`
  #output = ''
  /** While a script's whole output is wanted: its earlier parts, and how many more characters it may have. */
  #captured: { readonly parts: string[]; left: number; readonly hear?: Listener } | undefined
  /** Commands that the shell gets with the next script. */
  #pending = ''
  #errors = ''
  #onOutput: () => void = () => undefined
  #isLoggedIn = false

  /** Starts ssh. `sshCommand` is a command line of this machine's shell, as in `GIT_SSH_COMMAND`. */
  constructor(target: SshTarget, sshCommand: string, wishes: OptionWishes = {}) {
    const { name } = target
    this.target = target
    this.ended = this.#end.signal
    this.#ssh = startSsh(target, sshCommand, wishes)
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

  /** Resolves once the shell has run `setUp` in the home directory, which a login script may have left. Errors: ssh-failed. */
  async logIn(setUp: string = ':'): Promise<ScriptResult> {
    if (this.#ssh.pid !== undefined) this.#send(entering(setUp))
    const askedAt = performance.now()
    const result = await this.#result()
    this.loginMs = performance.now() - askedAt
    this.#isLoggedIn = true
    this.#errors = ''
    return result
  }

  /**
   * Replaces the shell by another user's. If that fails, the connection ends, so no later script can run as the login user.
   * Errors: ssh-lost, those of `answer`.
   */
  async elevate({ command, setUp, answer }: Elevation): Promise<ScriptResult> {
    const prompt = `${this.#mark}:password`
    const listen = (): void => {
      if (!this.#errors.includes(prompt)) return
      const words = lastWords(this.#errors.slice(0, this.#errors.indexOf(prompt)))
      this.#errors = ''
      answer(words).then(
        (password) => this.#ssh.stdin.write(`${password}\n`),
        (error: PolycastError) => this.abort(error),
      )
    }
    this.#ssh.stderr.on('data', listen)
    this.#send(`${STOP_WRITING}; ${command(prompt, `echo ${this.#mark}:ready; exec /bin/sh`)}`)
    await this.#until('ready').finally(() => this.#ssh.stderr.off('data', listen))
    this.isElevated = true
    this.#send(entering(setUp), ':')
    return this.#result()
  }

  /**
   * Runs a script in a subshell, one at a time. The script must read exactly the bytes of `input`, because no end-of-file follows them.
   * `onOutput` is called whenever the script prints.
   * Errors: ssh-lost.
   */
  async run(script: string, input?: AsyncIterable<Uint8Array> | Iterable<Uint8Array>, onOutput?: () => void): Promise<ScriptResult> {
    await this.#start(script, input)
    return this.#result(onOutput)
  }

  /** As `run`, but returns all of the output, with a character for each byte. More than `maxBytes` end the connection. */
  async capture(
    script: string,
    maxBytes: number,
    input?: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    hear?: Listener,
  ): Promise<string> {
    const { parts } = (this.#captured = { parts: [] as string[], left: maxBytes, hear })
    try {
      // A script that fails leaves input unread, and the shell then exits. Its output has come before that, and says why.
      await this.#start(script, input).catch((error: unknown) => (error === this.ended.reason ? undefined : Promise.reject(error as Error)))
      const { output } = await this.#until(String.raw`\d+`)
      return parts.join('') + output
    } finally {
      this.#captured = undefined
    }
  }

  /** Sets the commands that the shell runs when it ends, also after a lost connection. They count from the next script on. */
  atExit(commands: string): void {
    this.#pending = `at_exit=${shellWord(commands)}; `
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
    if (word !== 'ready') return { code: Number(word), output: decoded(output) }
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
    if (!this.ended.aborted && this.#pending !== '') this.#send(':')
    if (!this.ended.aborted) this.#ssh.stdin.end()
    await within(awakeClock, CLOSE_MS, this.#exit)
    this.abort(fail('ssh-lost', { host: this.target.name, reason: 'the command has ended' }))
  }

  /** Ends ssh at once. All waiting calls reject with the error. */
  abort(error: PolycastError): void {
    if (this.ended.aborted) return
    this.#end.abort(error)
    endSsh(this.#ssh)
  }

  #exited(code: number | null): void {
    const host = this.target.name
    if (this.#isLoggedIn) this.abort(fail('ssh-lost', { host, reason: this.lastWords || 'ssh has ended' }))
    else this.abort(loginFailure(host, code, code === 255 ? this.#errors : `${this.#errors}\n${this.#output}`))
  }

  async #start(script: string, input: AsyncIterable<Uint8Array> | Iterable<Uint8Array> | undefined): Promise<void> {
    if (input === undefined) return this.#send(`(${script}\n) 2>&1 </dev/null`)
    const askedAt = performance.now()
    this.#send(`echo ${this.#mark}:begun; (${script}\n) 2>&1`)
    await this.#until('begun')
    this.roundTripMs = Math.min(this.roundTripMs || Infinity, performance.now() - askedAt)
    try {
      for await (const piece of input) await unlessAborted(new Promise((resolve) => this.#ssh.stdin.write(piece, resolve)), this.ended)
    } catch (error) {
      // The script would wait for the rest for ever.
      this.abort(fail('ssh-lost', { host: this.target.name, reason: 'the input of a script has failed' }))
      throw error
    }
  }

  #send(commands: string, firstLine: string = this.#isLoggedIn ? this.#mark : LEAVE_ZSH): void {
    const mark = this.#mark
    const guard = `IFS= read -r line && [ "$line" = ${mark} ] || exit`
    this.#ssh.stdin.write(scriptBytes(`${firstLine}\n{ ${this.#pending}${commands}; echo ${mark}:$?; ${guard}; }\n`))
    this.#pending = ''
  }

  readonly #hear = (bytes: Buffer): void => {
    if (this.#captured !== undefined && (this.#captured.left -= bytes.length) < 0)
      return this.abort(fail('ssh-lost', { host: this.target.name, reason: 'its answer is too long' }))
    this.#captured?.hear?.(bytes)
    this.#captured?.parts.push(this.#output.slice(0, -MAX_OUTPUT_CHARACTERS))
    this.#output = this.#output.slice(-MAX_OUTPUT_CHARACTERS) + bytes.toString('latin1')
    this.#onOutput()
  }

  async #result(onOutput?: () => void): Promise<ScriptResult> {
    const { word, output } = await this.#until(String.raw`\d+`, onOutput)
    return { code: Number(word), output: decoded(output) }
  }

  /** Waits for the mark with a word that matches `words`, and takes the output before it, with a character for each byte. */
  async #until(words: string, onOutput?: () => void): Promise<{ word: string; output: string }> {
    for (const line = new RegExp(`${this.#mark}:(${words})\n`); ;) {
      const found = line.exec(this.#output)
      if (found !== null) {
        const output = this.#output.slice(0, found.index)
        this.#output = this.#output.slice(found.index + found[0].length)
        return { word: found[1]!, output }
      }
      await unlessAborted(new Promise<void>((resolve) => (this.#onOutput = resolve)), this.ended)
      onOutput?.()
    }
  }
}

/** A script may have names that are not UTF-8. Most have none, and Node's own encoder is far quicker. */
export function scriptBytes(script: string): Uint8Array {
  return /[\udc80-\udcff]/u.test(script) ? pathToBytes(script) : Buffer.from(script)
}

/** `setUp` precedes every program, since it may decide which ones can be trusted. Its exit code is kept. */
function entering(setUp: string): string {
  return `cd || cd /; ${setUp}\ncode=$?; ${KEEP_WRITING}; at_exit=; ${TRAPS}; (exit $code)`
}

function decoded(output: string): string {
  return Buffer.from(output, 'latin1').toString()
}
