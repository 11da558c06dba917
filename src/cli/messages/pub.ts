/** `polycast pub`. */
import type { Published } from '../../agent/live/topics/topic-api.ts'
import { pathToBytes } from '../../core/lib/path-bytes.ts'
import { MAX_PAYLOAD_BYTES } from '../../core/live/message-records.ts'
import type { Context } from '../client/context.ts'
import { milliseconds } from '../arguments/duration.ts'
import { failure } from '../client/failure.ts'
import { count, printable } from '../terminal/formatting.ts'
import { readInput, standardInput } from '../arguments/payload-input.ts'
import { topicPath } from '../topics/topic-path.ts'
import { wholeLines } from './line-batches.ts'
import { onAbort } from '../../system/waiting.ts'
import type { Request } from '../client/api-client.ts'
import { Absence } from '../client/agent-absence.ts'

interface PubOptions {
  readonly lines?: boolean
  readonly key?: string
  readonly ttl?: string
  readonly report?: boolean
}

const ROUTE = 'POST /v1/topics/{topic}'
/** Each request of lines waits for a sync, so larger ones are quicker. */
const LINES_BYTES = 2 * 1024 * 1024
/** The agent repeats a key for each line, which can make a request 130 times as large. That must stay below its limit of 64 MiB. */
const KEYED_LINES_BYTES = 128 * 1024

export async function pub(context: Context, topic: string, payload: string | undefined, options: PubOptions): Promise<number> {
  // An open standard input would keep the process alive.
  onAbort(context.closed, () => process.stdin.destroy())
  const { lines, key, ttl, report } = options
  if (ttl !== undefined) await milliseconds('--ttl', ttl)
  if (payload === undefined && lines !== true && process.stdin.isTTY)
    throw await failure('usage', { reason: 'Give a payload, or - to type it and end with Ctrl-D.' })
  const request = { path: await topicPath(topic), query: { lines, key, ttl, report }, isFrequent: true }
  const isGiven = payload !== undefined && payload !== '-'
  if (lines === true && !isGiven)
    return tell(context, await publishLines(context, request, key === undefined ? LINES_BYTES : KEYED_LINES_BYTES))
  const bytes = isGiven ? await bytesOf(payload) : await readInput(MAX_PAYLOAD_BYTES)
  return tell(context, await context.api.json(ROUTE, { ...request, bytes }))
}

/** The bytes of an argument. Those that are not UTF-8 are known only on Linux, where `exactArguments` keeps them as it does for paths. */
async function bytesOf(payload: string): Promise<Uint8Array> {
  if (process.platform !== 'linux' && payload.includes('\ufffd'))
    throw await failure('usage', {
      reason: 'The payload has U+FFFD, perhaps in the place of bytes that are not UTF-8. Give it on standard input.',
    })
  return pathToBytes(payload)
}

/** Waits for an agent that restarts, and repeats the request that got no answer. Its number keeps the agent from writing it twice. */
async function publishLines(context: Context, request: Request<typeof ROUTE>, requestBytes: number): Promise<Published> {
  // An agent that is not there at the start is a mistake, and is not waited for.
  await context.api.json('GET /healthz', { isFrequent: true })
  const [agent, id] = [Absence.endless(context), crypto.randomUUID()]
  let all: Published | undefined
  let number = 0
  for await (const bytes of wholeLines(await standardInput(), requestBytes)) {
    const numbered = { ...request, bytes, headers: { 'polycast-writer': `${id}:${number++}` } }
    all = sum(all, await agent.answerTo(() => context.api.json(ROUTE, numbered)))
  }
  return all ?? context.api.json(ROUTE, request)
}

/** A node that lacked any of the messages is missing. The copies of the last request have all retained values. */
function sum(before: Published | undefined, next: Published): Published {
  if (before === undefined) return next
  const missing = [...new Set([before, next].flatMap(({ report }) => report?.missing ?? []))].toSorted()
  const of = Math.max(next.report?.of ?? 0, missing.length)
  return {
    ...before,
    count: before.count + next.count,
    ...(next.report && { report: { ...next.report, reached: of - missing.length, of, missing } }),
  }
}

function tell(context: Context, published: Published): number {
  const { reached = 0, of = 0, missing = [], copies } = published.report ?? {}
  if (context.isJson) context.printJson(published)
  else if (published.report !== undefined) {
    const words = of === 0 ? 'no other node listens' : `at ${reached} of ${count(of, 'listening node')}`
    context.print(
      `${count(published.count, 'message')}: ${words}${missing.length === 0 ? '' : `; missing: ${printable(missing.join(', '))}`}\n`,
    )
  }
  const lacksCopies = copies !== undefined && copies.stored < copies.of
  if (lacksCopies) {
    const causes = copies.failures.map(({ node, reason }) => `  ${printable(`${node}: ${reason}`)}\n`).join('')
    context.note(
      `polycast: published, but other nodes have stored ${copies.stored} of ${copies.of} copies of the retained value\n${causes}`,
    )
  } else if (copies?.of === 0) context.note('polycast: no other node is up to hold a copy of the retained value\n')
  return missing.length > 0 || lacksCopies ? 3 : 0
}
