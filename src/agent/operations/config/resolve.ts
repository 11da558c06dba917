/**
 * Merges four sources into the effective configuration: defaults < file < POLYCAST_* environment < flags.
 * The highest source that names an option gives its whole value. Lists and tags are never merged across sources.
 *
 * This module is pure: `load.ts` gathers the file, the variables and the facts of the machine.
 */

import { MIRROR_PORT } from '../../../core/lib/mirror/mirror-ports.ts'
import { dirname, join } from 'node:path'
import { fail } from '../../../system/errors.ts'
import { isHandlerVariable } from '../../cluster/gossip/handlers/handler-call.ts'
import { isSeedBy, tagsProblem, withSeedMark } from '../../cluster/membership/member.ts'
import { isHookVariable } from '../../deliveries/releases/hook-spec.ts'
import { formatAddress, isLoopback, isUnspecified, parseListenAddress } from '../../../system/network/addresses.ts'
import { CACHE_PORT } from './options-cache.ts'
import { SYSTEM_DATA_DIRECTORY } from './config-path.ts'
import { formatValue, readValue, Refusal, withoutUser } from './option-kinds.ts'
import { lettersOf, nearestKeys } from './nearest.ts'
import { OPTION_NAMES, RESERVED_ENVIRONMENT, environmentName, flagName, optionRow } from './options.ts'
import type { PolycastError } from '../../../system/errors.ts'
import type { FileEntry } from './file.ts'
import type { RawValue } from './option-kinds.ts'
import type { AgentConfig, OptionName } from './options.ts'

/** The facts of the machine that defaults depend on. */
export interface HostFacts {
  readonly hostName: string
  readonly isRoot: boolean
  readonly homeDirectory: string
  /** `$XDG_STATE_HOME`, or `.local/state` in the home directory. */
  readonly stateDirectory: string
  readonly currentDirectory: string
  /** Addresses of the network interfaces, loopback excluded. */
  readonly interfaceAddresses: readonly string[]
  /** The cores that the process may use; by default one. */
  readonly cores?: number
  /** The memory that the process may use; by default unlimited. */
  readonly memoryBytes?: number
  /** Whether the node of a data directory has a certificate, and so is in a secured cluster; by default none is. */
  readonly isSecured?: (dataDirectory: string) => boolean
  /** Whether the node of a data directory issues certificates for other nodes. */
  readonly isIssuing?: (dataDirectory: string) => boolean
  /** The name in the certificate of a data directory's node. */
  readonly certifiedName?: (dataDirectory: string) => string | undefined
  /** Whether the configured name may differ from the certified name, because the command can get a new certificate. */
  readonly mayRename?: boolean
}

/** Everything that a configuration is made from. */
export interface ConfigSources {
  readonly file?: { readonly path: string; readonly entries: readonly FileEntry[] }
  readonly environment: Readonly<Record<string, string | undefined>>
  /** The values of the flags, by name without the leading dashes, as `readOptionFlags` returns them. */
  readonly flags: Readonly<Record<string, RawValue>>
  readonly host: HostFacts
}

/** Which source a value came from, and the place in it: `default`, `/etc/polycast/agent.yaml:3`, `POLYCAST_NAME`, `--name`. */
export interface Origin {
  readonly source: 'default' | 'file' | 'environment' | 'flag'
  readonly where: string
}

/** The effective configuration and where each of its values comes from. */
export interface ResolvedConfig {
  readonly config: AgentConfig
  readonly origins: Readonly<Record<OptionName, Origin>>
}

interface Given {
  readonly raw: RawValue
  readonly origin: Origin
  readonly baseDirectory: string
}

/** The effective configuration; throws `config-unknown`, `config-invalid`, `config-unreadable` or `not-loopback`. */
export function resolveConfig(sources: ConfigSources): ResolvedConfig {
  const given = gather(sources)
  const values = new Map<OptionName, unknown>()
  const origins = new Map<OptionName, Origin>()
  for (const name of OPTION_NAMES) {
    const one = given.get(name)
    values.set(name, one === undefined ? fixedDefault(name) : check(name, one, sources.host))
    origins.set(name, one?.origin ?? { source: 'default', where: 'default' })
  }
  const where = (name: OptionName): string => origins.get(name)?.where ?? 'default'
  computeDefaults(values, sources.host)
  if (where('isSeed') === 'default' && sources.host.isIssuing?.(values.get('dataDirectory') as string) === true) values.set('isSeed', true)
  const config = withSeedTag(Object.fromEntries(values) as unknown as AgentConfig, where)
  checkTogether(config, where, sources.host.isSecured?.(config.dataDirectory) === true)
  checkName(config, where, sources.host)
  return { config, origins: Object.fromEntries(origins) as Record<OptionName, Origin> }
}

