/**
 * The policy of `readOnce` for queries to registries, at their read coordinator (docs/specs/12-images.md §3). Of all nodes that have the
 * same query, one gets the lease to ask the registry. The others get its answer.
 *
 * An answer serves only the nodes that were waiting when its lease was handed out. It is then newer than their query, so no node gets an
 * outdated tag. Nodes that come meanwhile share the next lease, unless the answer can never change.
 */
import type { Clock } from '../../../../system/time/clock.ts'
import { fail } from '../../../../system/errors.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { pause } from '../../../../system/waiting.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { Reads } from '../../../deliveries/contents/read-once/read-once.ts'
import { untilDead } from '../../../deliveries/contents/read-once/reader-watch.ts'

/** An answer, or the number of a lease (`errand` on the wire). Its holder asks the registry and reports the answer under this number. */
export type Turn<Answer> = { readonly answer: Answer } | { readonly errand: number }

interface Parts<Answer> {
  readonly calls: Pick<Calls, 'onChange'>
  readonly clock: Clock
  /** The answer to a query, if it is known and can never change. */
  readonly lasting: (key: string) => Answer | undefined
  /** The last known answer to a query whose lease has expired. */
  readonly fallback: (key: string) => Answer | undefined
}

/** The duration of a lease, ms. After that the waiting nodes get the last known answer, or one of them gets the next lease. */
const LEASE_MS = 10_000
/** The most leases of one query within SPACING_MS. The next lease serves all nodes that come meanwhile. */
const MAX_LEASES = 3
const SPACING_MS = 1000
/** Queries whose last leases are remembered. */
const MAX_QUERIES = 10_000

export class QueryCoordinator<Answer> {
  readonly #parts: Parts<Answer>
  readonly #reads = new Reads<{ readonly answer: Answer; readonly number: number }>()
  /** The numbers of the leases that were handed out. */
  readonly #numbers = new WeakMap<object, number>()
  /** The times of each query's last leases, the newest last. */
  readonly #grantedAt = new Map<string, readonly number[]>()
  #count = 0

  constructor(parts: Parts<Answer>) {
    this.#parts = parts
  }

  /** Answers the node `from`. Errors: overloaded. */
  take(key: string, from: string): Promise<Turn<Answer>> {
    const countBefore = this.#count
    return this.#reads.readOnce<Turn<Answer>>(key, {
      known: () => {
        const answer = this.#parts.lasting(key)
        return answer === undefined ? undefined : { answer }
      },
      share: ({ answer, number }) => (number > countBefore ? { answer } : undefined),
      read: () => this.#grant(key, from),
    })
  }

  /** Ends a lease with its answer. Without one, the next waiting node asks the registry. */
  tell(key: string, number: number, answer: Answer | undefined): void {
    const lease = this.#reads.leaseOf(key)
    if (lease === undefined || this.#numbers.get(lease) !== number) return
    if (answer !== undefined) lease.publish({ answer, number })
    lease.end()
  }

  async #grant(key: string, reader: string): Promise<Turn<Answer>> {
    const { calls, clock, fallback } = this.#parts
    if (this.#reads.isFull) throw fail('overloaded', { reason: 'too many queries to registries are under way' })
    const lease = this.#reads.grant(key, reader)
    const times = this.#grantedAt.get(key) ?? []
    const delayMs = (times.at(-MAX_LEASES) ?? -Infinity) + SPACING_MS - clock.now()
    if (delayMs > 0) await pause(clock, Math.min(delayMs, SPACING_MS))
    remember(this.#grantedAt, key, [...times, clock.now()].slice(-MAX_LEASES), MAX_QUERIES)
    const number = ++this.#count
    this.#numbers.set(lease, number)
    const ended = new AbortController()
    const cancel = clock.schedule(LEASE_MS, () => this.tell(key, number, fallback(key)))
    void Promise.race([lease.changed(), untilDead(calls, reader, ended.signal)]).then(() => {
      cancel()
      ended.abort()
      lease.end()
    })
    return { errand: number }
  }
}
