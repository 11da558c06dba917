/**
 * The folder `program` of a data directory: the executables that upgrades have brought, and which of them is to run
 * (docs/specs/26-upgrades.md).
 *
 *     consent       exists if the machine takes upgrades
 *     state.json    a `ProgramState`; each change replaces it whole
 *     DIGEST        an executable, named by the first digits of its SHA-256
 *
 * The installed program is never changed. It reads the state at each start, so every version must keep the fields that it knows.
 */
import { createHash } from 'node:crypto'
import { createReadStream, existsSync, realpathSync } from 'node:fs'
import { mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { parseJson } from '../../../core/lib/unknown-values.ts'
import { rethrow } from '../../../system/errno.ts'
import { noteChecksum, readChecked } from '../../../system/files/checked-file.ts'
import { replaceFile } from '../../transfer/store/disk/files.ts'

export interface Program {
  readonly sha256: string
  readonly version: string
  readonly contentId: string
  /** The version of the installed program. If somebody installs another one, that runs in place of this. */
  readonly installedVersion: string
}

/** One attempt at an upgrade. */
export interface Trial {
  readonly program: Program
  readonly deliveryId: string
  readonly trialMs: number
  /** The time in which the new agent has to reach a seed. */
  readonly reachMs: number
  /** Counts the attempts for this delivery, this one included, but not the inconclusive ones. */
  readonly tries: number
  /** Counts the earlier attempts that have proved nothing. */
  readonly doubts?: number
  /** Whether the new agent needs another member's answer. Only the last live member of a cluster does not. */
  readonly needsAnswer: boolean
  /** Completes the sentence "The new agent …". A trial without it is running, or was interrupted. */
  readonly failure?: string
  /** The old process, which also becomes the new program. */
  readonly pid?: number
  /** The new agent has had an answer. */
  readonly hasConnected?: true
  /** The failure is that no seed answered, which may be the fault of the line. */
  readonly isSilent?: true
  /** The attempt has proved nothing, so the next one may begin. */
  readonly isInconclusive?: true
  /** A receipt has told the failure, so the next attempt may begin. */
  readonly isReported?: true
  /** Somebody has stopped the new agent, so the old one must not start again. */
  readonly isStopped?: true
}

export interface ProgramState {
  /** The program that runs in place of the installed one. */
  readonly current?: Program
  /**
   * Counts the last starts of `current` that are not known to have gone well. After too many, `previous` runs again, or else the installed
   * program. `bootId` is that of the last start that got ready.
   */
  readonly unproven?: { readonly starts: number; readonly previous?: Program; readonly bootId?: string }
  readonly trial?: Trial
}

const NAME_DIGITS = 16
const EXECUTABLE_NAME = /^[0-9a-f]{16}$/

/** All methods that write reject with data-dir-unusable or no-space. */
export class ProgramFolder {
  readonly path: string

  constructor(dataDirectory: string) {
    this.path = join(dataDirectory, 'program')
  }

  get hasConsent(): boolean {
    return existsSync(join(this.path, 'consent'))
  }

  async setConsent(isGiven: boolean): Promise<void> {
    if (isGiven) await this.#write('consent', '')
    else await rm(join(this.path, 'consent'), { force: true }).catch(rethrow('data-dir', this.path))
  }

  fileOf({ sha256 }: Pick<Program, 'sha256'>): string {
    return join(this.path, sha256.slice(0, NAME_DIGITS))
  }

  /** The state is empty if its file is missing, unreadable or damaged, and the installed program then runs. */
  read(): ProgramState {
    try {
      return Object(parseJson(readChecked(join(this.path, 'state.json')).toString())) as ProgramState
    } catch {
      return {} // Most machines have never had an upgrade.
    }
  }

  async write(state: ProgramState): Promise<void> {
    await this.#write('state.json', `${JSON.stringify(state)}\n`)
    await noteChecksum(join(this.path, 'state.json'))
  }

  /** Adds facts to the record of the last trial. */
  async noteTrial(facts: Partial<Trial>): Promise<void> {
    const state = this.read()
    if (state.trial !== undefined) await this.write({ ...state, trial: { ...state.trial, ...facts } })
  }

  /** Whether a program's file has the bytes that its digest names. Throws errno errors. */
  async isWhole(program: Pick<Program, 'sha256'>, signal?: AbortSignal): Promise<boolean> {
    const hash = createHash('sha256')
    for await (const bytes of createReadStream(this.fileOf(program), { signal })) hash.update(bytes as Buffer)
    return hash.digest('hex') === program.sha256
  }

  /** Removes the executables that are neither in use, nor the way back, nor `staged`. */
  async tidy(staged?: Pick<Program, 'sha256'>): Promise<void> {
    const { current, unproven } = this.read()
    const kept = [current, unproven?.previous, staged].flatMap((program) => (program === undefined ? [] : this.fileOf(program)))
    const names = await readdir(this.path).catch(rethrow('data-dir', this.path))
    for (const file of names.filter((name) => EXECUTABLE_NAME.test(name)).map((name) => join(this.path, name)))
      if (!kept.includes(file)) await rm(file, { force: true }).catch(rethrow('data-dir', file))
  }

  async #write(name: string, text: string): Promise<void> {
    await mkdir(this.path, { recursive: true, mode: 0o700 })
      .then(() => replaceFile(join(this.path, name), Buffer.from(text)))
      .catch(rethrow('data-dir', this.path))
  }
}

/** Whether this process runs that program. */
export function isRunning(folder: ProgramFolder, program: Program): boolean {
  return existsSync(folder.fileOf(program)) && realpathSync(folder.fileOf(program)) === process.execPath
}
