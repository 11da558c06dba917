/**
 * Passes the indexes of pip and npm and the hub's lists on, changed so that their clients come back to the cache. No index is stored.
 *
 * A file on another server is served only if an index of the upstream links to it. The links of recent indexes are remembered; for any
 * other link its index is read again.
 */
import { promisify } from 'node:util'
import { gunzip } from 'node:zlib'
import { fail } from '../../base/errors.ts'
import { remember } from '../../base/remember.ts'
import type { HttpAnswer } from '../../transfer/sources/http-request.ts'
import { decodePercent, mediaTypeFrom, showUrl } from '../../transfer/sources/location.ts'
import { readUpTo } from '../../transfer/sources/read-up-to.ts'
import { forWholeFile, namesIn, type RequestHeaders } from './cache-headers.ts'
import { linkPathFor, pathFor, refused, type CacheTarget } from './cache-target.ts'
import type { Exchange } from './exchange.ts'
import { isHubListing, removeXetHashes } from './hub.ts'
import { parseDocument, relinkDocument, relinkPage, type Relink } from './index-links.ts'
import { bodyOf, type UpstreamClient } from './upstream-client.ts'

/** The largest indexes of npm have about a third of this, unpacked. */
const MAX_INDEX_BYTES = 128 * 1024 * 1024
const MAX_LINKS = 50_000
const PACKAGE_MANAGER = /\b(?:pip|uv|npm|pnpm|yarn|bun|poetry|pdm)\//i
const ANY_INDEX = 'application/vnd.npm.install-v1+json, application/vnd.pypi.simple.v1+json, application/json;q=0.9, text/html;q=0.8'

/** Whether a request is probably for an index. Package managers name its type, and ask for files with a wildcard. */
export function wantsIndex({ target: { url, index }, headers }: Exchange): boolean {
  return index === undefined && (namesIndexType(headers) || url.pathname.endsWith('/') || isHubListing(url))
}

/** The headers of a request for an index: it is wanted whole, and in a coding that can be read here. */
export function forIndex(headers: RequestHeaders): RequestHeaders {
  const takesGzip = namesIn(headers['accept-encoding']).includes('gzip')
  return { ...headers, 'accept-encoding': takesGzip ? 'gzip' : 'identity' }
}

/** Whether an answer may have links to replace. The clients of a proxy come back without that. */
export function isIndex({ target: { url, index, isProxied }, headers }: Exchange, answer: HttpAnswer): boolean {
  const isText = /[/+](?:html|json)$/.test(mediaTypeFrom(answer.headers['content-type']))
  if (!isText || (answer.status !== 200 && answer.status !== 206) || index !== undefined) return false
  if (isHubListing(url)) return true
  if (isProxied || answer.headers['x-repo-commit'] !== undefined || Number(answer.headers['content-length']) > MAX_INDEX_BYTES) return false
  // A file that is downloaded by its name stays as it is. But packages and pages of links may have such names too.
  const isForPackages = /vnd\.(?:npm|pypi)/.test(headers['accept'] ?? '') || PACKAGE_MANAGER.test(headers['user-agent'] ?? '')
  return (isForPackages && namesIndexType(headers)) || !/\.(?:html?|json)$/i.test(url.pathname)
}

export class Indexes {
  readonly #client: UpstreamClient
  readonly #links = new Map<string, true>()

  constructor(client: UpstreamClient) {
    this.#client = client
  }

  /** Reads an index, and returns it unpacked and with its links replaced. Errors: source-failed, cancelled. */
  async read(target: CacheTarget, answer: HttpAnswer, onLink?: (link: string) => void): Promise<Buffer> {
    const bytes = await unpacked(answer)
    const relink: Relink = (url, isFile) => {
      const path = pathFor(target, url)
      if (path !== undefined) return target.clientOrigin + path
      if (!isFile) return undefined
      const link = linkName(target, url)
      remember(this.#links, link, true, MAX_LINKS)
      onLink?.(link)
      return target.clientOrigin + linkPathFor(target, url)
    }
    if (mediaTypeFrom(answer.headers['content-type']).endsWith('html'))
      return Buffer.from(relinkPage(bytes.toString('latin1'), answer.url, relink), 'latin1')
    const document = parseDocument(bytes)
    const isChanged = isHubListing(target.url) ? removeXetHashes(document) : relinkDocument(document, answer.url, relink)
    return isChanged ? Buffer.from(JSON.stringify(document)) : bytes
  }

  /** Resolves if the target's index links to it. Errors: cache-refused, source-…, cancelled. */
  async requireLink({ target, headers, left }: Exchange, indexUrl: URL): Promise<void> {
    const wanted = linkName(target, target.url)
    let isLinked = this.#links.has(wanted)
    if (isLinked) return
    const index = { upstream: target.upstream, clientOrigin: target.clientOrigin, isProxied: false, url: indexUrl }
    const asked = { ...forWholeFile(headers), accept: ANY_INDEX, 'accept-encoding': 'gzip' }
    const { answer } = await this.#client.ask(index, { method: 'GET', headers: asked, followsAll: true }, left)
    if (answer.status !== 200) {
      answer.discard()
      const reason = `its index ${showUrl(indexUrl)} answers with HTTP ${answer.status}`
      throw answer.status >= 500 || answer.status === 429
        ? fail('source-failed', { url: showUrl(target.url), reason })
        : refused(target.url, reason)
    }
    await this.read(index, answer, (link) => (isLinked ||= link === wanted))
    if (!isLinked) throw refused(target.url, `the index ${showUrl(indexUrl)} does not link to it`)
  }
}

function namesIndexType(headers: RequestHeaders): boolean {
  return /html|json/i.test(headers['accept'] ?? '')
}

/** Clients encode a link anew, and ask for a wheel's metadata beside it (PEP 658). A query may be a signature that changes each time. */
function linkName({ upstream }: CacheTarget, { origin, pathname }: URL): string {
  return `${upstream.name} ${origin}${decodePercent(pathname).replace(/\.metadata$/, '')}`
}

async function unpacked(answer: HttpAnswer): Promise<Buffer> {
  const unreadable = (reason: string, cause?: unknown): Error => fail('source-failed', { url: showUrl(answer.url), reason }, cause)
  const bytes = await readUpTo(bodyOf(answer), MAX_INDEX_BYTES)
  if (bytes.length > MAX_INDEX_BYTES) throw unreadable(`the index is longer than ${MAX_INDEX_BYTES} bytes`)
  const coding = answer.headers['content-encoding']?.toLowerCase() ?? 'identity'
  if (coding === 'identity') return bytes
  return promisify(gunzip)(bytes, { maxOutputLength: MAX_INDEX_BYTES }).catch((error: unknown) => {
    throw unreadable(`the index is not in gzip, or is longer than ${MAX_INDEX_BYTES} bytes unpacked`, error)
  })
}
