/**
 * Passes the indexes of pip and npm and the hub's lists on, changed so that their clients come back to the cache.
 *
 * A file on another server is served only if an index of the upstream links to it. The links of recent indexes are remembered; for any
 * other link its index is read again.
 */
import { parseJson } from '../../../core/lib/unknown-values.ts'
import { fail } from '../../../system/errors.ts'
import { affordable } from '../../../system/memory/process-limits.ts'
import { remember } from '../../../core/lib/remember.ts'
import { decodePercent, mediaTypeFrom, showUrl } from '../../transfer/sources/location.ts'
import { isPassing } from '../../transfer/sources/network-failure.ts'
import { forWholeFile, namesIn, type RequestHeaders } from './cache-headers.ts'
import { linkPathFor, pathFor, refused, type CacheTarget } from './cache-target.ts'
import type { Asking, Exchange, WithMemory } from './exchange.ts'
import { isHubListing, removeXetHashes } from './hub.ts'
import { freeIndex, maxIndexBytes, readIndex, sendIndex } from './index-body.ts'
import { relinkDocument, relinkPage, type Relink } from './index-links.ts'
import type { AnswerHead } from './passed-answer.ts'
import type { Answer, Question, UpstreamClient } from './upstream-client.ts'

const MAX_LINKS = affordable(50_000)
/** A file list of the hub has to be parsed, which takes this many times its length in memory. */
const PARSED_TIMES = 6
const PACKAGE_MANAGER = /\b(?:pip|uv|npm|pnpm|yarn|bun|poetry|pdm)\//i
const OF_DATA = /json|^(?:html?|gz|br|zst)$/i
const ANY_INDEX = 'application/vnd.npm.install-v1+json, application/vnd.pypi.simple.v1+json, application/json;q=0.9, text/html;q=0.8'

/** Whether a request is probably for an index. Package managers name its type, and ask for files with a wildcard. */
export function wantsIndex({ target: { url, index }, headers }: Asking): boolean {
  return index === undefined && (namesIndexType(headers) || url.pathname.endsWith('/') || isHubListing(url))
}

/** The headers of a request for an index: it is wanted whole, and in a coding that can be read here. */
export function forIndex(headers: RequestHeaders): RequestHeaders {
  const takesGzip = namesIn(headers['accept-encoding']).includes('gzip')
  return { ...headers, 'accept-encoding': takesGzip ? 'gzip' : 'identity' }
}

/**
 * Whether a request is for an index whose links may need replacing. A client that uses the cache as a proxy comes back to it anyway, so its
 * links stay as they are.
 */
export function isIndex({ target: { url, index, isProxied }, headers }: Asking, answer: Answer): boolean {
  const isText = /[/+](?:html|json)$/.test(mediaTypeFrom(answer.headers['content-type']))
  if (!isText || (answer.status !== 200 && answer.status !== 206) || index !== undefined) return false
  if (isHubListing(url)) return true
  if (isProxied || answer.headers['x-repo-commit'] !== undefined || Number(answer.headers['content-length']) > maxIndexBytes()) return false
  // A file that is downloaded by its name stays as it is. But the names of packages may have an extension too: socket.io, or even a.json.
  const extension = /\.([a-z]\w*)$/i.exec(url.pathname)?.[1]
  if (extension === undefined) return true
  const isForPackages = /vnd\.(?:npm|pypi)/.test(headers['accept'] ?? '') || PACKAGE_MANAGER.test(headers['user-agent'] ?? '')
  return OF_DATA.test(extension) ? isForPackages && namesIndexType(headers) : isForPackages || namesIndexType(headers)
}

export class Indexes {
  readonly #client: Pick<UpstreamClient, 'ask'>
  readonly #links = new Map<string, true>()

  constructor(client: Pick<UpstreamClient, 'ask'>) {
    this.#client = client
  }

  /** Sends an index to the client, unpacked and with its links replaced. Errors: those of `readIndex`. */
  send(exchange: Exchange, head: AnswerHead, answer: Answer): Promise<void> {
    return this.#with(exchange, exchange.target, answer, (pieces) => sendIndex(exchange, head, pieces))
  }

  /** Resolves if the target's index links to it. Errors: cache-refused, source-…, and those of `readIndex`. */
  async requireLink(exchange: Asking & WithMemory, indexUrl: URL, mayGiveUp: Question['mayGiveUp']): Promise<void> {
    const { target, headers, left } = exchange
    const wanted = linkName(target, target.url)
    let isLinked = this.#links.has(wanted)
    if (isLinked) return
    const index = { upstream: target.upstream, clientOrigin: target.clientOrigin, isProxied: false, url: indexUrl }
    const asked = { ...forWholeFile(headers), accept: ANY_INDEX, 'accept-encoding': 'gzip' }
    const { answer } = await this.#client.ask(index, { method: 'GET', headers: asked, followsAll: true, mayGiveUp }, left)
    if (answer.status !== 200) {
      answer.discard()
      const reason = `its index ${showUrl(indexUrl)} answers with HTTP ${answer.status}`
      throw isPassing(answer.status) ? fail('source-failed', { url: showUrl(target.url), reason }) : refused(target.url, reason)
    }
    const onLink = (link: string): void => void (isLinked ||= link === wanted)
    await this.#with(
      exchange,
      index,
      answer,
      async (pieces) => {
        for (const _ of pieces);
      },
      onLink,
    )
    if (!isLinked) throw refused(target.url, `the index ${showUrl(indexUrl)} does not link to it`)
  }

  /** Holds an index while `use` goes through its pieces. The links are replaced, and remembered, as it does so. */
  async #with(
    { memory }: WithMemory,
    target: CacheTarget,
    answer: Answer,
    use: (pieces: Iterable<Uint8Array>) => Promise<void>,
    onLink?: (link: string) => void,
  ): Promise<void> {
    const relink: Relink = (url, isFile) => {
      const path = pathFor(target, url)
      if (path !== undefined) return target.clientOrigin + path
      if (!isFile) return undefined
      const link = linkName(target, url)
      remember(this.#links, link, true, MAX_LINKS)
      onLink?.(link)
      return target.clientOrigin + linkPathFor(target, url)
    }
    const bytes = await readIndex(answer, memory)
    try {
      if (mediaTypeFrom(answer.headers['content-type']).endsWith('html')) return await use(relinkPage(bytes, answer.url, relink))
      if (!isHubListing(target.url)) return await use(relinkDocument(bytes, answer.url, relink))
      await memory.need(PARSED_TIMES * bytes.length)
      const listing = parseJson(new TextDecoder().decode(bytes))
      await use([removeXetHashes(listing) ? Buffer.from(JSON.stringify(listing)) : bytes])
    } finally {
      freeIndex(bytes)
    }
  }
}

function namesIndexType(headers: RequestHeaders): boolean {
  return /html|json/i.test(headers['accept'] ?? '')
}

/**
 * The name under which a link is remembered. It ignores percent-encoding, because clients re-encode links, and a `.metadata` suffix, with
 * which they ask for a wheel's metadata (PEP 658). It also ignores the query, which may be a signature that changes each time.
 */
function linkName({ upstream }: CacheTarget, { origin, pathname }: URL): string {
  return `${upstream.name} ${origin}${decodePercent(pathname).replace(/\.metadata$/, '')}`
}
