/** `polycast init` and `polycast join … --token`: make this machine a member of a secured cluster, before its agent runs. */
import { joinLine } from '../../agent/credentials/certificates/join-line.ts'
import type { ResolvedConfig } from '../../agent/operations/config/resolve.ts'
import { failure } from '../client/failure.ts'
import { formatTime } from '../terminal/formatting.ts'
import { readInput } from '../arguments/payload-input.ts'

/** The flags of `init` and `join`. */
export interface SecureOptions {
  readonly data?: string
  readonly config?: string
  readonly name?: string
  readonly json?: boolean
}

/** The port for deliveries that is assumed when an address has no port. */
export const DEFAULT_SWARM_PORT = 7947

/** Runs `init`. The last line is the command for all other machines. */
export async function init(options: SecureOptions & { readonly address?: string }): Promise<number> {
  const [{ beginCluster, FIRST_INVITATION, invite, placesText }, { Issuer }, { ownPlaces }, { makeApiToken }, { endRetirement }] =
    await Promise.all([
      import('../../agent/security/trust/secure-node.ts'),
      import('../../agent/credentials/certificates/issuer.ts'),
      import('../../agent/operations/setup/own-place.ts'),
      import('../../agent/security/access/api-token.ts'),
      import('../../agent/operations/startup/retirement.ts'),
    ])
  const { config, origins } = await configOf(options)
  const [place] = ownPlaces(config, origins.advertise.source !== 'default', options.address)
  await beginCluster(config.dataDirectory, options.name ?? config.name, place, options.address !== undefined)
  await endRetirement(config.dataDirectory)
  await makeApiToken(config.dataDirectory)
  const { token, expiresAt } = await invite(new Issuer(config.dataDirectory), FIRST_INVITATION)
  const command = joinLine(placesText([{ host: place.host, port: place.swarmPort }]), token)
  const name = options.name ?? config.name
  if (options.json === true) process.stdout.write(`${JSON.stringify({ name, command, token, expiresAt })}\n`)
  else
    process.stdout.write(
      `${name} is the first machine of a secured cluster. Start its agent: polycast agent\n` +
        `On each other machine run this, until ${formatTime(expiresAt)}, and start its agent likewise:\n${command}\n`,
    )
  return 0
}

/** Runs `join` with a token. */
export async function joinByToken(addresses: readonly string[], options: SecureOptions & { readonly token: string }): Promise<number> {
  const [{ joinOrRepair }, { parseAddress }] = await Promise.all([
    import('../../agent/operations/setup/join-machine.ts'),
    import('../../system/network/addresses.ts'),
  ])
  const given = addresses.flatMap((word) => word.split(','))
  const places = given.flatMap((address) => parseAddress(address, DEFAULT_SWARM_PORT) ?? [])
  if (places.length < given.length)
    throw await failure('usage', { reason: 'With a token, join takes the addresses of seeds, each HOST or HOST:PORT.' })
  // Standard input keeps the token out of the list of processes.
  const token = options.token === '-' ? (await readInput()).toString('utf8').trim() : options.token
  const { config, origins } = await configOf(options)
  const { openWayOut, proxiesOfCommand } = await import('../../agent/operations/setup/way-out.ts')
  openWayOut(proxiesOfCommand(config, undefined, process.env), config.caFile)
  const wish = options.name ?? (origins.name.source === 'default' ? undefined : config.name)
  const joined = await joinOrRepair(config.dataDirectory, { wish, name: config.name }, places, token)
  const { makeApiToken } = await import('../../agent/security/access/api-token.ts')
  await makeApiToken(config.dataDirectory)
  if (options.json === true) process.stdout.write(`${JSON.stringify(joined)}\n`)
  else if (joined.isNew)
    process.stdout.write(`This machine is ${joined.name} of the cluster of ${joined.seed}. Start its agent: polycast agent\n`)
  else if (joined.isPromoted === true)
    process.stdout.write(
      `This machine, ${joined.name}, is a seed of the cluster of ${joined.seed} now. A running agent needs no restart.\n`,
    )
  else process.stdout.write(`This machine is ${joined.name} of the cluster of ${joined.seed} already.\n`)
  if (joined.former !== undefined)
    process.stderr.write(`The secrets that it had before are in ${joined.former}; a running agent keeps using them until it restarts.\n`)
  return 0
}

/** The configuration that the agent will have once it is secured. Errors: those of the configuration. */
async function configOf(options: SecureOptions): Promise<ResolvedConfig> {
  const { loadLocalConfig } = await import('../../agent/operations/config/load.ts')
  return loadLocalConfig(options, { isSecuring: true })
}
