/**
 * Runs the scripts of the direct way in a host's shell, and reads their answers (docs/specs/23-ssh.md §8).
 *
 *     answer = *( MARK " " key " " text LF )
 *
 * The mark is random, so a text may hold any bytes, such as a file's name with a line end. Long scripts and their answers travel in gzip.
 */
import { randomBytes } from 'node:crypto'
import { gunzipSync, gzipSync } from 'node:zlib'
import { fail, type PolycastError } from '../../../system/errors.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { appendTo } from '../../../core/lib/multimaps.ts'
import { pathFromBytes } from '../../../core/lib/path-bytes.ts'
import { scriptBytes, type Listener, type RemoteShell } from '../../shared/remote-shell.ts'
import { STEP_MS, TimedShell } from '../program/timed-shell.ts'

/** Far more than the answer about the largest directory that the direct way takes. */
const MAX_ANSWER_BYTES = 128 * 1024 * 1024
const MIN_PACKED_CHARACTERS = 16 * 1024
/** Every system allows a command line of this length. */
const MAX_LINE_CHARACTERS = 32 * 1024
/** The time that a step gets for each path, and the least rate at which a disk reads or writes, in bytes per millisecond. */
const MS_PER_PATH = 50
const MIN_DISK_RATE = 1000

/** The size of a step's work on the disk, which extends its deadline. */
export interface Work {
  readonly paths?: number
  readonly bytes?: number
  readonly ms?: number
}

export class Answer {
  readonly code: number
  readonly #texts = new Map<string, string[]>()

  /** `output` has a character for each byte. */
  constructor(output: string, mark: string) {
    for (const part of `said ${output}`.split(`${mark} `)) {
      const end = part.indexOf(' ')
      const texts = this.#texts.get(part.slice(0, end)) ?? []
      this.#texts.set(part.slice(0, end), texts)
      texts.push(part.slice(end + 1, part.endsWith('\n') ? -1 : undefined))
    }
    this.code = Number.parseInt(this.one('exit'))
  }

  /** The texts of a key, with a character for each byte. */
  raw(key: string): readonly string[] {
    return this.#texts.get(key) ?? []
  }

  /** The texts of a key, decoded as paths are. */
  all(key: string): string[] {
    return this.raw(key).map((text) => (/[\x80-\xff]/.test(text) ? pathFromBytes(Buffer.from(text, 'latin1')) : text))
  }

  /** Empty if the key is missing. */
  one(key: string): string {
    return this.all(key)[0] ?? ''
  }

  /** All that programs have printed outside the keys, such as their errors. A script begins such a part with `say said`. */
  get words(): string {
    return this.all('said').join('').trim()
  }
}

export class HostShell {
  readonly name: string
  readonly remote: RemoteShell
  readonly mark: string = `pc${randomBytes(6).toString('hex')}`
  /** The programs that the survey has found. */
  tools: ReadonlySet<string> = new Set()
  /** Shell code that runs before each script. */
  prelude = ''
  /** Gives the shell code that keeps the destination's lock during a script with this much work. */
  renewing: (workMs: number) => string = () => ''
  readonly #timed: TimedShell
  readonly #atExit = { stages: '', lock: '', records: '' }

  constructor(remote: RemoteShell, clock?: Pick<Clock, 'schedule'>) {
    this.name = remote.target.name
    this.remote = remote
    this.#timed = new TimedShell(remote, clock)
  }

  /** The commands that the shell runs when it ends, also after a lost connection. */
  get cleanup(): string {
    return this.#atExit.stages + this.#atExit.lock + this.#atExit.records
  }

