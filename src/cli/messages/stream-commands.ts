/** `polycast stream send|play|ls`. */
import { fstatSync } from 'node:fs'
import { onAbort } from '../../system/waiting.ts'
import { streamProblem } from '../../core/live/topic-names.ts'
import { chainTable } from './chain-table.ts'
import type { Context } from '../client/context.ts'
import { milliseconds, timeOrAgo } from '../arguments/duration.ts'
import { failure } from '../client/failure.ts'
import { formatBytes, formatDuration, printable } from '../terminal/formatting.ts'
import { withoutGapPackets } from './packet-flow.ts'
import { openInput } from './stream-input.ts'
import { askForStream, playedBytes, type Past } from './stream-playing.ts'
import { sendInput } from './stream-sending.ts'
import { sendDatagrams } from './stream-udp.ts'
import { targetOf } from '../client/api-client.ts'

interface SendOptions {
  readonly keep?: string
  readonly program?: number
  readonly standby?: boolean
  readonly final?: boolean
}

const INCOMPLETE = 3
const WAITING = 'Its viewers wait 30 s for the next source.'

export async function sendStream(context: Context, name: string, source = '-', options: SendOptions): Promise<void> {
  await checkName(name)
  const keep = options.keep === undefined ? undefined : `${await milliseconds('--keep', options.keep)}ms`
  // A stream cannot be sent twice, so the token is found by another request first.
  await context.api.json('GET /v1/agent')
  const input = await openInput(source, { signal: context.closed, warn: warnOf(context) })
  onAbort(context.closed, () => input.bytes.destroy())
  onAbort(context.interrupted, () => context.note(`${name} is stopped. ${WAITING}\n`))
  // The end of a pipe looks the same whether its encoder has finished or crashed.
  const mayResume = !input.isRecorded && options.final !== true
  const query = { paced: input.isRecorded, keep, program: options.program, standby: options.standby }
  const sent = await sendInput(context, { path: { name }, query }, input, mayResume)
  const ended = `${name} has ended: ${formatBytes(sent.bytes)} in ${formatDuration(sent.durationMs)}`
  context.report(sent, () => (mayResume ? `The input of ${ended}. ${WAITING}\n` : `${ended}\n`))
}

/** Plays on after a part was missed, since the rest is still wanted. The exit code is then 3, unless gaps are allowed. */
export async function playStream(
  context: Context,
  name: string,
  options: { readonly output?: string; readonly from?: string; readonly allowGaps?: boolean },
): Promise<number> {
  const { output } = options
  if (output !== undefined && output !== '-' && !/^udp:\/\//i.test(output))
    throw await failure('usage', { reason: `-o takes - or udp://GROUP:PORT. For a file: -o - > FILE.` })
  if (options.allowGaps === true && (options.from ?? output) === undefined)
    throw await failure('usage', { reason: '--allow-gaps needs --from or -o.' })
  await checkName(name)
  // A file needs every piece more than a short delay, so it gets a recording that begins now. The stream must be live all the same.
  const isToFile = output === '-' && options.from === undefined && fstatSync(process.stdout.fd).isFile()
  if (isToFile) (await askForStream(context, name)).destroy()
  const { from, allowGaps } = isToFile ? { from: '1ms', allowGaps: true } : options
  const ago = from === undefined ? undefined : await timeOrAgo('--from', from)
  const past = ago === undefined ? {} : { from: ago, gaps: allowGaps }
  const fromAt = ago === undefined ? undefined : /^\d{4}-/.test(ago) ? Date.parse(ago) : Date.now() - (await milliseconds('--from', ago))
  const response = await askForStream(context, name, past)
  let exitCode = 0
  const onGap = (): void => {
    if (options.allowGaps === true || exitCode !== 0) return
    // A reader that closes the pipe ends the process before this function returns.
    process.exitCode = exitCode = INCOMPLETE
    const advice = isToFile
      ? 'that is gone or out of reach'
      : 'because it fell behind or was interrupted; with --from 1s nothing is skipped'
    context.note(`polycast: the output lacks a part of ${name}${isToFile ? '' : ','} ${advice}\n`)
  }
  try {
    const bytes = withoutGapPackets(playedBytes(context, { name, fromAt, gaps: allowGaps }, response), onGap)
    if (output === undefined) await printAddresses(context, name, past)
    else await (output === '-' ? context.copyOut(bytes) : sendDatagrams(output, bytes))
    return exitCode
  } finally {
    response.destroy()
  }
}

export async function listStreams(context: Context): Promise<void> {
  const list = await context.api.json('GET /v1/streams')
  context.report(list, () => (list.streams.length === 0 ? 'no streams\n' : chainTable('stream', list.streams)))
}

async function printAddresses(context: Context, name: string, past: Past): Promise<void> {
  const { play } = (await context.api.json('GET /v1/agent')).addresses
  const base = play === undefined ? context.api.url : `http://${play}`
  const urlOf = (file: string, query: Past = {}): string => base + targetOf('GET /live/{file}', { path: { file }, query })
  const [ts, hls, channels] = [urlOf(`${name}.ts`, past), urlOf(`${name}.m3u8`), urlOf('channels.m3u')]
  if (context.isJson) return context.printJson({ ts, hls, channels })
  context.print(`VLC, mpv, ffplay:  ${ts}\nbrowsers, phones:  ${hls}\nall channels:      ${channels}\n`)
  if (play === undefined)
    context.note(
      `In a secured cluster, add the parameter token=TOKEN, from: polycast token create --name NAME --play-stream ${name}\n` +
        `For players on other machines, or without a token, start the agent with --play-bind 0.0.0.0:7950 --play-streams ${name}\n`,
    )
}

function warnOf(context: Context): (text: string) => void {
  return (text) => context.note(`polycast: ${printable(text)}\n`)
}

/** Errors: stream-invalid. */
async function checkName(name: string): Promise<void> {
  const reason = streamProblem(name)
  if (reason !== undefined) throw await failure('stream-invalid', { name: JSON.stringify(name.slice(0, 200)), reason })
}
