/** Reads a stream from the agent, and goes on after a restart of the agent. A recording goes on with the very next byte, or fails. */
import type { IncomingMessage } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { END_PACKET, END_PACKET_HEADER, GAP_PACKET, PACKET_BYTES } from '../../core/live/ts-packets.ts'
import { Absence, isAway } from '../client/agent-absence.ts'
import type { Context } from '../client/context.ts'
import { failure, hasCode } from '../client/failure.ts'
import { bytesAfter, wholePackets } from './packet-flow.ts'
import type { Request } from '../client/api-client.ts'

/** After the agent's return, the source gets this time to come back, too. */
const SOURCE_MS = 30_000
const RETRY_MS = 500
/** A recording finds its place again by this many of its last bytes. Fewer could be all stuffing. */
const MARK_BYTES = 256 * 1024
/** A recording whose place has not come in this time has lost it. */
const SEARCH_MS = 60_000
/** A recording is asked for again from this much earlier, because its start is known only roughly. */
const EARLIER_MS = 2000

export interface Playing {
  readonly name: string
  /** The start of a recording, ms since 1970. */
  readonly fromAt: number | undefined
  /** Whether a recording may have gaps. */
  readonly gaps: boolean | undefined
}

/** The query for a recording. That of a live stream is empty. */
export type Past = NonNullable<Request<'GET /live/{file}'>['query']>

/** Asks for a stream, with a packet that confirms its end. Errors: those of `ApiClient.bytes`. */
export function askForStream({ api }: Context, name: string, query: Past = {}): Promise<IncomingMessage> {
  return api.bytes('GET /live/{file}', { path: { file: `${name}.ts` }, query, headers: { [END_PACKET_HEADER]: 'true' } })
}

/**
 * Yields the bytes of the first answer and of those after it, with a `GAP_PACKET` for each part that was missed.
 * Errors: stream-broken, and those that the agent answers.
 */
export async function* playedBytes(context: Context, playing: Playing, first: IncomingMessage): AsyncGenerator<Buffer> {
  const { name, fromAt, gaps } = playing
  const agent = Absence.endless(context)
  const last = new LastBytes()
  let response = first
  let bytes = packetsOf(response)
  let isWhole = true
  let searching: NodeJS.Timeout | undefined
  try {
    for (;;) {
      try {
        for await (const next of bytes) {
          if (fromAt !== undefined) last.add(next)
          yield next
        }
        if (isWhole && searching === undefined) return
        break
      } catch (error) {
        if (!(error instanceof CutOff) || context.interrupted.aborted) throw error
      }
      if (!isWhole || searching !== undefined) break
      const { live, wasAway } = await liveAgain(context, agent, name)
      if (fromAt === undefined) {
        if (live === undefined) break
        bytes = packetsOf((response = live))
        yield Buffer.from(GAP_PACKET)
        continue
      }
      live?.destroy()
      // An agent that is still there has cut the recording off on purpose.
      if (!wasAway) break
      // Without a source, the rest that is kept is still written.
      isWhole = live !== undefined
      const again = await agent.answerTo(() =>
        askForStream(context, name, { from: `${Math.ceil(Date.now() - fromAt) + EARLIER_MS}ms`, gaps }),
      )
      searching = setTimeout(() => again.destroy(new Error('the place was not found')), SEARCH_MS)
      bytes = bytesAfter(packetsOf((response = again)), last.mark(), () => {
        clearTimeout(searching)
        searching = undefined
      })
    }
    throw await failure('stream-broken', { name })
  } finally {
    clearTimeout(searching)
    response.destroy()
  }
}

/** An answer has ended before the stream did. */
class CutOff extends Error {}

/** Yields the packets of an answer up to the stream's end. Errors: CutOff. */
async function* packetsOf(response: IncomingMessage): AsyncGenerator<Buffer> {
  try {
    for await (const packets of wholePackets(response)) {
      const isLast = packets.subarray(-PACKET_BYTES).equals(END_PACKET)
      yield isLast ? packets.subarray(0, -PACKET_BYTES) : packets
      if (isLast) return
    }
  } catch (error) {
    throw new CutOff('the answer has broken off', { cause: error })
  }
  throw new CutOff('the answer lacks its last packet')
}

/** Asks for the live stream. It is waited for only if the agent has been away: otherwise the agent has waited for it already. */
async function liveAgain(context: Context, agent: Absence, name: string): Promise<{ live?: IncomingMessage; wasAway: boolean }> {
  let awayAt = -Infinity
  const ask = (): Promise<IncomingMessage | undefined> =>
    askForStream(context, name).catch((error: unknown) => {
      if (hasCode(error, 'stream-not-found', 'member-unreachable')) return undefined
      if (isAway(error)) awayAt = performance.now()
      throw error
    })
  for (;;) {
    const live = await agent.answerTo(ask)
    if (live !== undefined || performance.now() - awayAt > SOURCE_MS) return { live, wasAway: awayAt > -Infinity }
    await sleep(RETRY_MS, undefined, { signal: context.interrupted })
  }
}

/** The end of all that a recording has written. */
class LastBytes {
  readonly #pieces: Buffer[] = []
  #bytes = 0

  add(piece: Buffer): void {
    this.#pieces.push(piece)
    this.#bytes += piece.length
    while (this.#bytes - this.#pieces[0]!.length >= 2 * MARK_BYTES) this.#bytes -= this.#pieces.shift()!.length
  }

  /** It is at most the later half, because the tables at a recording's start are not in the stream at that place. */
  mark(): Buffer {
    return Buffer.concat(this.#pieces).subarray(this.#bytes - Math.min(MARK_BYTES, Math.floor(this.#bytes / 2)))
  }
}
