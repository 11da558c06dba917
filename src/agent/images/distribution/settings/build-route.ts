/** Builds the route of a repository from the operator's settings and one engine's (docs/specs/12-images.md §6). */
import { hash } from 'node:crypto'
import { dirname, resolve } from 'node:path'
import type {
  HostSettings,
  RegistrySettings,
  RegistrySettingsFile,
  UpstreamSettings,
} from '../../../../core/lib/mirror/registry-settings.ts'
import { isLoopback, parseAddress } from '../../../../system/network/addresses.ts'
import { explainError } from '../../../../system/errno.ts'
import { fail, type PolycastError } from '../../../../system/errors.ts'
import type { ProxySettings } from '../../../transfer/sources/proxies/proxy.ts'
import type { SourceTls } from '../../../transfer/sources/source-tls.ts'
import { DOCKER_HUB, formatImage, registryHost, type Repository } from '../reference.ts'
import type { Login } from '../registry/credential.ts'
import { hasCredentials, withoutCredentials, type Route, type Upstream } from './registry-route.ts'
import type { WatchedFiles } from './watched-files.ts'

/** Settings, with the path of their file. */
export interface SettingsSource extends RegistrySettingsFile {
  readonly path: string
}

export interface RouteContext {
  readonly operator: SettingsSource | undefined
  readonly files: WatchedFiles
  /** The option mirror-insecure. */
  readonly insecure: readonly string[]
  /** The registries of the options mirror-registry and mirror-open. */
  readonly named: readonly string[]
  readonly nodeName: string
  /** Whether the agent is reached at a loopback address. All members are on this machine then. */
  readonly isOneMachine: boolean
}

/** The entry of a file that counts for a repository. */
export interface Match {
  readonly key: string
  readonly entry: RegistrySettings
  readonly file: string
}

/** Settings of a host, with the file against which their relative paths are resolved. */
interface Layer {
  readonly entry: HostSettings
  readonly file: string
}

/** Public registries that anybody may name. They serve a repository only the blobs that were pushed to it. */
const WELL_KNOWN = [
  DOCKER_HUB,
  'gcr.io',
  'ghcr.io',
  'mcr.microsoft.com',
  'nvcr.io',
  'public.ecr.aws',
  'quay.io',
  'registry.gitlab.com',
  'registry.k8s.io',
]

/** The entry with the longest key that matches. */
export function matchOf(source: SettingsSource | undefined, { host, name }: Repository): Match | undefined {
  if (source === undefined) return undefined
  const parts = [host, ...name.split('/')]
  const labels = host.replace(/:\d+$/, '').split('.')
  const paths = parts.map((_, at) => parts.slice(0, parts.length - at).join('/'))
  const domains = labels.slice(1).map((_, at) => `*.${labels.slice(at + 1).join('.')}`)
  const key = [...paths, ...domains, '*'].find((one) => Object.hasOwn(source.registries, one))
  return key === undefined ? undefined : { key, entry: source.registries[key]!, file: source.path }
}

