/**
 * Lets one read of a source serve all callers: URLs, prefixes of S3, blobs and tags (docs/specs/03-deliveries.md §10).
 *
 * Every key has a read coordinator (coordinators.ts), which runs `readOnce` for each caller. At most one reader holds the lease of a key.
 * A caller waits for that reader's answer and shares it. If the reader is lost (reader-watch.ts), or its answer does not serve the
 * caller, the caller gets the next lease. A policy supplies the parts that differ:
 *
 * | source  | reader                                    | an answer serves a caller            | policy               |
 * | ------- | ----------------------------------------- | ------------------------------------ | -------------------- |
 * | URL, S3 | the coordinator, a seed                   | if the read began after the order    | url-resolver.ts      |
 * | blob    | the caller, so its login stays with it    | always: a digest never changes       | blob-coordinator.ts  |
 * | tag     | the caller, which asks without any login  | if the read began after the question | query-coordinator.ts |
 */
import { remember } from '../../../../core/lib/remember.ts'
import { onAbort } from '../../../../system/waiting.ts'

/** The rules for one caller. */
export interface ReadPolicy<Answer, Result> {
  /** The result, if it is known without a read. It is asked again after every wait. */
  known?(): Promise<Result | undefined> | Result | undefined
  /** Turns a reader's answer into this caller's result. Undefined if the answer does not serve this caller. */
  share(answer: Answer, lease: Lease<Answer>): Promise<Result | undefined> | Result | undefined
  /** No read serves this caller. To begin one, call `grant` before the first `await`: no other caller can come in between then. */
  read(): Promise<Result> | Result
}

/** Keys that have a lease. Beyond this the oldest lease is forgotten, which may cost a second read. */
const MAX_KEYS = 10_000

/** The leases of one kind of source at its read coordinator. */
export class Reads<Answer> {
  readonly #leases = new Map<string, Lease<Answer>>()

  get isFull(): boolean {
    return this.#leases.size >= MAX_KEYS
  }

  /** Serves one caller. Errors: those of the policy, and the signal's reason. */
  async readOnce<Result>(key: string, policy: ReadPolicy<Answer, Result>, signal?: AbortSignal): Promise<Result> {
    for (let tried: Lease<Answer> | undefined; ;) {
      const known = await policy.known?.()
      if (known !== undefined) return known
      signal?.throwIfAborted()
      const lease = this.#leases.get(key)
      if (lease === undefined || lease === tried) return policy.read()
      tried = lease
      if (lease.answer === undefined) await lease.changed(signal)
      const shared = lease.answer === undefined ? undefined : await policy.share(lease.answer, lease)
      if (shared !== undefined) return shared
    }
  }

  leaseOf(key: string): Lease<Answer> | undefined {
    return this.#leases.get(key)
  }

  /** Begins a lease, and ends the one before it. The reader is named only if it may be another node. */
  grant(key: string, reader: string = ''): Lease<Answer> {
    this.#leases.get(key)?.end()
    const lease: Lease<Answer> = new Lease(reader, () => this.#leases.get(key) === lease && this.#leases.delete(key))
    remember(this.#leases, key, lease, MAX_KEYS)
    return lease
  }
}

/** One reader's exclusive right to read a key. */
export class Lease<Answer> {
  readonly reader: string
  answer: Answer | undefined
  isOver: boolean = false
  readonly #release: () => void
  readonly #waiters = new Set<() => void>()

  constructor(reader: string, release: () => void) {
    this.reader = reader
    this.#release = release
  }

  /** Gives the answer to the waiting callers, and to later ones until the lease ends. */
  publish(answer: Answer): void {
    this.answer = answer
    for (const wake of this.#waiters) wake()
  }

  /** Ends the lease. Without an answer, the first waiting caller gets the next one. */
  end(): void {
    this.isOver = true
    this.#release()
    for (const wake of this.#waiters) wake()
  }

  /** Resolves at the next answer, at the end of the lease, or when the signal aborts. */
  async changed(signal?: AbortSignal): Promise<void> {
    if (this.isOver) return
    let wake!: () => void
    const woken = new Promise<void>((resolve) => this.#waiters.add((wake = resolve)))
    await woken.finally(onAbort(signal, wake))
    this.#waiters.delete(wake)
  }
}
