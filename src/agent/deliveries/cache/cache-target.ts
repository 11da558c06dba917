/**
 * Maps between the addresses that clients ask the cache for and the URLs of upstreams (docs/specs/20-cache.md §1).
 *
 *     /NAME/PATH                          PATH below the upstream's URL
 *     /NAME/~link/INDEX/SCHEME/HOST/PATH  a file elsewhere, to which an index links; INDEX is its PATH in base64url
 *     http://HOST/PATH                    the request of a proxy's client, for the host of an upstream
 *
 * A link names its index because lock files carry it to other nodes. These can then check it without having seen the index.
 */
import { isLoopbackHost } from '../../../system/serving/guard.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'
import { decodePercent, portOf, showUrl } from '../../transfer/sources/location.ts'
import { hasToken, type Upstream } from './upstream.ts'

/** The place that a request stands for. */
export interface CacheTarget {
  readonly upstream: Upstream
  readonly url: URL
  /** The origin that the client believes it talks to. */
  readonly clientOrigin: string
  readonly isProxied: boolean
  /** For a file elsewhere: the index that has to link to it. */
  readonly index?: URL
}

/** The parts of a request that name its target. */
interface AskedTarget {
  readonly target: string
  readonly host: string
  /** The port at which the request came in. */
  readonly ownPort: number | undefined
  /** The client is neither root nor the agent's user, so it may not use a token in the path of an upstream. */
  readonly isOtherUser?: boolean
}

const LINK = /^~link\/(?<index>[\w-]*)\/(?<scheme>https?)\/(?<host>[^/@]+)(?<rest>\/.*)$/s

/** Errors: cache-refused. */
export function readTarget(upstreams: readonly Upstream[], { target, host, ownPort, isOtherUser = false }: AskedTarget): CacheTarget {
  const isAbsolute = !target.startsWith('/')
  // The parser resolves dot segments, so no path leads out of its upstream by them.
  const asked = URL.parse(isAbsolute ? target : `http://${host}${target}`)
  if (asked?.protocol !== 'http:' || (!isAbsolute && /[/\\?#@]/.test(host))) throw refused(undefined, 'it is not an http: URL')
  // A client with a proxy variable may send even its requests for the cache as a proxy's requests.
  const isProxied = isAbsolute && !(isLoopbackHost(asked.host) && portOf(asked) === ownPort)
  return confined(isProxied ? proxiedTarget(upstreams, asked) : namedTarget(upstreams, asked, isOtherUser))
}

/** Returns the target if it lies within its upstream. For a file elsewhere, its index has to. Errors: cache-refused. */
export function confined(target: CacheTarget): CacheTarget {
  const { url, index, isProxied } = target
  for (const one of [url, index ?? url]) {
    // Some servers decode a path before they resolve it.
    if (/(?:^|[/\\])\.\.(?:$|[/\\;])/.test(decodeAscii(one.pathname))) throw refused(url, 'its path contains a .. segment')
    if (one.username !== '' || one.password !== '') throw refused(url, 'it has a user or a password')
  }
  if (pathFor(target, index ?? url) === undefined || (isProxied && index !== undefined)) throw refused(url, 'it is outside its upstream')
  return target
}

/** The path at which the target's client gets a URL. Undefined if the URL is not the upstream's. */
export function pathFor({ upstream, isProxied }: CacheTarget, url: URL): string | undefined {
  if (url.origin !== upstream.url.origin) return undefined
  if (isProxied) return url.pathname + url.search + url.hash
  const rest = below(upstream, url)
  return rest === undefined ? undefined : `/${upstream.name}/${rest}${url.hash}`
}

/** The path at which a client gets a file elsewhere, to which the target links. */
export function linkPathFor({ upstream, url: index }: CacheTarget, { protocol, host, pathname, search, hash }: URL): string {
  const indexPath = Buffer.from(below(upstream, index) ?? '').toString('base64url')
  return `/${upstream.name}/~link/${indexPath}/${protocol.slice(0, -1)}/${host}${pathname}${search}${hash}`
}

export function refused(url: URL | undefined, reason: string): PolycastError {
  return fail('cache-refused', { url: url === undefined ? 'this request' : showUrl(url), reason })
}

function proxiedTarget(upstreams: readonly Upstream[], asked: URL): CacheTarget {
  // Without a port, an https: upstream is meant too, so that a client needs no TLS to reach it.
  const ofHost = upstreams.filter(({ url }) => url.host === asked.host)
  const upstream = ofHost.find(({ url }) => asked.pathname.startsWith(url.pathname)) ?? ofHost[0]
  if (upstream === undefined) throw refused(asked, 'no upstream has this host')
  return { upstream, url: new URL(upstream.url.origin + asked.pathname + asked.search), clientOrigin: asked.origin, isProxied: true }
}

function namedTarget(upstreams: readonly Upstream[], asked: URL, isOtherUser: boolean): CacheTarget {
  const [, name = '', ...segments] = asked.pathname.split('/')
  const upstream = upstreams.find((one) => one.name === name.toLowerCase())
  if (upstream === undefined) throw refused(asked, `its upstreams are ${upstreams.map((one) => `/${one.name}/`).join(', ')}`)
  if (isOtherUser && hasToken(upstream) && upstream.takesCredentials !== true)
    throw refused(
      asked,
      "the upstream's URL has a token, which is for root and the agent's user unless the option cache-credentials names it",
    )
  // A base URL with a slash at its end gives a double slash in many clients.
  const rest = segments.join('/').replace(/^\/+/, '') + asked.search
  const named = { upstream, clientOrigin: asked.origin, isProxied: false }
  const link = LINK.exec(rest)?.groups
  if (link === undefined) return { ...named, url: new URL(upstream.url.href + rest) }
  // pip encodes the colon before a port, and the brackets of an IPv6 address.
  const url = URL.parse(`${link['scheme']}://${link['host']!.replaceAll(/%(?:3a|5b|5d)/gi, decodePercent)}${link['rest']}`)
  const indexPath = `/${name}/${Buffer.from(link['index']!, 'base64url').toString()}`
  const index = readTarget([upstream], { target: indexPath, host: asked.host, ownPort: undefined })
  if (url === null || index.index !== undefined) throw refused(asked, 'it is not a link of an index')
  return { ...named, url, index: index.url }
}

function below({ url: base }: Upstream, url: URL): string | undefined {
  return url.pathname.startsWith(base.pathname) ? url.pathname.slice(base.pathname.length) + url.search : undefined
}

/** Decodes the escapes of ASCII characters, also in a path that is no valid UTF-8. */
function decodeAscii(path: string): string {
  return path.replaceAll(/%[0-7][0-9a-f]/gi, decodePercent)
}