/** The data directory, whatever else the sources have. */
export function dataDirectoryIn({ file, environment, flags: { data }, host }: ConfigSources): string {
  const given = gather({
    host,
    environment: { POLYCAST_DATA: environment['POLYCAST_DATA'] },
    flags: data === undefined ? {} : { data },
    file: file && { ...file, entries: file.entries.filter(({ key }) => lettersOf(key) === 'data') },
  }).get('dataDirectory')
  return given === undefined ? defaultDataDirectory(host) : (check('dataDirectory', given, host) as string)
}

function defaultDataDirectory({ isRoot, stateDirectory }: HostFacts): string {
  return isRoot ? SYSTEM_DATA_DIRECTORY : join(stateDirectory, 'polycast')
}

function gather(sources: ConfigSources): Map<OptionName, Given> {
  const given = new Map<OptionName, Given>()
  if (sources.file !== undefined) {
    const { path, entries } = sources.file
    const byKey = new Map(OPTION_NAMES.flatMap((name) => [optionRow(name).key, flagName(optionRow(name))].map((key) => [key, name])))
    const byLetters = new Map([...byKey].map(([key, name]) => [lettersOf(key), name]))
    for (const { key, value, line } of entries) {
      const name = byLetters.get(lettersOf(key))
      const where = `${path}:${line}`
      if (name === undefined) throw unknown(key, where, byKey.keys())
      const before = given.get(name)
      if (before !== undefined)
        throw fail('config-unreadable', { path, reason: `line ${line}: ${key} is there already, at ${before.origin.where}` })
      given.set(name, { raw: value, origin: { source: 'file', where }, baseDirectory: dirname(path) })
    }
  }
  const baseDirectory = sources.host.currentDirectory
  const byVariable = new Map(OPTION_NAMES.map((name) => [environmentName(optionRow(name)), name]))
  for (const [variable, value] of Object.entries(sources.environment)) {
    if (!variable.startsWith('POLYCAST_') || value === undefined || Object.hasOwn(RESERVED_ENVIRONMENT, variable)) continue
    const name = byVariable.get(variable)
    // Service links, event handlers and hooks set variables with this prefix that are not options.
    if (isServiceLink(variable, value) || (name === undefined && (isHandlerVariable(variable) || isHookVariable(variable)))) continue
    if (name === undefined) throw unknown(variable, 'environment', [...byVariable.keys(), ...Object.keys(RESERVED_ENVIRONMENT)])
    given.set(name, { raw: value, origin: { source: 'environment', where: variable }, baseDirectory })
  }
  const byFlag = new Map(OPTION_NAMES.map((name) => [flagName(optionRow(name)), name]))
  for (const [flag, raw] of Object.entries(sources.flags)) {
    const name = byFlag.get(flag)
    if (name === undefined)
      throw unknown(
        `--${flag}`,
        'command line',
        [...byFlag.keys()].map((known) => `--${known}`),
      )
    given.set(name, { raw, origin: { source: 'flag', where: `--${flag}` }, baseDirectory })
  }
  return given
}

/** Kubernetes sets variables for each service of a namespace in every container. Those of a service named polycast-… are not options. */
function isServiceLink(variable: string, value: string): boolean {
  if (/(?<!_SERVICE|_\d+_(TCP|UDP|SCTP))_PORT$/.test(variable)) return /^(tcp|udp|sctp):\/\//.test(value)
  return /_SERVICE_HOST$|_SERVICE_PORT(_[A-Z0-9_]+)?$|_PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$/.test(variable)
}

function unknown(key: string, where: string, known: Iterable<string>): PolycastError {
  const near = nearestKeys(key, [...known])
  return fail('config-unknown', {
    key,
    where,
    hint: near.length === 0 ? 'polycast agent --help lists the options.' : `Did you mean ${near.join(' or ')}?`,
  })
}

function invalid(name: OptionName, value: RawValue, where: string, reason: string): PolycastError {
  const shown =
    typeof value === 'string'
      ? value
      : Array.isArray(value)
        ? value.join(',')
        : Object.entries(value)
            .map(([key, one]) => `${key}=${one}`)
            .join(',')
  const { key, kind } = optionRow(name)
  const mayHaveLogin = kind === 'catalog' || kind === 'upstream-list'
  const safe = kind === 'proxy' ? withoutUser(shown) : mayHaveLogin ? shown.replace(/.*@/s, '…@') : shown
  return fail('config-invalid', { key, value: `"${safe.slice(0, 200)}"`, where, reason })
}

