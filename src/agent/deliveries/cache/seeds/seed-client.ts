/**
 * Has a seed ask an upstream in this node's place: for `cache-via-seeds`, and for the files without a digest of a secured cluster. No
 * credential is passed to the seed.
 */
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { within } from '../../../../system/waiting.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { NodeCall } from '../../../cluster/calls/node-call.ts'
import { showUrl } from '../../../transfer/sources/location.ts'
import { ofProxy } from '../../../transfer/sources/network-failure.ts'
import { askSeeds, isNodeFault } from '../../contents/read-once/coordinators.ts'
import { PIECE_BYTES, readHead } from '../written-head.ts'
import { forSeeds } from '../cache-headers.ts'
import { refused, type CacheTarget } from '../cache-target.ts'
import type { Asking } from '../exchange.ts'
import type { NamedFile } from '../file-naming.ts'
import type { Question, UpstreamAnswer } from '../upstream-client.ts'
import { CACHE_ASK, CACHE_FETCH, CACHE_MORE, CACHE_READ, relayed, type BodyPart, type RelayedRequest } from './via-seeds-calls.ts'

/** The timeout of a call to a seed, ms. The call ends sooner if one of the seed's own timeouts expires, or if the seed dies. */
const TIMEOUT_MS = 360_000
/** A node that can read a file itself waits this long for a seed to begin, ms. The hub's client gives up after 10 s, and pip after 15 s. */
const BEGIN_MS = 8000
/** After such a wait in vain, no seed is asked for that upstream's files for this long, ms. */
const SKIP_MS = 60_000

type Parts = Pick<Node, 'calls' | 'clock' | 'log' | 'isSecured'>

export class SeedClient {
  readonly #calls: Calls
  readonly #parts: Parts
  /** The names of the upstreams for which no seed is asked at present. */
  readonly #skipped = new Set<string>()

  constructor(parts: Parts) {
    this.#calls = parts.calls
    this.#parts = parts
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

  /**
   * As `fetch`, for a file that this node can also read itself. It resolves without a reading if no seed can begin one in time, or if this
   * node is the seed whose turn it is. Never rejects.
   */
  async tryFetch({ target, headers, left }: Asking, file: NamedFile): Promise<void> {
    const { calls, clock, log } = this.#parts
    const { name: upstream } = target.upstream
    if (this.#skipped.has(upstream)) return
    const params = { ...relayed(target, forSeeds(headers)), file: nameOf(file) }
    const over = new AbortController()
    const options = { timeoutMs: TIMEOUT_MS, signal: over.signal, needsSeedRole: true }
    const ask = async (name: string): Promise<null> => (name === calls.selfName ? null : calls.call({ name }, CACHE_FETCH, params, options))
    try {
      const asking = askSeeds(calls, params.index ?? params.url, ask, (reason) => failure(target.url, reason))
      if ((await within(clock, BEGIN_MS, asking, left)) === undefined && !left.aborted) this.#skip(upstream)
    } catch (error) {
      log.debug({ upstream, reason: asPolycastError(error).message }, 'no seed reads a large file for this node')
    } finally {
      over.abort()
    }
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

  /** A timer ends the pause, because setting the machine's clock does not move a timer. */
  #skip(upstream: string): void {
    if (this.#skipped.has(upstream)) return
    this.#skipped.add(upstream)
    this.#parts.clock.schedule(SKIP_MS, () => this.#skipped.delete(upstream))
  }

  async *#body(name: string, first: BodyPart, url: URL, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    let part = first
    try {
      for (;;) {
        if (part.base64 !== '') yield Buffer.from(part.base64, 'base64')
        if (part.rest === undefined) return
        part = await this.#calls.call({ name }, CACHE_MORE, { rest: part.rest, isWanted: true }, this.#optionsWith(signal))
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
      return { seed, result: await this.#calls.call({ name: seed }, call, params, this.#optionsWith(signal)) }
    }
    return askSeeds(this.#calls, params.index ?? params.url, ask, (reason) => failure(new URL(params.url), reason))
  }

  /** A member can call itself a seed in gossip, so in a secured cluster the callee's certificate is checked. */
  #optionsWith(signal: AbortSignal): { timeoutMs: number; signal: AbortSignal; needsSeedRole: boolean } {
    return { timeoutMs: TIMEOUT_MS, signal, needsSeedRole: this.#parts.isSecured }
  }
}

function nameOf({ digest, version, totalBytes }: NamedFile): NamedFile {
  return { digest, totalBytes, version }
}

function failure(url: URL, reason: string): Error {
  return fail('source-failed', { url: showUrl(url), reason })
}