/** Errors: registry-blocked, registry-settings-unusable. */
export function buildRoute(context: RouteContext, repository: Repository, engine: SettingsSource | undefined): Route {
  const [ofOperator, ofEngine] = [matchOf(context.operator, repository), matchOf(engine, repository)]
  const blocking = [ofOperator, ofEngine].find((match) => match?.entry.blocked === true)
  if (blocking !== undefined) throw fail('registry-blocked', { name: formatImage(repository), path: blocking.file })
  const listing = [ofEngine, ofOperator].find((match) => match?.entry.upstreams !== undefined)
  const proxies = proxiesOf(context.operator) ?? proxiesOf(engine)
  const isRegistryNamed =
    WELL_KNOWN.includes(repository.host) ||
    isNamed(repository.host, [...context.named, ...context.insecure]) ||
    [ofOperator, ofEngine].some((match) => match !== undefined && match.key !== '*')
  const upstreams = (listing?.entry.upstreams ?? [{}]).map((entry) => {
    const there = placeOf(repository, entry, listing?.key ?? '')
    const own = listing && { entry, file: listing.file }
    const [operator, others] = [matchOf(context.operator, there), matchOf(engine, there)]
    const layers = listing === ofOperator ? [own, operator, others] : [operator, own, others]
    const parts = { repository, there, entry, proxies, layers: layers.filter((layer) => layer !== undefined) }
    return { ...upstreamOf(context, parts), isNamed: isRegistryNamed || entry.url !== undefined }
  })
  const isLocal = upstreams.some(({ repository: { host } }) => isLocalName(host) || (isLocalHost(host) && !context.isOneMachine))
  const bare = { ...upstreamOf(context, { repository, there: repository, entry: {}, layers: [] }), isNamed: false }
  const isViaSeeds = !isLocal && (ofOperator?.entry.via ?? ofEngine?.entry.via) === 'seeds'
  const idOf = (asked: readonly Upstream[], via: string): string => {
    const identity = identityOf(asked) + (isLocal ? `at ${context.nodeName}` : isViaSeeds ? via : '')
    return identity === identityOf([bare]) ? '' : shortHash(identity)
  }
  const route: Route = {
    // Only the seeds need credentials for such a route, so these are no part of its id.
    id: idOf(isViaSeeds ? upstreams.map(withoutCredentials) : upstreams, 'via seeds'),
    placesId: shortHash(JSON.stringify(upstreams.map(placeIdentityOf))),
    upstreams,
    isViaSeeds,
    isNamed: isRegistryNamed,
    isShared: ofOperator?.entry.shared === true,
    isForGuest: false,
    forGuest() {
      const asked = guestUpstreams(upstreams)
      return { ...route, id: idOf(asked, 'via seeds, for guests'), upstreams: asked, isForGuest: true }
    },
  }
  return route
}

/**
 * The list ends at the first upstream that gets a credential. That upstream may tell a guest that a private image is missing, and a later
 * one may have a stranger's image of the same name.
 */
function guestUpstreams(upstreams: readonly Upstream[]): Upstream[] {
  const last = upstreams.find(hasCredentials)
  if (last === undefined) return [...upstreams]
  const end = upstreams.findLastIndex(({ repository }) => formatImage(repository) === formatImage(last.repository))
  return upstreams.slice(0, end + 1).map(withoutCredentials)
}

/** Whether a registry is in a list of hosts. An entry without a port matches all ports. */
export function isNamed(host: string, list: readonly string[]): boolean {
  const name = parseAddress(host, 1)?.host
  return list.some((one) => one.toLowerCase() === host || one.toLowerCase() === name)
}

/** Reads the files that settings of a host name. The first layer that has a field counts. Errors: registry-settings-unusable. */
export function readHost(files: WatchedFiles, layers: readonly Layer[]): { tls: SourceTls | undefined; login: Login | undefined } {
  const read = ({ file }: Layer, name: string, pattern: RegExp, expected: string): string => {
    const path = resolve(dirname(file), name)
    const state = files.read(path)
    if ('error' in state) throw unusable(file, `${path} cannot be read (${explainError(state.error)})`)
    if (!pattern.test(state.text)) throw unusable(file, `${path} does not hold ${expected}`)
    return state.text
  }
  const certificate = (layer: Layer, name: string): string => read(layer, name, /-----BEGIN CERTIFICATE-----/, 'a certificate in PEM')
  const authorities = layers.flatMap((layer) => (layer.entry.ca ?? []).map((name) => certificate(layer, name)))
  const [client] = layers.flatMap((layer) =>
    (layer.entry.client ?? []).slice(0, 1).map(({ cert, key = cert }) => ({
      cert: certificate(layer, cert),
      key: read(layer, key, /-----BEGIN (?:RSA |EC )?PRIVATE KEY-----/, 'a key in PEM without a passphrase'),
    })),
  )
  const isVerified = layers.find(({ entry }) => entry.verify !== undefined)?.entry.verify ?? true
  const tls = authorities.length === 0 && client === undefined && isVerified ? undefined : { authorities, client, isVerified }
  const logging = layers.find(({ entry }) => entry.login !== undefined)
  if (logging === undefined) return { tls, login: undefined }
  const pair = read(logging, logging.entry.login!, /^\s*[^\s:]+:\s*\S/, 'USER:PASSWORD').trim()
  const colon = pair.indexOf(':')
  return { tls, login: { user: pair.slice(0, colon), password: pair.slice(colon + 1) } }
}

