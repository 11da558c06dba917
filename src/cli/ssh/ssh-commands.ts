/** `send`, `undo` and `releases` with `--ssh`. Each runs the usual command against a temporary cluster of the hosts. */
import { hash } from 'node:crypto'
import { stat } from 'node:fs/promises'
import { isAbsolute, posix } from 'node:path'
import { unlessAborted } from '../../agent/base/waiting.ts'
import type { DeliveryEvent, DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import type { SendOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { nativePath } from '../../outputs/native-path.ts'
import { TemporaryCluster, type ClusterSettings } from '../../ssh/operator/cluster/temporary-cluster.ts'
import { milliseconds } from '../arguments/duration.ts'
import { keepKeys } from '../arguments/source-flags.ts'
import { Context, type CommonOptions } from '../client/context.ts'
import { asFailure, explain, Failure, failure, hasCode, INTERRUPTED } from '../client/failure.ts'
import { showReleases, tellWhoRunsWhat } from '../deliveries/release-commands.ts'
import { orderUndo, type UndoOptions } from '../deliveries/steering-commands.ts'
import { follow, sendOrderOf, type SendOptions } from '../send/send.ts'
import { confirmLosses, refuseEmptyRelease, warnOfIdleFlags } from '../send/source-checks.ts'
import { namesText } from '../terminal/outcome-view.ts'
import { fromHome, hostSettings, warnOfTilde } from './host-settings.ts'
import type { SshFlags } from './program-ssh.ts'
import { closingNotes, SSH_ADVICE } from './ssh-notes.ts'

type Flags = SshFlags & CommonOptions & { readonly timeout?: string }
type Job = Pick<ClusterSettings, 'file' | 'releaseDest' | 'hooks' | 'undoSteps' | 'mayForwardAgent'>

/** Runs `send --ssh`. If the source takes time to prepare, `from` is a function that prepares it and returns its path. */
export async function sendOverSsh(
  from: string | ((context: Context) => Promise<string>),
  options: Omit<SendOptions, 'to'> & SshFlags,
): Promise<number> {
  return withOwnContext(options, async (context) => {
    const { hooks, names } = await hooksOf(options)
    const source = typeof from === 'string' ? from : await from(context)
    const given = {
      ...(await sendOrderOf(source, { ...options, to: 'all', ...(options.dest && { dest: fromHome(options.dest) }) }, context.api)),
      ...names,
    }
    const job = { hooks, mayForwardAgent: Object.keys(hooks).length > 0, ...(await placesOf(given)) }
    warnOfTilde(context, options.dest)
    await warnOfIdleFlags(context, given)
    await refuseEmptyRelease(given)
    const { newId } = await import('../../agent/deliveries/orders/ids.ts')
    return inCluster(context, options, job, async (cluster, timeoutMs) => {
      if (cluster.history.some(({ id }) => id === given.id))
        throw await failure('usage', { reason: `Nothing was sent: the hosts already know a release ${given.id}. Use another --id.` })
      await keepKeys(given, options, context)
      const order = await confirmLosses(context, given, given.source)
      const id = order.id ?? newId('send', Date.now())
      return followOverSsh(context, cluster, id, { ...order, id, timeoutMs, requireAll: true })
    })
  })
}

/** Runs `undo --ssh`. `what` is the destination, or the id of a release if `--dest` is given. */
export async function undoOverSsh(
  what: string,
  options: UndoOptions & Flags & Pick<SendOptions, 'dest' | 'before' | 'then'>,
): Promise<number> {
  const { hooks, names: undoSteps } = await hooksOf(options)
  // Only the hosts know whether the release has hooks.
  return atDestination(
    options.dest ?? what,
    options,
    { hooks, undoSteps, mayForwardAgent: true },
    async (context, dest, cluster, timeoutMs) => {
      const { id } = await orderUndo(context, options.dest === undefined ? dest : what, {
        ...options,
        to: 'all',
        timeout: `${timeoutMs}ms`,
      })
      return followOverSsh(context, cluster, id)
    },
  )
}

export async function releasesOverSsh(given: string | undefined, options: Flags): Promise<number> {
  if (given === undefined)
    throw await failure('usage', { reason: '--ssh needs the destination, as in: polycast releases /srv/app --ssh hosts.txt' })
  return atDestination(given, options, { hooks: {} }, async (context, dest, { failures }) => {
    await showReleases(context, dest)
    if (failures.size > 0)
      context.note(`polycast: ${namesText([...failures.keys()])} could not be asked, so this list may be incomplete.\n`)
    return 0
  })
}

function atDestination(
  given: string,
  flags: Flags,
  job: Omit<Job, 'releaseDest'>,
  run: (context: Context, dest: string, cluster: TemporaryCluster, timeoutMs: number) => Promise<number>,
): Promise<number> {
  const releaseDest = posix.normalize(fromHome(given)).replace(/(?<=.)\/$/, '')
  return withOwnContext(flags, (context) =>
    inCluster(context, flags, { ...job, releaseDest }, (cluster, timeoutMs) =>
      run(context, releaseDest, cluster, timeoutMs).catch(async (error: unknown) => {
        if (!hasCode(error, 'delivery-not-found', 'release-not-found')) throw error
        for (const one of cluster.failures.values()) context.note(explain((await asFailure(one)).body))
        const { what, id = releaseDest } = (await asFailure(error)).body.params
        throw await failure('release-not-found', { what: what ?? `${id === releaseDest ? '' : `${id} `}to ${releaseDest}`, variant: 'ssh' })
      }),
    ),
  )
}

async function withOwnContext(flags: Flags, run: (context: Context) => Promise<number>): Promise<number> {
  const context = await Context.overSsh(flags, SSH_ADVICE)
  return run(context)
    .catch(async (error: unknown) => {
      if (context.interrupted.aborted) return INTERRUPTED
      const { body } = await asFailure(error)
      const advice = SSH_ADVICE[body.code]
      throw advice === undefined ? error : new Failure({ ...body, advice })
    })
    .finally(() => context.close())
}

/** Calls `run` with a temporary cluster of the hosts, and with the time that is left of `--timeout` (0 for no limit). */
async function inCluster(
  context: Context,
  flags: Flags,
  job: Job,
  run: (cluster: TemporaryCluster, timeoutMs: number) => Promise<number>,
): Promise<number> {
  const hookTimeoutMs = await milliseconds('--hook-timeout', flags.hookTimeout ?? '60s')
  if (hookTimeoutMs < 100) throw await failure('usage', { reason: '--hook-timeout must be at least 100ms.' })
  const timeoutMs = (await milliseconds('--timeout', flags.timeout)) ?? 0
  const settings = await hostSettings(context, flags)
  const endsAt = performance.now() + timeoutMs
  const fatal = new AbortController()
  const cluster = new TemporaryCluster({ ...settings, ...job, hookTimeoutMs, onFatal: (error) => fatal.abort(error) })
  try {
    await context.useAgent(await cluster.open())
    if (context.interrupted.aborted) return INTERRUPTED
    return await unlessAborted(run(cluster, timeoutMs && Math.max(1, Math.round(endsAt - performance.now()))), fatal.signal)
  } finally {
    context.live.clear()
    await cluster.close()
  }
}

async function followOverSsh(context: Context, cluster: TemporaryCluster, id: string, order?: SendOrder): Promise<number> {
  let ended: DeliveryInfo | undefined
  const code = await follow(context, id, order, (event: DeliveryEvent) => {
    if (event.event === 'done' || event.event === 'error') ended = event.delivery
  })
  // A delivery over ssh cannot be resumed later. If it has not ended, it is cancelled, which tells the hosts that still await their turn.
  if (ended?.endedAt === undefined) ended = await context.api.json('DELETE /v1/deliveries/{id}', { path: { id } })
  if (!context.isJson) context.note(closingNotes(ended, cluster.sites))
  if (code === 0) return code
  if (ended.hook !== undefined) await cluster.settle()
  await tellWhoRunsWhat(context, ended)
  return code
}

/** Hosts have no configuration, so `--before` and `--then` are commands. A hook's name is its flag and its hash. Errors: usage. */
async function hooksOf({
  before,
  then: after,
}: Pick<SendOptions, 'before' | 'then'>): Promise<Pick<Job, 'hooks'> & { names: NonNullable<Job['undoSteps']> }> {
  if (before?.trim() === '' || after?.trim() === '') throw await failure('usage', { reason: 'The command of --before or --then is empty.' })
  const hooks: Record<string, string> = {}
  const define = (flag: string, command: string): string => {
    const name = `${flag}-${hash('sha256', command).slice(0, 8)}`
    hooks[name] = command
    return name
  }
  return {
    hooks,
    names: {
      ...(before !== undefined && { before: define('before', before) }),
      ...(after !== undefined && { hook: define('then', after) }),
    },
  }
}

/**
 * Works out the paths of the job. An invalid source or step fails here, before the command logs in to any host.
 * Errors: usage, path-not-found, path-not-readable.
 */
async function placesOf(order: SendOrder): Promise<Pick<Job, 'file' | 'releaseDest'>> {
  const { source, dest: given = '', name = posix.basename(source) } = order
  const [{ rethrow }, { destOf }, { stepsOf }] = await Promise.all([
    import('../../agent/base/errno.ts'),
    import('../../agent/deliveries/orders/destinations/archived-release.ts'),
    import('../../agent/deliveries/orders/rolling/steps.ts'),
  ])
  stepsOf(order)
  const found = isAbsolute(source) ? await stat(nativePath(source)).catch(rethrow('read-path', source)) : undefined
  const dest = destOf({ dest: given, name })
  const isFileWritten = found?.isFile() === true && order.dryRun !== true && order.asImage === undefined
  return { releaseDest: order.release === true ? dest : undefined, file: isFileWritten ? { dest, bytes: found.size } : undefined }
}
