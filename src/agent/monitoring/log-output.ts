/**
 * Writes the agent's log to standard error. Each line is written at once, so none is lost when the process dies.
 *
 * If standard error is a file, log rotation can rename it and have it reopened under its name. dup2(2) then gives the new file to
 * standard error, and to standard output if that was the same file. Without koffi only the log's lines move, to a new descriptor.
 * Descriptor 2 then stays open, because after a close another thread's file could become standard error.
 *
 * A failure of the log never ends the agent. On a full disk, or when the terminal or the reader is gone, lines are dropped and counted.
 */
import { closeSync, fstatSync, openSync, readlinkSync, statSync, writeSync } from 'node:fs'
import { nativeCalls } from '../../system/native/native-calls.ts'
import { errnoOf } from '../../system/errno.ts'

const STANDARD_OUTPUT = 1
const STANDARD_ERROR = 2
/** Lines are dropped if the reader takes nothing for this long. */
const PATIENCE_MS = 1000
const PAUSE_MS = 10

const dup2 = nativeCalls((program) => program.func('dup2', 'int', ['int', 'int']))

export class LogOutput {
  readonly #path: string | undefined = pathOf(STANDARD_ERROR)
  readonly #pause: Int32Array = new Int32Array(new SharedArrayBuffer(4))
  readonly #onRecovered: (lostLines: number) => void
  #descriptor = STANDARD_ERROR
  #lostLines = 0

  /** `onRecovered` is called after the first successful write that follows dropped lines. */
  constructor(onRecovered: (lostLines: number) => void) {
    this.#onRecovered = onRecovered
  }

  /** The descriptor that takes the lines. It may change in `reopen`. */
  get descriptor(): number {
    return this.#descriptor
  }

  write(line: string): void {
    const bytes = Buffer.from(line)
    let written = 0
    let waitedMs = 0
    while (written < bytes.length) {
      try {
        written += writeSync(this.#descriptor, bytes, written)
      } catch (error) {
        // The pipe is full. It is non-blocking because another process that shares it has made it so.
        const isFull = errnoOf(error) === 'EAGAIN'
        if (!isFull || (written === 0 && this.#lostLines > 0) || waitedMs >= PATIENCE_MS) {
          this.#lostLines++
          return
        }
        Atomics.wait(this.#pause, 0, 0, PAUSE_MS)
        waitedMs += PAUSE_MS
      }
    }
    const lostLines = this.#lostLines
    this.#lostLines = 0
    if (lostLines > 0) this.#onRecovered(lostLines)
  }

  /** Reopens the file if it was renamed or removed. Throws if that fails, and the log then continues in the old file. */
  reopen(): void {
    if (this.#path === undefined) return
    const old = fstatSync(this.#descriptor)
    const current = statSync(this.#path, { throwIfNoEntry: false })
    if (current?.ino === old.ino && current.dev === old.dev) return
    const descriptor = openSync(this.#path, 'a', old.mode & 0o777)
    if (this.#descriptor !== STANDARD_ERROR) closeSync(this.#descriptor)
    this.#descriptor = descriptor
    const output = fstatSync(STANDARD_OUTPUT)
    if (output.ino === old.ino && output.dev === old.dev) dup2()?.(descriptor, STANDARD_OUTPUT)
    dup2()?.(descriptor, STANDARD_ERROR)
  }
}

/** The path of a descriptor's file. Undefined if it is not a regular file, or if the system does not report the path. */
function pathOf(descriptor: number): string | undefined {
  try {
    if (!fstatSync(descriptor).isFile()) return undefined
    const path = readlinkSync(`/proc/self/fd/${descriptor}`)
    return statSync(path, { throwIfNoEntry: false }) === undefined ? undefined : path
  } catch {
    return undefined // closed, or not Linux
  }
}
