/**
 * Where the agent's log goes: standard error, each line written at once, so that none is lost when the process dies.
 *
 * Where standard error is a file, it can be renamed and opened again under its name, as rotation of logs does it. The descriptor 2 stays what it is:
 * Node has no dup2(2), and a file that another thread opens at that moment could else become standard error.
 *
 * Nothing that becomes of the log ends the agent: not a full disk, nor a terminal or a reader that is gone. Lines are lost then, and counted.
 */
import { closeSync, fstatSync, openSync, readlinkSync, statSync, writeSync } from 'node:fs'
import { errnoOf } from '../base/errno.ts'

const STANDARD_ERROR = 2
/** A reader that takes nothing for so long loses lines, ms. */
const PATIENCE_MS = 1000
const PAUSE_MS = 10

export class LogOutput {
  readonly #path: string | undefined = pathOf(STANDARD_ERROR)
  readonly #pause: Int32Array = new Int32Array(new SharedArrayBuffer(4))
  readonly #onRecovered: (lostLines: number) => void
  #descriptor = STANDARD_ERROR
  #lostLines = 0

  /** `onRecovered` is called after the first line that is written again after others were lost. */
  constructor(onRecovered: (lostLines: number) => void) {
    this.#onRecovered = onRecovered
  }

  write(line: string): void {
    const bytes = Buffer.from(line)
    let written = 0
    let waitedMs = 0
    while (written < bytes.length) {
      try {
        written += writeSync(this.#descriptor, bytes, written)
      } catch (error) {
        // A pipe that is shared with a process which does not wait for it.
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

  /** Opens the file anew if its name stands for another one by now, or for none. Throws where that fails; then the log goes on where it was. */
  reopen(): void {
    if (this.#path === undefined) return
    const old = fstatSync(this.#descriptor)
    const current = statSync(this.#path, { throwIfNoEntry: false })
    if (current?.ino === old.ino && current.dev === old.dev) return
    const descriptor = openSync(this.#path, 'a', old.mode & 0o777)
    if (this.#descriptor !== STANDARD_ERROR) closeSync(this.#descriptor)
    this.#descriptor = descriptor
  }
}

/** The name of the file that a descriptor was opened by; undefined for what is none, and where the system doesn't tell. */
function pathOf(descriptor: number): string | undefined {
  try {
    if (!fstatSync(descriptor).isFile()) return undefined
    const path = readlinkSync(`/proc/self/fd/${descriptor}`)
    return statSync(path, { throwIfNoEntry: false }) === undefined ? undefined : path
  } catch {
    return undefined // closed, or not Linux
  }
}
