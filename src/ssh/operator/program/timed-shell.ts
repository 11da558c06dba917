/** A host's shell with a limit on each step. A step that hangs, as on a dead NFS server, blocks the shell, so the host then fails. */
import { fail, type PolycastError } from '../../../system/errors.ts'
import { awakeClock, type Clock } from '../../../system/time/clock.ts'
import { formatDuration } from '../../../core/lib/quantities.ts'
import type { RemoteShell, ScriptResult } from '../../shared/remote-shell.ts'

export const STEP_MS = 60_000
/** A download goes on printing for 15 s after it has stalled, so it fails after the time of a step too. */
const SILENCE_MS = STEP_MS - 15_000

export class TimedShell {
  readonly name: string
  readonly untimed: RemoteShell
  readonly clock: Pick<Clock, 'schedule'>

  constructor(shell: RemoteShell, clock: Pick<Clock, 'schedule'> = awakeClock) {
    this.name = shell.target.name
    this.untimed = shell
    this.clock = clock
  }

  /** `step` is the subject of the error's sentence. Errors: host-unfit, ssh-lost. */
  run(step: string, script: string): Promise<ScriptResult> {
    return this.untimed.run(script).finally(this.limit(step))
  }

  /**
   * Runs a long script that prints something every few seconds while it makes progress. `limitMs` ends one that prints without progress,
   * since all other hosts wait for it.
   */
  runWhileHeard(step: string, script: string, limitMs: number): Promise<ScriptResult> {
    let cancel = this.limit(step, SILENCE_MS)
    const onOutput = (): void => {
      cancel()
      cancel = this.limit(step, SILENCE_MS)
    }
    return this.untimed
      .run(script, undefined, onOutput)
      .finally(() => cancel())
      .finally(this.limit(step, limitMs))
  }

  /** Ends the connection unless the returned function is called in time. `errorOf` makes the error from its reason. */
  limit(
    step: string,
    limitMs: number = STEP_MS,
    errorOf = (reason: string): PolycastError => fail('host-unfit', { host: this.name, reason, variant: 'hung' }),
  ): () => void {
    return this.clock.schedule(limitMs, () => this.untimed.abort(errorOf(`${step} has hung for ${formatDuration(limitMs)}`)))
  }
}
