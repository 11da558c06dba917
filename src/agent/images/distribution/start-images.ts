/**
 * The part of the image service that runs from the agent's start: the mirror's socket, and the handlers for calls from other nodes. The
 * rest (images.ts) is loaded with the first request, since many agents are never asked for an image.
 */
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { MIRROR_PORT, PRIVILEGED_MIRROR_PORT, TUNNEL_REFUSAL } from '../../../core/lib/mirror/mirror-ports.ts'
import { formatAddress, isLoopback, parseListenAddress } from '../../../system/network/addresses.ts'
import { parseSelector } from '../../cluster/membership/selector.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { errnoOf, explainError } from '../../../system/errno.ts'
import { closeGently, listen } from '../../../system/serving/listen.ts'
import type { Images, ImagesOptions } from './images.ts'
import { RecentRequests } from './recent-requests.ts'
import type { PreheatPort } from './preheat/preheat-port.ts'
import type { SettingsSource } from './settings/build-route.ts'

export interface StartImagesOptions extends Omit<ImagesOptions, 'ownHosts' | 'isLoopback' | 'operator'> {
  /** The mirror's address; empty for no mirror. */
  readonly address: string
}

export interface ImageService {
  /** The address at which the mirror listens, `host:port`; undefined if it does not. */
  readonly address: string | undefined
  readonly requests: Pick<RecentRequests, 'since'>
  /** Loads the rest of the service, once. */
  images(): Promise<Images>
  /** Reads the file of the option registries-file; the returned function puts it into effect. Errors: config-invalid. */
  reread(path: string): Promise<() => void>
  /** Stops taking requests, and lets running pulls go on for `graceMs`. */
  close(graceMs: number): Promise<void>
}

const MAX_CONNECTIONS = 1024
/** Podman's hundreds of ranges, and the tokens of some registries, exceed Node's default of 16 KiB. */
const MAX_HEAD_BYTES = 128 * 1024
const HEADERS_TIMEOUT_MS = 10_000
/** Engines reuse their connections, and fail if one is closed just as they send a request. */
const KEEP_ALIVE_MS = 65_000

const CALL_NAMES = ['bring', 'leave', 'standing', 'relay', 'fetch', 'change', 'ask', 'tell'].map((name) => `images.${name}`)

/**
 * Starts the image service. If the mirror's port is taken, the agent runs without a mirror. The preheat port is configured explicitly, so
 * its failure is an error: address-in-use, address-unusable, config-invalid, selector-invalid.
 */
export async function startImages(options: StartImagesOptions): Promise<ImageService> {
  const { address, log } = options
  const wanted = parseListenAddress(address)
  let settings = await readSettings(options.config.registriesFile, options)
  const operator = (): SettingsSource | undefined => settings
  let loading: Promise<Images> | undefined
  let ports: readonly number[] = []
  const images = (): Promise<Images> =>
    (loading ??= import('./images.ts').then(({ Images }) => Images.open({ ...options, operator, ...ownAddresses(wanted?.host, ports) })))
  options.calls.handleOnceLoaded(CALL_NAMES, async () => (await import('./image-calls.ts')).answerImageCalls(options.calls, images))
  const preheatPort = await openPreheatPort(options, images)
  const requests = new RecentRequests()
  const servers = wanted === undefined ? [] : await openMirror(wanted, () => mirrorServer(images, requests, log), log)
  ports = servers.map((server) => (server.address() as AddressInfo).port)
  return {
    address: ports[0] === undefined ? undefined : formatAddress(wanted!.host, ports[0]),
    requests,
    images,
    async reread(path) {
      const read = await readSettings(path, options)
      return () => void (settings = read)
    },
    async close(graceMs) {
      await preheatPort?.close()
      await Promise.all(servers.map((server) => closeGently(server, graceMs)))
      await (await loading?.catch(() => undefined))?.close()
    },
  }
}

