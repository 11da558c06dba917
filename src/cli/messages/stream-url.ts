/**
 * Asks the server behind an http(s) source of `polycast stream send`.
 *
 * It uses node:http, because a file is read at its playing speed: `fetch` fails a body that is still unread when the server closes.
 */
import { get as httpGet, type IncomingMessage } from 'node:http'
import { get as httpsGet } from 'node:https'
import { unescape } from 'node:querystring'

/** The timeout for the head of a server's answer, and for its next bytes. */
const ANSWER_MS = 30_000
const MAX_REDIRECTS = 20
const REDIRECTS = new Set([301, 302, 303, 307, 308])
/** An `@` in the fragment, or after a host that has a login. The password may go on up to there, and the "host" be a part of it. */
const UNCLEAR_LOGIN = /#.*@|^\w+:\/\/[^/\\?#]*@[^/\\?#]*[/\\?].*@/s
const BAD_LOGIN = 'it is not a URL with its user and password; in those, write # as %23, / as %2F and ? as %3F, and after the host @ as %40'

/** Throws an error whose message has no part of the text, which may hold a password. */
export function parseSourceUrl(text: string): URL {
  if (URL.canParse(text) && !UNCLEAR_LOGIN.test(text)) return new URL(text)
  throw new Error(text.includes('@') ? BAD_LOGIN : 'it is not a URL')
}

/** Follows redirects, and resolves with a successful answer. The URL's login goes only to its own origin. */
export async function askServer(first: URL, signal: AbortSignal): Promise<IncomingMessage> {
  // Unlike decodeURIComponent, this lets a bare % stand.
  const login = first.username + first.password === '' ? undefined : unescape(`${first.username}:${first.password}`)
  for (let url = first, redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
    const answer = await askOnce(url, url.origin === first.origin ? login : undefined, signal)
    const { statusCode = 0, headers } = answer
    if (statusCode >= 200 && statusCode < 300) return answer
    answer.destroy()
    if (!REDIRECTS.has(statusCode) || headers.location === undefined) throw new Error(`${url.host} ${refusalOf(answer)}`)
    const next = URL.canParse(headers.location, url.href) ? new URL(headers.location, url) : undefined
    if (next === undefined || !/^https?:$/.test(next.protocol)) throw new Error(`${url.host} redirects to an address that is not http(s)`)
    url = next
  }
  throw new Error(`${first.host} redirects more than ${MAX_REDIRECTS} times`)
}

/** Yields the body, and throws if it breaks off or freezes. The time that the reader takes does not count. */
export async function* bodyOf(answer: IncomingMessage): AsyncGenerator<Buffer> {
  const watch = (): NodeJS.Timeout =>
    setTimeout(() => answer.destroy(new Error(`it has sent nothing for ${ANSWER_MS / 1000} s`)), ANSWER_MS).unref()
  let timer = watch()
  try {
    for await (const piece of answer as AsyncIterable<Buffer>) {
      clearTimeout(timer)
      yield piece
      timer = watch()
    }
  } catch (error) {
    // Node's own message is "aborted".
    throw (error as NodeJS.ErrnoException).code === 'ECONNRESET' ? new Error('it has closed the connection', { cause: error }) : error
  } finally {
    clearTimeout(timer)
  }
}

function askOnce(url: URL, auth: string | undefined, signal: AbortSignal): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const options = { auth, signal, agent: false, headers: { accept: '*/*', 'user-agent': 'polycast' } }
    const request = (url.protocol === 'https:' ? httpsGet : httpGet)(url.origin + url.pathname + url.search, options, resolve)
    const timer = setTimeout(() => request.destroy(new Error(`${url.host} did not answer within ${ANSWER_MS / 1000} s`)), ANSWER_MS)
    request.on('error', reject)
    for (const event of ['response', 'close']) request.once(event, () => clearTimeout(timer))
  })
}

function refusalOf({ statusCode, headers }: IncomingMessage): string {
  const schemes = statusCode === 401 ? (headers['www-authenticate'] ?? '') : ''
  if (/(?:^|,)\s*Basic\b/i.test(schemes)) return 'answers HTTP 401: the user and password in the URL are wrong or missing'
  if (/(?:^|,)\s*Digest\b/i.test(schemes))
    return 'wants Digest authentication (HTTP 401), and Polycast has only Basic; pipe it in from ffmpeg -i URL -c copy -f mpegts -'
  return `answers HTTP ${statusCode}`
}
