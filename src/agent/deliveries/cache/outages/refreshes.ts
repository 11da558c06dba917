/**
 * Repeats some of the requests that got a last answer because their upstream is silent, in the background (docs/specs/20-cache.md §5).
 *
 * An upstream may be too slow for the probe and still answer requests. Without these repetitions it would get no request that has a last
 * answer, and so its indexes would stay stale.
 *
 * A seed of a secured cluster also repeats the requests of members, because it believes none of their answers (answer-trust.ts).
 */
import { asPolycastError } from '../../../../system/errors.ts'
import type { Budget } from '../../../../system/memory/memory-budget.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { forSeeds, forWholeAnswer } from '../cache-headers.ts'
import { withMemory, type Reading } from '../exchange.ts'
import type { Indexes } from '../indexes.ts'
import type { RequestRelay } from '../request-relay.ts'
import { targetOf } from '../seeds/via-seeds-calls.ts'
import { bodyOf, type UpstreamAnswer, type UpstreamClient } from '../upstream-client.ts'
import type { Upstream } from '../upstream.ts'
import { MAX_BODY_BYTES } from './answer-store.ts'
import type { ReadAgain } from './answer-trust.ts'
import type { StandIns } from './stand-ins.ts'

interface Parts extends Pick<Node, 'clock' | 'log'> {
  readonly upstreams: readonly Upstream[]
  readonly budget: Budget
  readonly client: UpstreamClient
  readonly indexes: Indexes
  readonly relay: RequestRelay
  readonly standIns: StandIns
}

/** The least time between the starts of two refreshes at one upstream, ms. With their timeout, it limits how many run at once. */
const SPACING_MS = 10_000

export class Refreshes {
  readonly #parts: Parts
  /** The start of the last refresh, by the upstream's name. */
  readonly #begunAt = new Map<string, number>()
  readonly #closed = new AbortController()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Sends a request again and keeps its answer, unless the last refresh is too recent. It outlives the client. Never rejects. */
  async start(exchange: Reading): Promise<void> {
    const { clock } = this.#parts
    const { name } = exchange.target.upstream
    if (this.#closed.signal.aborted || Math.abs(clock.now() - (this.#begunAt.get(name) ?? -Infinity)) < SPACING_MS) return
    this.#begunAt.set(name, clock.now())
    await this.#send(exchange)
  }

  /** Errors: cache-refused. */
  readonly readAgain: ReadAgain = async ({ method, ...request }, onlyVersion) => {
    const upstream = this.#parts.upstreams.find(({ url }) => url.href === request.upstream)
    if (upstream === undefined || this.#closed.signal.aborted) return
    const headers = forWholeAnswer(forSeeds(request.headers))
    await this.#send({ target: targetOf(request, upstream, method), headers, request: { method }, onlyVersion })
  }

  close(): void {
    this.#closed.abort()
  }

  async #send(exchange: Omit<Reading, 'left' | 'memory'>): Promise<void> {
    const { log, budget, client } = this.#parts
    const { name } = exchange.target.upstream
    const release = client.hold()
    try {
      await withMemory(budget, { ...exchange, left: this.#closed.signal }, (held) => this.#refresh(held))
    } catch (error) {
      // This is usual in an outage, which the log reports with the last answers.
      log.debug({ upstream: name, reason: asPolycastError(error).message }, 'a last answer could not be refreshed')
    } finally {
      release()
    }
  }

  async #refresh(exchange: Reading): Promise<void> {
    const { indexes, relay } = this.#parts
    const { index } = exchange.target
    const mayGiveUp = (): Promise<boolean> => Promise.resolve(false)
    if (index !== undefined) await indexes.requireLink(exchange, index, mayGiveUp).finally(() => exchange.memory.needOnly(0))
    // The relay keeps the name of a large file, and nobody wants its bytes yet.
    const taker = { file: () => Promise.resolve(), answer: (got: UpstreamAnswer) => this.#keep(exchange, got), hasBegun: () => false }
    await relay.send(exchange, { mayGiveUp }, taker)
  }

  /** Reads an answer so that it is kept. It stops where the body has become too long for that. */
  async #keep(exchange: Reading, got: UpstreamAnswer): Promise<void> {
    let room = MAX_BODY_BYTES
    try {
      const { answer } = await this.#parts.standIns.keeping(exchange, got)
      for await (const piece of bodyOf(answer)) if ((room -= piece.length) < 0) break
    } finally {
      got.answer.discard()
    }
  }
}
