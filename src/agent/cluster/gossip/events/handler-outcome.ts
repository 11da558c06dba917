/**
 * The outcome of an event or a query at one member: how its handlers ended, as reported to the asker (docs/specs/04-gossip.md §7.4).
 *
 * An outcome must fit into a response, and a command's error output can hold anything. So only one line of it is sent, as short plain text.
 */
import { within } from '../../../../system/waiting.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { lazySchema, type Accepted } from '../../../schemas/lazy-schema.ts'

/** The limit for each text, in UTF-8. */
export const MAX_TEXT_BYTES: number = 200
/** A handler that has not ended is reported as `running` this long before the deadline, but at most a quarter of the time early. */
const SAY_BEFORE_MS = 500
/** The limit for the whole JSON, in which quotes take double room. A response has 1024 bytes, including its member's name. */
const MAX_OUTCOME_BYTES = 640

/** How the handlers of one member ended. */
export type HandlerOutcome = Accepted<typeof outcome>
const outcome = lazySchema((z) => {
  const text = z.string().max(MAX_TEXT_BYTES).transform(plainLine)
  return z.object({
    /**
     * - `answered`: a handler sent an answer, and none failed.
     * - `done`: all handlers succeeded, without an answer.
     * - `received`: the event arrived, and no more was asked.
     * - `no-handler`: no handler matches it.
     * - `running`: a handler was still running at the deadline.
     * - `lost`: an event's payload could not be fetched, so it was not delivered; or a query's answer did not arrive.
     * - `stopped`: the agent is stopping, and has told no handler.
     */
    result: z.enum(['answered', 'done', 'received', 'no-handler', 'running', 'lost', 'failed', 'stopped']),
    /** The reason for a failure, in words. */
    reason: z.optional(text),
    /** Set if the command ended by itself. */
    exitCode: z.optional(z.int().min(0).max(255)),
    /** The first line that the command wrote to its standard error. */
    complaint: z.optional(text),
  })
})

export function encodeOutcome({ result, reason, exitCode, complaint }: HandlerOutcome): Uint8Array {
  const told = { result, reason: reason && plainLine(reason), exitCode, complaint: complaint && plainLine(complaint) }
  const bytes = Buffer.from(JSON.stringify(told))
  return bytes.length <= MAX_OUTCOME_BYTES ? bytes : Buffer.from(JSON.stringify({ ...told, complaint: undefined }))
}

/** Returns undefined for bytes that are malformed, or have a result that this version does not know. */
export function decodeOutcome(bytes: Uint8Array): HandlerOutcome | undefined {
  return outcome.acceptJson(bytes)
}

/** Merges the outcomes of several handlers. A failure wins, then an answer. */
export function together(outcomes: readonly HandlerOutcome[]): HandlerOutcome {
  const find = (wanted: HandlerOutcome['result']): HandlerOutcome | undefined => outcomes.find(({ result }) => result === wanted)
  return find('failed') ?? find('answered') ?? outcomes[0] ?? { result: 'no-handler' }
}

/** Waits for the outcome until shortly before the deadline. After that it returns `otherwise`, by default `running`. */
export async function inTime(
  ending: Promise<HandlerOutcome>,
  deadlineAt: number,
  clock: Clock,
  otherwise: HandlerOutcome = { result: 'running' },
): Promise<HandlerOutcome> {
  return (await within(clock, shortlyBefore(deadlineAt - clock.now()), ending)) ?? otherwise
}

/** The time after which a message has to leave so that it arrives within `leftMs`. */
export function shortlyBefore(leftMs: number): number {
  return Math.max(leftMs - SAY_BEFORE_MS, leftMs * 0.75)
}

/** Escape sequences of terminals, such as colours. */
const TERMINAL_SEQUENCE = /\p{Cc}\[[\d;?]*[A-Za-z]/gu

/** The first non-empty line of a text, without control characters, and truncated. */
export function plainLine(text: string): string {
  const line = text
    .replaceAll(TERMINAL_SEQUENCE, '')
    .split(/[\r\n\u0085\u2028\u2029]/)
    .map((one) => one.replaceAll(/[\s\p{Cc}\p{Cf}]+/gu, ' ').trim())
    .find((one) => one !== '')
  if (line === undefined || Buffer.byteLength(line) <= MAX_TEXT_BYTES) return line ?? ''
  // The cut may split a character, so remove its remains.
  const cut = Buffer.from(line).subarray(0, MAX_TEXT_BYTES - Buffer.byteLength('…'))
  return `${cut.toString('utf8').replace(/\uFFFD+$/, '')}…`
}