function check(name: OptionName, { raw, origin, baseDirectory }: Given, { homeDirectory }: HostFacts): unknown {
  const value = readValue(optionRow(name), { baseDirectory, homeDirectory }, raw)
  if (value instanceof Refusal) throw invalid(name, value.item ?? raw, origin.where, value.reason)
  return value
}

function fixedDefault(name: OptionName): unknown {
  const value = optionRow(name).default
  return typeof value === 'object' && 'computed' in value ? undefined : value
}

/**
 * The cap on the default number of threads, which is sized for 25 Gbit/s. More threads would cost memory and connections, and gain nothing
 * on most networks.
 */
const MAX_DEFAULT_THREADS = 8
/**
 * When a node is the origin of a transfer, each lane (a thread that carries the bytes) takes about `LANE_BYTES` of memory. The rest of a
 * busy agent takes about `AGENT_BYTES`. By default, a node uses only as many threads as fit into its memory beside that.
 */
const LANE_BYTES = 64 * 1024 ** 2
const AGENT_BYTES = 192 * 1024 ** 2

function defaultThreads({ cores = 1, memoryBytes = Infinity }: HostFacts): number {
  return Math.max(1, Math.min(MAX_DEFAULT_THREADS, cores, Math.floor((memoryBytes - AGENT_BYTES) / LANE_BYTES)))
}

function computeDefaults(values: Map<OptionName, unknown>, host: HostFacts): void {
  const setDefault = (name: OptionName, make: () => unknown): void => {
    if (values.get(name) === undefined) values.set(name, make())
  }
  setDefault('dataDirectory', () => defaultDataDirectory(host))
  const dataDirectory = values.get('dataDirectory') as string
  const ownName = (): string => host.hostName.replace(/[^A-Za-z0-9._-]/g, '-').slice(0, 128) || 'node'
  setDefault('name', () => host.certifiedName?.(dataDirectory) ?? ownName())
  setDefault('encryptKeyFile', () => (host.isSecured?.(dataDirectory) === true ? join(dataDirectory, 'trust', 'gossip-keys') : ''))
  setDefault('threads', () => defaultThreads(host))
  setDefault('destRoots', () => [join(dataDirectory, 'files')])
  const everyAddress = (values.get('advertise') as string | undefined)?.includes(':') === true ? '::' : '0.0.0.0'
  setDefault('bind', () => (host.isSecured?.(dataDirectory) === true ? everyAddress : '127.0.0.1'))
  const bind = values.get('bind') as string
  const family = (address: string): boolean => address.includes(':') === bind.includes(':')
  setDefault('advertise', () =>
    isUnspecified(bind) ? (host.interfaceAddresses.find(family) ?? host.interfaceAddresses[0] ?? '127.0.0.1') : bind,
  )
  setDefault('isDiscovering', () => !isLoopback(bind))
  // An operator who asks for multicast, or for a rate control that only multicast has, means it to be used.
  setDefault('multicastUse', () => (values.get('multicast') === true || values.get('multicastMode') !== 'fair' ? 'always' : 'auto'))
  setDefault('multicast', () => !isLoopback(bind))
  setDefault('httpBind', () => (isLoopback(bind) ? bind : '127.0.0.1'))
  // When the API listens beyond loopback, it asks for tokens. The mirror and the cache do not, so by default they stay on loopback.
  const httpBind = values.get('httpBind') as string
  const localHost = isLoopback(httpBind) ? httpBind : '127.0.0.1'
  setDefault('mirror', () => formatAddress(localHost, MIRROR_PORT))
  setDefault('cacheBind', () => formatAddress(localHost, CACHE_PORT))
}

/** The option seed and the tags of a seed mean the same. If one is given, the other is set too. */
function withSeedTag(config: AgentConfig, where: (name: OptionName) => string): AgentConfig {
  if (isSeedBy(config.tags)) return { ...config, isSeed: true }
  if (!config.isSeed) return config
  const tags = withSeedMark(config.tags, true)
  const wrong = tagsProblem(tags)
  if (wrong !== undefined) throw invalid('tags', tags, where('tags'), wrong)
  return { ...config, tags }
}

