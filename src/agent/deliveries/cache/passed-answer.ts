/** Passes an upstream's answer on to the client, without storing it. */
import { writeBytes } from '../contents/write-bytes.ts'
import { answeredHeaders, without, type AnswerHeaders } from './cache-headers.ts'
import { pathFor, type CacheTarget } from './cache-target.ts'
import type { Exchange } from './exchange.ts'
import { fileHeaders, hidesRepository, isOfXet } from './hub.ts'
import { bodyOf, type UpstreamAnswer } from './upstream-client.ts'

/** The head of an answer to a client. */
export interface AnswerHead {
  readonly status: number
  readonly headers: AnswerHeaders
}

const LINK = /<([^>]*)>((?:\s*;\s*[^\s;,=]+(?:\s*=\s*(?:"[^"]*"|[^\s;,]*))?)*)/g

/** The head of an upstream's answer, with its addresses leading back to the cache. */
export function headFor(target: CacheTarget, { answer, hubHeaders, next }: UpstreamAnswer): AnswerHead {
  const { link, ...given } = { ...answer.headers, ...fileHeaders(hubHeaders) }
  const headers = answeredHeaders(without(given, ['location', 'content-location', ...Object.keys(given).filter(isOfXet)]))
  const links = link === undefined ? [] : linksFor(target, String(link), answer.url)
  if (links.length > 0) Object.assign(headers, answeredHeaders({ link: links.join(', ') }))
  if (hidesRepository(target.url, answer.status, answer.headers)) headers['x-error-code'] = 'RepoNotFound'
  if (next === undefined) return { status: answer.status, headers }
  return { status: answer.status, headers: { ...without(headers, ['content-encoding']), ...redirectTo(target, next) } }
}

/** The headers of a redirect within the upstream. The hub's client follows only relative ones, and apt wants an absolute one. */
export function redirectTo(target: CacheTarget, url: URL): AnswerHeaders {
  return { location: `${target.isProxied ? target.clientOrigin : ''}${pathFor(target, url)}`, 'content-length': '0' }
}

/** Sends a whole answer from memory. */
export function sendWhole({ response, gave }: Exchange, { status, headers }: AnswerHead, body?: Buffer): void {
  response.writeHead(status, body === undefined ? headers : { ...headers, 'content-length': body.length })
  response.end(body)
  if (body !== undefined) gave('passed', body.length)
}

/** Streams the body of an answer. Errors: source-failed, cancelled. */
export async function passOn(exchange: Exchange, { status, headers }: AnswerHead, { answer }: UpstreamAnswer): Promise<void> {
  const { response, gave } = exchange
  let missingBytes = Number(headers['content-length'] ?? Infinity)
  const last: Uint8Array[] = []
  for await (const piece of bodyOf(answer)) {
    missingBytes -= piece.length
    // The last piece waits until the answer has ended well, so that a wrong length never gives a whole file.
    if (missingBytes <= 0) {
      last.push(piece)
      continue
    }
    if (!response.headersSent) response.writeHead(status, headers)
    if (!(await writeBytes(response, piece))) return
    gave('passed', piece.length)
  }
  if (!response.headersSent) response.writeHead(status, headers)
  const rest = Buffer.concat(last)
  response.end(rest)
  gave('passed', rest.length)
}

/** The values of a Link header (RFC 8288) for the client. */
function linksFor(target: CacheTarget, header: string, base: URL): string[] {
  return [...header.matchAll(LINK)].flatMap(([whole, reference, parameters]) => {
    const relation = /;\s*rel\s*=\s*"?([^";]*)/i.exec(parameters!)?.[1] ?? ''
    const url = URL.parse(reference!, base.href)
    if (url === null || isOfXet(relation)) return []
    // Mirrors of the hub often leave the hub's own address in the link to the next page, so the link's query is applied to the upstream's
    // URL. A mirror that ignores the cursor links to the current page again, which does not count as a next page.
    const isNextPage = relation === 'next' && target.index === undefined && url.search !== target.url.search
    const path = pathFor(target, url) ?? (isNextPage ? pathFor(target, new URL(url.search, target.url)) : undefined)
    return [path === undefined ? whole : `<${target.clientOrigin}${path}>${parameters}`]
  })
}
