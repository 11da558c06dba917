/** Logs in to the hosts of a command, and starts Polycast's process on each. A host that fails does not affect the others. */
import { asPolycastError, type PolycastError } from '../../system/errors.ts'
import { onAbort } from '../../system/waiting.ts'
import type { HostSession } from './host-session.ts'
import { Logins, type LoginSettings } from './logins.ts'
import type { RemoteShell } from '../shared/remote-shell.ts'
import type { SshTarget } from '../shared/host-list.ts'
import { ProgramSupply, type ProgramSettings } from './program/program-supply.ts'

export interface HostSettings extends Omit<LoginSettings, 'cacheFolder' | 'hooks' | 'releaseDest'>, ProgramSettings {
  readonly targets: readonly SshTarget[]
  /** Set if some of the hosts have a login already. */
  readonly logins?: Logins
  /** When this aborts, the hosts that are not ready yet fail with its reason. */
  readonly signal: AbortSignal
  /** Called with the number of hosts in each stage, whenever one changes. */
  readonly onProgress: (counts: Readonly<Record<Stage, number>>) => void
}

type Stage = 'connecting' | 'starting' | 'ready' | 'failed'

export type OpenedHost<Prepared> = { readonly target: SshTarget } & (
  | { readonly session: HostSession; readonly prepared: Prepared; readonly error?: undefined }
  | { readonly session?: undefined; readonly error: PolycastError }
)

/** Returns a promise for each target. None rejects. `prepare` runs once a host's process has started. The caller closes the sessions. */
export function openHosts<Prepared>(
  settings: HostSettings,
  prepare: (session: HostSession) => Promise<Prepared>,
): Promise<OpenedHost<Prepared>>[] {
  const { targets, signal, onProgress, logins = new Logins(settings) } = settings
  const supply = new ProgramSupply(settings)
  const counts = { connecting: targets.length, starting: 0, ready: 0, failed: 0 }
  const move = (from: Stage, to: Stage): void => {
    counts[from]--
    counts[to]++
    onProgress(counts)
  }
  const open = async (target: SshTarget): Promise<OpenedHost<Prepared>> => {
    let shell: RemoteShell | undefined
    const unlisten = onAbort(signal, () => shell?.abort(signal.reason))
    try {
      shell = await logins.open(target, signal)
      move('connecting', 'starting')
      const session = await supply.start(shell)
      const prepared = await prepare(session)
      move('starting', 'ready')
      return { target, session, prepared }
    } catch (thrown) {
      const error = asPolycastError(thrown)
      shell?.abort(error)
      move(shell === undefined ? 'connecting' : 'starting', 'failed')
      return { target, error }
    } finally {
      unlisten()
    }
  }
  onProgress(counts)
  return targets.map(open)
}
