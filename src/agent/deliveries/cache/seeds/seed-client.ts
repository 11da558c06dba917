/** A member's side of `cache-via-seeds`: a seed asks the upstream in its place. No credential is passed to the seed. */
import { asPolycastError, fail } from '../../../../system/errors.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { NodeCall } from '../../../cluster/calls/node-call.ts'
import { showUrl } from '../../../transfer/sources/location.ts'
import { ofProxy } from '../../../transfer/sources/network-failure.ts'
import { askSeeds, isNodeFault } from '../../contents/read-once/coordinators.ts'
import { PIECE_BYTES, readHead } from '../written-head.ts'
import { refused, type CacheTarget } from '../cache-target.ts'
import type { Asking } from '../exchange.ts'
import type { NamedFile } from '../file-naming.ts'
import type { Question, UpstreamAnswer } from '../upstream-client.ts'
import { CACHE_ASK, CACHE_FETCH, CACHE_MORE, CACHE_READ, relayed, type BodyPart, type RelayedRequest } from './via-seeds-calls.ts'

/** The timeout of a call to a seed, ms. The call ends sooner if one of the seed's own timeouts expires, or if the seed dies. */
const TIMEOUT_MS = 360_000

export class SeedClient {
  readonly #calls: Calls

  constructor(calls: Calls) {
    this.#calls = calls
  }

  isNeeded({ upstream }: CacheTarget): boolean {
    return upstream.isViaSeeds === true && !this.#calls.self.isSeed
  }

  /** As `UpstreamClient.ask`. Errors: also cache-refused. */
  async ask(target: CacheTarget, question: Question, signal: AbortSignal): Promise<UpstreamAnswer> {
    const { method, headers, body, endsAtHubFile = false, followsAll = false } = question
    if ((body?.length ?? 0) > PIECE_BYTES) throw refused(target.url, `a seed takes no query of more than ${PIECE_BYTES} bytes`)
    const params = { ...relayed(target, headers), method, base64: body?.toString('base64'), endsAtHubFile, followsAll }
    // Looking for a last answer costs calls to the replicas, so that waits until the seed has found the upstream silent.
    const first = await this.#call(CACHE_ASK, { ...params, mayGiveUp: true }, signal)
    const mustWait = 'silence' in first.result && !(await question.mayGiveUp())
    const { seed, result } = mustWait ? await this.#call(CACHE_ASK, { ...params, mayGiveUp: false }, signal) : first
    if ('silence' in result) throw failure(target.url, result.silence)
    if ('ownFault' in result) throw ofProxy(failure(target.url, `at the seed ${seed}, ${result.ownFault}`))
    return readHead(
      result.head,
      () => this.#body(seed, result, target.url, signal),
      () => this.#discard(seed, result),
    )
  }

  /** Has a seed read a file, and resolves once the cluster can give it. Errors: source-…, digest-mismatch, cancelled. */
  async fetch({ target, headers }: Asking, file: NamedFile, signal: AbortSignal): Promise<void> {
    await this.#call(CACHE_FETCH, { ...relayed(target, headers), file: nameOf(file) }, signal)
  }

  /** Yields a range of a file, which a seed reads from the upstream without sharing it with the cluster. Errors: source-…, cancelled. */
  async *read(
    { target, headers }: Asking,
    file: NamedFile,
    from: number,
    to: number,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array, void> {
    const { seed, result } = await this.#call(CACHE_READ, { ...relayed(target, headers), file: nameOf(file), from, to }, signal)
    yield* this.#body(seed, result, target.url, signal)
  }

  async *#body(name: string, first: BodyPart, url: URL, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    let part = first
    try {
      for (;;) {
        if (part.base64 !== '') yield Buffer.from(part.base64, 'base64')
        if (part.rest === undefined) return
        part = await this.#calls.call({ name }, CACHE_MORE, { rest: part.rest, isWanted: true }, { timeoutMs: TIMEOUT_MS, signal })
      }
    } catch (error) {
      throw isNodeFault(error) ? failure(url, `the seed ${name} stopped passing it on: ${asPolycastError(error).message}`) : error
    } finally {
      this.#discard(name, part)
    }
  }

  #discard(name: string, { rest }: BodyPart): void {
    // If the body was not read to its end, the seed is told to drop it. Should this call fail, the seed drops it a little later anyway.
    if (rest !== undefined)
      this.#calls.call({ name }, CACHE_MORE, { rest, isWanted: false }, { timeoutMs: TIMEOUT_MS }).catch(() => undefined)
  }

  /** Calls a seed. Requests for the files of one index all go to the same seed, so that the index has to be read only once. */
  #call<P extends RelayedRequest, R>(call: NodeCall<P, R>, params: P, signal: AbortSignal): Promise<{ seed: string; result: R }> {
    const ask = async (seed: string): Promise<{ seed: string; result: R }> => {
      return { seed, result: await this.#calls.call({ name: seed }, call, params, { timeoutMs: TIMEOUT_MS, signal }) }
    }
    return askSeeds(this.#calls, params.index ?? params.url, ask, (reason) => failure(new URL(params.url), reason))
  }
}

function nameOf({ digest, version, totalBytes }: NamedFile): NamedFile {
  return { digest, totalBytes, ...(version !== undefined && { version }) }
}

function failure(url: URL, reason: string): Error {
  return fail('source-failed', { url: showUrl(url), reason })
}
