/** Sends an input to the agent, and goes on with a new request after a restart of the agent. */
import { PassThrough, Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Context } from '../client/context.ts'
import { failure, hasCode } from '../client/failure.ts'
import { atPlayingSpeed } from './packet-flow.ts'
import type { StreamInput } from './stream-input.ts'
import type { Request } from '../client/api-client.ts'
import { Absence } from '../client/agent-absence.ts'
import type { SentStream } from '../../agent/live/streams/stream-api.ts'

/** After a break, the agent may hold the name for the lost connection until that counts as silent. */
const RECLAIM_MS = 15_000
const RETRY_MS = 1000

/**
 * Resolves when the input has ended. While the agent is away a file waits, and a live input is dropped, so that its encoder is not held up.
 * The agent confirms only a whole request. So after a break the input plays on for its viewers, but fails at its end.
 * Errors: stream-source-failed, stream-incomplete, proxy-refused, api-unreachable (the input has ended while the agent was away),
 * and those that the agent answers.
 */
export async function sendInput(
  context: Context,
  request: Request<'PUT /v1/streams/{name}'>,
  input: StreamInput,
  mayResume: boolean,
): Promise<SentStream> {
  const time = { now: () => performance.now(), sleep: (ms: number) => sleep(ms, undefined, { signal: context.closed }) }
  const bytes = input.isRecorded ? Readable.from(atPlayingSpeed(input.bytes, time), { objectMode: false }) : input.bytes
  const agent = Absence.endless(context)
  const headers = { 'content-type': 'video/mp2t', 'polycast-may-resume': String(mayResume) }
  let body: PassThrough | undefined
  let reclaimUntil = -Infinity
  let firstBreak: Error | undefined
  let sent: SentStream | undefined
  bytes.on('error', (error) => body?.destroy(error))
  const checkInput = async (error: unknown): Promise<void> => {
    if (bytes.errored !== null) throw await failure('stream-source-failed', { reason: bytes.errored.message })
    if (bytes.readableEnded) throw error
  }
  try {
    while (sent === undefined) {
      body = bytes.pipe(new PassThrough())
      try {
        sent = await context.api.json('PUT /v1/streams/{name}', { ...request, bytes: body, headers })
      } catch (error) {
        firstBreak ??= error as Error
        bytes.unpipe(body)
        body = void body.destroy()
        await checkInput(error)
        if (!input.isRecorded) bytes.resume()
        if (hasCode(error, 'stream-taken') && time.now() < reclaimUntil) await time.sleep(RETRY_MS)
        else {
          await agent.wait(error)
          await agent.answerTo(
            () => context.api.json('GET /v1/streams'),
            () => checkInput(error),
          )
          reclaimUntil = time.now() + RECLAIM_MS
        }
        await checkInput(error)
      }
    }
  } finally {
    bytes.destroy()
  }
  if (firstBreak !== undefined) throw await failure('stream-incomplete', { reason: firstBreak.message.replace(/\.$/, '') })
  return sent
}
