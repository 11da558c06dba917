/**
 * Decides which upstream gets a client's credentials (docs/specs/20-cache.md §1).
 *
 * All upstreams share the cache's host name, and tools choose a login by the host, as with `~/.netrc`. So a login that comes with a request
 * may be that of another upstream.
 */
import { unsignedUrl } from '../contents/source-key.ts'
import { without, type RequestHeaders } from './cache-headers.ts'
import type { CacheTarget } from './cache-target.ts'

/** The headers that tools add by the host. They send any other one only to the URL that it was given for. */
const OF_HOST = ['authorization', 'cookie']
/** The names of query parameters that may hold a secret. */
const SECRET_PARAMETER = /auth|token|key|cookie|secret|passw|session|credential|jwt|sig|-api$/i
/** The names of those that hold a client's own secret for sure, unlike a cursor or the signature of an upstream's redirect. */
const LOGIN_PARAMETER = /^(?:(?:access|api|auth|deploy|job|private)[-_]?)?token$|^api[-_]?key$|^(?:auth|password|secret)$/i

/** The headers of a request without the logins that may belong to another upstream. `isOnly` means that the cache has no other one. */
export function ownHeaders(headers: RequestHeaders, { upstream, isProxied }: CacheTarget, isOnly: boolean): RequestHeaders {
  // The client of a proxy has chosen its login by the upstream's own host.
  if (isOnly || isProxied || upstream.takesCredentials === true) return headers
  const { authorization = '' } = headers
  const isOfHub = (upstream.name === 'hf' || upstream.url.host === 'huggingface.co') && authorization.startsWith('Bearer ')
  const isOfNpm = upstream.url.host === 'registry.npmjs.org' && authorization.startsWith('Bearer npm_')
  return without(headers, isOfHub || isOfNpm ? ['cookie'] : OF_HOST)
}

/** Whether a URL may have a signature or a token in its query. */
export function mayHaveSecret(url: URL): boolean {
  return unsignedUrl(url.href) !== url.href || [...url.searchParams.keys()].some((name) => SECRET_PARAMETER.test(name))
}

/** Whether a URL has a client's token or password in its query. */
export function hasLogin(url: URL): boolean {
  return [...url.searchParams.keys()].some((name) => LOGIN_PARAMETER.test(name))
}