  /** Sets a part of `cleanup`, from the next script on. */
  atExit(part: 'stages' | 'lock' | 'records', commands: string): void {
    if (this.#atExit[part] === commands) return
    this.#atExit[part] = commands
    this.remote.atExit(this.cleanup)
  }

  /** Runs a script without input. `step` is the subject of the error's sentence if it hangs. Errors: ssh-lost. */
  async ask(step: string, script: string, work: Work = {}, hear?: Listener): Promise<Answer> {
    const whole = this.#whole(this.renewing(msOf(work)) + script, '</dev/null')
    const isPacked = whole.length >= MIN_PACKED_CHARACTERS && this.tools.has('gzip') && hear === undefined
    const packed = isPacked ? gzipSync(scriptBytes(whole), { level: 1 }) : undefined
    const output = await (
      packed === undefined
        ? this.remote.capture(whole, MAX_ANSWER_BYTES, undefined, hear)
        : this.remote.capture(`trap '' HUP PIPE; ${this.reading(packed.length)} | gzip -dc | sh | gzip -1`, MAX_ANSWER_BYTES, [packed])
    ).finally(this.#limit(step, STEP_MS + msOf(work)))
    return this.#answer(step, packed === undefined ? output : this.unpacked(step, output))
  }

  /**
   * Runs a script that reads `body` with a command from `reading`. It fails once no piece has left for a step's time and `slackMs`.
   * If the script fails, the connection may end.
   */
  async feed(step: string, script: string, body: AsyncIterable<Uint8Array>, slackMs: number): Promise<Answer> {
    const limit = (): (() => void) => this.#limit(step, STEP_MS + slackMs)
    let cancel = limit()
    async function* watched(): AsyncGenerator<Uint8Array, void> {
      for await (const piece of body) {
        cancel()
        cancel = limit()
        yield piece
      }
    }
    const whole = this.#whole(this.renewing(0) + script, '')
    return this.#answer(step, await this.remote.capture(whole, MAX_ANSWER_BYTES, watched()).finally(() => cancel()))
  }

  /** The command that copies the next bytes of its input. It may read further, so nothing may follow them. */
  reading(bytes: number): string {
    // GNU's head copies in small blocks, which takes twice the CPU.
    if (this.tools.has('gnu')) return `dd bs=64K iflag=fullblock,count_bytes count=${bytes} status=none`
    return this.tools.has('head') ? `head -c ${bytes}` : `dd ibs=1 obs=65536 count=${bytes} 2>/dev/null`
  }

  /** Decompresses a part of an answer. Errors: ssh-lost. */
  unpacked(step: string, text: string): string {
    try {
      return gunzipSync(Buffer.from(text, 'latin1'), { maxOutputLength: MAX_ANSWER_BYTES }).toString('latin1')
    } catch {
      throw this.malformed(step)
    }
  }

  /** Ends the connection of a host whose answer makes no sense, and returns the error. */
  malformed(step: string): PolycastError {
    const error = fail('ssh-lost', { host: this.name, reason: `its answer to ${step} is malformed` })
    this.remote.abort(error)
    return error
  }

  /**
   * A script that is cut off does not run at all, because its parenthesis stays open. Without `exit`, BusyBox's shell would become the
   * script's last program, which might then wait for the shell's background jobs.
   */
  #whole(script: string, input: string): string {
    const say = String.raw`mark=${this.mark}; say() { printf '%s %s %s\n' $mark "$1" "$2"; }`
    return `${say}\n(${this.prelude}\n${script}\nexit) 2>&1 ${input}; say exit $?\n`
  }

  #answer(step: string, output: string): Answer {
    const answer = new Answer(output, this.mark)
    if (Number.isNaN(answer.code)) throw this.malformed(step)
    return answer
  }

  #limit(step: string, limitMs: number): () => void {
    return this.#timed.limit(step, limitMs, (reason) => fail('ssh-lost', { host: this.name, reason }))
  }
}

/** The time that a step may take for its work. */
export function msOf({ paths = 0, bytes = 0, ms = 0 }: Work): number {
  return ms + MS_PER_PATH * paths + bytes / MIN_DISK_RATE
}

/** Lines that run a command on all paths, in as few calls as are safe. `end` follows the paths in each line. */
export function onAll(command: string, paths: Iterable<string>, end: string = ''): string {
  const lines: string[] = []
  for (const path of paths) {
    if (lines.length === 0 || lines.at(-1)!.length > MAX_LINE_CHARACTERS) lines.push(command)
    lines[lines.length - 1] += ` ${shellWord(path)}`
  }
  return lines.map((line) => `${line} ${end}\n`).join('')
}

/** As `onAll`, for paths that need different commands. */
export function onEach(pairs: Iterable<readonly [command: string, path: string]>, end: string = ''): string {
  const byCommand = new Map<string, string[]>()
  for (const [command, path] of pairs) appendTo(byCommand, command, path)
  return [...byCommand].map(([command, paths]) => onAll(command, paths, end)).join('')
}
