/** The flags of `get` and `send` about S3, with the user's own variables and files. */
import type { S3Access } from '../agent/sources/s3/access.ts'
import type { Environment } from '../agent/sources/s3/find-access.ts'
import { failure } from './failure.ts'
import { isOwnHost } from './token.ts'

export interface S3Flags {
  readonly s3Endpoint?: string
  readonly s3Region?: string
  readonly s3PathStyle?: boolean
  readonly s3Profile?: string
  readonly s3Anonymous?: boolean
}

/** The store's settings for the agent at `api`. The secret key does not leave this machine. Errors: aws-settings-unusable, usage. */
export async function s3Access(flags: S3Flags, api: string, environment: Environment): Promise<S3Access> {
  const { s3Endpoint: endpoint, s3Region: region, s3PathStyle: pathStyle, s3Profile: profile, s3Anonymous: anonymous } = flags
  const { findAccess } = await import('../agent/sources/s3/find-access.ts')
  const chosen = {
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(region === undefined ? {} : { region }),
    ...(pathStyle === undefined ? {} : { pathStyle }),
    ...(profile === undefined ? {} : { profile }),
    ...(anonymous === undefined ? {} : { anonymous }),
  }
  const access = await findAccess(chosen, environment)
  const { protocol, hostname, host } = new URL(api)
  if (access.credentials === undefined || isOwnHost(hostname)) return access
  if (protocol !== 'https:')
    throw await failure('usage', { reason: `Keys for S3 would go to another machine in plain text; write --api https://${host}.` })
  const { secretAccessKey = '', ...others } = access.credentials
  const { dayKeyOf } = await import('../agent/sources/s3/signature.ts')
  const { DEFAULT_REGION } = await import('../agent/sources/s3/bucket.ts')
  const dayKey = dayKeyOf(secretAccessKey, { region: access.region ?? DEFAULT_REGION, now: Date.now() })
  return { ...access, credentials: { ...others, dayKey } }
}