/** Listens at the mirror's address and, if that has the default port, at the privileged port too. Returns the servers that listen. */
async function openMirror(
  { host, port }: { host: string; port: number },
  create: () => Server,
  log: ImagesOptions['log'],
): Promise<Server[]> {
  const servers: Server[] = []
  for (const one of port === MIRROR_PORT ? [port, PRIVILEGED_MIRROR_PORT] : [port]) {
    const server = create()
    try {
      await listen(server, host, one, 'the mirror')
      servers.push(server)
    } catch (error) {
      const fields = { address: formatAddress(host, one), reason: explainError(error) }
      const isUnprivileged = one !== port && errnoOf(error) === 'EACCES'
      if (isUnprivileged) log.debug(fields, 'the mirror has no privileged port: the agent lacks CAP_NET_BIND_SERVICE')
      else
        log.warn(
          { logCode: 'mirror-address-unusable', ...fields },
          'no mirror of images at this address: the option mirror names another one, or off',
        )
      break
    }
  }
  return servers
}

async function readSettings(path: string, { clock }: StartImagesOptions): Promise<SettingsSource | undefined> {
  return path === '' ? undefined : (await import('./settings/operator-settings.ts')).readOperatorSettings(path, clock)
}

async function openPreheatPort(options: StartImagesOptions, images: () => Promise<Images>): Promise<PreheatPort | undefined> {
  const { config, calls, clock, log } = options
  const { preheatBind, preheatKeyFile, preheatTo: selector } = config
  const address = parseListenAddress(preheatBind)
  if (address === undefined) return undefined
  parseSelector(selector)
  const [{ readAuthKey }, { startPreheatPort }] = await Promise.all([
    import('../../credentials/keys/auth-key.ts'),
    import('./preheat/preheat-port.ts'),
  ])
  const key = preheatKeyFile === '' ? undefined : await readAuthKey(preheatKeyFile, 'preheat-key-file')
  const seeds = (): string[] => calls.seeds().flatMap(({ status, name }) => (status === 'alive' ? [name] : []))
  const pulls = async (): Promise<Images['pulls']> => (await images()).pulls
  const opened = await startPreheatPort({ ...address, key, selector, seeds, pulls, clock, log })
  log.info({ address: formatAddress(address.host, opened.port) }, 'listening for what registries say was pushed')
  return opened
}

function ownAddresses(host: string | undefined, ports: readonly number[]): Pick<ImagesOptions, 'ownHosts' | 'isLoopback'> {
  if (host === undefined || ports.length === 0) return { ownHosts: [], isLoopback: true }
  const names = [host, ...(isLoopback(host) ? ['localhost', '127.0.0.1'] : [])]
  return { ownHosts: ports.flatMap((port) => names.map((name) => formatAddress(name, port))), isLoopback: isLoopback(host) }
}

function mirrorServer(images: () => Promise<Images>, requests: RecentRequests, log: ImagesOptions['log']): Server {
  const server = createServer({ maxHeaderSize: MAX_HEAD_BYTES, keepAliveTimeout: KEEP_ALIVE_MS }, (request, response) => {
    requests.note(request, response)
    images().then(
      ({ mirror }) => mirror.handle(request, response),
      (error: unknown) => {
        log.error({ logCode: 'mirror-not-started', reason: asPolycastError(error).message }, 'the mirror of images cannot be started')
        response.writeHead(500).end()
      },
    )
  })
  server.maxConnections = MAX_CONNECTIONS
  server.headersTimeout = HEADERS_TIMEOUT_MS
  server.on('connect', (_request: unknown, socket: Duplex) => refuseTunnel(socket))
  return server
}

/** A client that uses the mirror as its proxy tries a tunnel first. After this refusal it asks the mirror over plain HTTP. */
function refuseTunnel(socket: Duplex): void {
  const body = JSON.stringify({ errors: [{ code: 'UNSUPPORTED', message: TUNNEL_REFUSAL, detail: null }] })
  socket.on('error', () => undefined) // a client that has left needs no answer
  socket.end(
    `HTTP/1.1 405 Method Not Allowed\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n` +
      `connection: close\r\n\r\n${body}`,
  )
}