export function unusable(path: string, reason: string): PolycastError {
  return fail('registry-settings-unusable', { path, reason })
}

/** The host and name of a repository at an upstream. */
function placeOf({ host, name }: Repository, { url, prefix }: UpstreamSettings, key: string): Repository {
  const below = url === undefined ? 0 : key.split('/').length - 1
  const there = url === undefined ? host : new URL(url).host
  const parts = [...(prefix === undefined ? [] : [prefix]), ...name.split('/').slice(below)]
  return { host: registryHost(there) ?? there, name: parts.join('/') }
}

function proxiesOf(source: SettingsSource | undefined): ProxySettings | undefined {
  if (source?.proxy === undefined) return undefined
  const { http = '', https = '', exceptions = '' } = source.proxy
  return { http: { url: http, from: source.path }, https: { url: https, from: source.path }, exceptions }
}

interface UpstreamParts {
  readonly repository: Repository
  /** The repository as it is named at the upstream. */
  readonly there: Repository
  readonly entry: UpstreamSettings
  readonly layers: readonly Layer[]
  readonly proxies?: ProxySettings
}

function upstreamOf(
  { files, insecure }: RouteContext,
  { repository, there, entry, layers, proxies }: UpstreamParts,
): Omit<Upstream, 'isNamed'> {
  const { tls, login } = readHost(files, layers)
  const isPlain =
    layers.find((layer) => layer.entry.http !== undefined)?.entry.http ??
    (there.host !== DOCKER_HUB && (isLocalHost(there.host) || isNamed(there.host, insecure)))
  const url = new URL(entry.url ?? `${isPlain ? 'http' : 'https'}://${there.host}`)
  if (url.host === DOCKER_HUB) url.host = 'registry-1.docker.io'
  const given = layers.toReversed().flatMap((layer) => Object.entries(layer.entry.headers ?? {}))
  return {
    endpoint: {
      root: url.origin + (url.pathname.replace(/\/+$/, '') || '/v2'),
      namespace: entry.ns === true && there.host !== repository.host ? repository.host : undefined,
      headers: Object.fromEntries(given.map(([name, value]) => [name.toLowerCase(), value])),
      tls: proxies === undefined ? tls : { authorities: [], isVerified: true, ...tls, proxies },
    },
    repository: { host: there.host, name: there.name },
    capabilities: (entry.capabilities ?? (['pull', 'resolve'] as const)).toSorted(),
    takesCredentials: entry.credentials ?? there.host === repository.host,
    login,
  }
}

/**
 * Identifies upstreams by everything that may change an answer. Passwords and client certificates are left out, because they differ between
 * machines that get the same answers.
 */
function identityOf(upstreams: readonly Upstream[]): string {
  return JSON.stringify(
    upstreams.map((upstream) => {
      const { headers, tls } = upstream.endpoint
      const trust = [tls?.isVerified ?? true, tls?.client !== undefined]
      return [placeIdentityOf(upstream), upstream.login?.user, trust, Object.entries(headers).map(String).toSorted()]
    }),
  )
}

function placeIdentityOf({ endpoint, repository, capabilities }: Upstream): unknown {
  return [endpoint.root, repository.name, endpoint.namespace, capabilities]
}

function shortHash(text: string): string {
  return hash('sha256', text).slice(0, 32)
}

function isLocalName(host: string): boolean {
  return /(?:^|\.)localhost(?::\d+)?$/.test(host)
}

function isLocalHost(host: string): boolean {
  return isLocalName(host) || isLoopback(parseAddress(host, 1)?.host ?? host)
}