function checkTogether(config: AgentConfig, where: (name: OptionName) => string, isSecured: boolean): void {
  const refuse = (name: OptionName, reason: string): PolycastError =>
    invalid(name, formatValue(optionRow(name), config[name]), where(name), reason)
  if (isSecured && !config.isInsecure && config.gossipEncryption !== 'required' && !isLoopback(config.bind))
    throw refuse('gossipEncryption', 'until all members encrypt, everybody can read and forge gossip; the option insecure allows that')
  if (!isSecured && !config.isInsecure) {
    if (!isLoopback(config.bind)) throw fail('not-loopback', { address: config.bind, option: optionText('bind', where) })
    if (!isLoopback(config.advertise)) throw fail('not-loopback', { address: config.advertise, option: optionText('advertise', where) })
  }
  if (!isSecured && !isLoopback(config.httpBind)) {
    const reason =
      'the HTTP API stays on loopback addresses until the cluster is secured, by polycast init; till then ssh -L forwards its port'
    throw refuse('httpBind', reason)
  }
  const mirrorHost = parseListenAddress(config.mirror)?.host ?? 'localhost'
  if (!config.isInsecure && !isLoopback(mirrorHost) && mirrorHost !== 'localhost')
    throw refuse('mirror', 'anyone on the network could pull the images of this machine; the option insecure allows that')
  const cacheHost = parseListenAddress(config.cacheBind)?.host ?? 'localhost'
  if (!config.isInsecure && !isLoopback(cacheHost) && cacheHost !== 'localhost')
    throw refuse('cacheBind', 'anyone on the network could reach the upstreams through this machine; the option insecure allows that')
  const isUpstream = (name: string): boolean => config.cache.some((one) => one.split('=')[0]!.trim().toLowerCase() === name)
  for (const option of ['cacheViaSeeds', 'cacheCredentials'] as const) {
    const unknown = config[option].find((name) => name !== '*' && !isUpstream(name))
    if (unknown !== undefined) throw refuse(option, `the option cache has no upstream named ${unknown}`)
  }
  if (config.playBind !== '' && config.playStreams.length + config.playTopics.length === 0)
    throw refuse('playBind', "it would serve nothing; name streams in play-streams ('*' is all of them), or topics in play-topics")
  if (!isSecured && !config.isInsecure && config.multicast && config.encryptKeyFile === '')
    throw refuse('multicast', 'every user of this machine could read the contents; set gossip-key-file, or the option insecure allows that')
  const preheatHost = parseListenAddress(config.preheatBind)?.host ?? 'localhost'
  if (!config.isInsecure && config.preheatKeyFile === '' && !isLoopback(preheatHost) && preheatHost !== 'localhost')
    throw refuse('preheatBind', 'everybody who reaches it could order images; set preheat-key-file to a file with a token')
  for (const name of ['catalogCaFile', 'catalogCertFile', 'catalogKeyFile'] as const)
    if (config[name] !== '' && /^etcd:/i.test(config.catalog)) throw refuse(name, 'etcd:// is without TLS; write etcds:// in catalog')
  if ((config.catalogCertFile === '') !== (config.catalogKeyFile === ''))
    throw refuse(config.catalogKeyFile === '' ? 'catalogCertFile' : 'catalogKeyFile', 'catalog-cert-file and catalog-key-file go together')
  if (isUnspecified(config.advertise)) throw refuse('advertise', 'the other members need one address to connect to')
  if (config.gossipPort !== 0 && config.gossipPort === config.swarmPort) throw refuse('swarmPort', 'it is the gossip-port already')
  if (
    config.httpBind === config.bind &&
    config.httpPort !== 0 &&
    (config.httpPort === config.gossipPort || config.httpPort === config.swarmPort)
  ) {
    throw refuse('httpPort', 'it is the gossip-port or the swarm-port already')
  }
}

/** Refuses a name that differs from the name in the node's certificate, because the other members would reject its connections. */
function checkName(config: AgentConfig, where: (name: OptionName) => string, { certifiedName, mayRename }: HostFacts): void {
  const certified = certifiedName?.(config.dataDirectory)
  if (certified === undefined || certified === config.name || mayRename === true) return
  const reason = `the certificate in ${join(config.dataDirectory, 'trust')} belongs to ${certified}, and the other members would refuse this one`
  throw invalid('name', config.name, where('name'), reason)
}

function optionText(name: OptionName, where: (name: OptionName) => string): string {
  return `option ${optionRow(name).key}, ${where(name)}`
}
