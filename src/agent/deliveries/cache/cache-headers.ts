/** The headers that the cache passes between its clients and upstreams (RFC 9110 §7.6.1), and those that restrict sharing (RFC 9111). */
import { validateHeaderName, validateHeaderValue, type IncomingHttpHeaders } from 'node:http'
import { rangeOf } from '../../transfer/sources/http-identity.ts'
import { SOURCE_MARK } from '../../../system/serving/source-mark.ts'

export type RequestHeaders = Readonly<Record<string, string>>
export type AnswerHeaders = Record<string, string | string[]>

const OF_CONNECTION = ['connection', 'keep-alive', 'proxy-connection', 'te', 'trailer', 'transfer-encoding', 'upgrade']
const NOT_ASKED = new Set([...OF_CONNECTION, 'host', 'expect', 'content-length', 'proxy-authorization'])
/**
 * Response headers that are not passed to the client. All upstreams share the cache's origin, so none of them may set anything that applies
 * to a whole origin.
 */
const NOT_ANSWERED = new Set([...OF_CONNECTION, 'set-cookie', 'alt-svc', 'strict-transport-security', 'proxy-authenticate'])
const CONDITIONS = ['if-match', 'if-none-match', 'if-modified-since', 'if-unmodified-since']
const OF_RANGE = ['range', 'if-range']
const OF_BODY = ['content-type', 'content-encoding']
/** Request headers that may be sent to any server. Any other header may be a credential, so it goes only to the upstream's origin. */
const HARMLESS = new Set([...CONDITIONS, ...OF_RANGE, 'accept', 'accept-encoding', 'user-agent', 'cache-control', 'pragma', 'cdn-loop'])
/** Request headers that describe a client, its request or the request's way, and prove no right. Some change with each request. */
const DESCRIPTIVE = new RegExp(
  `^(?:${[
    'content-(?:type|encoding)|accept-(?:language|charset)|want-(?:content-|repr-)?digest|priority|dnt|referer',
    'origin|access-control-request-(?:method|headers)|sec-fetch-(?:mode|site|dest|user)|upgrade-insecure-requests',
    // Proxies in front of the cache.
    'via|forwarded|x-forwarded-(?:for|host|port|proto)|x-real-ip',
    SOURCE_MARK,
    // Ids of requests and traces. The hub's client sends X-Amzn-Trace-Id.
    'x-(?:request|correlation|amzn-trace)-id|traceparent|tracestate|baggage|sentry-trace|uber-trace-id|x-cloud-trace-context',
    // Ids that CI systems and build scripts add.
    'x-(?:ci-)?(?:build|job|pipeline|run|workflow|trace|span)-(?:id|number)',
    'b3|x-b3-(?:traceid|spanid|parentspanid|sampled|flags)|x-datadog-(?:trace-id|parent-id|sampling-priority|origin|tags)',
    // The hub's client, cargo, Maven and npm.
    'x-hf-download-counter|cargo-protocol|cache-store|expires',
    'npm-(?:auth-type|command|in-ci|scope|session)|pacote-(?:version|req-type|pkg-id|integrity)',
  ].join('|')})$`,
)
/** The user agents of the tools that install packages and models. */
const INSTALLER = new RegExp(
  `(?:^|\\s)(?:${[
    'pip|uv|poetry|pdm|conda|(?:lib|micro)?mamba|pixi|hf_hub|npm|pnpm|yarn|bun|deno|Apache-Maven|Gradle|cargo|Go-http-client',
    'APT-HTTP|libdnf5?|urlgrabber|ZYpp|libfetch|pacman|RubyGems|bundler|Composer|NuGet',
  ].join('|')})[/ ]`,
  'i',
)

/** The headers of a client's request, for the upstream. */
export function askedHeaders(headers: IncomingHttpHeaders): RequestHeaders {
  return Object.fromEntries(endToEnd(headers, NOT_ASKED).map(([name, value]) => [name, String(value)]))
}

/** The headers of an upstream's answer, for the client. The parser of answers is lenient, so invalid ones are left out. */
export function answeredHeaders(headers: IncomingHttpHeaders): AnswerHeaders {
  const isChunked = headers['transfer-encoding'] !== undefined
  const entries = endToEnd(headers, NOT_ANSWERED).filter(([name]) => !(isChunked && name === 'content-length'))
  return Object.fromEntries(entries.filter(([name, value]) => isValid(name, String(value))))
}

