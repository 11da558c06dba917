/** Finds the configuration file. Every command uses this one rule, so they all mean the same agent. It loads fast, for the command line. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'

/** The data directory of root, and of the service. */
export const SYSTEM_DATA_DIRECTORY = '/var/lib/polycast'
/** The configuration of the agent that has this data directory. */
export const SYSTEM_CONFIG = '/etc/polycast/agent.yaml'

interface ConfigClues {
  /** The values of --config and --data. */
  readonly file?: string
  readonly data?: string
  readonly environment: Readonly<Record<string, string | undefined>>
}

interface Host {
  readonly isRoot: boolean
  readonly exists: (path: string) => boolean
}

/**
 * Returns the file that --config or POLYCAST_CONFIG names; an empty name means none. Otherwise the machine's own agent reads
 * `SYSTEM_CONFIG`, if it exists. An agent with another data directory does not, since it would take the name and ports of the first.
 */
export function findConfigFile(
  { file, data, environment }: ConfigClues,
  { isRoot, exists }: Host = { isRoot: process.getuid?.() === 0, exists: existsSync },
): string | undefined {
  const named = file ?? environment['POLYCAST_CONFIG']
  if (named !== undefined) return named === '' ? undefined : resolve(named)
  const directory = data ?? environment['POLYCAST_DATA']
  const isSystemAgent = directory === undefined ? isRoot : resolve(directory) === SYSTEM_DATA_DIRECTORY
  return isSystemAgent && exists(SYSTEM_CONFIG) ? SYSTEM_CONFIG : undefined
}
