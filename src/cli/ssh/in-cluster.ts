/** The relayed way of a command with `--ssh`: the command gives its order to the seed of a temporary cluster, as it would to any agent. */
import { stat } from 'node:fs/promises'
import { basename, isAbsolute } from 'node:path'
import { unlessAborted } from '../../system/waiting.ts'
import type { DeliveryEvent, DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import type { SendOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { nativePath } from '../../system/files/native-path.ts'
import { TemporaryCluster, type ClusterSettings } from '../../ssh/operator/cluster/temporary-cluster.ts'
import { LateReceipts, type RelayedDelivery } from '../../ssh/operator/sending/late-receipts.ts'
import { overSsh, type LastEvent, type SshCommand } from '../../ssh/operator/sending/ssh-events.ts'
import { isInPlace, withOverwritten } from '../../ssh/operator/sending/overlap.ts'
import type { Context } from '../client/context.ts'
import { failure, INTERRUPTED } from '../client/failure.ts'
import { viewOf } from '../deliveries/delivery-view.ts'
import { tellWhoRunsWhat } from '../deliveries/release-commands.ts'
import { follow } from '../send/send.ts'
import type { CommandSettings } from './ssh-context.ts'
import { closingNotes } from './ssh-notes.ts'

export type Job = Pick<
  ClusterSettings,
  'file' | 'tree' | 'releaseDest' | 'hooks' | 'keepsHookTimeouts' | 'undoSteps' | 'mayForwardAgent' | 'mayBeginEarly'
>

/**
 * Calls `run` with a temporary cluster of the hosts, and with the time that is left of `--timeout` (0 for no limit).
 * Errors: windows-unsupported, and those of the cluster.
 */
export async function inCluster(
  context: Context,
  settings: CommandSettings,
  job: Job,
  run: (cluster: TemporaryCluster, timeoutMs: number) => Promise<number>,
): Promise<number> {
  if (process.platform === 'win32')
    throw await failure('windows-unsupported', { what: 'the relayed way of --ssh, which this command needs' })
  const fatal = new AbortController()
  const cluster = new TemporaryCluster({ ...settings, ...job, onFatal: (error) => fatal.abort(error) })
  try {
    await context.useAgent(await cluster.open())
    if (context.interrupted.aborted) return INTERRUPTED
    return await unlessAborted(run(cluster, settings.leftMs()), fatal.signal)
  } finally {
    context.live.clear()
    await cluster.close()
  }
}

/** Shows a delivery that all hosts get by the relayed way, and returns the exit code. `timeoutMs` is that of the whole command. */
export async function showOverSsh(
  context: Context,
  cluster: TemporaryCluster,
  id: string,
  order?: SendOrder,
  timeoutMs?: number,
): Promise<number> {
  const show = viewOf(context)
  const { name: origin } = await context.api.json('GET /v1/agent')
  const command: SshCommand = { origin, timeoutMs, wayOf: () => 'relay' }
  const { code, ended } = await followToEnd(context, cluster, id, order, (event) => show(overSsh(event, command)))
  if (!context.isJson) context.note(closingNotes(context.advised(ended), cluster.sites))
  if (code !== 0) await tellWhoRunsWhat(context, ended)
  return code
}

/** Follows a delivery until it has ended, and so have the hooks that it has begun. `otherHosts` counts the hosts outside the cluster. */
export async function followToEnd(
  context: Context,
  cluster: TemporaryCluster,
  id: string,
  order: SendOrder | undefined,
  show: (event: DeliveryEvent) => void,
  otherHosts = 0,
): Promise<{ code: number; ended: DeliveryInfo }> {
  const delivery: RelayedDelivery = {
    info: () => context.api.json('GET /v1/deliveries/{id}', { path: { id } }),
    cancel: () => context.api.json('DELETE /v1/deliveries/{id}', { path: { id } }),
    hasEarlyHooks: (order?.before ?? order?.once) !== undefined,
    settle: () => cluster.settle(),
    isLost: (host) => cluster.failures.has(host),
  }
  const receipts = new LateReceipts(delivery, show, (last) =>
    order === undefined || last.delivery.members.length + otherHosts < 2 ? last : withOverlap(context, cluster, order, last),
  )
  const hear = (event: DeliveryEvent): void => receipts.hear(event)
  await follow(context, id, order, hear, () => undefined)
  const last = await receipts.end()
  return { code: context.interrupted.aborted ? INTERRUPTED : last.event === 'done' ? 0 : (last.error.exitCode ?? 1), ended: last.delivery }
}

/**
 * Works out the paths of the job. An invalid source or step fails here, before the command logs in to any host.
 * Errors: usage, path-not-found, path-not-readable.
 */
export async function placesOf(order: SendOrder): Promise<Pick<Job, 'file' | 'tree' | 'releaseDest'>> {
  const { source, name = basename(source) } = order
  const [{ rethrow }, { destOf }, { orderedDest }, { stepsOf }] = await Promise.all([
    import('../../system/errno.ts'),
    import('../../agent/deliveries/orders/destinations/archived-release.ts'),
    import('../../agent/deliveries/orders/destinations/release-dest.ts'),
    import('../../agent/deliveries/orders/rolling/steps.ts'),
  ])
  stepsOf(order)
  const found = isAbsolute(source) ? await stat(nativePath(source)).catch(rethrow('read-path', source)) : undefined
  const dest = destOf({ dest: orderedDest(order), name })
  return {
    releaseDest: order.release === true ? dest : undefined,
    file: found?.isFile() === true && order.dryRun !== true && order.asImage === undefined ? { dest, bytes: found.size } : undefined,
    tree: found?.isDirectory() === true && order.release !== true && order.asImage === undefined ? { dest } : undefined,
  }
}

/** Fails the hosts of a plain delivery that another deploy has overwritten meanwhile. A release has had its turn on all hosts. */
async function withOverlap(context: Context, cluster: TemporaryCluster, order: SendOrder, last: LastEvent): Promise<LastEvent> {
  const receipts = last.delivery.members.flatMap(({ receipt }) => receipt ?? [])
  if (last.event !== 'done' || order.release === true || order.dryRun === true || order.asImage) return last
  const suspects = await cluster.findOverwritten(receipts, order.hook !== undefined)
  if (suspects.length === 0) return last
  const { id: _id, batch: _batch, maxFailed: _maxFailed, ...same } = order
  const body = { ...same, dryRun: true, selector: suspects.map((name) => `name=${name}`).join() }
  // If the dry run fails, the suspicion stands.
  const dry = await context.api.json('POST /v1/deliveries', { query: { reply: 'end' }, body }).catch(() => undefined)
  const intact = dry?.members.flatMap(({ name, receipt }) => (receipt !== undefined && isInPlace(receipt) ? name : [])) ?? []
  return withOverwritten(
    last,
    suspects.filter((name) => !intact.includes(name)),
  )
}
