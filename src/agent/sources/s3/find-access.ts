/**
 * Finds endpoint, region and keys in the same places and order as AWS's command line: explicit choices, then the variables `AWS_*`, then a
 * profile of the files in `~/.aws`.
 * No service is asked and no program is run for keys, so there is no instance metadata, SSO or role.
 */
import { homedir } from 'node:os'
import { join } from 'node:path'
import { fail } from '../../base/errors.ts'
import type { S3Access, S3Choices, S3Credentials } from './access.ts'
import { readAwsFile, type Section } from './aws-file.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** The first of some variables that is set and not empty. */
type Variable = (...names: string[]) => string | undefined

interface Profile {
  readonly name: string
  readonly settings: Section
  /** The section `[services NAME]` that it names. */
  readonly services: Section | undefined
  /** The file that has its keys. */
  readonly keysFile: string
}

/** Settings by which a profile gets its keys from a service or a program. */
const FETCHED_BY = ['role_arn', 'sso_session', 'sso_start_url', 'web_identity_token_file']

/** All settings that this process can find. The others are left out. Errors: aws-settings-unusable. */
export async function findAccess(chosen: S3Choices, environment: Environment): Promise<S3Access> {
  const variable: Variable = (...names) => names.map((name) => environment[name]?.trim()).find(Boolean)
  const profile = await readProfile(chosen.profile ?? variable('AWS_PROFILE', 'AWS_DEFAULT_PROFILE'), variable)
  const { settings } = profile
  const endpoint = chosen.endpoint ?? endpointOf(profile, variable)
  const region = chosen.region ?? variable('AWS_REGION', 'AWS_DEFAULT_REGION') ?? settings.get('region')
  const style = settings.get('s3.addressing_style')?.toLowerCase()
  const pathStyle = chosen.pathStyle ?? (style === 'path' || style === 'virtual' ? style === 'path' : undefined)
  const place = {
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(region === undefined ? {} : { region }),
    ...(pathStyle === undefined ? {} : { pathStyle }),
  }
  if (chosen.anonymous === true) return { ...place, anonymous: true }
  // A profile that was chosen goes before the variables; one that a variable names does not.
  const credentials = (chosen.profile === undefined ? keysOfVariables(variable) : undefined) ?? keysOfProfile(profile)
  return credentials === undefined ? place : { ...place, credentials }
}

async function readProfile(named: string | undefined, variable: Variable): Promise<Profile> {
  const home = variable('HOME') ?? homedir()
  const pathOf = (name: string, file: string): string => variable(name)?.replace(/^~(?=\/)/, () => home) ?? join(home, '.aws', file)
  const keysPath = pathOf('AWS_SHARED_CREDENTIALS_FILE', 'credentials')
  const configPath = pathOf('AWS_CONFIG_FILE', 'config')
  const [keysFile, configFile] = await Promise.all([readAwsFile(keysPath), readAwsFile(configPath)])
  const name = named ?? 'default'
  // Each file has one right form, and people mix them up.
  const keys = keysFile.get(name) ?? keysFile.get(`profile ${name}`)
  const config = configFile.get(`profile ${name}`) ?? configFile.get(name)
  if (name !== 'default' && keys === undefined && config === undefined)
    throw fail('aws-settings-unusable', { reason: `the profile "${name}" is neither in ${keysPath} nor in ${configPath}` })
  const settings = new Map([...(config ?? []), ...(keys ?? [])])
  const services = configFile.get(`services ${settings.get('services')}`)
  return { name, settings, services, keysFile: keys?.has('aws_access_key_id') === true ? keysPath : configPath }
}

function endpointOf({ settings, services }: Profile, variable: Variable): string | undefined {
  const isIgnored = variable('AWS_IGNORE_CONFIGURED_ENDPOINT_URLS') ?? settings.get('ignore_configured_endpoint_urls')
  if (isIgnored?.toLowerCase() === 'true') return undefined
  const ofProfile = services?.get('s3.endpoint_url') ?? settings.get('endpoint_url') ?? settings.get('s3.endpoint_url')
  return variable('AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL') ?? ofProfile
}

function keysOfVariables(variable: Variable): S3Credentials | undefined {
  return keysOf((name) => variable(name.toUpperCase()), 'the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY')
}

function keysOfProfile({ name, settings, keysFile }: Profile): S3Credentials | undefined {
  const fetchedBy = [...FETCHED_BY, ...(settings.has('aws_access_key_id') ? [] : ['credential_process'])].find((one) => settings.has(one))
  if (fetchedBy === undefined) return keysOf((setting) => settings.get(setting), `the profile "${name}" in ${keysFile}`)
  throw fail('aws-settings-unusable', { reason: `the profile "${name}" gets its keys by ${fetchedBy}, which Polycast does not follow` })
}

function keysOf(read: (name: string) => string | undefined, origin: string): S3Credentials | undefined {
  const accessKeyId = read('aws_access_key_id')
  const secretAccessKey = read('aws_secret_access_key')
  const sessionToken = read('aws_session_token') ?? read('aws_security_token')
  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined
  if (accessKeyId === undefined || secretAccessKey === undefined)
    throw fail('aws-settings-unusable', { reason: `the ${accessKeyId === undefined ? 'access' : 'secret'} key is missing from ${origin}` })
  return { accessKeyId, secretAccessKey, ...(sessionToken === undefined ? {} : { sessionToken }), origin }
}
