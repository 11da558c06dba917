/**
 * Starts Polycast's process on hosts, and brings the program to those that lack it (docs/specs/23-ssh.md §2). The first of these that
 * starts is taken: the cached program, the host's own Polycast, the app on the host's own Node, the app with a runtime.
 */
import { posix } from 'node:path'
import { fail, type PolycastError } from '../../../system/errors.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { unlessAborted } from '../../../system/waiting.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { CallSession, endText } from '../../shared/call-session.ts'
import { startSession, type HostSession } from '../host-session.ts'
import { lastWords } from '../../shared/login-failure.ts'
import type { RemoteShell, ScriptResult } from '../../shared/remote-shell.ts'
import { SAVED_OPTIONS } from '../../shared/cache-layout.ts'
import { CacheScripts, EXIT } from './cache-scripts.ts'
import { examineHost, hasFitNode, surveyHost, whyNoRuntime, type CachedVersion, type HostFacts, type Survey } from './host-survey.ts'
import { buildId, LAUNCHER } from '../../shared/installed-app.ts'
import { PartTransfer, type Peer } from './part-transfer.ts'
import type { Kit, PartSettings, ProgramParts } from './program-parts.ts'
import { ProgramSources, type Holder } from './program-sources.ts'
import { SendingPace } from '../../shared/sending-pace.ts'
import { TimedShell } from './timed-shell.ts'

export interface ProgramSettings extends PartSettings {
  readonly version: string
  /** The port that hosts open for each other; 0 for any free one. */
  readonly relayPort: number
  /** The folder of `--ssh-cache`, which takes the place of the usual ones on each host. */
  readonly cacheFolder: string | undefined
  /** Each host removes its cache when its process ends. */
  readonly isCleaning: boolean
  /** The most that one machine may send; 0 is no limit. */
  readonly rateBytesPerSec: number
  /** Called for each piece of the program that this machine sends through ssh. */
  readonly onProgramSent?: (bytes: number) => void
}

type Started = HostSession | ScriptResult

/**
 * The prefix of the command that starts Polycast. It sets the login's NODE_OPTIONS aside, because they are meant for other programs. `exec`
 * makes the process a direct child of the shell.
 */
const START = `[ -z "$NODE_OPTIONS" ] || export ${SAVED_OPTIONS}="$NODE_OPTIONS"; unset NODE_OPTIONS; exec`

/** Patterns in the output of a failed start, which select the advice to give. */
const CAUSES = [
  ['glibc', /GLIBC_/],
  ['library', /libstdc\+\+|libgcc_s/],
  ['other-version', /it is version/],
] as const

/** The part of the program that a host would have to be sent. The app comes with the runtime. */
export type ProgramLack = 'nothing' | 'app' | 'runtime'

/** Errors: host-unfit if the host could not run the program, ssh-lost. */
export async function findProgramLack(remote: RemoteShell, { programs, cacheFolder }: ProgramSettings): Promise<ProgramLack> {
  const shell = new TimedShell(remote)
  const survey = await surveyHost(shell, [...programs.map(({ build }) => build), buildId()], cacheFolder)
  if (survey.cached !== undefined || survey.hasPolycast) return 'nothing'
  const host = await examineHost(shell, survey)
  if (hasFitNode(host)) return 'app'
  const obstacle = whyNoRuntime(host)
  if (obstacle !== undefined) throw obstacle
  return 'runtime'
}

export class ProgramSupply {
  readonly #settings: ProgramSettings
  readonly #clock: Clock | undefined
  readonly #build = buildId()
  readonly #sources = new ProgramSources<Peer>()
  readonly #pace: SendingPace
  /** Loaded on demand, because the module is needed only if a host lacks the program. */
  #parts: Promise<ProgramParts> | undefined
  #hasNoted = false

  /** `clock` times the steps on hosts. */
  constructor(settings: ProgramSettings, clock?: Clock) {
    this.#settings = settings
    this.#clock = clock
    this.#pace = new SendingPace(settings.rateBytesPerSec, settings.onProgramSent)
  }

