/**
 * Finds endpoint, region and keys in the same places and order as AWS's command line: explicit choices, then the variables `AWS_*`, then a
 * profile of the files in `~/.aws`, then a container's endpoint and instance metadata.
 *
 * Keys that are written down are read here. For all others this module only chooses one of AWS's providers (renewed-keys.ts). The chain of
 * AWS's package is not used: after a provider has failed it goes on to the next, which hides the cause and may sign as somebody else.
 */
import { homedir } from 'node:os'
import { join } from 'node:path'
import { fail } from '../../../../system/errors.ts'
import { proxySettings } from '../proxies/proxy.ts'
import type { S3Access, S3Choices, S3Credentials } from './access.ts'
import { formatAwsFile, plainName, readAwsFile, type Section } from './aws-file.ts'
import { DEFAULT_REGION } from './bucket.ts'
import type { KeyRequest } from './key-service.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** How services and programs are asked for keys. */
export interface KeyOptions {
  /** Default: false. */
  readonly mayAskInstanceMetadata?: boolean
  /** Default: the proxies of the environment. */
  readonly http?: KeyRequest['http']
  readonly timeoutMs?: number
  /** Ends the wait early. */
  readonly signal?: AbortSignal
}

/** The first of some variables that is set and not empty. */
type Variable = (...names: string[]) => string | undefined

interface Profile {
  readonly name: string
  readonly settings: Section
  /** The section `[services NAME]` that the profile names. */
  readonly services: Section | undefined
  /** The file that holds the profile's keys. */
  readonly keysFile: string
  readonly paths: readonly string[]
  /** All profiles by their bare names, each joined from both files, and the sections of sessions and services. */
  readonly sections: ReadonlyMap<string, Section>
}

type Provider = Pick<KeyRequest, 'provider' | 'origin'>

/** Settings by which a profile gets its keys from a service, even if it holds some. */
const BEFORE_KEYS = ['role_arn', 'sso_session', 'sso_start_url', 'web_identity_token_file']
const AFTER_KEYS = ['login_session', 'credential_process']
/** The timeout is long, because a program that supplies keys may wait for its user to log in. */
const DEFAULT_TIMEOUT_MS = 600_000

/** All settings that this process can find. The others are left out. Errors: aws-settings-unusable. */
export async function findAccess(chosen: S3Choices, environment: Environment, options: KeyOptions = {}): Promise<S3Access> {
  const variable: Variable = (...names) => names.map((name) => environment[name]?.trim()).find(Boolean)
  const profile = await readProfile(chosen.profile ?? variable('AWS_PROFILE', 'AWS_DEFAULT_PROFILE'), variable)
  const place = placeOf(chosen, profile, variable)
  if (chosen.anonymous === true) return { ...place, anonymous: true }
  const mayAskInstance = options.mayAskInstanceMetadata === true && !isTrue(variable('AWS_EC2_METADATA_DISABLED'))
  // An explicitly chosen profile takes precedence over keys in variables. A profile that only a variable names does not.
  const found =
    (chosen.profile === undefined ? keysOfVariables(variable, profile) : undefined) ??
    keysOfProfile(profile, mayAskInstance) ??
    keysOfMachine(variable, mayAskInstance)
  if (found === undefined) return place
  if (!('provider' in found)) return { ...place, credentials: found }
  const { renewedKeys } = await import('./renewed-keys.ts')
  const caBundle = variable('AWS_CA_BUNDLE') ?? profile.settings.get('ca_bundle')
  const credentials = await renewedKeys(
    {
      ...found,
      profile: plainName(profile.name),
      region: place.region ?? place.defaultRegion ?? DEFAULT_REGION,
      paths: profile.paths,
      settingsText: formatAwsFile(profile.sections),
      environment: { ...environment, ...(caBundle === undefined ? {} : { AWS_CA_BUNDLE: caBundle }) },
      http: options.http ?? { proxies: proxySettings({ httpProxy: '', httpsProxy: '', noProxy: '' }, environment) },
      timeoutMs: options.timeoutMs ?? DEFAULT_TIMEOUT_MS,
    },
    options.signal,
  )
  return { ...place, credentials }
}

async function readProfile(named: string | undefined, variable: Variable): Promise<Profile> {
  const home = variable('HOME') ?? homedir()
  const pathOf = (name: string, file: string): string => variable(name)?.replace(/^~(?=\/)/, () => home) ?? join(home, '.aws', file)
  const keysPath = pathOf('AWS_SHARED_CREDENTIALS_FILE', 'credentials')
  const configPath = pathOf('AWS_CONFIG_FILE', 'config')
  const [keysFile, configFile] = await Promise.all([readAwsFile(keysPath), readAwsFile(configPath)])
  // The config file calls a section `profile NAME`, and the credentials file just `NAME`. People mix them up, so both forms are accepted.
  const keysIn = (name: string): Section | undefined => keysFile.get(name) ?? keysFile.get(`profile ${name}`)
  const joined = (name: string): Section =>
    new Map([...(configFile.get(`profile ${name}`) ?? configFile.get(name) ?? []), ...(keysIn(name) ?? [])])
  const names = [...configFile.keys(), ...keysFile.keys()].map((name) => name.replace(/^profile /, ''))
  const sections = new Map(names.map((name) => [name, joined(name)]))
  const name = named ?? 'default'
  if (name !== 'default' && !sections.has(name))
    throw fail('aws-settings-unusable', { reason: `the profile "${name}" is neither in ${keysPath} nor in ${configPath}` })
  const settings = joined(name)
  return {
    name,
    settings,
    services: sections.get(`services ${settings.get('services')}`),
    keysFile: ['aws_access_key_id', 'aws_secret_access_key'].some((key) => keysIn(name)?.has(key)) ? keysPath : configPath,
    paths: [keysPath, configPath],
    sections,
  }
}

