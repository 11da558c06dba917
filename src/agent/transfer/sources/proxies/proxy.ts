/**
 * Chooses the proxy for a URL, by curl's rules for the variables `http_proxy`, `https_proxy`, `ftp_proxy`, `all_proxy` and `no_proxy`.
 * The lower-case spelling comes first, and an empty variable counts as unset.
 *
 * It departs from curl in three ways, because an agent is a service and not a typed command:
 * - `HTTP_PROXY` counts too, because systemd units and container images mostly set the upper-case names. The exception is a CGI script,
 *   where a client can set it by the header `Proxy`.
 * - `localhost`, `127.0.0.1` and `::1` are this machine, which no proxy reaches. They are asked directly unless `no_proxy` holds
 *   `<-loopback>`, as in Chromium. Other addresses of 127.0.0.0/8 were set up on purpose and follow the normal rules.
 * - `no_proxy` takes ports (`host:8443`), and blanks as well as commas between its entries.
 */
import { fail } from '../../../../system/errors.ts'
import { ofProxy } from '../network-failure.ts'
import { bareHost, decodePercent, portOf } from '../location.ts'
import { isListed } from './host-matching.ts'

/** The proxy settings as text. Empty means none. */
export interface ProxySettings {
  readonly http: ProxySetting
  readonly https: ProxySetting
  /** For `ftp:` and `ftps:`. */
  readonly ftp?: ProxySetting
  /** Hosts that are asked directly. */
  readonly exceptions: string
}

/** The URL of a proxy, and the option or variable that it is from. */
export interface ProxySetting {
  readonly url: string
  readonly from: string
}

/** A proxy that a URL is fetched through. */
export interface Proxy {
  /** The name for messages and logs: the URL without credentials, and the option or variable that set it. */
  readonly name: string
  /** Its protocol. As in curl, `socks5` is given addresses and `socks5h` names. */
  readonly kind: 'http' | 'https' | 'socks5' | 'socks5h'
  readonly host: string
  readonly port: number
  /** `user` and `password` are empty if the proxy's URL has no credentials. */
  readonly user: string
  readonly password: string
}

/** The proxy options of the configuration. Empty means unset. */
export interface ProxyOptions {
  readonly httpProxy: string
  readonly httpsProxy: string
  readonly noProxy: string
}

/** No proxy for anything. */
export const NO_PROXIES: ProxySettings = { http: { url: '', from: '' }, https: { url: '', from: '' }, exceptions: '' }

/** The proxies of a process: its options first, then its environment. */
export function proxySettings(options: ProxyOptions, environment: Readonly<Record<string, string | undefined>>): ProxySettings {
  const isCgi = environment['REQUEST_METHOD'] !== undefined
  const first = (...names: string[]): ProxySetting => {
    const from = names.find((name) => (environment[name] ?? '') !== '')
    return from === undefined ? { url: '', from: '' } : { url: environment[from]!.trim(), from }
  }
  const optionOr = (url: string, name: string, found: ProxySetting): ProxySetting =>
    url === '' ? found : { url, from: `the option ${name}` }
  return {
    http: optionOr(options.httpProxy, 'http-proxy', first('http_proxy', ...(isCgi ? [] : ['HTTP_PROXY']), 'all_proxy', 'ALL_PROXY')),
    https: optionOr(options.httpsProxy, 'https-proxy', first('https_proxy', 'HTTPS_PROXY', 'all_proxy', 'ALL_PROXY')),
    ftp: first('ftp_proxy', 'FTP_PROXY', 'all_proxy', 'ALL_PROXY'),
    exceptions: options.noProxy === '' ? first('no_proxy', 'NO_PROXY').url : options.noProxy,
  }
}

/** The proxy for a URL, or undefined if the URL is asked directly. Throws `source-failed` if the proxy's URL is invalid. */
export function proxyFor(url: URL, settings: ProxySettings): Proxy | undefined {
  const setting = url.protocol === 'ftp:' ? settings.ftp : url.protocol === 'https:' ? settings.https : settings.http
  if (setting === undefined || setting.url === '' || isException(url, settings.exceptions)) return undefined
  const proxy = parseProxy(setting.url)
  if (typeof proxy !== 'string') return { ...proxy, name: `${proxy.name} (${setting.from})` }
  throw ofProxy(fail('source-failed', { url: url.origin, reason: `the proxy that ${setting.from} names cannot be used: ${proxy}` }))
}

const KINDS: readonly Proxy['kind'][] = ['http', 'https', 'socks5', 'socks5h']

/**
 * Parses the URL of a proxy as curl does. The default scheme is http, and the default port 1080 (443 for https).
 * A string result explains the problem, without the credentials.
 */
export function parseProxy(text: string): Proxy | string {
  const withScheme = /^[a-z][a-z0-9+.-]*:\/\//i.test(text) ? text : `http://${text}`
  // A backslash would end the host, and the user of a Windows domain has one.
  const url = URL.parse(withScheme.replaceAll(/\\(?=.*@)/g, '%5C'))
  const hint = /[#/?].*@/.test(withScheme.replace('://', '')) ? '; in a password, write # as %23, / as %2F and ? as %3F' : ''
  if (url === null || url.hostname === '' || /@.*[#/?].*@/.test(withScheme)) return `it is not a URL such as http://HOST:PORT${hint}`
  const kind = KINDS.find((one) => `${one}:` === url.protocol)
  if (kind === undefined) return `proxies of the kind ${url.protocol.slice(0, -1)} are not known, only ${KINDS.join(', ')}`
  // The URL parser drops a port that is the scheme's default.
  const hasOwnPort = /^[^:]+:\/\/(?:[^/?#]*@)?(?:\[[^\]]*\]|[^:/?#]*):\d+/.test(withScheme)
  const defaultPort = kind === 'https' ? 443 : 1080
  const port = url.port !== '' ? Number(url.port) : hasOwnPort && kind === 'http' ? 80 : defaultPort
  return {
    name: `${kind}://${url.hostname}:${port}`,
    kind,
    host: bareHost(url.hostname),
    port,
    user: decodePercent(url.username),
    password: decodePercent(url.password),
  }
}

/** Whether a URL is asked directly by the rules of `no_proxy`. */
function isException(url: URL, exceptions: string): boolean {
  const host = bareHost(url.hostname).replace(/\.$/, '')
  return (isThisMachine(host) && !exceptions.toLowerCase().includes('<-loopback>')) || isListed(host, portOf(url), exceptions)
}

function isThisMachine(host: string): boolean {
  return host === '127.0.0.1' || host === '::1' || host === 'localhost' || host.endsWith('.localhost')
}
