/** Finds out how the agent of this machine is configured, and whether it can be a service. It changes nothing. */
import { resolve } from 'node:path'
import { fail } from '../../../system/errors.ts'
import { tagsProblem } from '../../cluster/membership/member.ts'
import { SYSTEM_CONFIG } from '../config/config-path.ts'
import { configFileOf } from '../config/load.ts'
import { environmentName, OPTION_NAMES, optionRow } from '../config/options.ts'
import type { ResolvedConfig } from '../config/resolve.ts'
import { isRootInOthers } from '../startup/directory-checks.ts'
import { configOf, readArguments, type AgentSettings } from './agent-settings.ts'
import type { UpWish } from './operator.ts'
import { findService, type Service } from './systemd-unit.ts'

export interface Machine extends ResolvedConfig {
  readonly settings: AgentSettings
  readonly service: Service
  /** The configuration file that the agent reads, if any. */
  readonly file: string | undefined
}

/** Errors: those of `loadConfig`, service-impossible, usage. */
export async function examineMachine(wish: UpWish): Promise<Machine> {
  const service: Service = hasOwnSettings(wish)
    ? {
        state: 'impossible',
        reason: `a service takes its options from ${SYSTEM_CONFIG}, and not from --data, --config or POLYCAST_ variables`,
      }
    : await findFittingService()
  if (service.state === 'impossible' && wish.service === true) throw fail('service-impossible', { reason: service.reason })
  const settings = (service.state === 'impossible' ? undefined : service.settings) ?? ownSettings(wish)
  const resolved = await configOf(settings)
  const fileOfAgent = configFileOf({ ...readArguments(settings.args)!, environment: settings.environment })
  return { ...resolved, settings, service, file: fileOfAgent }
}

/** Whether flags or variables describe another agent than the machine's usual one. */
export function hasOwnSettings(wish: Pick<UpWish, 'data' | 'config'>): boolean {
  const hasVariables = OPTION_NAMES.some((name) => process.env[environmentName(optionRow(name))] !== undefined)
  const file = wish.config ?? (process.env['POLYCAST_CONFIG'] || undefined)
  return wish.data !== undefined || hasVariables || (file !== undefined && resolve(file) !== SYSTEM_CONFIG)
}

/** Refuses a configuration with which the agent would be open to everybody, or could not be found or named as wished. */
export function checkFitness({ config, origins, service }: Machine, wish: UpWish): void {
  const refuse = (reason: string): Error => fail('usage', { reason })
  if (service.state === 'installed' && service.settings === undefined) throw fail('unit-not-understood', {})
  if (config.isInsecure)
    throw refuse(
      `The option insecure is set (${origins.isInsecure.where}), and polycast up starts only secured agents. Remove it, or run polycast agent.`,
    )
  for (const name of ['gossipPort', 'swarmPort', 'httpPort'] as const)
    if (config[name] === 0)
      throw refuse(`The option ${optionRow(name).key} is 0 (${origins[name].where}), and polycast up needs fixed ports.`)
  if (wish.name !== undefined && wish.name !== config.name && origins.name.source !== 'default')
    throw refuse(`This machine is called ${config.name} (${origins.name.where}), and not ${wish.name}. Change the name there.`)
}

/** Reads the values of --tag. Errors: usage. */
export function tagsIn({ tag = [] }: UpWish): Record<string, string> {
  const pairs = tag
    .flatMap((word) => word.split(','))
    .map((pair) => {
      const [, key, value] = /^([^=]*)=(.*)$/s.exec(pair) ?? []
      if (key === undefined || value === undefined) throw fail('usage', { reason: `--tag takes KEY=VALUE, and not "${pair}".` })
      return [key, value] as const
    })
  const tags = Object.fromEntries(pairs)
  const problem = tagsProblem(tags)
  if (problem !== undefined) throw fail('usage', { reason: `--tag: ${problem}.` })
  return tags
}

/** Errors: data-dir-unusable. */
export function checkOwner(path: string): void {
  if (isRootInOthers(path))
    throw fail('data-dir-unusable', { path, reason: 'it belongs to the service or to another user, and this agent would run as root' })
}

/**
 * Finds the service. The unit sets its own data directory, which overrides that of the configuration file. If the two differ, no new
 * service can be installed, because it would abandon the member's existing directory.
 */
async function findFittingService(): Promise<Service> {
  const service = await findService()
  if (service.state !== 'absent') return service
  const [ofService, ofFile] = await Promise.all([configOf(service.settings), configOf({ ...service.settings, environment: {} })])
  const [used, named] = [ofService.config.dataDirectory, ofFile.config.dataDirectory]
  return used === named
    ? service
    : { state: 'impossible', reason: `${SYSTEM_CONFIG} names the data directory ${named}, and the service's is ${used}` }
}

function ownSettings({ data, config: file }: UpWish): AgentSettings {
  return {
    args: [...(file === undefined ? [] : ['--config', file]), ...(data === undefined ? [] : ['--data', data])],
    environment: process.env,
  }
}
