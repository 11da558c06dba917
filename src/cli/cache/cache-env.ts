/** `polycast cache env`: the variables that point download tools at the agent's cache, as lines for a shell. */
import { shellWord } from '../../core/lib/escaped-text.ts'
import { allows, type Allowing } from '../../core/lib/hazards/hazard-table.ts'
import type { Context } from '../client/context.ts'
import { explain, failure } from '../client/failure.ts'
import { isOwnHost } from '../client/token.ts'
import { formatLines } from '../terminal/formatting.ts'
import { writeAptConfig } from './apt-config.ts'
import { cacheAddress } from './cache-address.ts'
import { otherIndexes } from './tool-settings.ts'
import { isLoopbackHost, isToolUpstream, proxyExceptions, toolVariables } from './tool-variables.ts'

/** The exit code if the variables leave a tool out. */
const NOT_ALL = 3

/** Errors: cache-off, cache-not-reachable. */
export async function cacheEnv(context: Context, options: Allowing): Promise<number> {
  const { name, version, addresses, cache } = await context.api.json('GET /v1/agent')
  if (addresses.cache === undefined || cache === undefined) throw await failure('cache-off', { name, version })
  const address = cacheAddress(addresses.cache, context.api.url)
  if (isLoopbackHost(address.hostname) && !isOwnHost(new URL(context.api.url).hostname))
    throw await failure('cache-not-reachable', { name, address: addresses.cache })

  const served = allows(options, 'index-replaced') ? cache : await withoutOtherIndexes(context, address, cache)
  const variables = { ...toolVariables(address, served, process.env), ...(await proxyExceptions(address, process.env)) }
  const others = Object.entries(cache).filter(([upstream]) => !isToolUpstream(upstream))
  const aptHosts = others.flatMap(([, url]) => (url.startsWith('http:') ? new URL(url).hostname : []))
  try {
    if (aptHosts.length > 0) variables['APT_CONFIG'] = await writeAptConfig(address, aptHosts, process.env)
  } catch (error) {
    // Only apt needs this file, so the other tools still get their variables when it cannot be written.
    const { explainError } = await import('../../system/errno.ts')
    context.note(`polycast: apt will not use the cache: its file cannot be written (${explainError(error)}). XDG_CACHE_HOME moves it.\n`)
  }

  const urlOf = (upstream: string): string => `${address.origin}/${upstream}`
  const upstreams = Object.entries(cache).map(([upstream, url]) => ({ name: upstream, url: urlOf(upstream), upstream: url }))
  // Comments come last: in an `eval` without quotes, a comment swallows all lines after it.
  context.report({ variables, upstreams }, () =>
    formatLines([
      ...Object.entries(variables).map(([variable, value]) => `export ${variable}=${shellWord(value)}`),
      ...('APT_CONFIG' in variables ? ['# apt needs its variable as root too: sudo -E apt-get …'] : []),
      ...others.map(([upstream, url]) => `# ${upstream}: ${urlOf(upstream)} stands for ${url}`),
    ]),
  )
  const lacksApt = aptHosts.length > 0 && !('APT_CONFIG' in variables)
  return lacksApt || Object.keys(served).length < upstreams.length ? NOT_ALL : 0
}

/** The upstreams whose tools have no index of their own. It tells the user of each other one. */
async function withoutOtherIndexes(
  context: Context,
  address: URL,
  upstreams: Readonly<Record<string, string>>,
): Promise<Record<string, string>> {
  const served: Record<string, string> = {}
  for (const [name, upstream] of Object.entries(upstreams)) {
    const [other] = await otherIndexes(name, new URL(upstream), address, process.env)
    if (other === undefined) served[name] = upstream
    else {
      // Only the origin is printed, because the rest of the URL may hold a password or a token.
      const origin = other.url?.host ? other.url.origin : 'of its own'
      context.note(explain((await failure('index-replaced', { place: other.place, origin, upstream, name })).body))
    }
  }
  return served
}
