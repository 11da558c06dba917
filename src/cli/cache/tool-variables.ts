/** The variables by which Hugging Face's libraries, pip, uv and npm find the cache. Each tool has an upstream with a fixed name. */
import { hasNpmProxy } from './tool-settings.ts'

type Variables = Record<string, string>

interface Setting {
  /** The upstream's URL at the cache, without a final slash. */
  readonly base: string
  readonly upstream: URL
  readonly address: URL
  readonly environment: NodeJS.ProcessEnv
}

const TOOLS = new Map<string, (setting: Setting) => Variables>([
  // The client keeps the listings of earlier downloads, whose Xet hashes would lead it past the cache.
  ['hf', ({ base }) => ({ HF_ENDPOINT: base, HF_HUB_DISABLE_XET: '1' })],
  ['pypi', pythonVariables],
  ['npm', npmVariables],
])

/** Whether the upstream of this name is meant for one of these tools. */
export function isToolUpstream(name: string): boolean {
  return TOOLS.has(name)
}

/** The variables for a cache at `address`. Lists that the user's `environment` has already are extended, and only once. */
export function toolVariables(address: URL, upstreams: Readonly<Variables>, environment: NodeJS.ProcessEnv): Variables {
  const variables: Variables = {}
  for (const [name, url] of Object.entries(upstreams))
    Object.assign(variables, TOOLS.get(name)?.({ base: `${address.origin}/${name}`, upstream: new URL(url), address, environment }))
  return variables
}

/** A proxy cannot reach this machine's loopback. Tools differ in the spelling that they prefer, so both get the exception. */
export async function proxyExceptions(address: URL, environment: NodeJS.ProcessEnv): Promise<Variables> {
  const hasProxy = Object.entries(environment).some(([name, value]) => /^(https?|all)_proxy$/i.test(name) && value !== '')
  if (!hasProxy && !(await hasNpmProxy(environment))) return {}
  const host = address.hostname.replace(/^\[(.*)\]$/, '$1')
  const extended = (list: string | undefined): string => (list === '*' ? list : withItem(list, host, ','))
  const { no_proxy: lower, NO_PROXY: upper } = environment
  return { no_proxy: extended(lower || upper), NO_PROXY: extended(upper || lower) }
}

/** Whether the host of a parsed URL is one that only its own machine reaches. */
export function isLoopbackHost(hostname: string): boolean {
  return /^(localhost|\[::1\]|127\.[\d.]+)$/.test(hostname)
}

/** An upstream with a path names the index itself. */
function pythonVariables({ base, upstream, address, environment }: Setting): Variables {
  const index = upstream.pathname === '/' ? `${base}/simple/` : `${base}/`
  return {
    PIP_INDEX_URL: index,
    // Without this, pip keeps nothing from an index with plain http in its own cache, and ignores such an index on another machine.
    PIP_TRUSTED_HOST: withItem(environment['PIP_TRUSTED_HOST'], address.host, ' '),
    // UV_DEFAULT_INDEX would override the flag --index-url and, for uv sync, a project's index. It is replaced only if it is set.
    UV_INDEX_URL: index,
    ...(environment['UV_DEFAULT_INDEX'] ? { UV_DEFAULT_INDEX: index } : {}),
  }
}

function npmVariables({ base, environment }: Setting): Variables {
  // npm reads its variables in any letter case, so another spelling could win.
  const spellings = ['npm_config_registry', ...Object.keys(environment).filter((name) => /^npm_config_registry$/i.test(name))]
  return {
    ...Object.fromEntries(spellings.map((name) => [name, `${base}/`])),
    // Otherwise package-lock.json names this cache, and fails on every machine without it.
    npm_config_omit_lockfile_registry_resolved: 'true',
  }
}

function withItem(list: string | undefined, item: string, separator: string): string {
  const items = list?.split(/[\s,]+/).filter((one) => one !== '') ?? []
  return [...new Set([...items, item])].join(separator)
}
