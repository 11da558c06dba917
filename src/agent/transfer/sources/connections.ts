/**
 * The connections of one or several fetches. They lead to sources directly or through a proxy, with TLS and the address filter applied.
 * They are kept alive for the next request to the same place, as far as HTTP allows.
 *
 * This module does every step before the first byte of a request, under one timeout: name resolution, connecting, the way through a proxy
 * (CONNECT, RFC 9110 §9.3.6, or SOCKS), and TLS. An error that a proxy causes names the proxy.
 */
import http, { type ClientRequest } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { SecureContext } from 'node:tls'
import { formatAddress } from '../../../system/network/addresses.ts'
import { dial, dialHost } from '../../../system/network/dial.ts'
import { SOURCE_MARK } from '../../../system/serving/source-mark.ts'
import { unlessAborted } from '../../../system/waiting.ts'
import { allowedAddresses, allowForMembers, refuseBeforeProxy, refuseLiteral, type AllowAddress } from './address-filter.ts'
import { ofProxy, toldFailure, TransientError } from './network-failure.ts'
import { proxyFor, type Proxy, type ProxySettings } from './proxies/proxy.ts'
import { secure, type SourceTls } from './source-tls.ts'
import { bareHost, portOf } from './location.ts'

/** How connections are made. */
export interface ConnectionOptions {
  readonly allowAddress: AllowAddress
  /** Replaces `allowAddress` by `allowForMembers` with this list. */
  readonly memberSources?: string
  readonly proxies: ProxySettings
  /** Gives the context for checking certificates. Called only when there is one to check. */
  readonly trust: (tls?: SourceTls) => Promise<SecureContext>
  readonly tls?: SourceTls
  /** Timeout for a connection with all its steps, in milliseconds. */
  readonly connectTimeoutMs: number
}

/** The longest head of an answer, as in curl. Some gateways exceed Node's own limit of 16 KiB. */
export const MAX_HEAD_BYTES: number = 300 * 1024

