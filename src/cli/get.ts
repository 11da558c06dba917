/** `polycast get`: brings a URL or a content id to this machine. */
import type { GetEvent, GetResult } from '../agent/deliveries/delivery-info.ts'
import type { GetOrder } from '../agent/deliveries/getting/gets.ts'
import { Absence, eventsToTheEnd } from './absence.ts'
import { Context } from './context.ts'
import type { CommonOptions } from './context.ts'
import { Failure, INTERRUPTED } from './failure.ts'
import { formatBytes, formatDuration, formatRate, printable, shortId } from './readable.ts'
import { bar, percent } from './live-lines.ts'
import { sourceFields } from './source-flags.ts'
import type { SourceFlags } from './source-flags.ts'

/** The flags of `polycast get`. */
export interface GetOptions extends CommonOptions, SourceFlags {
  readonly output?: string
  readonly digest?: string
  readonly overwrite?: boolean
}

/** A content id, or the beginning of one; anything else is a URL. */
const CONTENT_ID = /^[0-9a-f]{8,64}$/i

/** Runs the command; gives its exit code. */
export async function get(source: string, options: GetOptions): Promise<number> {
  const context = await Context.open(options)
  try {
    // Resolved once, because the get is ordered again after a restart of the agent, and the name may have moved by then.
    const resolved = source.startsWith('name:') ? await (await import('./name-commands.ts')).resolveName(context, source) : source
    return await run(context, resolved, options)
  } finally {
    context.close()
  }
}

async function run(context: Context, source: string, options: GetOptions): Promise<number> {
  // Loaded only when needed, because a command has to start fast.
  const writing = options.output === undefined || options.output === '-' ? undefined : await import('./write.ts')
  const output = writing === undefined ? options.output : await writing.checkOutput(options.output ?? '')
  const isToStdout = output === '-'
  const path = isToStdout ? undefined : output
  const body: GetOrder = {
    source,
    ...(options.digest === undefined ? {} : { digest: options.digest }),
    ...(await sourceFields(source, options, context.api.url)),
  }
  const startedAt = performance.now()
  const signal = AbortSignal.any([context.interrupted, hangup()])
  const arriving = isToStdout ? new (await import('./arriving-output.ts')).ArrivingOutput(context, signal) : undefined
  const words = { hope: 'What arrived is kept.', advice: 'What arrived is kept: the same command goes on from there' }
  // Closing the connection cancels a get. The agent keeps the chunks that arrived.
  const give = (): AsyncIterable<GetEvent> => context.api.lines('POST', '/v1/gets', { body, signal })
  for await (const event of eventsToTheEnd<GetEvent>({ give }, new Absence(context, words), signal)) {
    const shown = path === undefined || event.event === 'progress' ? event : { ...event, get: { ...event.get, output: path } }
    if (event.event === 'error') {
      context.live.clear()
      // After some of the content, JSON would be taken for a part of it.
      if (context.isJson && arriving?.hasBegun !== true) context.printJson(shown)
      else throw new Failure(event.error)
      return event.error.exitCode ?? 1
    }
    if (event.event === 'progress') {
      // A digest can only be checked at the end, so nothing is written early then.
      if (CONTENT_ID.test(source) && options.digest === undefined && event.haveBytes > 0) arriving?.follow(source)
      // Progress would mix with a content that is written to the terminal.
      if (arriving === undefined || !process.stdout.isTTY) showProgress(context, event, performance.now() - startedAt)
    }
    if (event.event !== 'done') {
      if (context.isJson && !isToStdout) context.printJson(shown)
      continue
    }
    context.live.clear()
    if (!context.isJson || isToStdout) for (const warning of event.result.warnings ?? []) context.note(`polycast: ${printable(warning)}\n`)
    if (arriving !== undefined) {
      await arriving.finish(event.result.contentId, event.result.totalBytes)
      return 0
    }
    if (path === undefined || writing === undefined) return showResult(context, event)
    const file = writing.fileAt(path, event.result.name)
    const write = (content: GetResult): Promise<string> => writing.writeBrought(context.api, content, file, options.overwrite, signal)
    return await writeResult(context, event, file, write, signal)
  }
  context.note(`polycast: interrupted; what arrived is kept, and the same command goes on from there\n`)
  return INTERRUPTED
}

type DoneEvent = Extract<GetEvent, { event: 'done' }>

function showResult(context: Context, event: DoneEvent): number {
  if (context.isJson) context.printJson(event)
  else context.print(resultText(event.result, context.isVerbose))
  return 0
}

/** Has the content written to a path once the agent has all of it. */
async function writeResult(
  context: Context,
  event: DoneEvent,
  path: string,
  write: (content: GetResult) => Promise<string>,
  signal: AbortSignal,
): Promise<number> {
  const get = { ...event.get, output: path }
  try {
    const result = { ...event.result, path, method: await write(event.result) }
    return showResult(context, { event: 'done', get: { ...get, result }, result })
  } catch (error) {
    if (signal.aborted) {
      context.note(`polycast: interrupted; ${path} is as it was, and the content is kept: ${shortId(event.result.contentId)}\n`)
      return INTERRUPTED
    }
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
): void {
  live.draw(() => {
    const total = totalBytes === undefined ? '' : ` of ${formatBytes(totalBytes)}`
    const from = peers === 0 ? '' : `, ${peers} ${peers === 1 ? 'peer' : 'peers'}`
    return [
      `${bar(haveBytes, totalBytes)} ${percent(haveBytes, totalBytes)}  ${formatBytes(haveBytes)}${total}  ${formatRate(receivedBytes, ms)}${from}`,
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
  const moved = result.from === 'store' ? '' : ` (${formatBytes(receivedBytes)} received, ${formatBytes(reusedBytes)} reused${rate})`
  const what = result.path ?? printable(result.name)
  const hint =
    result.path === undefined ? `kept in the store; write it to a file with: polycast get ${contentId.slice(0, 16)} -o FILE\n` : ''
  return `${what}: ${formatBytes(totalBytes)} in ${formatDuration(durationMs)}, ${FROM[result.from]}${moved}\n${isVerbose ? `content ${contentId}\n` : ''}${hint}`
}