/** Keeps only the headers that may be sent to an origin other than the upstream's. */
export function harmless(headers: RequestHeaders): RequestHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => HARMLESS.has(name)))
}

/** The headers that a seed sends in a member's place. */
export function forSeeds(headers: RequestHeaders): RequestHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => HARMLESS.has(name) || OF_BODY.includes(name)))
}

/** The headers of a request for the whole answer, in the client's coding. */
export function forWholeAnswer(headers: RequestHeaders): RequestHeaders {
  return without(headers, [...CONDITIONS, ...OF_RANGE])
}

/** The headers of a request for the whole file as it is stored, whatever the client has already. */
export function forWholeFile(headers: RequestHeaders): RequestHeaders {
  return without(headers, [...CONDITIONS, ...OF_RANGE, 'accept-encoding'])
}

/** The headers of a request for the first bytes of a file as it is stored. The client's conditions still apply. */
export function forFirstBytes(headers: RequestHeaders, bytes: number): RequestHeaders {
  return { ...without(headers, [...OF_RANGE, 'accept-encoding']), range: `bytes=0-${bytes - 1}` }
}

export function without<Value>(headers: Readonly<Record<string, Value>>, names: readonly string[]): Record<string, Value> {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !names.includes(name)))
}

/** The credentials among the headers, as one text; empty without any. */
export function credentialsOf(headers: RequestHeaders): string {
  const names = Object.keys(headers).filter(isCredential).toSorted()
  return names.length === 0 ? '' : JSON.stringify(names.map((name) => [name, headers[name]]))
}

/** Servers take credentials in headers of any name, so every header counts as one unless it is known to be none. */
export function isCredential(name: string): boolean {
  return !HARMLESS.has(name) && !DESCRIPTIVE.test(name)
}

/** Whether a cache with many clients may store an answer (RFC 9111 §3 and §4.1). */
export function mayBeStored(headers: IncomingHttpHeaders): boolean {
  const directives = namesIn(headers['cache-control'])
  return !directives.includes('no-store') && !directives.includes('private') && !namesIn(headers.vary).includes('*')
}

/** Whether a request forbids the cache to keep its answer. Maven since 3.9 sends `no-store` with every request, so that is no wish. */
export function forbidsStoring(asked: RequestHeaders): boolean {
  return namesIn(asked['cache-control']).includes('no-store') && asked['user-agent']?.startsWith('Apache-Maven/') !== true
}

/** Whether a request comes from a package manager, or from the hub's client. */
export function isOfInstaller(asked: RequestHeaders): boolean {
  return INSTALLER.test(asked['user-agent'] ?? '')
}

/** The seconds of a directive of `Cache-Control`, if the header has it. */
export function secondsOf(header: string | readonly string[] | undefined, directive: string): number | undefined {
  const seconds = new RegExp(`(?:^|,)\\s*${directive}="?(\\d+)`, 'i').exec(String(header ?? ''))?.[1]
  return seconds === undefined ? undefined : Number(seconds)
}

/** A request's values for the headers that its answer varies by, apart from credentials. */
export function variantOf(asked: RequestHeaders, vary: string | readonly string[] | undefined): (string | undefined)[][] {
  return namesIn(vary)
    .filter((name) => !isCredential(name))
    .toSorted()
    .map((name) => [name, asked[name]])
}

/** The names in a list such as Cache-Control or Vary, in lower case and without their arguments. */
export function namesIn(header: string | readonly string[] | undefined): string[] {
  const names = String(header ?? '')
    .replaceAll(/"[^"]*"/g, '')
    .split(',')
    .map((item) => item.split('=')[0]!.trim().toLowerCase())
  return names.filter((name) => name !== '')
}

/** Whether a partial answer holds all of its file. */
export function isWholeRange(headers: IncomingHttpHeaders): boolean {
  const range = rangeOf(headers)
  return range?.first === 0 && range.last + 1 === range.total
}

function endToEnd(headers: IncomingHttpHeaders, dropped: ReadonlySet<string>): [string, string | string[]][] {
  const named = namesIn(headers.connection)
  return Object.entries(headers).flatMap(([name, value]) =>
    value === undefined || dropped.has(name) || named.includes(name) ? [] : [[name, value]],
  )
}

function isValid(name: string, value: string): boolean {
  try {
    validateHeaderName(name)
    validateHeaderValue(name, value)
    return true
  } catch {
    return false // TypeError: a character that HTTP does not allow there
  }
}
