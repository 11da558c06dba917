/**
 * What became of an event or a query at one member: how its handlers ended, as it is told to who asked (docs/specs/04-gossip.md §7.4).
 *
 * It has to fit into a response, and what a command complains of may hold anything: one line of it is told, as short plain text.
 */
import { within } from '../../base/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import { lazySchema, type LazySchema } from '../../base/lazy-schema.ts'

/** How the handlers of one member ended. */
export interface HandlerOutcome {
  /**
   * `answered`: one has sent an answer, and none failed. `done`: all ended well, without one. `received`: it is here, and nobody has asked for
   * more. `no-handler`: there is none for it. `running`: one had not ended when the time for the answer was over. `lost`: an event came without
   * its payload, and nobody was told of it; of a query, the answer did not come.
   */
  readonly result: 'answered' | 'done' | 'received' | 'no-handler' | 'running' | 'lost' | 'failed'
  /** Of a failure: how, in words. */
  readonly reason?: string
  /** Of a command that ended by itself. */
  readonly exitCode?: number
  /** The first line that the command wrote to its standard error. */
  readonly complaint?: string
}

/** Of each text, in UTF-8. */
export const MAX_TEXT_BYTES: number = 200
/** So long before the time is over it is said that a handler still runs, ms; of a short time a quarter. */
const SAY_BEFORE_MS = 500
/** Of all as JSON, where quotes take twice their room: a response has 1024 bytes with the name of its member. */
const MAX_OUTCOME_BYTES = 640

const outcome: LazySchema<HandlerOutcome> = lazySchema((z) => {
  const text = z.string().max(MAX_TEXT_BYTES).transform(plainLine)
  return z.object({
    result: z.enum(['answered', 'done', 'received', 'no-handler', 'running', 'lost', 'failed']),
    reason: z.exactOptional(text),
    exitCode: z.exactOptional(z.int().min(0).max(255)),
    complaint: z.exactOptional(text),
  })
})

export function encodeOutcome({ result, reason, exitCode, complaint }: HandlerOutcome): Uint8Array {
  const told: HandlerOutcome = {
    result,
    ...(reason === undefined ? {} : { reason: plainLine(reason) }),
    ...(exitCode === undefined ? {} : { exitCode }),
    ...(complaint === undefined ? {} : { complaint: plainLine(complaint) }),
  }
  const bytes = Buffer.from(JSON.stringify(told))
  return bytes.length <= MAX_OUTCOME_BYTES ? bytes : Buffer.from(JSON.stringify({ ...told, complaint: undefined }))
}

/** Undefined for what is none, or says something that this version does not know. */
export function decodeOutcome(bytes: Uint8Array): HandlerOutcome | undefined {
  return outcome.acceptJson(bytes)
}

/** What the outcomes of several handlers come to: a failure counts most, then an answer. */
export function together(outcomes: readonly HandlerOutcome[]): HandlerOutcome {
  const find = (wanted: HandlerOutcome['result']): HandlerOutcome | undefined => outcomes.find(({ result }) => result === wanted)
  return find('failed') ?? find('answered') ?? outcomes[0] ?? { result: 'no-handler' }
}

/** How it ended, or shortly before the time for saying so is over that it still runs, or what is given for that. */
export async function inTime(
  ending: Promise<HandlerOutcome>,
  deadlineAt: number,
  clock: Clock,
  otherwise: HandlerOutcome = { result: 'running' },
): Promise<HandlerOutcome> {
  const leftMs = deadlineAt - clock.now()
  return (await within(clock, Math.max(leftMs - SAY_BEFORE_MS, leftMs * 0.75), ending)) ?? otherwise
}

/** What colours a terminal's text, and the like. */
const TERMINAL_SEQUENCE = /\p{Cc}\[[\d;?]*[A-Za-z]/gu

/** The first line that says something, without what steers a terminal, and not too long. */
export function plainLine(text: string): string {
  const line = text
    .replaceAll(TERMINAL_SEQUENCE, '')
    .split(/[\r\n\u0085\u2028\u2029]/)
    .map((one) => one.replaceAll(/[\s\p{Cc}\p{Cf}]+/gu, ' ').trim())
    .find((one) => one !== '')
  if (line === undefined || Buffer.byteLength(line) <= MAX_TEXT_BYTES) return line ?? ''
  // The cut may go through a character; what is left of that is taken off.
  const cut = Buffer.from(line).subarray(0, MAX_TEXT_BYTES - Buffer.byteLength('…'))
  return `${cut.toString('utf8').replace(/\uFFFD+$/, '')}…`
}
