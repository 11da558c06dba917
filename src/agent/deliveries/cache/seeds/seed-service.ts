/**
 * A seed's side of `cache-via-seeds`. It asks only upstreams that its own options reserve for seeds, and only for what its own cache would
 * serve. So a member cannot use it as a way to anywhere else.
 *
 * In a secured cluster it also reads the files without a digest of its other upstreams, because all members believe its copy. So it names
 * such a file itself, and reads it only if that name is the member's. The name also proves that the member got the file's first bytes.
 */
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { Budget } from '../../../../system/memory/memory-budget.ts'
import { Queues } from '../../../../system/queues.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { locationOf } from '../../../transfer/sources/http-request.ts'
import { isTlsOrProxyFault } from '../../../transfer/sources/network-failure.ts'
import { isVersionName } from '../../contents/digest.ts'
import { showUrl } from '../../../transfer/sources/location.ts'
import { writeHead } from '../written-head.ts'
import { forFirstBytes, forSeeds, forWholeAnswer } from '../cache-headers.ts'
import { withMemory, type Asking } from '../exchange.ts'
import { MAX_SMALL_BYTES, type FileNaming, type NamedFile } from '../file-naming.ts'
import type { Indexes } from '../indexes.ts'
import { sourceHeaders, type LargeFiles } from '../large-files.ts'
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

interface Parts extends Pick<Node, 'calls' | 'clock' | 'isSecured'> {
  readonly upstreams: readonly Upstream[]
  readonly budget: Budget
  readonly client: UpstreamClient
  readonly indexes: Indexes
  readonly files: LargeFiles
  readonly naming: FileNaming
}

interface Admission {
  /** Default: GET. */
  readonly method?: string
  /** As in `Indexes.requireLink`. Default: never. */
  readonly mayGiveUp?: () => Promise<boolean>
  /** Also admits an upstream that is not in `cache-via-seeds`. */
  readonly takesAnyUpstream?: boolean
}

export class SeedService {
  readonly #parts: Parts
  readonly #bodies: OpenBodies
  readonly #fetches = new Queues()
  readonly #closed = new AbortController()

  /** Registers the handlers of the calls. */
  constructor(parts: Parts) {
    const { calls, clock, files } = parts
    this.#parts = parts
    this.#bodies = new OpenBodies(clock)
    calls.handle(CACHE_ASK, (params, { name }) => this.#serve(() => this.#ask(params, name)))
    calls.handle(CACHE_MORE, ({ rest, isWanted }, { name }) => this.#serve(() => this.#bodies.more(name, rest, isWanted)))
    calls.handle(CACHE_FETCH, ({ file, ...request }) => this.#serve(async () => (await this.#fetch(request, file)) ?? null))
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
      const { target, headers, left } = await this.#admit(request, { method, mayGiveUp })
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

  async #fetch(request: RelayedRequest, file: NamedFile): Promise<void> {
    const { files, isSecured } = this.#parts
    const { digest, totalBytes } = file
    if (!isSecured) return files.fetch(await this.#admit(request), file)
    // With the member's `version` the digest would go unchecked.
    if (!isVersionName(digest)) return files.fetch(await this.#admit(request), { digest, totalBytes })
    const asking = await this.#admit(request, { takesAnyUpstream: true })
    // Members that come together wait for the first, so that the upstream is asked only once.
    await this.#fetches.run(`${digest} ${request.url}`, async () => {
      if (!(await files.isAtSeeds(asking, file))) await files.fetch(asking, await this.#nameAgain(asking, digest))
    })
  }

  /** Names a file by this seed's own request. Errors: source-changed unless it has the expected name, source-…, cancelled. */
  async #nameAgain(asking: Asking, expected: string): Promise<NamedFile> {
    const { client, naming } = this.#parts
    const { target, left } = asking
    const headers = forFirstBytes(forWholeAnswer(asking.headers), MAX_SMALL_BYTES)
    const { answer } = await client.ask(target, { method: 'GET', headers, mayGiveUp: () => Promise.resolve(false) }, left)
    const file = await naming.name(target.url, sourceHeaders(asking), answer).finally(() => answer.discard())
    if (file?.digest === expected) return file
    throw fail('source-changed', { url: showUrl(target.url), reason: 'the seed gets another answer than the member' })
  }

  /** Errors: bad-request, cache-refused, and those of `Indexes.requireLink`. */
  async #admit(request: RelayedRequest, admission: Admission = {}): Promise<Asking> {
    const { method = 'GET', mayGiveUp = () => Promise.resolve(false), takesAnyUpstream = false } = admission
    const { calls, upstreams, budget, indexes } = this.#parts
    const upstream = upstreams.find(({ url, isViaSeeds }) => (takesAnyUpstream || isViaSeeds === true) && url.href === request.upstream)
    if (upstream === undefined || !calls.self.isSeed)
      throw fail('bad-request', { reason: 'this node is not a seed with the same URL in its options cache and cache-via-seeds' })
    const target = targetOf(request, upstream, method)
    const { index } = target
    const asking = { target, headers: forSeeds(request.headers), left: this.#closed.signal }
    if (index !== undefined) await withMemory(budget, asking, (held) => indexes.requireLink(held, index, mayGiveUp))
    return asking
  }
}
