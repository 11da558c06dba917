/**
 * The one table of the agent's options: types, validation, flags, environment names, `--print-config` and
 * docs/reference/configuration.md all come from it.
 */

import { CACHE_OPTIONS } from './options-cache.ts'
import { CATALOG_OPTIONS } from './options-catalog.ts'
import { DISCOVERY_OPTIONS } from './options-discovery.ts'
import { GOSSIP_OPTIONS } from './options-gossip.ts'
import { IMAGE_OPTIONS } from './options-images.ts'
import { LIVE_OPTIONS } from './options-live.ts'
import { MULTICAST_OPTIONS } from './options-multicast.ts'
import { NODE_OPTIONS, ADDRESS_OPTIONS, MEMBERSHIP_OPTIONS, LOG_OPTIONS } from './options-node.ts'
import { SOURCE_OPTIONS } from './options-sources.ts'
import { STORE_OPTIONS, SWARM_OPTIONS, DELIVERY_OPTIONS } from './options-transfer.ts'
import type { OptionRow, ValueOf } from './option.ts'

/** The rows by their groups, in the order of `--help` and the reference. */
const GROUPS = {
  Node: NODE_OPTIONS,
  Addresses: ADDRESS_OPTIONS,
  Membership: MEMBERSHIP_OPTIONS,
  Logs: LOG_OPTIONS,
  Discovery: DISCOVERY_OPTIONS,
  Gossip: GOSSIP_OPTIONS,
  'Store and destinations': STORE_OPTIONS,
  Swarm: SWARM_OPTIONS,
  Deliveries: DELIVERY_OPTIONS,
  Catalog: CATALOG_OPTIONS,
  Sources: SOURCE_OPTIONS,
  Images: IMAGE_OPTIONS,
  'Models and packages': CACHE_OPTIONS,
  'Topics and streams': LIVE_OPTIONS,
  Multicast: MULTICAST_OPTIONS,
}

type Options = typeof NODE_OPTIONS &
  typeof ADDRESS_OPTIONS &
  typeof MEMBERSHIP_OPTIONS &
  typeof LOG_OPTIONS &
  typeof DISCOVERY_OPTIONS &
  typeof GOSSIP_OPTIONS &
  typeof STORE_OPTIONS &
  typeof SWARM_OPTIONS &
  typeof DELIVERY_OPTIONS &
  typeof CATALOG_OPTIONS &
  typeof SOURCE_OPTIONS &
  typeof IMAGE_OPTIONS &
  typeof CACHE_OPTIONS &
  typeof LIVE_OPTIONS &
  typeof MULTICAST_OPTIONS

/** Every option of the agent, by the name that it has in `AgentConfig`. */
export const OPTIONS = Object.assign({}, ...Object.values(GROUPS)) as Options

const ROWS = new Map<string, OptionRow>(
  Object.entries<Record<string, Omit<OptionRow, 'group'>>>(GROUPS).flatMap(([group, rows]) =>
    Object.entries(rows).map(([name, row]) => [name, { ...row, group }]),
  ),
)

/** A property of `AgentConfig`. */
export type OptionName = keyof typeof OPTIONS

/**
 * The agent's whole configuration. Durations are in milliseconds, sizes in bytes, rates in bytes per second, and paths are absolute.
 * 0 means none where the table says so.
 */
export type AgentConfig = { readonly [Name in OptionName]: ValueOf<(typeof OPTIONS)[Name]> }

/** The names of all options, in the order of the table. */
export const OPTION_NAMES: readonly OptionName[] = Object.keys(OPTIONS) as OptionName[]

/** The row of one option. */
export function optionRow(name: OptionName): OptionRow {
  return ROWS.get(name)!
}

/** The flag of a row without its dashes: `tag` for the option tags. */
export function flagName(row: OptionRow): string {
  return row.flag ?? row.key
}

/** The environment variable of a row: `POLYCAST_GOSSIP_PORT`. */
export function environmentName(row: OptionRow): string {
  return `POLYCAST_${row.key.toUpperCase().replaceAll('-', '_')}`
}

/** Variables that begin with POLYCAST_ but are not options, each with its purpose. */
export const RESERVED_ENVIRONMENT: Readonly<Record<string, string>> = {
  POLYCAST_CONFIG:
    'path of the configuration file, where --config is not given. Without either, root reads /etc/polycast/agent.yaml, unless another data directory is given. Empty means no file',
  POLYCAST_UDP_IMPAIRMENT:
    'faults of the network for tests, in the sockets of multicast: loss=0.02,burst=50,burst-loss=0.01,duplicate=0.01,delay=5,jitter=3,rate=1e6,queue=65536,seed=7',
  POLYCAST_PLAIN_UDP:
    'set to anything, sessions of multicast send and read datagram by datagram, as where the system calls for many are missing',
  POLYCAST_API: 'URL of the agent that the CLI talks to, where --api is not given',
  POLYCAST_SSH_WAY: 'auto, direct or relay: the way of send --ssh, where --ssh-way is not given',
  POLYCAST_TOKEN: 'token that the CLI shows to that agent, where --token-file is not given',
}
