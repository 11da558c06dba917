/** The flags of `get` and `send` about S3, with the user's own variables and files. */
import { randomBytes } from 'node:crypto'
import type { S3Access, S3Credentials } from '../../agent/transfer/sources/s3/access.ts'
import type { Environment, KeyOptions } from '../../agent/transfer/sources/s3/find-access.ts'
import type { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import { isOwnHost } from '../client/token.ts'

export interface S3Flags {
  readonly s3Endpoint?: string
  readonly s3Region?: string
  readonly s3PathStyle?: boolean
  readonly s3Profile?: string
  readonly s3Anonymous?: boolean
}

/** Keys are renewed after half of their life, but within these bounds. */
const MIN_RENEWAL_MS = 1000
const MAX_RENEWAL_MS = 3_600_000

/** The store's settings for the agent at `api`. The secret key does not leave this machine. Errors: aws-settings-unusable, usage. */
export async function s3Access(flags: S3Flags, api: string, environment: Environment, options: KeyOptions = {}): Promise<S3Access> {
  const { s3Endpoint: endpoint, s3Region: region, s3PathStyle: pathStyle, s3Profile: profile, s3Anonymous: anonymous } = flags
  const { findAccess } = await import('../../agent/transfer/sources/s3/find-access.ts')
  const chosen = {
    endpoint,
    region,
    pathStyle,
    profile,
    anonymous,
  }
  const access = withRenewalId(await findAccess(chosen, environment, options))
  const { protocol, hostname, host } = new URL(api)
  if (access.credentials === undefined || isOwnHost(hostname)) return access
  if (protocol !== 'https:')
    throw await failure('usage', { reason: `Keys for S3 would go to another machine in plain text; use --api https://${host}.` })
  const { secretAccessKey = '', ...others } = access.credentials
  const { dayKeyOf } = await import('../../agent/transfer/sources/s3/signature.ts')
  const { DEFAULT_REGION } = await import('../../agent/transfer/sources/s3/bucket.ts')
  const { defaultRegion = DEFAULT_REGION, ...place } = access
  const dayKey = dayKeyOf(secretAccessKey, { region: access.region ?? defaultRegion, now: Date.now() })
  return { ...place, region: dayKey.region, credentials: { ...others, dayKey } }
}

/** Gives the agent newer keys for an order, as long as the command runs. Does nothing for keys that do not expire. */
export function renewKeys(context: Context, flags: S3Flags, environment: Environment, keys: S3Credentials): void {
  const { api, closed: signal } = context
  const { renewalId, expiresAt = 0 } = keys
  const leftMs = expiresAt - Date.now()
  if (renewalId === undefined || signal.aborted) return
  const renew = async (): Promise<S3Credentials> => {
    const { credentials = keys } = await s3Access(flags, api.url, environment, { signal })
    await api.json('PUT /v1/s3-keys/{id}', { path: { id: renewalId }, body: credentials, signal })
    return { ...credentials, renewalId }
  }
  // A failure is tried again while the keys hold. Afterwards the order fails with the store's refusal, if it still needs them.
  const next = async (): Promise<void> => {
    const renewed = await renew().catch(() => keys)
    const end = renewed.expiresAt ?? 0
    if (end > Math.min(expiresAt, Date.now())) renewKeys(context, flags, environment, renewed)
  }
  setTimeout(() => void next(), Math.min(MAX_RENEWAL_MS, Math.max(MIN_RENEWAL_MS, leftMs / 2))).unref()
}

function withRenewalId(access: S3Access): S3Access {
  const { credentials } = access
  if (credentials?.expiresAt === undefined) return access
  return { ...access, credentials: { ...credentials, renewalId: randomBytes(16).toString('hex') } }
}