/** A pool of connections. Its creator must close it. */
export class Connections {
  readonly #options: ConnectionOptions
  readonly #closed = new AbortController()
  readonly #agents: Readonly<Record<string, http.Agent>> = {
    'http:': this.connecting(new http.Agent({ keepAlive: true }), 'http:'),
    'https:': this.connecting(new http.Agent({ keepAlive: true }), 'https:'),
  }

  constructor(options: ConnectionOptions) {
    this.#options = { ...options, proxies: options.tls?.proxies ?? options.proxies }
  }

  /**
   * Sends a request without a body, on a free connection or a new one. `proxy` is the result of `readerOf(url)`.
   * Failures before sending also come as the request's `error` event, already explained in words.
   */
  send(
    method: 'GET' | 'HEAD' | 'POST',
    url: URL,
    proxy: Proxy | undefined,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
    body?: string | Uint8Array,
  ): ClientRequest {
    const request = http.request({
      method,
      agent: this.#agents[url.protocol]!,
      host: bareHost(url.hostname),
      port: portOf(url),
      ...requestHead(url, proxy, headers),
      maxHeaderSize: MAX_HEAD_BYTES,
      // Old servers end lines with LF alone, or send a length with chunked encoding. curl accepts both, and strictness protects nothing
      // here.
      insecureHTTPParser: true,
      signal,
    })
    request.end(body)
    return request
  }

  /**
   * The proxy that reads and answers the request for a URL. Undefined if there is none, or if a tunnel leads to the source itself.
   * Throws `source-failed` if the proxy's URL is invalid.
   */
  readerOf(url: URL): Proxy | undefined {
    const proxy = url.protocol === 'http:' ? proxyFor(url, this.#options.proxies) : undefined
    return proxy === undefined || isSocks(proxy) ? undefined : proxy
  }

  /** Ends all connections, and those that are being made. */
  close(): void {
    this.#closed.abort(new Error('the fetch has ended'))
    for (const agent of Object.values(this.#agents)) agent.destroy()
  }

  /** The context for checking the source's certificate. */
  authorities(): Promise<SecureContext> {
    return this.#options.trust(this.#options.tls)
  }

  /**
   * Makes a connection that is not part of the pool, for a caller that speaks the protocol itself and closes it.
   * It goes through the proxy of `server`, so that the two connections of FTP take the same way.
   */
  async connect(url: URL, server: URL = url): Promise<Socket> {
    const { connectTimeoutMs, tls, memberSources } = this.#options
    const allow = memberSources === undefined ? this.#options.allowAddress : allowForMembers(server, memberSources)
    const late = new TransientError(`it could not be connected to within ${connectTimeoutMs / 1000} s`)
    const abort = new AbortController()
    const timer = setTimeout(() => abort.abort(late), connectTimeoutMs)
    const signal = AbortSignal.any([abort.signal, this.#closed.signal])
    try {
      const proxy = proxyFor(server, this.#options.proxies)
      if (proxy !== undefined && memberSources !== undefined) await unlessAborted(refuseBeforeProxy(server, memberSources), signal)
      // The authorities are loaded before dialling, so that TLS can begin at once.
      // If a proxy closed the connection during a wait for them, that would go unnoticed.
      const authorities = url.protocol === 'https:' ? await this.authorities() : undefined
      const socket = proxy === undefined ? await this.#dialSource(url, allow, signal) : await this.#dialThrough(proxy, url, allow, signal)
      if (authorities === undefined) return socket
      return await secure(socket, bareHost(url.hostname), authorities, signal, tls?.isVerified).catch((error: unknown) => {
        // A certificate that comes through a tunnel may be the proxy's.
        throw toldFailure(error, wayThrough(proxy))
      })
    } catch (error) {
      throw toldFailure(error)
    } finally {
      clearTimeout(timer)
    }
  }

  /** Makes one of Node's pools get its connections from `connect`. */
  connecting<Pool extends http.Agent>(agent: Pool, scheme: string): Pool {
    agent.createConnection = ({ host, port }, callback): undefined => {
      const tell = callback as (error: Error | null, socket?: Duplex) => void
      this.connect(new URL(`${scheme}//${formatAddress(host!, Number(port))}`)).then((socket) => tell(null, socket), tell)
    }
    return agent
  }

  async #dialSource(url: URL, allowAddress: AllowAddress, signal: AbortSignal): Promise<Socket> {
    // Name resolution cannot be stopped, so only the wait for it ends.
    const addresses = await unlessAborted(allowedAddresses(bareHost(url.hostname), allowAddress), signal)
    return dial(addresses, portOf(url), { signal })
  }

  async #dialThrough(proxy: Proxy, url: URL, allowAddress: AllowAddress, signal: AbortSignal): Promise<Socket> {
    const { trust, connectTimeoutMs: timeoutMs } = this.#options
    // Names are usually resolved by the proxy. A refused literal address is not requested from it either.
    refuseLiteral(url, allowAddress)
    const isNameTold = proxy.kind !== 'socks5'
    const host = isNameTold
      ? bareHost(url.hostname)
      : (await unlessAborted(allowedAddresses(bareHost(url.hostname), allowAddress), signal))[0]!.address
    const socks = isSocks(proxy) ? await import('./proxies/socks.ts') : undefined
    let isReached = false
    try {
      const plain = await dialHost(proxy, signal)
      const socket = proxy.kind === 'https' ? await secure(plain, proxy.host, await trust(), signal) : plain
      isReached = true
      if (socks !== undefined)
        await socks.openSocks(socket, { host, port: portOf(url), user: proxy.user, password: proxy.password, timeoutMs }, signal)
      else if (url.protocol !== 'http:') await openTunnel(socket, proxy, url, signal)
      return socket
    } catch (error) {
      const told = toldFailure(error, `the proxy ${proxy.name} does not lead there: `)
      // When the source is down, a working proxy says so or lets the time run out. A proxy that resets the connection is itself at fault.
      throw isReached && error instanceof TransientError ? told : ofProxy(told)
    }
  }
}

/** The target and all headers of a request. `proxy` is the result of `readerOf(url)`. */
export function requestHead(
  url: URL,
  proxy: Proxy | undefined,
  own: Readonly<Record<string, string>>,
): { readonly path: string; readonly headers: Record<string, string> } {
  return {
    // A proxy gets the whole URL (RFC 9112 §3.2.2). Inside a tunnel only the source reads the request.
    path: proxy === undefined ? `${url.pathname}${url.search}` : `${url.origin}${url.pathname}${url.search}`,
    headers: {
      host: url.host,
      'user-agent': 'polycast',
      accept: '*/*',
      'accept-encoding': 'identity',
      ...own,
      ...authorizationFor(proxy),
      [SOURCE_MARK]: '1',
    },
  }
}

/** Asks a proxy for a tunnel to the URL's host. */
function openTunnel(socket: Socket, proxy: Proxy, url: URL, signal: AbortSignal): Promise<void> {
  const target = formatAddress(bareHost(url.hostname), portOf(url))
  return new Promise((resolve, reject) => {
    const request = http.request({
      method: 'CONNECT',
      path: target,
      headers: { host: target, 'user-agent': 'polycast', ...authorizationFor(proxy) },
      createConnection: () => socket,
      maxHeaderSize: MAX_HEAD_BYTES,
      // As in `send`. RFC 9110 §9.3.6 also tells a client to ignore the length and the encoding of a tunnel's answer.
      insecureHTTPParser: true,
      signal,
    })
    request.on('error', (error) => reject(signal.aborted ? (signal.reason as Error) : error))
    request.once('connect', ({ statusCode = 0, statusMessage = '' }, _socket, head) => {
      const isOpen = statusCode >= 200 && statusCode < 300
      // A TLS source waits for the client to speak first, so any early bytes are a page from the proxy. An FTP server greets at once.
      if (isOpen && (head.length === 0 || url.protocol === 'ftp:')) {
        if (head.length > 0) socket.unshift(head)
        return resolve()
      }
      socket.destroy()
      if (isOpen) return reject(new Error('it sends a page of its own instead'))
      const words = `${refusalOf(statusCode, proxy)} (HTTP ${statusCode} ${statusMessage.slice(0, 100)})`
      reject(statusCode >= 500 ? new TransientError(words) : new Error(words))
    })
    request.end()
  })
}

/** The prefix for the message of a failure on the way through a proxy. */
export function wayThrough(proxy: Proxy | undefined): string {
  return proxy === undefined ? '' : `through the proxy ${proxy.name}, `
}

/** Explains the status of a proxy's refusal. */
export function refusalOf(status: number, proxy: Proxy | undefined): string {
  if (status !== 407) return 'it refuses'
  return 'proxy-authorization' in authorizationFor(proxy)
    ? 'it refuses the user and password in its URL, or takes no Basic login'
    : 'it asks for a user and password, which must be given in its URL'
}

function authorizationFor(proxy: Proxy | undefined): Record<string, string> {
  if (proxy === undefined || (proxy.user === '' && proxy.password === '')) return {}
  return { 'proxy-authorization': `Basic ${Buffer.from(`${proxy.user}:${proxy.password}`).toString('base64')}` }
}

function isSocks({ kind }: Proxy): boolean {
  return kind === 'socks5' || kind === 'socks5h'
}
