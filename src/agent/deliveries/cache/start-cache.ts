/** The socket of the cache for models and packages. The rest (cache.ts) is loaded with the first request. */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { closeGently, listen } from '../../../system/serving/listen.ts'
import { formatAddress, isLoopback, parseListenAddress } from '../../../system/network/addresses.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { withoutTokens } from '../../../core/lib/secrets/token-like.ts'
import type { Cache, CacheOptions } from './cache.ts'
import { isNamed, parseUpstream } from './upstream.ts'

export interface StartCacheOptions extends Omit<CacheOptions, 'upstreams' | 'isLoopback' | 'replicas'> {
  /** The validated values of the options cache-bind, cache, cache-via-seeds and cache-credentials. */
  readonly address: string
  readonly upstreams: readonly string[]
  readonly viaSeeds: readonly string[]
  readonly credentialsTo: readonly string[]
  /** The result of `startReplicas`. */
  readonly replicas: () => Promise<CacheOptions['replicas']>
}

export interface CacheService {
  /** The address at which the cache listens, `host:port`. */
  readonly address: string
  /** The URLs of the upstreams, by their names. */
  readonly upstreams: Record<string, string>
  readonly readAgain: Cache['readAgain']
  /** Stops taking requests, and lets running downloads go on for `graceMs`. */
  close(graceMs: number): Promise<void>
}

/** The names of the calls in seeds/via-seeds-calls.ts. */
const CALL_NAMES = ['cache.ask', 'cache.read', 'cache.more', 'cache.fetch']
const MAX_CONNECTIONS = 1024
/** The tokens of some registries exceed Node's default of 16 KiB. */
const MAX_HEAD_BYTES = 64 * 1024
const HEADERS_TIMEOUT_MS = 10_000
/** Clients reuse their connections, and some fail if one is closed just as they send a request. */
const KEEP_ALIVE_MS = 125_000

/** Errors: address-in-use, address-unusable. */
export async function startCache(options: StartCacheOptions): Promise<CacheService> {
  const { log } = options
  const { host, port } = parseListenAddress(options.address)!
  const upstreams = options.upstreams
    .map(parseUpstream)
    .filter((upstream) => typeof upstream !== 'string')
    .map((upstream) => ({
      ...upstream,
      isViaSeeds: isNamed(upstream, options.viaSeeds),
      takesCredentials: isNamed(upstream, options.credentialsTo),
    }))
  let loading: Promise<Cache> | undefined
  const load = (): Promise<Cache> =>
    (loading ??= Promise.all([import('./cache.ts'), options.replicas()]).then(
      ([{ Cache }, replicas]) => new Cache({ ...options, upstreams, replicas, isLoopback: isLoopback(host) || host === 'localhost' }),
    ))
  options.calls.handleOnceLoaded(CALL_NAMES, load)
  const server = createServer({ maxHeaderSize: MAX_HEAD_BYTES, keepAliveTimeout: KEEP_ALIVE_MS }, (request, response) => {
    load().then(
      (cache) => cache.handle(request, response),
      (error: unknown) => {
        log.error({ logCode: 'polycast-fault', reason: asPolycastError(error).message }, 'the cache cannot be loaded')
        response.writeHead(500).end()
      },
    )
  })
  server.maxConnections = MAX_CONNECTIONS
  server.headersTimeout = HEADERS_TIMEOUT_MS
  server.on('connect', (_request: unknown, socket: Duplex) => {
    socket.on('error', () => undefined) // a client that has left needs no answer
    socket.end(
      'HTTP/1.1 403 The cache opens no tunnels; ask it for /NAME/ of an upstream\r\ncontent-length: 0\r\nconnection: close\r\n\r\n',
      () => socket.destroy(),
    )
  })
  await listen(server, host, port, 'the cache (option cache-bind)')
  const address = formatAddress(host, (server.address() as AddressInfo).port)
  log.info({ address, upstreams: upstreams.map(({ name }) => name) }, 'listening for downloads of models and packages')
  return {
    address,
    upstreams: Object.fromEntries(upstreams.map(({ name, url }) => [name, url.origin + withoutTokens(url.pathname)])),
    readAgain: async (...asked) => (await load()).readAgain(...asked),
    async close(graceMs) {
      await closeGently(server, graceMs)
      // A failure to load has been logged.
      ;(await loading?.catch(() => undefined))?.close()
    },
  }
}
