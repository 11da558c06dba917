/** Opens the source of `polycast stream send`. The command reads it, with its user's rights, and the agent gets only bytes. */
import { fstatSync } from 'node:fs'
import { open } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { wholePackets } from './packet-flow.ts'
import { Failure, failure } from '../client/failure.ts'
import { receiveDatagrams } from './stream-udp.ts'
import { askServer, bodyOf, parseSourceUrl } from './stream-url.ts'

export interface StreamInput {
  readonly bytes: Readable
  /** It comes as fast as it is read, and has to be slowed down to its playing time. */
  readonly isRecorded: boolean
}

interface Surroundings {
  /** Ends the wait for a server. */
  readonly signal: AbortSignal
  /** Takes a sentence for the user. */
  readonly warn: (text: string) => void
}

const RETRY_MS = 1000

/** Errors: usage, stream-source-failed. */
export async function openInput(source: string, surroundings: Surroundings): Promise<StreamInput> {
  if (source === '-' && process.stdin.isTTY)
    throw await failure('usage', {
      reason: 'Give a source, or pipe one in: ffmpeg -re -i INPUT -c copy -f mpegts - | polycast stream send NAME.',
    })
  try {
    if (source === '-') return { bytes: process.stdin, isRecorded: fstatSync(0).isFile() }
    if (/^(?:udp|rtp):\/\//i.test(source)) return { bytes: await receiveDatagrams(source, surroundings.warn), isRecorded: false }
    if (/^https?:\/\//i.test(source)) return await openUrl(parseSourceUrl(source), surroundings)
    const [scheme] = /^[a-z]+:\/\//i.exec(source) ?? []
    if (scheme !== undefined) throw new Error(`${scheme} is read by ffmpeg, and not by Polycast`)
    const file = await open(source)
    return { isRecorded: (await file.stat()).isFile(), bytes: file.createReadStream() }
  } catch (error) {
    if (error instanceof Failure || !(error instanceof Error)) throw error
    throw await failure('stream-source-failed', { reason: reasonOf(error) })
  }
}

async function openUrl(url: URL, surroundings: Surroundings): Promise<StreamInput> {
  const answer = await askServer(url, surroundings.signal)
  const isRecorded = answer.headers['content-length'] !== undefined
  const bytes = isRecorded ? fileBytes(url, answer) : liveBytes(url, answer, surroundings)
  return { isRecorded, bytes: Readable.from(bytes, { objectMode: false }) }
}

async function* fileBytes(url: URL, answer: IncomingMessage): AsyncGenerator<Buffer> {
  let count = 0
  try {
    for await (const piece of bodyOf(answer)) {
      count += piece.length
      yield piece
    }
  } catch (error) {
    const place = `after ${count} of ${answer.headers['content-length']} bytes`
    throw new Error(`${url.host} has broken off ${place} (${reasonOf(error)})`, { cause: error })
  }
}

/** The bytes of a camera, which is asked again whenever it breaks off. Only the last chunk of a chunked answer is a true end. */
async function* liveBytes(url: URL, first: IncomingMessage, { signal, warn }: Surroundings): AsyncGenerator<Uint8Array> {
  for (let answer = first; ;) {
    let reason = 'it has closed the connection'
    try {
      let hasPackets = false
      for await (const packets of wholePackets(bodyOf(answer))) {
        hasPackets = true
        yield packets
      }
      if (answer.headers['transfer-encoding'] !== undefined && (hasPackets || answer === first)) return
    } catch (error) {
      reason = reasonOf(error)
    }
    signal.throwIfAborted()
    warn(`${url.host} has broken off (${reason}); trying again every second.`)
    answer = await askUntilAnswered(url, first, signal)
  }
}

async function askUntilAnswered(url: URL, first: IncomingMessage, signal: AbortSignal): Promise<IncomingMessage> {
  for (;;) {
    await sleep(RETRY_MS, undefined, { signal })
    const answer = await askServer(url, signal).catch(() => undefined) // The user has been told that it is down.
    if (answer !== undefined && !isPage(answer, first)) return answer
    answer?.destroy()
  }
}

/** A camera that boots may answer 200 with a page. Some call their stream a text too, so the type of the first answer is no page. */
function isPage({ headers }: IncomingMessage, first: IncomingMessage): boolean {
  const type = headers['content-type'] ?? ''
  return type !== first.headers['content-type'] && /^text\/|json|xml/i.test(type)
}

/** A host with several addresses fails with an error for each, and no message of its own. */
function reasonOf(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(reasonOf).join(', ')
  return error instanceof Error ? error.message : String(error)
}
