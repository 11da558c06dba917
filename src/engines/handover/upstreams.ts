/** The places that an engine asks for a registry's images, in the form in which the agent takes them. */
import type { HostSettings, UpstreamSettings } from '../../core/lib/mirror/registry-settings.ts'
import type { Draft } from '../draft.ts'
import { DOCKER_HUB } from '../image-names.ts'

/** A place that an engine asks. The paths of its certificates are those of the machine. */
export interface Upstream extends UpstreamSettings {
  /** The engine has a login for it, which it does not show to the mirror. */
  readonly hasLogin?: boolean
}

/** The upstreams of a registry in their order, or the reason why the agent cannot do as the engine does. */
export type Upstreams = readonly Upstream[] | string

export const HUB_HOST = 'registry-1.docker.io'

/** The host that serves a registry. */
export function hostOf(registry: string): string {
  return registry === DOCKER_HUB ? HUB_HOST : registry
}

/** The address of an upstream of `registry`, from the root of its API. Undefined if the agent cannot be given that root. */
export function addressAt(root: URL, registry: string): Upstream | undefined {
  const path = root.pathname.replace(/\/+$/, '')
  if (path === '' || !/^https?:$/.test(root.protocol)) return undefined
  const isItself = root.host === hostOf(registry) || root.host === registry
  if (isItself && path === '/v2') return root.protocol === 'http:' ? { http: true } : {}
  const prefix = /^\/v2\/([a-z0-9._/-]+)$/.exec(path)?.[1]
  return { url: prefix !== undefined || path === '/v2' ? root.origin : `${root.origin}${path}`, prefix }
}

/** An upstream as engines ask an insecure one: by TLS without verification, then by plain HTTP. */
export function insecurely(upstream: Upstream): Upstream[] {
  const { url, ca: _ca, client: _client, http: _http, verify: _verify, ...rest } = upstream
  if (url === undefined)
    return [
      { ...upstream, http: undefined, verify: false },
      { ...rest, http: true },
    ]
  return [
    { ...upstream, url: url.replace(/^http:/, 'https:'), verify: false },
    { ...rest, url: url.replace(/^https:/, 'http:') },
  ]
}

/** The certificates in a directory, by docker's names: `*.crt` are authorities, `*.cert` and `*.key` are pairs for clients. */
export async function certificatesIn(draft: Draft, directory: string): Promise<Pick<HostSettings, 'ca' | 'client'>> {
  const paths = (await draft.list(directory)).map((name) => `${directory}/${name}`)
  const client = paths
    .filter((path) => path.endsWith('.cert'))
    .map((cert) => ({ cert, key: paths.find((path) => path === cert.replace(/cert$/, 'key')) }))
  return { ca: someOf(paths.filter((path) => path.endsWith('.crt'))), client: someOf(client) }
}

/** Whether the agent does the same as the engine without being told anything. */
export function isPlain(upstreams: Upstreams): boolean {
  if (typeof upstreams === 'string' || upstreams.length !== 1) return false
  return Object.entries(upstreams[0] ?? {}).every(([key, value]) => value === undefined || key === 'hasLogin')
}

/** A list, or undefined in place of an empty one. */
export function someOf<Item>(list: readonly Item[]): readonly Item[] | undefined {
  return list.length === 0 ? undefined : list
}

/** Headers with one value each; undefined if there are none. */
export function headersOf(table: Readonly<Record<string, unknown>>): Readonly<Record<string, string>> | undefined {
  const pairs = Object.entries(table).map(([name, value]) => [name, [value].flat().join(', ')] as const)
  return pairs.length === 0 ? undefined : Object.fromEntries(pairs)
}
