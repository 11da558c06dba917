/** Gathers the inputs of the configuration: the file, the environment and facts of this machine. */

import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { homedir, hostname, networkInterfaces } from 'node:os'
import { join, resolve } from 'node:path'
import { formatAddress, isUnspecified } from '../../../system/network/addresses.ts'
import { fail } from '../../../system/errors.ts'
import { explainError } from '../../../system/errno.ts'
import { textOf } from '../../../system/files/text-file.ts'
import { certifiedName } from '../../credentials/certificates/certified-name.ts'
import { hasSecrets } from '../../credentials/certificates/prepare-trust.ts'
import { memoryBytes, usableCores } from '../../../system/memory/process-limits.ts'
import { findConfigFile } from './config-path.ts'
import type { AgentConfig } from './options.ts'
import { dataDirectoryIn, resolveConfig, type ConfigSources, type HostFacts, type ResolvedConfig } from './resolve.ts'
import type { RawValue } from './option-kinds.ts'

/** The largest configuration file that is read. */
const MAX_FILE_BYTES = 1_048_576

interface ConfigInputs {
  /** The value of --config. `findConfigFile` has the default. */
  readonly file?: string
  readonly flags: Readonly<Record<string, RawValue>>
  readonly environment: Readonly<Record<string, string | undefined>>
  /** Gives the configuration that the agent will have once it is secured: for the commands that secure it. */
  readonly isSecuring?: boolean
  /** Allows a name that differs from the certificate's. */
  readonly mayRename?: boolean
}

/** Loads the configuration of this process. Throws like `resolveConfig`. */
export async function loadConfig(given: ConfigInputs): Promise<ResolvedConfig> {
  const host = {
    ...hostFacts(given.environment),
    mayRename: given.mayRename === true,
    ...(given.isSecuring === true ? { isSecured: () => true } : {}),
  }
  return resolveConfig({ ...(await sourcesOf(given)), host })
}

/** Finds the data directory without looking at any other option. Errors: config-unreadable, config-invalid. */
export async function findDataDirectory(given: ConfigInputs): Promise<string> {
  return dataDirectoryIn({ ...(await sourcesOf(given)), host: hostFacts(given.environment) })
}

async function sourcesOf(given: ConfigInputs): Promise<Omit<ConfigSources, 'host'>> {
  const path = configFileOf(given)
  const common = { environment: given.environment, flags: given.flags }
  if (path === undefined) return common
  const text = await readText(path)
  // Loaded lazily: the YAML library takes 50 ms, and an agent without a file does not need it.
  const { readConfigText } = await import('./file.ts')
  return { ...common, file: { path, entries: readConfigText(path, text) } }
}

/** The file that `loadConfig` reads for these inputs, if any. */
export function configFileOf({ file, flags: { data }, environment }: ConfigInputs): string | undefined {
  return findConfigFile({ file, data: typeof data === 'string' ? data : undefined, environment })
}

/** The URL at which programs of this machine reach the agent's API. */
export function apiOf({ httpBind, httpPort }: AgentConfig): string {
  return `http://${formatAddress(isUnspecified(httpBind) ? '127.0.0.1' : httpBind, httpPort)}`
}

/** The configuration of this machine's agent, for a command that has the flags --data and --config. Throws like `resolveConfig`. */
export function loadLocalConfig(
  { data, config }: { readonly data?: string; readonly config?: string },
  { flags, isSecuring = false }: Partial<Pick<ConfigInputs, 'flags' | 'isSecuring'>> = {},
): Promise<ResolvedConfig> {
  return loadConfig({ file: config, flags: data === undefined ? { ...flags } : { ...flags, data }, environment: process.env, isSecuring })
}

/** The facts of this machine that defaults depend on. */
export function hostFacts(environment: Readonly<Record<string, string | undefined>>): HostFacts {
  return {
    hostName: hostname(),
    homeDirectory: homedir(),
    isRoot: process.getuid?.() === 0,
    stateDirectory:
      environment['XDG_STATE_HOME']?.startsWith('/') === true ? environment['XDG_STATE_HOME'] : resolve(homedir(), '.local/state'),
    cores: usableCores(),
    memoryBytes: memoryBytes(),
    currentDirectory: process.cwd(),
    interfaceAddresses: Object.values(networkInterfaces())
      .flatMap((addresses) => addresses ?? [])
      .filter((address) => !address.internal && !address.address.startsWith('fe80:'))
      .map((address) => address.address),
    isSecured: hasSecrets,
    isIssuing: (dataDirectory) => existsSync(join(dataDirectory, 'trust', 'authority.key')),
    certifiedName,
  }
}

async function readText(path: string): Promise<string> {
  let bytes: Buffer
  try {
    bytes = await readFile(path)
  } catch (error) {
    throw fail('config-unreadable', { path, reason: explainError(error) }, error)
  }
  if (bytes.length > MAX_FILE_BYTES) throw fail('config-unreadable', { path, reason: `it has more than ${MAX_FILE_BYTES} bytes` })
  try {
    return textOf(bytes)
  } catch (error) {
    throw fail('config-unreadable', { path, reason: explainError(error) }, error)
  }
}
