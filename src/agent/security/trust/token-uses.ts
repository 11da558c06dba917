/**
 * Keeps the last use of each access token as a record, for `token ls` (docs/specs/14-access.md §2).
 *
 * Every node checks tokens by itself, and only seeds keep records. So a node reports a use to one seed, in the background and at most once
 * in five minutes for each token. A request never waits for the report.
 */
import { z } from 'zod'
import type { Clock } from '../../../system/time/clock.ts'
import { remember } from '../../../core/lib/remember.ts'
import { rendezvousOrder } from '../../cluster/membership/rendezvous.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import type { Calls, ServiceLog } from '../../cluster/calls/member-calls.ts'
import { valueOf } from '../../cluster/records/record.ts'
import type { Records } from '../../cluster/records/records.ts'
import type { MadeToken } from '../../credentials/certificates/token-log.ts'
import type { Inferred } from '../../schemas/inferred.ts'

const TOKEN_USED = nodeCall('trust.used', z.object({ serial: z.string().regex(/^[0-9a-f]{1,40}$/) }), z.object({}))

/** The time of a use in ms since 1970, and the node that was asked. */
export type TokenUse = Inferred<typeof tokenUse>
const tokenUse = z.object({ lastUsedAt: z.number(), lastUsedOn: z.string() })

const SUBJECTS = 'use/'
const LAST = 'last'
const REPORT_EVERY_MS = 5 * 60_000
/** A report that no seed has taken is repeated at the first use after this time. */
const RETRY_MS = 10_000
/** A seed writes one token's use at most this often, however many nodes report it. */
const WRITE_EVERY_MS = 10_000
const CALL_TIMEOUT_MS = 3_000
/** The tokens whose last report or write is remembered. A forgotten one is reported again early. */
const MAX_TOKENS = 10_000

interface Parts {
  readonly calls: Calls
  readonly records: Records
  readonly clock: Clock
  /** The steady time. */
  readonly time: Pick<Clock, 'now'>
  readonly log: ServiceLog
  readonly closing: AbortSignal
}

export class TokenUses {
  readonly #parts: Parts
  /** By serial number, the steady time from which the next report, or the next write, is due. */
  readonly #reportAt = new Map<string, number>()
  readonly #writeAt = new Map<string, number>()

  constructor(parts: Parts) {
    this.#parts = parts
    parts.calls.handle(TOKEN_USED, ({ serial }, { name }) => this.#write(serial, name).then(() => ({})))
  }

  /** Notes that the token with this serial number was used here. Resolves when a report that is due has ended. Never rejects. */
  async note(serial: string): Promise<void> {
    const { calls, time, log, closing: signal } = this.#parts
    if (time.now() < (this.#reportAt.get(serial) ?? -Infinity)) return
    remember(this.#reportAt, serial, time.now() + REPORT_EVERY_MS, MAX_TOKENS)
    for (const seed of rendezvousOrder(calls.seeds(), serial)) {
      try {
        if (seed.name === calls.selfName) await this.#write(serial, seed.name)
        else await calls.call(seed, TOKEN_USED, { serial }, { timeoutMs: CALL_TIMEOUT_MS, signal })
        return
      } catch (error) {
        log.debug({ member: seed.name, reason: asPolycastError(error).message }, 'a seed did not take the use of a token')
      }
    }
    remember(this.#reportAt, serial, time.now() + RETRY_MS, MAX_TOKENS)
  }

  async #write(serial: string, lastUsedOn: string): Promise<void> {
    const { records, clock, time } = this.#parts
    if (time.now() < (this.#writeAt.get(serial) ?? -Infinity)) return
    remember(this.#writeAt, serial, time.now() + WRITE_EVERY_MS, MAX_TOKENS)
    await records.write(SUBJECTS + serial, [{ key: LAST, value: { lastUsedAt: Math.floor(clock.now()), lastUsedOn } satisfies TokenUse }])
  }
}

/** The last use of each access token that has one, by its serial number. */
export async function lastUses(records: Records): Promise<Map<string, TokenUse>> {
  const found = new Map<string, TokenUse>()
  for (const [subject, held] of (await records.list('use')).subjects) {
    const use = tokenUse.safeParse(valueOf(held.get(LAST))).data
    if (use !== undefined) found.set(subject.slice(SUBJECTS.length), use)
  }
  return found
}

/** A token's last use: its last request, or for a join token the last of the `joins`. */
export function lastUseOf(
  { serial }: MadeToken,
  requests: ReadonlyMap<string, TokenUse>,
  joins: readonly { readonly at: number }[],
): Partial<TokenUse> | undefined {
  if (serial !== undefined) return requests.get(serial)
  return joins.length === 0 ? undefined : { lastUsedAt: joins.reduce((last, { at }) => Math.max(last, at), 0) }
}
