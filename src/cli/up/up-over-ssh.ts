/** `polycast up --ssh`: asks this machine's agent for its cluster, and prints the report. The work is done in ssh/operator/install. */
import type { UpWish } from '../../agent/operations/setup/operator.ts'
import type { FleetWish } from '../../ssh/operator/install/fleet-setup.ts'
import type { Change } from '../../ssh/host/install/host-member.ts'
import { installHosts, type HostReport } from '../../ssh/operator/install/install-hosts.ts'
import { readInput } from '../arguments/payload-input.ts'
import { withContext, type Context } from '../client/context.ts'
import { asFailure, explain, failure, hasCode, INTERRUPTED } from '../client/failure.ts'
import { hostSettings } from '../ssh/host-settings.ts'
import type { SshFlags } from '../ssh/ssh-flags.ts'
import { count, printable } from '../terminal/formatting.ts'

const SOME_FAILED = 3
const ANSWER_MS = 30_000
const WORDS: Partial<Record<Change, string>> = { begun: 'created the cluster', 'service-installed': 'added the service' }

export async function upOverSsh(given: UpWish & SshFlags & { readonly json?: boolean }): Promise<number> {
  if (given.token === '-' && given.ssh?.includes('-') === true)
    throw await failure('usage', { reason: 'Standard input can bring either the hosts or the token.' })
  const flags = given.token === '-' ? { ...given, token: (await readInput()).toString('utf8').trim() } : given
  return withContext(flags, 'handle', async (context) => {
    const settings = await hostSettings(context, flags)
    const local = (flags.new ?? flags.token ?? flags.address) === undefined ? await localCluster(context) : undefined
    const onProgress = (text: string): void => void (context.isJson || context.live.draw(() => [text]))
    const hosts = await installHosts(settings, { flags, local, onProgress }).finally(() => context.live.clear())
    context.report({ hosts }, () =>
      [...context.advised(hosts).map(lineOf), ...closingLines(hosts, typeof local === 'object'), ''].join('\n'),
    )
    return context.interrupted.aborted ? INTERRUPTED : hosts.some(({ error }) => error !== undefined) ? SOME_FAILED : 0
  })
}

async function localCluster({ api, interrupted }: Context): Promise<FleetWish['local']> {
  const { deserialiseError } = await import('../../system/errors.ts')
  const { authorityHash, readJoinToken } = await import('../../agent/credentials/certificates/join-token.ts')
  const { certifiedName } = await import('../../agent/credentials/certificates/certified-name.ts')
  const { readMaterial } = await import('../../agent/credentials/certificates/read-material.ts')
  const soon = (): { signal: AbortSignal } => ({ signal: AbortSignal.any([interrupted, AbortSignal.timeout(ANSWER_MS)]) })
  try {
    await api.json('GET /v1/tokens', soon())
    const { name, dataDirectory } = await api.json('GET /v1/agent', soon())
    const material = certifiedName(dataDirectory) === name ? await readMaterial(dataDirectory) : undefined
    // A user who cannot read the agent's files can learn the authority only from a join token, so a short-lived token is created.
    const sample = async (): Promise<string> =>
      (await api.json('POST /v1/tokens', { body: { uses: 1, lifetimeMs: 1000 }, ...soon() })).token
    return {
      authorities: material?.authorities.map(authorityHash) ?? [readJoinToken(await sample()).authority],
      members: async () => (await api.json('GET /v1/members', soon())).members,
      token: (body) =>
        api
          .json('POST /v1/tokens', { body, ...soon() })
          .catch(async (error) => Promise.reject(deserialiseError((await asFailure(error)).body))),
    }
  } catch (error) {
    if (hasCode(error, 'not-secured')) return undefined
    if (!hasCode(error, 'api-unreachable') || process.env['POLYCAST_API'] !== undefined) return (await asFailure(error)).message
    const { loadLocalConfig } = await import('../../agent/operations/config/load.ts')
    const isMember = certifiedName((await loadLocalConfig({}, { isSecuring: true })).config.dataDirectory) !== undefined
    return isMember ? 'It is stopped, and polycast up starts it.' : undefined
  }
}

function lineOf({ host, error, agent, changes = [], version, notes = [] }: HostReport): string {
  const done = changes.map((change) => WORDS[change] ?? change).join(', ')
  if (error !== undefined)
    return explain(error)
      .replace('polycast:', `${host}: failed ${done && `(${done}) `}`)
      .trimEnd()
  const { name, isSeed, outbound, isService } = agent!
  const role = isSeed ? 'seed' : outbound === undefined ? 'member' : 'outbound member'
  const state = `${role} ${name}, ${version}, ${isService ? 'as a service' : 'in the background until a reboot'}`
  return printable(`${host}: ${done || 'unchanged'}  ${[state, ...notes].join('; ')}`)
}

function closingLines(hosts: readonly HostReport[], isLocal: boolean): string[] {
  const ready = hosts.filter(({ error }) => error === undefined)
  const seed = ready.find(({ agent }) => agent!.isSeed)
  const lines = [`${ready.length} of ${count(hosts.length, 'host')} ready for deliveries`]
  if (ready.some(({ agent }) => !agent!.isService))
    lines.push('After a reboot, this command starts the agents again. A service needs systemd, and root or sudo without a password.')
  if (isLocal && ready.length > 0) lines.push('Give orders on this machine, such as: polycast members')
  else if (seed !== undefined) lines.push(`Give orders on ${seed.host}, such as: ${seed.command} members`)
  if (seed?.changes?.includes('begun') === true && ready.length > 1)
    lines.push(`${seed.host} is the only seed. Make two more members seeds, by running this there: ${seed.command} seed add NAME`)
  return lines.map(printable)
}
