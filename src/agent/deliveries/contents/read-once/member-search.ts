/** Searches the members for one that holds a content or a blob, so that its source need not be read. */
import { setMaxListeners } from 'node:events'
import type { Clock } from '../../../../system/time/clock.ts'
import { onAbort } from '../../../../system/waiting.ts'
import { canServeAll, type Member } from '../../../cluster/membership/member.ts'
import { Reads } from './read-once.ts'

/** Members that are asked at the same time. */
const MAX_ASKED_AT_ONCE = 64

type Ask<T> = (member: Member, signal: AbortSignal) => Promise<T | undefined>

/**
 * Asks members in parallel, seeds first. Members with slow links are asked only if no other member answers. Returns the first answer that
 * is not undefined, and aborts the other calls. `ask` must not reject.
 */
export async function firstAnswer<T>(members: readonly Member[], signal: AbortSignal, ask: Ask<T>): Promise<T | undefined> {
  const others = members.filter((member) => !canServeAll(member))
  const answer = await firstAmong(members.filter(canServeAll), signal, ask)
  return answer === undefined && others.length > 0 ? firstAmong(others, signal, ask) : answer
}

async function firstAmong<T>(members: readonly Member[], signal: AbortSignal, ask: Ask<T>): Promise<T | undefined> {
  const ended = new AbortController()
  const waiting = members.toSorted((a, b) => Number(b.isSeed) - Number(a.isSeed)).values()
  let first: T | undefined
  const askNext = async (): Promise<void> => {
    for (const member of waiting) {
      if (ended.signal.aborted) return
      const answer = await ask(member, ended.signal)
      first ??= answer
      if (first !== undefined) ended.abort()
    }
  }
  setMaxListeners(0, ended.signal)
  const unlisten = onAbort(signal, () => ended.abort())
  const asking = Promise.all(Array.from({ length: Math.min(MAX_ASKED_AT_ONCE, members.length) }, askNext))
  await Promise.race([asking, new Promise<void>((resolve) => onAbort(ended.signal, resolve))]).finally(unlisten)
  return first
}

/** Lets concurrent callers share one search, and keeps its result. */
export class SharedSearches<T> {
  readonly #clock: Clock
  readonly #reads = new Reads<{ readonly found: T | undefined; readonly endedAt: number; readonly number: number }>()
  #ended = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Returns the last result for the key if `accepts` agrees, and otherwise runs `search` with that result as a hint. The age that `accepts`
   * gets is undefined if the last search ended after this call began.
   */
  async find(
    key: string,
    accepts: (found: T | undefined, ageMs: number | undefined) => boolean,
    search: (last: T | undefined) => Promise<T | undefined>,
  ): Promise<T | undefined> {
    const endedBefore = this.#ended
    const result = await this.#reads.readOnce(key, {
      share: (last) => (accepts(last.found, last.number > endedBefore ? undefined : this.#clock.now() - last.endedAt) ? last : undefined),
      read: async () => {
        const hint = this.#reads.leaseOf(key)?.answer?.found
        const lease = this.#reads.grant(key)
        try {
          lease.publish({ found: await search(hint), endedAt: this.#clock.now(), number: ++this.#ended })
          return lease.answer!
        } finally {
          if (lease.answer === undefined) lease.end()
        }
      },
    })
    return result.found
  }
}
