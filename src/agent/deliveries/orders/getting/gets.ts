/**
 * Gets bring a URL or a content id to this node, and optionally to a path outside of the store.
 *
 * A get is recorded when it begins and when it ends, so it resumes after a crash with the chunks that the store has. Two kinds do not
 * resume. One needs headers or a query, which are never written to disk. The other had a waiting client, which has seen it fail and may
 * have put something else at the output path.
 */
import { isAbsolute, resolve } from 'node:path'
import { modesOfSource } from '../../../../outputs/private-source.ts'
import { limitFor } from '../../../../core/lib/priority.ts'
import { asPolycastError, deserialiseError, fail, serialiseError } from '../../../../system/errors.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import type { GetInfo } from '../delivery-info.ts'
import type { SignUrl } from '../../contents/content-locator.ts'
import { parseDigest } from '../../contents/digest.ts'
import type { Digest } from '../../contents/digest.ts'
import type { GetRecord } from '../ledger/ledger-records.ts'
import { infoOf, RunningGet, type Get } from './get-run.ts'
import type { GetParts } from './get-run.ts'
import { newId } from '../ids.ts'
import { parseGetSource, withoutHeaders } from '../../contents/source-name.ts'
import type { SourceName } from '../../contents/source-name.ts'
import type { GetOrder } from '../order-requests.ts'

/** Gets that may run at the same time. */
const MAX_RUNNING = 512

/** The gets of a node. */
export class Gets {
  readonly #parts: GetParts
  readonly #running = new Map<string, RunningGet>()
  #isClosed = false
  #ended = { done: 0, failed: 0 }

  constructor(parts: GetParts) {
    this.#parts = parts
  }

  /**
   * Begins a get that was ordered `ageMs` ago. `isAttended` means that its client waits, and that the get is not wanted without that
   * client. The same id again joins the get, or restarts one that a restart of the agent has ended.
   * Throws usage, source-unsupported, bad-request and shutting-down at once. All later errors come through `done`.
   */
  get(order: GetOrder, ageMs: number = 0, isAttended: boolean = false, signUrl?: SignUrl): Get {
    if (this.#isClosed) throw fail('shutting-down', {})
    const known = order.id === undefined ? undefined : this.find(order.id)
    if (known !== undefined && known.info().error?.code !== 'shutting-down') {
      if (!isAttended) this.#leaveAlone(known.id)
      return known
    }
    if (this.#running.size >= limitFor(order.priority, MAX_RUNNING))
      throw fail('overloaded', { reason: `${this.#running.size} gets run already` })
    const source = parseGetSource(order.source, order.headers, order.sourceKey, order.s3, order.hub)
    const digest = order.digest === undefined ? undefined : parseDigest(order.digest)
    if (order.output !== undefined && !isAbsolute(order.output))
      throw fail('usage', { reason: `The output "${order.output}" is not an absolute path.` })
    const modes = modesOfSource(order)
    const record: GetRecord = {
      id: order.id ?? newId('get', this.#parts.clock.now()),
      source: withoutHeaders(source),
      output: order.output === undefined ? undefined : resolve(order.output),
      modes: (order.output !== undefined || modes.isPrivate) && modes,
      overwrite: order.overwrite,
      digest: digest && digest.text,
      priority: order.priority,
      allow: order.allow,
      isFresh: order.fresh === true,
      isAttended,
      mayBeStale: order.staleIfError || undefined,
      createdAt: this.#parts.clock.now(),
    }
    this.#note(this.#parts.ledger.record({ t: 'get', get: record }))
    return this.#start(record, source, digest, ageMs, signUrl)
  }

  find(id: string): Get | undefined {
    const running = this.#running.get(id)
    if (running !== undefined) return running
    const record = this.#parts.ledger.gets.get(id)
    return record?.ended === undefined ? undefined : endedGet(record)
  }

  /** The running gets and the last ended ones, oldest first. */
  list(): GetInfo[] {
    return [...this.#parts.ledger.gets.values()].map((record) => this.#running.get(record.id)?.info() ?? infoOf(record))
  }

  /** Resumes the gets that were interrupted when the agent last stopped. */
  resume(): void {
    for (const record of [...this.#parts.ledger.gets.values()]) {
      if (record.ended !== undefined || this.#running.has(record.id)) continue
      const { source } = record
      const error = whyNotResumed(record)
      if (error !== undefined) {
        this.#note(
          this.#parts.ledger.record({
            t: 'get-ended',
            id: record.id,
            at: this.#parts.clock.now(),
            isCancelled: false,
            error: serialiseError(error),
          }),
        )
        continue
      }
      this.#parts.log.info({ get: record.id }, 'going on with a get that was interrupted')
      const digest = record.digest === undefined ? undefined : parseDigest(record.digest)
      // Nobody waits for a resumed get, so its error is ignored here. Its outcome is in the ledger and in the log.
      this.#start(record, source.kind === 'url' ? { ...source, headers: {} } : source, digest).done.catch(() => undefined)
    }
  }

  /** Counters for the metrics. */
  stats(): { running: number; done: number; failed: number } {
    return { running: this.#running.size, ...this.#ended }
  }

  /** Stops all gets without ending them: the next start goes on with them. */
  async close(): Promise<void> {
    this.#isClosed = true
    const running = [...this.#running.values()]
    for (const get of running) get.interrupt()
    await Promise.allSettled(running.map((get) => get.done))
  }

  #start(record: GetRecord, source: SourceName, digest: Digest | undefined, ageMs: number = 0, signUrl?: SignUrl): RunningGet {
    const get = new RunningGet(this.#parts, record, source, digest, this.#parts.time.now() - ageMs, signUrl)
    this.#running.set(record.id, get)
    get.done
      .then(
        () => this.#ended.done++,
        () => this.#ended.failed++,
      )
      .finally(() => this.#running.delete(record.id))
    return get
  }

  /** A client that does not wait has joined, so the get now continues without any client. */
  #leaveAlone(id: string): void {
    const record = this.#parts.ledger.gets.get(id)
    if (record?.isAttended !== true || record.ended !== undefined) return
    this.#note(this.#parts.ledger.record({ t: 'get', get: { ...record, isAttended: false } }))
  }

  #note(written: Promise<void>): void {
    written.catch((error: unknown) => {
      this.#parts.log.error(
        { logCode: 'ledger-not-written', reason: asPolycastError(error).message },
        'the ledger cannot be written; a restart would forget a get',
      )
    })
  }
}

function whyNotResumed({ source, isAttended }: GetRecord): PolycastError | undefined {
  if (isAttended) return fail('shutting-down', {})
  if (source.kind !== 'url' || !source.hasHeaders) return undefined
  return fail('cancelled', { reason: 'the agent was restarted, and the headers and the query of the source are never written to its disk' })
}

function endedGet(record: GetRecord): Get {
  const info = infoOf(record)
  const { result, error } = info
  const failure = error === undefined ? undefined : deserialiseError(error)
  return {
    id: record.id,
    followers: 0,
    info: () => info,
    follow(listener) {
      listener({ event: 'started', get: info })
      if (result !== undefined) listener({ event: 'done', get: info, result })
      else if (error !== undefined) listener({ event: 'error', error, get: info })
      return () => undefined
    },
    get done() {
      return result === undefined
        ? Promise.reject(failure ?? fail('internal', { reason: 'a get ended without a result' }))
        : Promise.resolve(result)
    },
    cancel: () => undefined,
  }
}
