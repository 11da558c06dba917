/**
 * Lets one node at a time look up an id and record an order under it, so that one id runs once. docs/specs/17-records.md §8.
 *
 * A node locks the id at each replica of its delivery, and passes over those that do not answer. So two nodes exclude each other if one
 * replica answers both. All nodes lock in the order of the replicas' names, which rules out a deadlock. Locks are only in memory, because
 * they last for a few calls: afterwards the order's own copies tell that the id is taken.
 */
import { remember } from '../../../../core/lib/remember.ts'
import { pause } from '../../../../system/waiting.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { DELIVERY_LOCK, DELIVERY_UNLOCK } from './failover-messages.ts'
import { subjectOf } from './order-records.ts'

type Parts = Pick<Node, 'calls' | 'records' | 'clock' | 'time' | 'closing'>

/** A lock expires after this time. It covers a lookup and a copy that both wait for a silent replica. */
const LEASE_MS = 30_000
/** The longest time that a write of records takes. */
const WRITE_MS = 10_000
const RETRY_MS = 50
const CALL_TIMEOUT_MS = 3_000
/** Beyond this the oldest lock is forgotten. */
const MAX_LOCKS = 10_000

export class IdLocks {
  readonly #parts: Parts
  /** The locks that this node has granted as a replica, by id. */
  readonly #granted = new Map<string, { readonly holder: string; readonly until: number }>()

  constructor(parts: Parts) {
    const { calls, time } = parts
    this.#parts = parts
    calls.handle(DELIVERY_LOCK, ({ id }, { name }) => {
      const lock = this.#granted.get(id)
      const isGranted = lock === undefined || lock.holder === name || lock.until <= time.now() || this.#isGone(lock.holder)
      if (isGranted) remember(this.#granted, id, { holder: name, until: time.now() + LEASE_MS }, MAX_LOCKS)
      return Promise.resolve({ isGranted })
    })
    calls.handle(DELIVERY_UNLOCK, ({ id }, { name }) => {
      if (this.#granted.get(id)?.holder === name) this.#granted.delete(id)
      return Promise.resolve({})
    })
  }

  /** Does some work while this node has the lock of an id. `signal` ends the wait for the lock, and the work must then check it. */
  holding<T>(id: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    return holdingLock(this.#parts, { id, subject: subjectOf(id) }, signal, work)
  }

  /** A holder that has just joined may still be unknown here, and is not gone. */
  #isGone(name: string): boolean {
    const { calls } = this.#parts
    return calls.member(name) !== undefined && !calls.isLive(name)
  }
}

/**
 * As `IdLocks.holding`, at the replicas of any subject. `grantors` names the replicas whose lock lasts long enough for a write.
 * With `isExact` it waits for the unlocking, which could otherwise undo the next lock of this node.
 */
export async function holdingLock<T>(
  parts: Parts,
  { id, subject, isExact = false }: { readonly id: string; readonly subject: string; readonly isExact?: boolean },
  signal: AbortSignal,
  work: (grantors: () => string[]) => Promise<T>,
): Promise<T> {
  const { calls, records, time, closing } = parts
  const replicas = records.replicas.of(subject).map(({ name }) => name)
  const askedAt = new Map<string, number>()
  try {
    for (const name of replicas.toSorted()) {
      const at = await lock(parts, id, name, signal)
      if (at !== undefined) askedAt.set(name, at)
    }
    return await work(() => [...askedAt].flatMap(([name, at]) => (time.now() + WRITE_MS < at + LEASE_MS ? name : [])))
  } finally {
    // A lock that stays behind expires.
    const unlock = (name: string): Promise<unknown> =>
      calls.call({ name }, DELIVERY_UNLOCK, { id }, { timeoutMs: CALL_TIMEOUT_MS, signal: closing }).catch(() => undefined)
    for (const name of replicas) if (!askedAt.has(name)) void unlock(name)
    const unlocking = Promise.all([...askedAt.keys()].map(unlock))
    if (isExact) await unlocking
  }
}

/**
 * Returns the time of the call that got the lock, or undefined. It waits a little longer than a lease at most, so that a broken member
 * cannot hold an order back.
 */
async function lock({ calls, clock, time }: Parts, id: string, name: string, signal: AbortSignal): Promise<number | undefined> {
  for (const until = time.now() + LEASE_MS + CALL_TIMEOUT_MS; time.now() < until; await pause(clock, RETRY_MS, signal)) {
    const askedAt = time.now()
    // A silent replica is passed over.
    const answer = await calls.call({ name }, DELIVERY_LOCK, { id }, { timeoutMs: CALL_TIMEOUT_MS, signal }).catch(() => undefined)
    if (answer?.isGranted !== false) return answer && askedAt
  }
  return undefined
}
