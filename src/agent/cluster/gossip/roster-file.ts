/**
 * The file in which a node keeps the records of outbound members for its next start: a line for each, with its name and its record in
 * base64. It does for them what the snapshot does for members that gossip.
 */
import { rmSync } from 'node:fs'
import { noteChecksum, readChecked } from '../../../system/files/checked-file.ts'
import { systemClock } from '../../../system/time/clock.ts'
import { Throttle } from '../../../system/time/throttle.ts'
import { writeAsideSync } from '../../../system/files/write-aside.ts'

type Records = readonly (readonly [name: string, value: Uint8Array])[]

/** The file is written whole, so changes are collected for this long. */
const WRITE_MS = 5000

export class RosterFile {
  readonly #path: string
  readonly #records: () => Records
  readonly #onError: (error: Error) => void
  readonly #throttle: Throttle = new Throttle(systemClock, WRITE_MS, () => this.flush())
  #isChanged = false

  constructor(path: string, records: () => Records, onError: (error: Error) => void) {
    this.#path = path
    this.#records = records
    this.#onError = onError
  }

  /** Reads the records. Returns none if the file is missing or unreadable. */
  read(): Records {
    try {
      const lines = readChecked(this.#path).toString().split('\n').slice(0, -1)
      return lines.map((line) => [line.slice(0, line.lastIndexOf(' ')), Buffer.from(line.slice(line.lastIndexOf(' ') + 1), 'base64')])
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') this.#onError(error as Error)
      return []
    }
  }

  changed(): void {
    this.#isChanged = true
    this.#throttle.poke()
  }

  flush(): void {
    if (!this.#isChanged) return
    this.#isChanged = false
    const lines = this.#records().map(([name, value]) => `${name} ${Buffer.from(value).toString('base64')}\n`)
    try {
      if (lines.length === 0) rmSync(this.#path, { force: true })
      else writeAsideSync(this.#path, lines.join(''), 0o600)
      void noteChecksum(this.#path)
    } catch (error) {
      this.#onError(error as Error)
    }
  }
}
