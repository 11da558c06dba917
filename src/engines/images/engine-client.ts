/** Runs the command-line client of an engine, without a shell, and ends it if it hangs. */
import { spawn, type ChildProcess } from 'node:child_process'
import { fstatSync } from 'node:fs'
import type { Writable } from 'node:stream'
import { formatDuration } from '../../core/lib/quantities.ts'
import { errorCode } from '../../core/lib/unknown-values.ts'

export interface ClientRun {
  /** The bytes for its standard input. The time that they take to come does not count as silence. */
  readonly input?: AsyncIterable<Uint8Array>
  /** The descriptor of a file for its standard output. */
  readonly outputFile?: number
  /** The client is ended if it neither reads input nor writes output for this long. After the last input it gets extra time to unpack. */
  readonly silenceMs: number
  readonly signal: AbortSignal | undefined
}

export interface ClientResult {
  readonly output: string
  /** Set if the client has failed. It holds the end of the error output or, if there was none, says how the client ended. */
  readonly error?: string
  readonly isHung?: true
}

const MAX_OUTPUT_CHARACTERS = 1024 * 1024
const SHOWN_CHARACTERS = 1000
/** Engines print nothing while they unpack, so they are allowed the time that a slow memory card would need, at 1 MB/s. */
const UNPACKED_BYTES_PER_MS = 1000
/** The time that a client has to remove its temporary files. */
const ENDING_MS = 2000
const CHECKS_PER_SILENCE = 10

/** Resolves when the client has ended. It throws only the failure of the input and the signal's reason. */
export async function runClient([program, ...args]: readonly [string, ...string[]], run: ClientRun): Promise<ClientResult> {
  const { input, outputFile, silenceMs, signal } = run
  signal?.throwIfAborted()
  // Over ssh, root's shell names the programs that it does not trust (ssh/shared/safe-programs.ts).
  if (process.env['UNSAFE_PROGRAMS']?.split(' ').includes(program) === true)
    return { output: '', error: `${program} is not run, because another user can change it` }
  const child = spawn(program, args, { stdio: [input === undefined ? 'ignore' : 'pipe', outputFile ?? 'pipe', 'pipe'], signal })
  const said = { stdout: '', stderr: '' }
  const progress = new Progress(silenceMs, outputFile)
  for (const name of ['stdout', 'stderr'] as const) {
    child[name]?.setEncoding('utf8').on('data', (text: string) => {
      said[name] = (said[name] + text).slice(-MAX_OUTPUT_CHARACTERS)
      progress.note()
    })
  }
  let watch: NodeJS.Timeout | undefined
  try {
    const result = await new Promise<Omit<ClientResult, 'output'>>((resolve, reject) => {
      child.on('error', (error) => resolve({ error: `${program} cannot be run (${errorCode(error) ?? error.message})` }))
      child.once('close', (code, killer) => {
        if (code === 0) return resolve({})
        const end = killer === null ? `${program} has ended with code ${code}` : `${program} was ended by ${killer}`
        const words = said.stderr
          .trim()
          .slice(-SHOWN_CHARACTERS)
          .replace(/\.$/, '')
          .split(/\s*\n\s*/)
          .join('; ')
        resolve({ error: killer === null && words !== '' ? words : end })
      })
      watch = setInterval(() => {
        if (progress.isOverdue()) resolve({ error: `it has not answered for ${formatDuration(progress.allowedMs)}`, isHung: true })
      }, silenceMs / CHECKS_PER_SILENCE)
      if (input !== undefined && child.stdin !== null) feed(input, child.stdin, progress).catch(reject)
    })
    signal?.throwIfAborted()
    return { output: said.stdout, ...result }
  } finally {
    clearInterval(watch)
    await stop(child)
  }
}

/**
 * Writes the input to the client, and stops early if the client no longer reads. If the input fails, the pipe stays open, so that the
 * client cannot mistake a truncated input for a complete one.
 */
async function feed(input: AsyncIterable<Uint8Array>, pipe: Writable, progress: Progress): Promise<void> {
  // A broken pipe is ignored, because the client's exit reports why it stopped reading.
  pipe.on('error', () => undefined)
  let bytes = 0
  progress.pause()
  for await (const piece of input) {
    progress.resume()
    if (await new Promise((resolve) => pipe.write(piece, resolve))) return
    bytes += piece.length
    progress.pause()
  }
  progress.allowedMs += Math.floor(bytes / UNPACKED_BYTES_PER_MS)
  progress.resume()
  pipe.end()
}

async function stop(child: ChildProcess): Promise<void> {
  if (child.pid !== undefined && child.exitCode === null && child.signalCode === null) {
    child.kill()
    await new Promise<void>((resolve) => {
      // There is no wait for the exit after SIGKILL, because a process that hangs on its disk survives that signal too.
      const timer = setTimeout(() => resolve(void child.kill('SIGKILL')), ENDING_MS)
      child.once('exit', () => resolve(clearTimeout(timer)))
    })
  }
  for (const stream of child.stdio) stream?.destroy()
}

/** Measures how long a client has been silent. */
class Progress {
  allowedMs: number
  readonly #file: number | undefined
  #fileBytes = 0
  #isPaused = false
  #lastAt = performance.now()

  constructor(allowedMs: number, file: number | undefined) {
    this.allowedMs = allowedMs
    this.#file = file
  }

  note(): void {
    this.#lastAt = performance.now()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.note()
  }

  isOverdue(): boolean {
    const bytes = this.#file === undefined ? 0 : fstatSync(this.#file).size
    if (bytes !== this.#fileBytes) this.note()
    this.#fileBytes = bytes
    return !this.#isPaused && performance.now() - this.#lastAt > this.allowedMs
  }
}
