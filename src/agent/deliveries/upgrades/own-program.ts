/** An agent's side of its own upgrade: it judges the order, checks the new executable, and begins the trial (docs/specs/26-upgrades.md). */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { isOlder } from './versions.ts'
import { explainError } from '../../../system/errno.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'
import { isRunning, ProgramFolder, type Program, type Trial } from './program-folder.ts'
import { upgradeObstacle } from './program-owner.ts'

/** The terms of an upgrade that a member judges. */
export interface OfferedProgram {
  readonly version: string
  readonly processor: string
  readonly sha256: string
  readonly trialMs: number
  readonly otherProcessors?: readonly string[]
  readonly mayDowngrade?: boolean
}

/** A standing order tries a failed member again and again, and each trial interrupts the agent. */
const MAX_TRIES = 3
/** After this many inconclusive trials the next one counts, because a program may break the line itself. */
const MAX_DOUBTS = 5
/** A trial without answers counts only if the old agent has one this soon. */
const CONTROL_MS = 10_000
/** Each inconclusive trial doubles the time to reach a seed, up to this. */
const MAX_REACH_MS = 600_000
const VERSION_MS = 60_000

export class OwnProgram {
  readonly folder: ProgramFolder
  readonly version: string
  /** Set if this process is the trial of a new program. */
  readonly trial: Trial | undefined
  /** Set if this process runs a program that an upgrade has brought. */
  readonly delivered: Program | undefined
  readonly #onTrial: (trial: Trial) => void

  /** `onTrial` has to stop the agent, and to run the trial. */
  constructor(dataDirectory: string, version: string, onTrial: (trial: Trial) => void) {
    this.folder = new ProgramFolder(dataDirectory)
    const { current, trial } = this.folder.read()
    this.version = version
    this.delivered = current && isRunning(this.folder, current) ? current : undefined
    this.trial = trial && this.delivered === undefined && isRunning(this.folder, trial.program) ? trial : undefined
    this.#onTrial = onTrial
  }

  /** Whether this process is that program. Another build of the same version counts only if an upgrade has brought the running one. */
  runs({ version, sha256 }: Pick<OfferedProgram, 'version' | 'sha256'>): boolean {
    return version === this.version && (this.delivered?.sha256 ?? sha256) === sha256
  }

  /** Refuses an upgrade before anything is fetched. Errors: other-processor, upgrade-refused. */
  check({ version, sha256, processor, otherProcessors = [], mayDowngrade = false }: OfferedProgram): void {
    const own = process.platform === 'linux' ? process.arch : process.platform
    if (otherProcessors.includes(own)) throw fail('other-processor', { own })
    if (this.runs({ version, sha256 })) return
    const variant =
      upgradeObstacle() ??
      (!this.folder.hasConsent ? 'no-consent' : processor !== own ? 'no-executable' : undefined) ??
      (isOlder(version, this.version) && !mayDowngrade ? 'newer' : undefined)
    const params = { own, version: this.version }
    if (variant !== undefined) throw fail('upgrade-refused', { variant, ...params })
  }

  /** Checks that the written file is the ordered one, and runs on this machine. Errors: upgrade-failed, cancelled. */
  async examine(offered: OfferedProgram, signal: AbortSignal): Promise<void> {
    const file = this.folder.fileOf(offered)
    if (!(await this.folder.isWhole(offered, signal))) throw this.#failure(offered, 'is not the file that the order names')
    const { stdout } = await promisify(execFile)(file, ['--version'], { timeout: VERSION_MS, killSignal: 'SIGKILL', signal }).catch(
      (error: { stderr?: string }) => {
        const reason = error.stderr?.trim().split('\n')[0]?.slice(0, 300) || explainError(error)
        throw this.#failure(offered, `does not run on this machine (${reason})`)
      },
    )
    if (stdout.trim() !== offered.version) throw this.#failure(offered, `reports the version ${stdout.trim().slice(0, 64)}`)
  }

  /**
   * Judges the delivery's last trial, and resolves with whether that has proved nothing. `reaches` tells whether this agent gets an answer
   * from the cluster in some ms. Errors: upgrade-failed, if no receipt has told the failure yet or no try is left.
   */
  async judgeTrial(deliveryId: string, reaches: (withinMs: number) => Promise<boolean>): Promise<boolean> {
    const { trial } = this.folder.read()
    if (trial?.deliveryId !== deliveryId || (trial.isReported === true && trial.tries < MAX_TRIES)) return false
    const { failure, isSilent, hasConnected, isStopped, isReported, doubts = 0 } = trial
    if (trial.isInconclusive === true) return true
    if (isReported !== true && doubts < MAX_DOUBTS) {
      // A program that has connected gets a second trial in any case: the line may have come back just after the first.
      const isLineAtFault = isSilent === true && ((hasConnected === true && doubts === 0) || !(await reaches(CONTROL_MS)))
      if (isLineAtFault || (isStopped === true && failure === undefined))
        return this.folder.noteTrial({ isInconclusive: true }).then(() => true)
    }
    await this.folder.noteTrial({ isReported: true })
    throw this.#failure(trial.program, failure ?? 'was interrupted during its trial, for instance by a power cut')
  }

  /** The error that says why a program whose upgrade was done does not run any more. Undefined if it does, or a later one. */
  lossOf({ version, sha256 }: Pick<OfferedProgram, 'version' | 'sha256'>): PolycastError | undefined {
    const { trial } = this.folder.read()
    const failure = trial?.program.sha256 === sha256 ? trial.failure : undefined
    const isUpgrading = this.trial !== undefined || (trial !== undefined && trial.program.sha256 === this.delivered?.sha256)
    if (this.runs({ version, sha256 }) || (failure === undefined && (isUpgrading || isOlder(version, this.version)))) return undefined
    const problem = failure ?? 'was replaced by hand, or its file is damaged'
    return fail('upgrade-failed', { variant: 'given-up', version, problem, running: this.version })
  }

  /** Records the trial, and has it begin. The agent stops, and resumes the delivery with the new or the old program. */
  async beginTrial(offered: OfferedProgram, order: Pick<Trial, 'deliveryId' | 'needsAnswer'> & Pick<Program, 'contentId'>): Promise<void> {
    const { sha256, version, trialMs } = offered
    const { deliveryId, needsAnswer, contentId } = order
    const state = this.folder.read()
    const program = { sha256, version, contentId, installedVersion: this.delivered?.installedVersion ?? this.version }
    const last = state.trial?.deliveryId === deliveryId ? state.trial : undefined
    const isRepeat = last?.isInconclusive === true
    const [tries, doubts] = [(last?.tries ?? 0) + Number(!isRepeat), (last?.doubts ?? 0) + Number(isRepeat)]
    const reachMs = Math.max(trialMs, Math.min(MAX_REACH_MS, trialMs * 2 ** doubts))
    const trial = { program, deliveryId, trialMs, reachMs, tries, doubts, needsAnswer, pid: process.pid }
    await this.folder.write({ current: this.delivered, unproven: this.delivered && state.unproven, trial })
    this.#onTrial(trial)
  }

  #failure({ version }: Pick<Program, 'version'>, problem: string): Error {
    return fail('upgrade-failed', { version, problem, running: this.version })
  }
}
