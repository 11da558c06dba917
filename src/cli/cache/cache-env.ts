/** `polycast cache env`: the variables that point download tools at the agent's cache, as lines for a shell. */
import type { AgentInfo } from '../../agent/api/http/api.ts'
import type { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import { isOwnHost } from '../client/token.ts'
import { formatLines } from '../terminal/formatting.ts'
import { writeAptConfig } from './apt-config.ts'
import { isLoopbackHost, isToolUpstream, toolVariables } from './tool-variables.ts'

/** Errors: cache-off, cache-not-reachable. */
export async function cacheEnv(context: Context): Promise<void> {
  const { name, version, addresses, cache } = await context.api.json<AgentInfo>('GET', '/v1/agent')
  if (addresses.cache === undefined || cache === undefined) throw await failure('cache-off', { name, version })
  const address = new URL(`http://${addresses.cache}`)
  const apiHost = new URL(context.api.url).hostname
  if (isLoopbackHost(address.hostname) && !isOwnHost(apiHost))
    throw await failure('cache-not-reachable', { name, address: addresses.cache })
  if (address.hostname === '0.0.0.0' || address.hostname === '[::]') address.hostname = apiHost

  const variables = toolVariables(address, cache, process.env)
  const others = Object.entries(cache).filter(([upstream]) => !isToolUpstream(upstream))
  const aptHosts = others.flatMap(([, url]) => (url.startsWith('http:') ? new URL(url).hostname : []))
  try {
    if (aptHosts.length > 0) variables['APT_CONFIG'] = await writeAptConfig(address, aptHosts, process.env)
  } catch (error) {
    // The other tools need no file, so they still get their variables.
    const { explainError } = await import('../../agent/base/errno.ts')
    context.note(`polycast: apt will not use the cache: its file cannot be written (${explainError(error)}). XDG_CACHE_HOME moves it.\n`)
  }

  const urlOf = (upstream: string): string => `${address.origin}/${upstream}`
  const upstreams = Object.entries(cache).map(([upstream, url]) => ({ name: upstream, url: urlOf(upstream), upstream: url }))
  // Comments come last: in an `eval` without quotes, a comment swallows all lines after it.
  context.report({ variables, upstreams }, () =>
    formatLines([
      ...Object.entries(variables).map(([variable, value]) => `export ${variable}='${value.replaceAll("'", String.raw`'\''`)}'`),
      ...('APT_CONFIG' in variables ? ['# apt needs its variable as root too: sudo -E apt-get …'] : []),
      ...others.map(([upstream, url]) => `# ${upstream}: ${urlOf(upstream)} stands for ${url}`),
    ]),
  )
}
