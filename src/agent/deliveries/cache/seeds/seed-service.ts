/**
 * A seed's side of `cache-via-seeds`. It asks only upstreams that its own options reserve for seeds, and only for what its own cache would
 * serve. So a member cannot use it as a way to anywhere else.
 */
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { Budget } from '../../../../system/memory/memory-budget.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { locationOf } from '../../../transfer/sources/http-request.ts'
import { isTlsOrProxyFault } from '../../../transfer/sources/network-failure.ts'
import { writeHead } from '../written-head.ts'
import { forSeeds } from '../cache-headers.ts'
import { withMemory, type Asking } from '../exchange.ts'
import type { Indexes } from '../indexes.ts'
import type { LargeFiles } from '../large-files.ts'
import { bodyOf, type UpstreamClient } from '../upstream-client.ts'
import type { Upstream } from '../upstream.ts'
import { OpenBodies } from './open-bodies.ts'
import {
  CACHE_ASK,
  CACHE_FETCH,
  CACHE_MORE,
  CACHE_READ,
  targetOf,
  type AskParams,
  type AskResult,
  type RelayedRequest,
} from './via-seeds-calls.ts'

interface Parts extends Pick<Node, 'calls' | 'clock'> {
  readonly upstreams: readonly Upstream[]
  readonly budget: Budget
  readonly client: UpstreamClient
  readonly indexes: Indexes
  readonly files: LargeFiles
}

export class SeedService {
  readonly #parts: Parts
  readonly #bodies: OpenBodies
  readonly #closed = new AbortController()

  /** Registers the handlers of the calls. */
  constructor(parts: Parts) {
    const { calls, clock, files } = parts
    this.#parts = parts
    this.#bodies = new OpenBodies(clock)
    calls.handle(CACHE_ASK, (params, { name }) => this.#serve(() => this.#ask(params, name)))
    calls.handle(CACHE_MORE, ({ rest, isWanted }, { name }) => this.#serve(() => this.#bodies.more(name, rest, isWanted)))
    calls.handle(CACHE_FETCH, (params) => this.#serve(async () => (await files.fetch(await this.#admit(params), params.file)) ?? null))
    calls.handle(CACHE_READ, (params, { name }) =>
      this.#serve(async () => {
        const ended = new AbortController()
        const pieces = files.directly(await this.#admit(params), params.file).read(params.from, params.to, ended.signal)
        return this.#bodies.open(name, pieces[Symbol.asyncIterator](), () => ended.abort())
      }),
    )
  }

  close(): void {
    this.#closed.abort()
    this.#bodies.close()
  }

  async #serve<T>(work: () => Promise<T>): Promise<T> {
    const release = this.#parts.client.hold()
    try {
      this.#closed.signal.throwIfAborted()
      return await work()
    } catch (error) {
      // If this seed is closing, it reports `shutting-down`, which makes the member ask another seed.
      throw this.#closed.signal.aborted ? fail('shutting-down', {}) : error
    } finally {
      release()
    }
  }

  async #ask(
    { method, base64, endsAtHubFile, followsAll, mayGiveUp: isAllowed, ...request }: AskParams,
    member: string,
  ): Promise<AskResult> {
    const { client } = this.#parts
    let hasGivenUp = false
    const mayGiveUp = async (): Promise<boolean> => (hasGivenUp = isAllowed)
    try {
      const { target, headers, left } = await this.#admit(request, method, mayGiveUp)
      const body = base64 === undefined ? undefined : Buffer.from(base64, 'base64')
      const got = await client.ask(target, { method, headers, body, endsAtHubFile, followsAll, mayGiveUp }, left)
      const release = client.hold()
      const end = (): void => {
        got.answer.discard()
        release()
      }
      const hasBody = locationOf(got.answer) === undefined
      if (!hasBody) end()
      return { head: writeHead(got), ...(hasBody ? await this.#bodies.open(member, bodyOf(got.answer), end) : { base64: '' }) }
    } catch (error) {
      if (!isPolycastError(error, 'source-failed')) throw error
      const reason = String(error.params['reason'])
      if (isTlsOrProxyFault(error)) return { ownFault: reason }
      if (hasGivenUp) return { silence: reason }
      throw error
    }
  }

  /** Errors: bad-request, cache-refused, and those of `Indexes.requireLink`. */
  async #admit(request: RelayedRequest, method = 'GET', mayGiveUp = () => Promise.resolve(false)): Promise<Asking> {
    const { calls, upstreams, budget, indexes } = this.#parts
    const upstream = upstreams.find(({ url, isViaSeeds }) => isViaSeeds === true && url.href === request.upstream)
    if (upstream === undefined || !calls.self.isSeed)
      throw fail('bad-request', { reason: 'this node is not a seed with the same URL in its options cache and cache-via-seeds' })
    const target = targetOf(request, upstream, method)
    const { index } = target
    const asking = { target, headers: forSeeds(request.headers), left: this.#closed.signal }
    if (index !== undefined) await withMemory(budget, asking, (held) => indexes.requireLink(held, index, mayGiveUp))
    return asking
  }
}
