/**
 * Runs the shell command of a handler or a hook within bounds: its output is capped, and it has a timeout.
 *
 * A run is over when the shell ends, unless its caller waits for the output. A daemon that the shell has started lives on, even if it
 * keeps the output open. The shell leads its own process group, so a run that times out or is stopped is ended together with all
 * processes that it started.
 */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { onAbort } from './waiting.ts'
import { timerDelayMs } from './time/clock.ts'

/** The most bytes of output that are kept. As in Serf, they are the last ones. */
export const MAX_OUTPUT_BYTES: number = 8192
/** The first this many bytes of standard error are also kept separately. */
const MAX_COMPLAINT_BYTES = 1024
/** The time between SIGTERM and SIGKILL. */
const END_GRACE_MS = 1000
/** How long output is still read after the shell has ended, if a daemon keeps it open. */
const LAST_OUTPUT_MS = 100

/** A command to run. */
export interface ScriptRun {
  /** The argument of `/bin/sh -c`. */
  readonly script: string
  /** The whole environment. */
  readonly environment: Readonly<Record<string, string | undefined>>
  /** The working directory; by default the agent's. */
  readonly directory?: string
  /** The command's standard input. */
  readonly input: Uint8Array
  /** 0 is no limit. */
  readonly timeoutMs: number
  /** Processes that outlive the shell may add to the output until this long after the start, but not beyond the timeout. */
  readonly outputWaitMs?: number
  /** Called when the shell has ended, if the run may still wait for output. */
  readonly onShellEnd?: () => void
  /** Gets all output as it comes. */
  readonly onOutput?: (bytes: Uint8Array) => void
  /** Stops the command early. */
  readonly signal: AbortSignal
}

/** The result of a run. */
export interface ScriptEnd {
  readonly result: 'done' | 'failed' | 'timed-out' | 'stopped'
  /** Standard output and standard error, interleaved as they came. */
  readonly output: Uint8Array
  /** Whether the output was truncated. */
  readonly isCut: boolean
  /** The reason for a failure, in words. */
  readonly reason: string
  /** Set if the command ended by itself. */
  readonly exitCode?: number
  /** The signal that ended the shell. */
  readonly killedBy?: string
  /** The start of its standard error. */
  readonly complaint: string
}

/** Runs a command to its end. Never rejects. */
export function runScript(run: ScriptRun): Promise<ScriptEnd> {
  const { script, environment, directory, input, timeoutMs, outputWaitMs = 0, signal } = run
  return new Promise((resolve) => {
    const tail = new Tail()
    let ended: 'timed-out' | 'stopped' | undefined
    let failure: string | undefined
    let child: ChildProcess
    try {
      child = spawn('/bin/sh', ['-c', script], { env: environment, cwd: directory, detached: true, stdio: 'pipe' })
    } catch (error) {
      resolve({ result: 'failed', output: tail.bytes(), isCut: false, reason: String(error), complaint: '' })
      return
    }
    let timer: NodeJS.Timeout | undefined
    const end = (why: 'timed-out' | 'stopped'): void => {
      if (ended !== undefined) return
      ended = why
      endGroup(child, 'SIGTERM')
      clearTimeout(timer)
      timer = setTimeout(() => {
        endGroup(child, 'SIGKILL')
        // A process that has left the group or belongs to another user survives the kill, and may keep the output open for ever. So the run
        // does not wait for the output to close.
        finishSoon()
      }, END_GRACE_MS)
    }
    const endsAt = performance.now() + timeoutMs
    const outputEndsAt = Math.min(performance.now() + outputWaitMs, timeoutMs > 0 ? endsAt : Infinity)
    const wait = (): void => {
      // The timeout may exceed the longest timer, so chain timers until it is reached.
      timer = setTimeout(
        () => {
          if (performance.now() < endsAt) wait()
          else end('timed-out')
        },
        timerDelayMs(endsAt - performance.now()),
      )
    }
    if (timeoutMs > 0) wait()
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', (piece: Buffer) => tail.add(piece))
    if (run.onOutput !== undefined) for (const stream of [child.stdout, child.stderr]) stream?.on('data', run.onOutput)
    let complaint = Buffer.alloc(0)
    child.stderr?.on('data', (piece: Buffer) => {
      if (complaint.length < MAX_COMPLAINT_BYTES) complaint = Buffer.concat([complaint, piece]).subarray(0, MAX_COMPLAINT_BYTES)
    })
    // A command need not read its input.
    child.stdin?.on('error', () => undefined)
    child.stdin?.end(input)
    child.on('error', (error) => {
      failure = error.message
    })
    let isFinished = false
    const finish = (code: number | null, killedBy: string | null): void => {
      if (isFinished) return
      isFinished = true
      clearTimeout(timer)
      unlisten()
      if (ended !== undefined) endGroup(child, 'SIGKILL')
      handOverOutput(child)
      failure ??= killedBy !== null ? `it was ended by ${killedBy}` : code === 0 ? undefined : `its exit code is ${code}`
      const result = ended ?? (failure === undefined ? 'done' : 'failed')
      resolve({
        result,
        output: tail.bytes(),
        isCut: tail.isCut,
        reason: ended === undefined ? (failure ?? '') : REASONS[ended],
        exitCode: code === null || ended !== undefined ? undefined : code,
        killedBy: killedBy === null ? undefined : killedBy,
        complaint: complaint.toString('utf8'),
      })
    }
    const finishSoon = (): void => {
      clearTimeout(timer)
      unlisten()
      // `setImmediate` runs after the pipes have been polled, so pending output is read even if the timer fires late.
      timer = setTimeout(() => setImmediate(() => finish(child.exitCode, child.signalCode)), LAST_OUTPUT_MS)
    }
    child.on('close', finish)
    child.on('exit', () => {
      if (ended !== undefined) return
      const leftMs = outputEndsAt - performance.now() - LAST_OUTPUT_MS
      if (leftMs <= 0) return finishSoon()
      clearTimeout(timer)
      timer = setTimeout(finishSoon, timerDelayMs(leftMs))
      unlisten()
      unlisten = onAbort(signal, finishSoon)
      run.onShellEnd?.()
    })
    let unlisten = onAbort(signal, () => end('stopped'))
  })
}

const REASONS = { 'timed-out': 'it timed out', stopped: 'the agent stops' }

/**
 * Hands output that is still open to a separate `cat`, which discards it. A daemon that wrote to a closed pipe would die of SIGPIPE, at the
 * latest when the agent ends.
 */
function handOverOutput({ stdout, stderr }: ChildProcess): void {
  for (const stream of [stdout, stderr]) {
    if (!stream?.readable) continue
    try {
      const reader = spawn('/bin/sh', ['-c', 'exec cat'], { cwd: '/', detached: true, stdio: [stream, 'ignore', 'ignore'] })
      reader.on('error', () => undefined).unref()
    } catch {
      // No process can be started now. The daemon finds its output closed.
    }
    stream.destroy()
  }
}

function endGroup({ pid }: ChildProcess, signal: NodeJS.Signals): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, signal)
  } catch {
    // The group is already gone.
  }
}

/** The last bytes of a stream. */
class Tail {
  #bytes = Buffer.alloc(0)
  isCut = false

  add(piece: Buffer): void {
    const all = Buffer.concat([this.#bytes, piece])
    if (all.length > MAX_OUTPUT_BYTES) this.isCut = true
    this.#bytes = all.subarray(-MAX_OUTPUT_BYTES)
  }

  bytes(): Buffer {
    return this.#bytes
  }
}
