/** The calls by which a member has a seed ask an upstream that only seeds may reach (docs/specs/20-cache.md §6). */
import { z } from 'zod'
import type { Inferred } from '../../../schemas/inferred.ts'
import { bytes, hex } from '../../../cluster/calls/call-fields.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import type { RequestHeaders } from '../cache-headers.ts'
import { confined, type CacheTarget } from '../cache-target.ts'
import { requireDownload } from '../request-checks.ts'
import type { Upstream } from '../upstream.ts'
import { httpUrl, namedFile, piece, writtenHead } from '../written-head.ts'

/** A client's request, without its credentials. */
export type RelayedRequest = Inferred<typeof relayedRequest>
export const relayedRequest = z.object({
  /** The URL of the upstream. */
  upstream: httpUrl,
  url: httpUrl,
  /** For a file elsewhere: the index that links to it. */
  index: httpUrl.optional(),
  isProxied: z.boolean(),
  headers: z.record(z.string().regex(/^[a-z-]+$/), z.string().regex(/^[\t -~\x80-\xff]*$/)),
})

export function relayed({ upstream, url, index, isProxied }: CacheTarget, headers: RequestHeaders): RelayedRequest {
  return { upstream: upstream.url.href, url: url.href, index: index?.href, isProxied, headers }
}

/** The target of a member's request, under the rules for a seed's own clients. Errors: cache-refused. */
export function targetOf(request: RelayedRequest, upstream: Upstream, method: string): CacheTarget {
  const [url, index] = [new URL(request.url), request.index === undefined ? undefined : new URL(request.index)]
  // The links of an index are read at the seed, but go to no client.
  const target = confined({ upstream, url, clientOrigin: upstream.url.origin, isProxied: request.isProxied, index })
  requireDownload(method, target)
  return target
}

/** The next bytes of a body. */
export type BodyPart = Inferred<typeof bodyPart>
const bodyPart = z.object({
  base64: piece,
  /** The handle for the rest; undefined at the end. */
  rest: hex.optional(),
})

export type AskParams = Inferred<typeof askParams>
const askParams = relayedRequest.extend({
  method: z.enum(['GET', 'HEAD', 'POST']),
  base64: piece.optional(),
  endsAtHubFile: z.boolean(),
  followsAll: z.boolean(),
  /** If false, the member has no last answer, so the seed waits even for an upstream that appears to be down. */
  mayGiveUp: z.boolean(),
})

export type AskResult = Inferred<typeof askResult>
const askResult = z.union([
  bodyPart.extend({ head: writtenHead }),
  /** The reason why the seed's own TLS or proxy failed. This does not count as an outage of the upstream. */
  z.object({ ownFault: z.string().max(4096) }),
  /** The seed has given up, for this reason, because the upstream appears to be down. */
  z.object({ silence: z.string().max(4096) }),
])

const fileParams = relayedRequest.extend({ file: namedFile })

export const CACHE_ASK = nodeCall('cache.ask', askParams, askResult)
/** Reads a range of a large file from the upstream, bypassing the cluster. */
export const CACHE_READ = nodeCall('cache.read', fileParams.extend({ from: bytes, to: bytes }), bodyPart)
export const CACHE_MORE = nodeCall('cache.more', z.object({ rest: hex, isWanted: z.boolean() }), bodyPart)
/** Reads a large file for the cluster. The seed answers once the cluster can give it. */
export const CACHE_FETCH = nodeCall('cache.fetch', fileParams, z.null())
