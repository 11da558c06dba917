/** Starts Polycast's process on hosts that have Polycast. */
import { fail } from '../../agent/base/errors.ts'
import { endText, HostSession } from '../connection/host-session.ts'
import type { RemoteShell } from '../connection/remote-shell.ts'

export interface ProgramSettings {
  readonly version: string
  /** The port that hosts open for each other; 0 for any free one. */
  readonly relayPort: number
  /** The folder of `--ssh-cache`, which takes the place of the usual ones on each host. */
  readonly cacheFolder: string | undefined
  /** Each host removes its cache when its process ends. */
  readonly isCleaning: boolean
  /** The most that one machine may send; 0 is no limit. */
  readonly rateBytesPerSec: number
  /** Tells the operator a sentence. */
  readonly note: (sentence: string) => void
}

export class ProgramSupply {
  readonly #settings: ProgramSettings

  constructor(settings: ProgramSettings) {
    this.#settings = settings
  }

  /** Errors: host-unfit, ssh-lost. */
  async start(shell: RemoteShell): Promise<HostSession> {
    const started = await HostSession.start(shell, 'polycast', this.#settings.version)
    if (started instanceof HostSession) return started
    throw fail('host-unfit', { host: shell.target.name, reason: `it ${endText(started)}` })
  }
}
