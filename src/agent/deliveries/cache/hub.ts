/**
 * The parts of the Hugging Face hub's protocol that a cache must know (docs/specs/20-cache.md §4). They are recognized by their headers and
 * paths, so an upstream needs no setting for them.
 *
 * Xet is the hub's second way to a large file. A client that learns of it downloads from the hub's storage directly, so all signs of it
 * are removed.
 */
import type { IncomingHttpHeaders } from 'node:http'
import { isRecord } from '../../../core/lib/unknown-values.ts'
import type { AnswerHeaders } from './cache-headers.ts'

/** A file that the hub keeps outside of git, and names by its SHA-256. */
export interface HubFile {
  readonly digest: string
  readonly totalBytes: number
}

const API = String.raw`/api/(?:models|datasets|spaces|kernels)/(?:[^/]+/){1,2}`
const LISTING = new RegExp(`${API}(?:tree|paths-info)/`)
const PATHS_INFO = new RegExp(`${API}paths-info/|/api/buckets/[^/]+/[^/]+/paths-info$`)
const XET_TOKEN = new RegExp(`${API}xet-(?:read|write)-token/`)
const LOGIN = /\/oauth\/(?:device|token)$/
const OF_REPOSITORY = /\/api\/(?:models|datasets|spaces|kernels)\/.|.\/resolve\/./
const COMMIT = /^[0-9a-f]{40}$/

/** The large file that an answer of the hub describes. The answer is usually a redirect to a CDN. */
export function hubFileOf(status: number, headers: IncomingHttpHeaders): HubFile | undefined {
  const [, hex] = /^(?:W\/)?"?([0-9a-f]{64})"?$/.exec(String(headers['x-linked-etag'])) ?? []
  const size = String(headers['x-linked-size'])
  if (hex === undefined || !/^\d{1,15}$/.test(size) || status >= 400 || status === 304) return undefined
  return { digest: `sha256:${hex}`, totalBytes: Number(size) }
}

/** The headers with which the hub describes a file. Clients need them on the final answer, but a CDN does not send them. */
export function fileHeaders(headers: IncomingHttpHeaders): AnswerHeaders {
  const { 'x-repo-commit': commit, 'x-linked-etag': etag, 'x-linked-size': size } = headers
  return {
    ...(commit !== undefined && { 'x-repo-commit': commit }),
    ...(etag !== undefined && { 'x-linked-etag': etag, etag }),
    ...(size !== undefined && { 'x-linked-size': size }),
  }
}

/** The URL of the same file at the commit that the hub has named. Undefined if the URL names that commit, or has another form. */
export function atCommit(url: URL, headers: IncomingHttpHeaders): URL | undefined {
  const commit = String(headers['x-repo-commit'])
  // A repository has an owner and a name, and either of them may be "resolve".
  const [, before, revision, file] = /^((?:\/[^/]+){2,}?\/resolve)\/(refs\/(?:pr|convert)\/[^/]+|[^/]+)\/(.+)$/.exec(url.pathname) ?? []
  if (revision === undefined || revision === commit || revision === 'refs' || !COMMIT.test(commit)) return undefined
  return new URL(`${url.origin}${before}/${commit}/${file}${url.search}`)
}

/** Whether a URL lists files. Such a list names their Xet hashes. */
export function isHubListing({ pathname }: URL): boolean {
  return LISTING.test(pathname)
}

/** Whether a URL takes a query by POST. */
export function isHubQuery({ pathname }: URL): boolean {
  return PATHS_INFO.test(pathname)
}

/** Whether a URL takes the login, or the renewal of a token. */
export function isHubLogin({ pathname }: URL): boolean {
  return LOGIN.test(pathname)
}

/**
 * Whether an answer says that a repository is missing or private, but has no code for that. The hub's client draws this conclusion itself
 * only at an `https:` address (utils/_http.py).
 */
export function hidesRepository({ pathname }: URL, status: number, headers: IncomingHttpHeaders): boolean {
  const { 'x-error-code': code, 'x-error-message': message } = headers
  return status === 401 && code === undefined && message !== 'Invalid credentials in Authorization header' && OF_REPOSITORY.test(pathname)
}

export function isXetRoute({ pathname }: URL): boolean {
  return XET_TOKEN.test(pathname)
}

/** Whether a header, or the relation of a link, belongs to Xet. */
export function isOfXet(name: string): boolean {
  return /^(?:x-)?xet-/i.test(name)
}

/** Removes the Xet hashes from a list of files. Returns whether it had any. */
export function removeXetHashes(listing: unknown): boolean {
  const entries = Array.isArray(listing) ? listing.filter(isRecord).filter((entry) => 'xetHash' in entry) : []
  for (const entry of entries) Reflect.deleteProperty(entry, 'xetHash')
  return entries.length > 0
}
