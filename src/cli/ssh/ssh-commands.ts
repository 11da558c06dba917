/** `undo` and `releases` with `--ssh`. Each runs the usual command against a temporary cluster of the hosts. */
import { posix } from 'node:path'
import { waitingAt } from '../../ssh/operator/cluster/release-turn.ts'
import type { TemporaryCluster } from '../../ssh/operator/cluster/temporary-cluster.ts'
import type { Context } from '../client/context.ts'
import { asFailure, explain, failure, hasCode } from '../client/failure.ts'
import { showReleases, SOME_DIFFER } from '../deliveries/release-commands.ts'
import { orderUndo, type UndoOptions } from '../deliveries/steering-commands.ts'
import type { SendOptions } from '../send/send.ts'
import { namesText } from '../terminal/outcome-view.ts'
import { fromHome } from './host-settings.ts'
import { inCluster, showOverSsh, type Job } from './in-cluster.ts'
import { commandSettings, hooksOf, showsHookOutput, withOwnContext, type Flags } from './ssh-context.ts'

/** Runs `undo --ssh`. `what` is the destination, or the id of a release if `--dest` is given. */
export async function undoOverSsh(
  what: string,
  options: UndoOptions & Flags & Pick<SendOptions, 'dest' | 'before' | 'then'>,
): Promise<number> {
  const { hooks, names } = await hooksOf(options)
  const undoSteps = { ...names, showsOutput: showsHookOutput(options) ? (true as const) : undefined }
  // Only the hosts know whether the release has hooks.
  return atDestination(
    options.dest ?? what,
    options,
    { hooks, undoSteps, keepsHookTimeouts: options.hookTimeout === undefined, mayForwardAgent: true },
    async (context, dest, cluster, timeoutMs) => {
      // The undo would take back the last release that the logs have, and so skip the one before the running one.
      const { unlisted, logs } = cluster
      if (options.dest === undefined && options.toRelease === undefined && 2 * unlisted.length > logs.length)
        throw await failure('release-not-found', { what: `${unlisted[0]!.id}, which is in use at ${dest}`, variant: 'ssh' })
      const { id } = await orderUndo(context, options.dest === undefined ? dest : what, {
        ...options,
        to: 'all',
        timeout: `${timeoutMs}ms`,
      })
      return showOverSsh(context, cluster, id)
    },
  )
}

export async function releasesOverSsh(given: string | undefined, options: Flags): Promise<number> {
  if (given === undefined)
    throw await failure('usage', { reason: '--ssh needs the destination, as in: polycast releases /srv/app --ssh hosts.txt' })
  return atDestination(given, options, { hooks: {} }, async (context, dest, { failures }) => {
    const code = await showReleases(context, dest)
    if (failures.size === 0) return code
    context.note(`polycast: ${namesText([...failures.keys()])} could not be asked, so this list may be incomplete.\n`)
    return SOME_DIFFER
  })
}

function atDestination(
  given: string,
  flags: Flags,
  job: Omit<Job, 'releaseDest'>,
  run: (context: Context, dest: string, cluster: TemporaryCluster, timeoutMs: number) => Promise<number>,
): Promise<number> {
  const releaseDest = posix.normalize(fromHome(given)).replace(/(?<=.)\/$/, '')
  return withOwnContext(flags, async (context) => {
    const settings = await commandSettings(context, flags)
    const turn = job.undoSteps && { onWait: waitingAt(releaseDest, settings) }
    return inCluster(context, { ...settings, ...turn }, { ...job, releaseDest }, (cluster, timeoutMs) =>
      run(context, releaseDest, cluster, timeoutMs).catch(async (error: unknown) => {
        if (!hasCode(error, 'delivery-not-found', 'release-not-found')) throw error
        for (const one of cluster.failures.values()) context.note(explain(context.advised({ error: (await asFailure(one)).body }).error))
        const { what, id = releaseDest } = (await asFailure(error)).body.params
        throw await failure('release-not-found', { what: what ?? `${id === releaseDest ? '' : `${id} `}to ${releaseDest}`, variant: 'ssh' })
      }),
    )
  })
}