  /** Errors: host-unfit, ssh-lost. */
  async start(remote: RemoteShell): Promise<HostSession> {
    const { programs, cacheFolder } = this.#settings
    const shell = new TimedShell(remote, this.#clock)
    const survey = await surveyHost(shell, [...programs.map(({ build }) => build), this.#build], cacheFolder)
    if (survey.cached !== undefined) {
      const arrive = this.#sources.expect()
      let started: Started | undefined
      try {
        started = await this.#launch(shell, survey, survey.cached)
        if (started instanceof CallSession) return started
      } finally {
        arrive(this.#holderOf(started, survey, posix.dirname(survey.cached.folder), survey.held))
      }
    }
    const own = survey.hasPolycast ? await this.#launch(shell, survey) : undefined
    if (own instanceof CallSession) return own
    // A host that is lost while it waits for its turn fails at once, and passes the turn on when it comes.
    return unlessAborted(this.#supply(shell, await examineHost(shell, survey)), remote.ended)
  }

  async #supply(shell: TimedShell, host: HostFacts): Promise<HostSession> {
    const parts = await (this.#parts ??= import('./program-parts.ts').then((loaded) => new loaded.ProgramParts(this.#settings)))
    const light = hasFitNode(host) ? await parts.withoutRuntime(host) : undefined
    const onOwnNode = light && (await this.#install(shell, host, light))
    if (onOwnNode instanceof CallSession) return onOwnNode
    const obstacle = whyNoRuntime(host)
    if (obstacle !== undefined) throw onOwnNode === undefined ? obstacle : startFailure(host, onOwnNode)
    const started = await this.#install(shell, host, await parts.withRuntime(host))
    if (started instanceof CallSession) return started
    throw startFailure(host, started)
  }

  /** Installs the kit in the first root that can hold it, and starts it from there. */
  async #install(shell: TimedShell, host: HostFacts, kit: Kit): Promise<Started> {
    const reasons: string[] = []
    for (const root of host.roots) {
      const started = await this.#installAt(shell, host, kit, root)
      if (typeof started !== 'string') return started
      reasons.push(`${posix.dirname(root)}: ${started}`)
    }
    throw fail('host-unfit', { host: host.name, reason: `it has no folder for the program (${reasons.join('; ')})`, variant: 'no-folder' })
  }

  /** Resolves with a reason if this root is of no use. */
  async #installAt(shell: TimedShell, host: HostFacts, { parts, build = this.#build }: Kit, root: string): Promise<Started | string> {
    const scripts = new CacheScripts(host, root)
    const version = `${build}-${host.machine}-${host.libc}`
    let arrive: ((holder?: Holder<Peer>) => void) | undefined
    const transfer = new PartTransfer(shell, scripts, host.address, {
      sources: this.#sources,
      pace: this.#pace,
      onSending: () => this.#noteOnce(),
      onWhole: () => (arrive = this.#sources.expect()),
    })
    const unpackAndLaunch = async (): Promise<Started | string> => {
      const unpacked = await shell.run('unpacking the program', scripts.install(version, parts))
      if (unpacked.code !== 0) return unpacked.code === EXIT.runtimeFailed ? { ...unpacked, code: 1 } : lastWords(unpacked.output)
      const { kind, name } = parts[0]!
      // The runtime is started by its own path, because another host that shares this home directory may point the version's link at a
      // different Node.
      const runtime = kind === 'app' ? undefined : `${root}/${name}`
      return this.#launch(shell, host, { folder: `${root}/${version}`, isExecutable: kind === 'polycast' }, runtime)
    }
    let started: Started | string | undefined
    try {
      started = (await transfer.bring(parts)) ?? (await unpackAndLaunch())
    } finally {
      const files = parts.flatMap((part) => [part.name, scripts.fileOf(part)])
      arrive?.(this.#holderOf(started, host, root, files))
    }
    if (started instanceof CallSession) return started
    // If the root was unusable, for example because its disk is full, the files just written are removed. A program that was installed but
    // does not start is kept, so that it need not be sent again once the host is fixed.
    const removed = typeof started === 'string' && transfer.written.length > 0 ? [...transfer.written, version] : []
    await shell.run(`cleaning ${root}`, scripts.remove(this.#settings.isCleaning ? undefined : removed))
    return started
  }

  /** Starts the `cached` version if one is given, and the host's own Polycast otherwise. */
  async #launch(shell: TimedShell, { roots }: Survey, cached?: CachedVersion, runtime?: string): Promise<Started> {
    const { version, isCleaning } = this.#settings
    const folder = cached?.folder
    const ofCache = cached?.isExecutable === true ? [`${folder}/polycast`] : [runtime ?? `${folder}/node`, `${folder}/${LAUNCHER}`]
    const program = `${START} ${cached === undefined ? 'polycast' : ofCache.map(shellWord).join(' ')}`
    const cancel = shell.limit(`the start of ${folder ?? 'its own polycast'}`)
    const started = await startSession(shell.untimed, program, version).finally(cancel)
    // The call is not awaited, which saves a round trip. It fails only if the connection does, and then the next call reports that.
    if (started instanceof CallSession) started.call('program.use', { folder, cleaned: isCleaning ? roots : [] }).catch(() => undefined)
    return started
  }

  #holderOf(started: Started | string | undefined, { address }: Survey, root: string, files: readonly string[]): Holder<Peer> | undefined {
    if (!(started instanceof CallSession)) return undefined
    const { relayPort: port, rateBytesPerSec } = this.#settings
    return { address, files: new Set(files), peer: { serve: () => started.call('program.serve', { root, port, rateBytesPerSec }) } }
  }

  #noteOnce(): void {
    const { note, isCleaning } = this.#settings
    if (!this.#hasNoted)
      note(
        `Bringing the program to the hosts that lack it, which can take a minute or more.${isCleaning ? '' : ' They keep it for the next time.'}`,
      )
    this.#hasNoted = true
  }
}

function startFailure({ name }: HostFacts, result: ScriptResult): PolycastError {
  const [variant] = CAUSES.find(([, pattern]) => pattern.test(result.output)) ?? []
  return fail('host-unfit', { host: name, reason: `the program ${endText(result)}`, variant })
}
