/** `polycast send`: a delivery with a receipt from each member. */
import { isAbsolute, sep } from 'node:path'
import { unlessEmpty } from '../../core/lib/json/optional-fields.ts'
import type { Hazard } from '../../core/lib/hazards/hazard-table.ts'
import type { Priority } from '../../core/lib/priority.ts'
import { onAbort } from '../../system/waiting.ts'
import type { DeliveryEvent, DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import type { SendOrder } from '../../agent/deliveries/orders/order-requests.ts'
import type { PullOrder } from '../../agent/images/distribution/preheat/preheat-info.ts'
import type { Placing } from '../../outputs/placing.ts'
import { Absence, eventsToTheEnd } from '../client/agent-absence.ts'
import { Context } from '../client/context.ts'
import type { CommonOptions } from '../client/context.ts'
import { noticeLine, viewOf, warningLines } from '../deliveries/delivery-view.ts'
import { bytesPerSecond, milliseconds } from '../arguments/duration.ts'
import { selectorOf } from '../arguments/selector-flag.ts'
import { absolutePath, isThere } from '../arguments/exact-paths.ts'
import { failure, hasCode, INTERRUPTED } from '../client/failure.ts'
import { isOwnHost } from '../client/token.ts'
import { OtherAgents } from '../deliveries/fallback-agents.ts'
import { isHubSource, keepKeys, sourceFields } from '../arguments/source-flags.ts'
import type { SourceFlags } from '../arguments/source-flags.ts'

/** A cancel waits only this long for an agent that is away, because the user wants the command to end. A restart takes less. */
const MAX_PARTING_MS = 15_000

/** The flags of `polycast send`. */
export interface SendOptions extends CommonOptions, SourceFlags {
  readonly to: string
  readonly dest?: string
  readonly timeout?: string
  readonly rate?: string
  readonly priority?: Priority
  readonly compress?: boolean
  readonly differences?: SendOrder['differences']
  readonly name?: string
  readonly mkdir?: boolean
  readonly here?: boolean
  readonly requireAll?: boolean
  readonly requireInventory?: boolean
  readonly id?: string
  readonly detach?: boolean
  readonly upload?: boolean
  readonly agentPath?: boolean
  readonly watch?: boolean
  readonly pause?: string
  readonly mode?: string
  readonly owner?: string
  readonly group?: string
  readonly times?: boolean
  readonly delete?: boolean
  readonly replace?: boolean
  readonly maxDelete?: string
  readonly copyLinks?: boolean
  readonly allow?: readonly Hazard[]
  readonly allowEmpty?: boolean
  readonly dryRun?: boolean
  readonly release?: boolean
  readonly keep?: string
  readonly force?: boolean
  readonly shared?: readonly string[]
  readonly noShared?: readonly string[]
  readonly noBefore?: boolean
  readonly noThen?: boolean
  readonly noCheck?: boolean
  readonly before?: string
  readonly then?: string
  readonly batch?: string
  readonly maxFailed?: string
  readonly standing?: boolean
  readonly skipAbsent?: boolean
  readonly window?: string
  readonly once?: string
  readonly check?: string
  readonly hookOutput?: boolean
  /** Set for several sources: the rules that name them, their paths from the source, and whether they lie in several directories. */
  readonly gathered?: { readonly rules: readonly string[]; readonly sources: readonly string[]; readonly isScattered: boolean }
  /** Set by `upgrade`. */
  readonly asProgram?: SendOrder['asProgram']
  /** Set by `image send`. */
  readonly asImage?: SendOrder['asImage']
}

/** Runs the command and returns its exit code. */
export async function send(source: string, options: SendOptions): Promise<number> {
  const context = await Context.open(options)
  return sendWith(context, source, options).finally(() => context.close())
}

/** As `send`, in a context that the caller closes. */
export async function sendWith(context: Context, source: string, options: SendOptions): Promise<number> {
  const given = await sendOrderOf(source, { ...options, to: await selectorOf(context, options.to) }, context.api)
  await keepKeys(given, options, context)
  for (let isFirst = true; ; isFirst = false) {
    const body = await uploadIfMeant(context, given, options).catch((error: unknown) => {
      if (!context.interrupted.aborted || hasCode(error, 'upload-timeout')) throw error
    })
    if (body === undefined) return INTERRUPTED
    try {
      return await giveOrder(context, body, options)
    } catch (error) {
      // After a restart the agent no longer keeps an upload for its order, so the content may have been collected.
      if (!isFirst || body.uploaded === undefined || !hasCode(error, 'content-not-found')) throw error
    }
  }
}

async function giveOrder(context: Context, body: SendOrder, options: SendOptions): Promise<number> {
  if (options.watch === true) return (await import('./watch/watch.ts')).watch(context, body, options, follow)
  if (options.detach === true) return detach(context, body)
  const { newId } = await import('../../agent/deliveries/orders/ids.ts')
  // The command picks the id itself, so that it can cancel the delivery before the source has answered.
  const id = body.id ?? newId('send', Date.now())
  return follow(context, id, { ...body, id })
}

/**
 * Uploads the order's source if it is a path on this machine that the agent should not read itself. Returns the order to give.
 *
 * The agent decides whether it is a receiver itself (`isHereOf`). An agent of 0.6.0 is one only on request, so a command on another machine
 * asks for that. Under `all` without a destination, an agent that shares the command's machine has the source, and is left out.
 */
async function uploadIfMeant(context: Context, given: SendOrder, options: SendOptions): Promise<SendOrder> {
  const isAgentPath = options.agentPath === true
  const isPath = isAbsolute(given.source)
  // No agent runs on Windows, so none can read its paths.
  const isForced = options.upload === true || (process.platform === 'win32' && isPath && !isAgentPath)
  if (!isPath && (isForced || isAgentPath))
    throw await failure('usage', { reason: `${isForced ? '--upload' : '--agent-path'} takes a file or directory, not a URL or a content.` })
  const isRemote = !isOwnHost(new URL(context.api.url).hostname)
  if (!isPath) return isRemote && given.selector !== 'all' ? { ...given, here: given.here ?? true } : given
  const { withKnownFields } = await import('./upload/older-agent.ts')
  // The agent may run as another user, who need not be able to read all of the sources' directories.
  const isNeeded = isForced || options.gathered?.isScattered === true
  // A local address may be a tunnel to another machine. With a given token, `isUploaded` also has to find out the caller's rights.
  const mayBeOwn = !isNeeded && !isRemote && !context.api.hasGivenToken
  if (mayBeOwn && !(await (await import('./upload/agent-machine.ts')).hasOtherRoot(context))) {
    // A watch holds back open files itself.
    if (options.watch !== true) await (await import('./upload/hidden-writers.ts')).refuseHiddenWriters(context, given)
    return withKnownFields(context, given)
  }
  if (!isNeeded && !(await (await import('./upload/whose-path.ts')).isUploaded(context, given, isAgentPath)))
    return withKnownFields(context, given)
  if (options.watch === true)
    throw await failure('usage', {
      reason: '--watch does not upload. Run it on a member, or run send again after each change: only the changed chunks are uploaded.',
    })
  const { upload } = await import('./upload/path-upload.ts')
  // The order will name the uploaded content, which is another one for each version.
  const named = await withKnownFields(context, { ...given, typedSource: given.typedSource ?? withSlashes(given.source) })
  const { isHereOf } = await import('../../agent/cluster/membership/selector.ts')
  const { order: uploaded, result } = await upload(context, { ...named, here: named.here ?? (isRemote || isForced || isHereOf(named)) })
  // With --detach, the output must be a single JSON document, so the result of the upload is left out.
  if (context.isJson && options.detach !== true) context.printJson(result)
  return uploaded
}

/**
 * Shows a delivery or a pull to its end and returns the exit code. It survives restarts of the agent, and can go on at another agent.
 * With an `order`, that is given first, and the first Ctrl-C cancels it. Without one, Ctrl-C only ends the watching.
 * `observe` is called with each event, and `show` takes the place of the usual view.
 */
export async function follow(
  context: Context,
  id: string,
  order?: SendOrder | PullOrder,
  observe?: (event: DeliveryEvent) => void,
  show?: (event: DeliveryEvent) => void,
): Promise<number> {
  const { api, interrupted } = context
  const orders = order !== undefined && 'image' in order ? 'image-pulls' : 'deliveries'
  const words = { hope: 'The delivery then resumes.', advice: `The delivery resumes when it is back: polycast deliveries follow ${id}` }
  const absence = Absence.ofOrder(context, words)
  // An agent that has accepted the upload is known to be at this address. If it does not answer now, the command waits for it.
  if (order !== undefined && 'uploaded' in order) absence.end()
  const watching = new AbortController()
  const { signal } = watching
  const agents = new OtherAgents(context, id, signal)
  const request = { signal, isWatched: true }
  const give = (body: SendOrder | PullOrder): AsyncIterable<DeliveryEvent> =>
    'image' in body ? api.lines('POST /v1/image-pulls', { ...request, body }) : api.lines('POST /v1/deliveries', { ...request, body })
  const events = eventsToTheEnd<DeliveryEvent>(
    {
      give: order && (() => give(order)),
      watch: () => {
        // The agent keeps the registry login only in memory, so the order is given again when the agent is back.
        if (order !== undefined && 'login' in order && order.login !== undefined) agents.repeatWhenBack(order)
        return agents.events()
      },
    },
    absence,
    signal,
  )
  let begin = (): void => undefined
  const begun = new Promise<void>((settle) => {
    begin = settle
  })
  void begun.then(() => agents.learn())
  const stop = async (): Promise<typeof INTERRUPTED> => {
    if (order === undefined) return INTERRUPTED
    const otherwise = context.isOverSsh ? 'exit at once' : 'leave it running'
    context.note(`polycast: cancelling the delivery ${id}; press Ctrl-C once more to ${otherwise}\n`)
    const advice = `The delivery is not cancelled, and resumes when it is back: polycast deliveries cancel ${id}`
    const cancel = (): Promise<unknown> => {
      const endsAt = performance.now() + MAX_PARTING_MS
      const giveUp = async (): Promise<void> => {
        if (performance.now() > endsAt) throw await failure('api-unreachable', { url: api.url, reason: `it has stopped. ${advice}` })
      }
      return absence.answerTo(() => agents.api.json(`DELETE /v1/${orders}/{id}`, { path: { id }, isWatched: true }), giveUp)
    }
    await cancel().catch(async (error: unknown) => {
      if (!hasCode(error, 'delivery-not-found')) throw error
      // The cancel may have overtaken the order, so it is repeated once the delivery has begun.
      await begun
      await cancel()
    })
    return INTERRUPTED
  }
  const stopped = new Promise<number>((settle, reject) => {
    const unlisten = onAbort(interrupted, () => void stop().then(settle, reject))
    onAbort(signal, unlisten)
  })
  let ended: DeliveryInfo | undefined
  const hear = (event: DeliveryEvent): void => {
    if (event.event === 'error') ended = event.delivery
    begin()
    observe?.(event)
  }
  try {
    return await Promise.race([showAll(context, events, hear, show), stopped])
  } finally {
    watching.abort()
    context.live.clear()
    if (ended?.state === 'cancelled' && observe === undefined)
      await (await import('../deliveries/release-commands.ts')).tellWhoRunsWhat(context, ended)
  }
}

async function showAll(
  context: Context,
  events: AsyncIterable<DeliveryEvent>,
  hear: (event: DeliveryEvent) => void,
  show: (event: DeliveryEvent) => void = viewOf(context),
): Promise<number> {
  for await (const event of events) {
    hear(event)
    show(event)
    if (event.event === 'error') return context.interrupted.aborted ? INTERRUPTED : (event.error.exitCode ?? 1)
  }
  return context.interrupted.aborted ? INTERRUPTED : 0
}

async function detach(context: Context, body: SendOrder): Promise<number> {
  const delivery = await context.api.json('POST /v1/deliveries', { query: { reply: 'start' }, body })
  if (context.isJson) context.printJson(delivery)
  else {
    context.note(warningLines(delivery) + noticeLine(delivery.notice))
    context.print(`${delivery.id}\n`)
  }
  return 0
}

/** The order that the flags describe. Errors: usage. */
export async function sendOrderOf(source: string, options: SendOptions, api: Context['api']): Promise<SendOrder> {
  const { mode, owner, group, times, delete: deletes, replace, maxDelete } = options
  if (mode !== undefined && !/^[0-7]{3,4}$/.test(mode))
    throw await failure('usage', { reason: `--mode ${mode} is not permission bits in octal, such as 0640.` })
  if (owner?.includes(':') === true)
    throw await failure('usage', { reason: `--owner ${owner} is not one user: the group has a flag of its own, --group.` })
  const placing: Placing = {
    mode,
    owner,
    group,
    times: times || undefined,
    delete: deletes || undefined,
    replace: replace || undefined,
    maxDelete,
  }
  // Windows would put a drive before the agent's path.
  const found = process.platform === 'win32' && options.agentPath === true ? source : await sourceOf(source)
  const tops = isAbsolute(found) && options.agentPath !== true ? [found] : []
  // rsync reads `.` and `..` as it reads a final slash.
  const hasSlash = isAbsolute(found) && /(?:^|\/)\.{0,2}$/.test(withSlashes(source))
  return {
    source: found,
    typedSource: hasSlash ? `${withSlashes(found)}/` : undefined,
    selector: options.to,
    dest: options.dest,
    timeoutMs: options.timeout === undefined ? undefined : await milliseconds('--timeout', options.timeout),
    rateBytesPerSec: options.rate === undefined ? undefined : await bytesPerSecond('--rate', options.rate),
    priority: options.priority,
    compress: options.compress === false ? false : undefined,
    differences: options.differences,
    name: options.name,
    createDirectories: options.mkdir || undefined,
    here: options.here,
    requireAll: options.requireAll,
    requireInventory: options.requireInventory || undefined,
    exclude:
      options.rules === undefined || options.gathered !== undefined || isHubSource(source)
        ? undefined
        : await (await import('../arguments/rule-flags.ts')).rulesOf(options.rules, tops),
    ...(options.gathered && { exclude: options.gathered.rules, sources: options.gathered.sources }),
    copyLinks: options.copyLinks || undefined,
    allow: options.allow,
    allowEmpty: options.allowEmpty || undefined,
    ...(await stepFields(options)),
    asImage: options.asImage,
    asProgram: options.asProgram,
    ...(await sourceFields(source, options, api)),
    // A dry run leaves the id free for the delivery itself.
    ...(options.dryRun === true ? { dryRun: true } : options.id === undefined ? {} : { id: options.id }),
    placing: unlessEmpty(placing),
  }
}

function withSlashes(path: string): string {
  return path.replaceAll(sep, '/')
}

async function stepFields(options: SendOptions): Promise<Partial<SendOrder>> {
  const {
    release,
    force,
    keep,
    shared,
    before,
    then: hook,
    batch,
    maxFailed,
    standing,
    skipAbsent,
    window,
    once,
    check,
    hookOutput,
  } = options
  if (keep !== undefined && (!/^\d{1,4}$/.test(keep) || Number(keep) < 2 || Number(keep) > 1000))
    throw await failure('usage', {
      reason: `--keep ${keep} is not a number from 2 to 1000: the release in use and the one before it always stay.`,
    })
  return {
    release: release || undefined,
    keep: keep === undefined ? undefined : Number(keep),
    force: force || undefined,
    shared,
    before,
    hook,
    once,
    check,
    hookOutput: hookOutput || undefined,
    batch,
    maxFailed,
    standing,
    noShared: options.noShared,
    noBefore: options.noBefore ? true : undefined,
    noHook: options.noThen ? true : undefined,
    noCheck: options.noCheck ? true : undefined,
    skipAbsent: skipAbsent || undefined,
    window,
  }
}

/** Decides whether the source is a URL, a content or a path. An existing path wins, because a file's name may look like a content id. */
async function sourceOf(text: string): Promise<string> {
  if (/^[a-z][a-z0-9+.-]*:\/\//i.test(text)) return text
  const path = await absolutePath(text, 'send')
  return (/^[0-9a-f]{8,64}$/i.test(text) || text.startsWith('name:')) && !(await isThere(path)) ? text : path
}
