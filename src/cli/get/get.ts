/** `polycast get`: brings a URL or a content id to this machine. */
import type { Priority } from '../../core/lib/priority.ts'
import type { GetEvent, GetResult } from '../../agent/deliveries/orders/delivery-info.ts'
import type { GetOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { Absence, eventsToTheEnd } from '../client/agent-absence.ts'
import type { Context } from '../client/context.ts'
import { explain, Failure, failure, INTERRUPTED } from '../client/failure.ts'
import { compressedText, formatBytes, formatDuration, formatRate, printable, shortId } from '../terminal/formatting.ts'
import { bar, percent } from '../terminal/live-lines.ts'
import { YieldingView } from '../terminal/yielding-view.ts'
import { isHubSource, keepKeys, sourceFields } from '../arguments/source-flags.ts'
import type { SourceFlags } from '../arguments/source-flags.ts'
import type { FetchAgain } from './api-source.ts'
import type { PathOutput } from './write-content.ts'

/** The flags of `polycast get`. */
export interface GetOptions extends SourceFlags {
  readonly output?: string
  readonly mode?: string
  readonly digest?: string
  readonly allow?: GetOrder['allow']
  readonly priority?: Priority
  readonly overwrite?: boolean
  readonly include?: readonly string[]
  readonly exclude?: readonly string[]
}

/** A content id, or the beginning of one; anything else is a URL. */
const CONTENT_ID = /^[0-9a-f]{8,64}$/i

/** The agent may lose a content while the command reads it: to the garbage collection, an edit of its file, a bad disk or a restart. */
const LOSSES: ReadonlySet<string> = new Set(['content-not-found', 'content-incomplete', 'content-damaged', 'api-unreachable'])
const MAX_FETCHES = 5
const KEPT = { hope: 'Received data is kept.', advice: 'Received data is kept: the same command resumes from there' }

/** Runs the command and returns its exit code. */
export async function get(context: Context, given: string, options: GetOptions): Promise<number> {
  // A name is resolved only once. The get is ordered again if the agent restarts, and by then the name may point to another content.
  const source = given.startsWith('name:') ? await (await import('../deliveries/name-commands.ts')).resolveName(context, given) : given
  const rules = (['include', 'exclude'] as const).flatMap((flag) => options[flag]?.map((value) => ({ flag, value })) ?? [])
  if (rules.length > 0 && !isHubSource(source))
    throw await failure('usage', { reason: 'get takes --include and --exclude only for an hf:// source. send has them for any directory.' })
  if (options.overwrite === true && options.output === undefined)
    throw await failure('usage', { reason: '--overwrite needs -o, because the content otherwise stays in the store.' })
  if (options.mode !== undefined && (options.output ?? '-') === '-')
    throw await failure('usage', { reason: '--mode needs -o with a path.' })
  // Loaded only when needed, because a command has to start fast.
  const writing = options.output === undefined || options.output === '-' ? undefined : await import('./write-content.ts')
  const output = writing === undefined ? options.output : await writing.checkOutput(options.output ?? '')
  const order: GetOrder = {
    source,
    digest: options.digest,
    priority: options.priority,
    allow: options.allow,
    ...(await sourceFields(source, { ...options, rules }, context.api)),
  }
  await keepKeys(order, options, context)
  const signal = AbortSignal.any([context.interrupted, hangup()])
  if (output === '-') return toStdout(context, order, signal)
  if (output === undefined || writing === undefined) {
    const end = await bring(context, order, signal, { show: (event) => event })
    return end?.event === 'done' ? showResult(context, end) : showFailure(context, end)
  }
  const show = (event: GetEvent): GetEvent => (event.event === 'progress' ? event : { ...event, get: { ...event.get, output } })
  const absence = Absence.ofOrder(context, KEPT)
  const placing = await writing.placingFor(order, options.mode)
  for (let fetch = 1; ; fetch++) {
    const target = new writing.PathOutput(context.api, output, options.overwrite, placing)
    try {
      const end = await bring(context, order, signal, { show, follow: (id) => target.follow(id), absence })
      const code = await (end?.event === 'done'
        ? writeResult(context, end, target, signal, fetch < MAX_FETCHES, fetcherOf(context, order, signal))
        : showFailure(context, end))
      if (code !== undefined) return code
    } finally {
      await target.close()
    }
  }
}

async function toStdout(context: Context, order: GetOrder, signal: AbortSignal): Promise<number> {
  const [{ ArrivingCopy }, { StandardOutput }] = await Promise.all([import('./arriving-copy.ts'), import('./standard-output.ts')])
  const target = new StandardOutput((piece) => context.writeOut(piece))
  const copy = new ArrivingCopy(context.api, target)
  try {
    // A digest can only be checked at the end, so nothing is written early then.
    const end = await bring(context, order, signal, order.digest === undefined ? { follow: (id) => copy.follow(id) } : {})
    await copy.stop()
    if (end?.event === 'error' && target.writtenBytes > 0) throw new Failure(end.error)
    if (end?.event !== 'done') return showFailure(context, end)
    if (await copy.finish(end.result, signal, fetcherOf(context, order, signal))) return 0
    throw await failure('output-outdated', { written: formatBytes(target.writtenBytes) })
  } catch (error) {
    await copy.stop()
    if (signal.aborted) return showFailure(context, undefined)
    if (target.writtenBytes === 0 || !(error instanceof Failure)) throw error
    // Part of the content is already on standard output, where a JSON error would be mistaken for more of it.
    context.note(explain(error.body))
    return error.exitCode
  }
}

/** Repeats a get whose content the agent has lost while it was written to a stream. */
function fetcherOf(context: Context, order: GetOrder, signal: AbortSignal): FetchAgain {
  let fetches = 1
  return async (error) => {
    if (!isLoss(error) || ++fetches > MAX_FETCHES) throw error
    const end = await bring(context, order, signal, {})
    if (end?.event !== 'done') throw end?.event === 'error' ? new Failure(end.error) : error
  }
}

function isLoss(error: unknown): boolean {
  return error instanceof Failure && LOSSES.has(error.body.code)
}

/** How an output takes part in a get. */
interface Watcher {
  /** Converts an event to the form that `--json` prints. Absent if the content itself goes to standard output. */
  readonly show?: (event: GetEvent) => GetEvent
  /** Called with the id of the arriving content on each progress event. */
  readonly follow?: (id: string) => void
  /** Set if the get may be repeated. It remembers that the agent has answered before, so a later attempt waits for the agent. */
  readonly absence?: Absence
}

/** Has the agent bring the content, and shows the progress. Returns the last event, or undefined after an interruption. */
async function bring(
  context: Context,
  order: GetOrder,
  signal: AbortSignal,
  { show, follow, absence }: Watcher,
): Promise<GetEvent | undefined> {
  const startedAt = performance.now()
  const yielding = new YieldingView((text) => context.note(text))
  let lastNotice: string | undefined
  // Closing the connection cancels a get. The agent keeps the chunks that arrived.
  const give = (): AsyncIterable<GetEvent> => context.api.lines('POST /v1/gets', { body: order, signal })
  for await (const event of eventsToTheEnd<GetEvent>({ give }, absence ?? Absence.ofOrder(context, KEPT), signal)) {
    if (event.event === 'done' || event.event === 'error') {
      context.live.clear()
      const warnings = event.event === 'done' && (!context.isJson || show === undefined) ? event.result.warnings : undefined
      for (const warning of warnings ?? []) context.note(`polycast: ${printable(warning)}\n`)
      return show?.(event) ?? event
    }
    if (event.event === 'progress') {
      const { notice } = event
      if (notice !== undefined && notice !== lastNotice && !(context.isJson && show !== undefined))
        context.note(`polycast: ${printable(notice)}\n`)
      lastNotice = notice ?? lastNotice
      if (!context.isJson) yielding.take(event.yielding)
      const id = event.arrivingId ?? (notice === undefined && CONTENT_ID.test(order.source) ? order.source : undefined)
      if (id !== undefined) follow?.(id)
      // Progress would mix with a content that is written to the terminal.
      if (show !== undefined || !process.stdout.isTTY) showProgress(context, event, performance.now() - startedAt, yielding.lines)
    }
    if (context.isJson && show !== undefined) context.printJson(show(event))
  }
  return undefined
}

/** Reports a get that has failed or was interrupted. */
function showFailure(context: Context, end: GetEvent | undefined): number {
  if (end?.event !== 'error') {
    context.note(`polycast: interrupted; received data is kept, and the same command resumes from there\n`)
    return INTERRUPTED
  }
  if (!context.isJson) throw new Failure(end.error)
  context.printJson(end)
  return end.error.exitCode ?? 1
}

type DoneEvent = Extract<GetEvent, { event: 'done' }>

function showResult(context: Context, event: DoneEvent): number {
  context.report(event, () => resultText(event.result, context.isVerbose))
  return 0
}

/** Writes the content to a path once the agent has all of it. Returns the exit code, or undefined if it must be fetched again. */
async function writeResult(
  context: Context,
  event: DoneEvent,
  target: PathOutput,
  signal: AbortSignal,
  mayRepeat: boolean,
  fetchAgain: FetchAgain,
): Promise<number | undefined> {
  const path = target.pathOf(event.result.name)
  const get = { ...event.get, output: path }
  try {
    const result = { ...event.result, path, method: await target.write(event.result, signal, fetchAgain) }
    return showResult(context, { event: 'done', get: { ...get, result }, result })
  } catch (error) {
    if (signal.aborted) {
      context.note(`polycast: interrupted; ${printable(path)} is as it was, and the content is kept: ${shortId(event.result.contentId)}\n`)
      return INTERRUPTED
    }
    if (mayRepeat && target.isUntouched && isLoss(error)) return undefined
    if (!context.isJson || !(error instanceof Failure)) throw error
    context.printJson({ event: 'error', error: error.body, get })
    return error.exitCode
  }
}

/** Aborts when the terminal goes away, so that no half-written file is left. */
function hangup(): AbortSignal {
  const abort = new AbortController()
  process.once('SIGHUP', () => {
    abort.abort()
  })
  return abort.signal
}

function showProgress(
  { live }: Context,
  { haveBytes, totalBytes, receivedBytes, peers }: Extract<GetEvent, { event: 'progress' }>,
  ms: number,
  moreLines: readonly string[],
): void {
  live.draw(() => {
    const total = totalBytes === undefined ? '' : ` of ${formatBytes(totalBytes)}`
    const from = peers === 0 ? '' : `, ${peers} ${peers === 1 ? 'peer' : 'peers'}`
    return [
      `${bar(haveBytes, totalBytes)} ${percent(haveBytes, totalBytes)}  ${formatBytes(haveBytes)}${total}  ${formatRate(receivedBytes, ms)}${from}`,
      ...moreLines,
    ]
  })
}

const FROM: Readonly<Record<GetResult['from'], string>> = {
  store: 'it was here already',
  source: 'read from the source',
  cluster: 'from the cluster',
}

function resultText(result: GetResult, isVerbose: boolean): string {
  const { contentId, totalBytes, receivedBytes, reusedBytes, durationMs } = result
  const rate = receivedBytes > 0 ? `, ${formatRate(receivedBytes, durationMs)}` : ''
  const received = `${formatBytes(receivedBytes)} received${compressedText(receivedBytes, result.wireBytes)}`
  const moved = result.from === 'store' ? '' : ` (${received}, ${formatBytes(reusedBytes)} reused${rate})`
  const what = result.path ?? printable(result.name)
  const hint =
    result.path === undefined ? `kept in the store; write it to a file with: polycast get ${contentId.slice(0, 16)} -o FILE\n` : ''
  return `${what}: ${formatBytes(totalBytes)} in ${formatDuration(durationMs)}, ${FROM[result.from]}${moved}\n${isVerbose ? `content ${contentId}\n` : ''}${hint}`
}
