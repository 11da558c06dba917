/** `send` and `image send` with `--ssh`. */
import { stat } from 'node:fs/promises'
import { basename, isAbsolute } from 'node:path'
import { onAbort } from '../../system/waiting.ts'
import type { SendOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { nativePath } from '../../system/files/native-path.ts'
import type { SitePlace } from '../../ssh/host/peer-port.ts'
import { waitingAt } from '../../ssh/operator/cluster/release-turn.ts'
import { Logins } from '../../ssh/operator/logins.ts'
import type { SendingSettings } from '../../ssh/operator/sending/host-sending.ts'
import { keepKeys } from '../arguments/source-flags.ts'
import type { Context } from '../client/context.ts'
import { failure, INTERRUPTED } from '../client/failure.ts'
import { viewOf } from '../deliveries/delivery-view.ts'
import { flagsOnDirectWay } from '../send/flag-rules.ts'
import { sendOrderOf, type SendOptions } from '../send/send.ts'
import { fromHome } from './host-settings.ts'
import type { Job } from './in-cluster.ts'
import { SSH_WAYS } from './program-ssh.ts'
import type { SshFlags } from './ssh-flags.ts'
import { commandSettings, hooksOf, showsHookOutput, withOwnContext, type CommandSettings } from './ssh-context.ts'
import { closingNotes } from './ssh-notes.ts'

type Options = Omit<SendOptions, 'to'> & SshFlags
type Hooked = Pick<Job, 'hooks' | 'mayForwardAgent'>

const HOOKS_GO_ON = 'polycast: cancelling; a hook that has begun goes on, also if you press Ctrl-C once more to exit at once\n'

/** If the source takes time to prepare, `from` is a function that prepares it and returns its path. */
export async function sendOverSsh(from: string | ((context: Context) => Promise<string>), options: Options): Promise<number> {
  return withOwnContext(options, async (context) => {
    const way = await wayOf(options)
    const { hooks, names } = await hooksOf(options)
    const source = typeof from === 'string' ? from : await from(context)
    // Several sources go into the destination itself, so it must not end with a slash.
    const dest = options.dest && (options.gathered ? fromHome(options.dest).replace(/^\.\/$/, '.') : fromHome(options.dest))
    const hookOutput = showsHookOutput(options) && Object.keys(hooks).length > 0
    const given = { ...(await sendOrderOf(source, { ...options, to: 'all', hookOutput, ...(dest && { dest }) }, context.api)), ...names }
    // `HOST:` names no destination, so a release goes under its own name, as it does without --dest.
    if (given.release === true && given.dest === './') delete given.dest
    const job = { hooks, mayForwardAgent: Object.keys(hooks).length > 0 }
    // If the path is missing, the cluster's checks report that.
    const found = isAbsolute(given.source) ? await stat(nativePath(given.source)).catch(() => undefined) : undefined
    if (given.check !== undefined && found?.isDirectory() === true)
      throw await failure('usage', { reason: (await import('../../agent/deliveries/orders/rolling/steps.ts')).CHECKS_A_FILE })
    const [relaying] = flagsOnDirectWay('relays', options)
    if (found !== undefined && relaying === undefined && given.asImage === undefined && way !== 'relay')
      return sendPath(context, given, job, { ...(await commandSettings(context, options)), way, isTree: found.isDirectory() }, options)
    const cause =
      relaying === undefined ? ', because only an agent reads such a source' : ` for ${relaying.flag}, because ${relaying.reason}`
    if (options.verbose === true && way === 'direct' && (found !== undefined || !isAbsolute(given.source)))
      context.note(`polycast: This delivery takes the relayed way${cause}.\n`)
    return sendInOneCluster(context, given, job, options)
  })
}

/** Errors: usage. */
async function wayOf({ sshWay }: SshFlags): Promise<(typeof SSH_WAYS)[number]> {
  const given = sshWay ?? (process.env['POLYCAST_SSH_WAY']?.trim().toLowerCase() || 'auto')
  const way = SSH_WAYS.find((one) => one === given)
  if (way === undefined) throw await failure('usage', { reason: `POLYCAST_SSH_WAY is ${given}, and must be auto, direct or relay.` })
  return way
}

async function sendInOneCluster(context: Context, given: SendOrder, hooked: Hooked, options: Options): Promise<number> {
  const { inCluster, placesOf, showOverSsh } = await import('./in-cluster.ts')
  // A host that is down counts against --max-failed, so a rollout has to know of it before its first batch.
  const job = { ...hooked, ...(await placesOf(given)), mayBeginEarly: (given.batch ?? given.maxFailed ?? given.once) === undefined }
  const settings = await commandSettings(context, options)
  const turn = job.releaseDest !== undefined && given.dryRun !== true && { onWait: waitingAt(job.releaseDest, settings) }
  return inCluster(context, { ...settings, ...turn }, job, async (cluster, timeoutMs) => {
    if (cluster.history.some(({ id }) => id === given.id))
      throw await failure('usage', { reason: `Nothing was sent: the hosts already know a release ${given.id}. Use another --id.` })
    await keepKeys(given, options, context)
    const { withEarlierSteps } = await import('../../ssh/operator/cluster/earlier-steps.ts')
    const place = { dest: job.releaseDest ?? '', name: given.name ?? basename(given.source) }
    const order = await withId(given.release === true ? withEarlierSteps(given, place, cluster) : given)
    return showOverSsh(context, cluster, order.id, { ...order, timeoutMs, requireAll: true }, order.timeoutMs)
  })
}

/** Sends a file or a directory of this machine, to each host by its own way. */
async function sendPath(
  context: Context,
  given: SendOrder,
  job: Hooked,
  settings: CommandSettings & Pick<SendingSettings, 'way' | 'isTree'>,
  options: Options,
): Promise<number> {
  const logins = new Logins({ ...settings, ...job })
  const [hook, check] = [given.hook, given.check].map((name) =>
    name === undefined ? undefined : { name, command: job.hooks[name]!, timeoutMs: settings.hookTimeoutMs },
  )
  let sites: ReadonlyMap<string, SitePlace> = new Map()
  logins.begin(settings.targets, settings.signal)
  if (hook !== undefined) onAbort(context.interrupted, () => context.note(HOOKS_GO_ON))
  try {
    // The first logins start in this turn, before the code that delivers is loaded.
    await new Promise(setImmediate)
    const order = await withId(given)
    const relay: SendingSettings['relay'] = async (targets, hear) => {
      const { followToEnd, inCluster, placesOf } = await import('./in-cluster.ts')
      await inCluster(context, { ...settings, targets, logins }, { ...job, ...(await placesOf(order)) }, async (cluster, timeoutMs) => {
        const others = settings.targets.length - targets.length
        const { code } = await followToEnd(context, cluster, order.id, { ...order, timeoutMs, requireAll: true }, hear, others)
        if (cluster.sites.size > sites.size) sites = cluster.sites
        return code
      })
    }
    const wishes = { show: viewOf(context), isVerbose: options.verbose === true, prefersAgent: await whyAgentIsPreferred(given, options) }
    const { sendToHosts } = await import('../../ssh/operator/sending/host-sending.ts')
    const last = await sendToHosts(order, { ...settings, logins, hook, check, relay, ...wishes })
    if (!context.isJson) context.note(closingNotes(context.advised(last.delivery), sites))
    return context.interrupted.aborted ? INTERRUPTED : last.event === 'done' ? 0 : (last.error.exitCode ?? 1)
  } finally {
    context.live.clear()
    await logins.close()
  }
}

async function whyAgentIsPreferred(order: SendOrder, options: Options): Promise<string | undefined> {
  const [preferring] = flagsOnDirectWay('prefers', options)
  // A dry run sends no files, so it brings no program for the sake of their transfer.
  if (preferring === undefined || order.dryRun === true) return undefined
  // The direct way also takes orders that an agent would refuse, such as one with a very low rate.
  const { sendOrder } = await import('../../agent/deliveries/orders/order-requests.ts')
  return sendOrder.safeParse(order).success ? preferring.reason : undefined
}

async function withId(order: SendOrder): Promise<SendOrder & { id: string }> {
  const { newId } = await import('../../agent/deliveries/orders/ids.ts')
  return { ...order, id: order.id ?? newId('send', Date.now()) }
}