function placeOf(chosen: S3Choices, profile: Profile, variable: Variable): S3Access {
  const { settings } = profile
  const { region } = chosen
  const endpoint = chosen.endpoint ?? endpointOf(profile, variable)
  const defaultRegion = variable('AWS_REGION', 'AWS_DEFAULT_REGION') ?? settings.get('region')
  const style = settings.get('s3.addressing_style')?.toLowerCase()
  const pathStyle = chosen.pathStyle ?? (style === 'path' || style === 'virtual' ? style === 'path' : undefined)
  const isOn = (name: string): boolean =>
    endpoint === undefined && isTrue(variable(`AWS_${name.toUpperCase()}`) ?? settings.get(`s3.${name}`) ?? settings.get(name))
  return {
    endpoint,
    ...(region === undefined ? (defaultRegion === undefined ? {} : { defaultRegion }) : { region }),
    pathStyle,
    fips: isOn('use_fips_endpoint') ? true : undefined,
    dualStack: isOn('use_dualstack_endpoint') ? true : undefined,
  }
}

function endpointOf({ settings, services }: Profile, variable: Variable): string | undefined {
  if (isTrue(variable('AWS_IGNORE_CONFIGURED_ENDPOINT_URLS') ?? settings.get('ignore_configured_endpoint_urls'))) return undefined
  const ofProfile = services?.get('s3.endpoint_url') ?? settings.get('endpoint_url') ?? settings.get('s3.endpoint_url')
  return variable('AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL') ?? ofProfile
}

function keysOfVariables(variable: Variable, { settings }: Profile): S3Credentials | Provider | undefined {
  const keys = keysOf((name) => variable(name.toUpperCase()), 'the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY')
  // A profile's role takes precedence over a pod's role.
  if (keys !== undefined || variable('AWS_WEB_IDENTITY_TOKEN_FILE') === undefined || settings.has('role_arn')) return keys
  if (variable('AWS_ROLE_ARN') !== undefined) return { provider: 'web-identity', origin: 'the role in AWS_ROLE_ARN' }
  throw fail('aws-settings-unusable', { reason: 'AWS_WEB_IDENTITY_TOKEN_FILE is set, and AWS_ROLE_ARN is not' })
}

function keysOfProfile(profile: Profile, mayAskInstance: boolean): S3Credentials | Provider | undefined {
  const { name, settings, keysFile } = profile
  const fetchedBy = [...BEFORE_KEYS, ...(settings.has('aws_access_key_id') ? [] : AFTER_KEYS)].find((one) => settings.has(one))
  if (fetchedBy === undefined) return keysOf((setting) => settings.get(setting), `the profile "${name}" in ${keysFile}`)
  const origin = `the profile "${name}" (${fetchedBy})`
  // The provider for profiles would run a program twice if its keys expire soon.
  if (fetchedBy === 'credential_process') return { provider: 'program', origin }
  if (mayAskInstance || !needsInstanceMetadata(profile)) return { provider: 'profile', origin }
  const reason = `the profile "${name}" needs instance metadata, which only an agent with the option s3-instance-metadata asks`
  throw fail('aws-settings-unusable', { reason })
}

function needsInstanceMetadata({ name, sections }: Profile): boolean {
  const names = new Set([name])
  // The loop also visits the names that it adds.
  for (const one of names) names.add(sections.get(one)?.get('source_profile') ?? one)
  return [...names].some((one) => sections.get(one)?.get('credential_source') === 'Ec2InstanceMetadata')
}

function keysOfMachine(variable: Variable, mayAskInstance: boolean): Provider | undefined {
  if (variable('AWS_CONTAINER_CREDENTIALS_RELATIVE_URI', 'AWS_CONTAINER_CREDENTIALS_FULL_URI') !== undefined)
    return { provider: 'container', origin: "the container's endpoint" }
  return mayAskInstance ? { provider: 'instance', origin: 'instance metadata' } : undefined
}

function keysOf(read: (name: string) => string | undefined, origin: string): S3Credentials | undefined {
  const accessKeyId = read('aws_access_key_id')
  const secretAccessKey = read('aws_secret_access_key')
  const sessionToken = read('aws_session_token') ?? read('aws_security_token')
  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined
  if (accessKeyId === undefined || secretAccessKey === undefined)
    throw fail('aws-settings-unusable', { reason: `the ${accessKeyId === undefined ? 'access' : 'secret'} key is missing from ${origin}` })
  return { accessKeyId, secretAccessKey, sessionToken, origin }
}

function isTrue(text: string | undefined): boolean {
  return text?.toLowerCase() === 'true'
}
