/** The flags of `get` and `send` about the source of a URL. */
import { unlessEmpty } from '../../core/lib/json/optional-fields.ts'
import type { GetOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { idleFieldOf } from '../../core/lib/hazards/idle-fields.ts'
import type { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import { readHeaders } from './headers.ts'
import type { RuleFlag } from './rule-flags.ts'
import type { S3Flags } from './s3-flags.ts'

export interface SourceFlags extends S3Flags {
  readonly header?: readonly string[]
  readonly fresh?: boolean
  readonly staleIfError?: boolean
  readonly sourceKey?: string
  readonly rules?: readonly RuleFlag[]
}

type SourceFields = Pick<GetOrder, 'headers' | 'fresh' | 'staleIfError' | 'sourceKey' | 's3' | 'hub'>

/** Whether a source is a repository of Hugging Face's hub, whose patterns are those of `hf download`. */
export function isHubSource(source: string): boolean {
  return /^hf:\/\//i.test(source)
}

/** The source fields of an order for this agent. Errors: usage, path-not-found, path-not-readable, aws-settings-unusable. */
export async function sourceFields(
  source: string,
  flags: SourceFlags & { readonly times?: boolean; readonly dest?: string },
  api: Context['api'],
): Promise<SourceFields> {
  const { header, fresh, staleIfError, sourceKey } = flags
  const headers = await readHeaders(header)
  const ofS3 = Object.fromEntries(Object.entries(flags).filter(([name]) => name.startsWith('s3')))
  const reason = idleFieldOf({ source, dest: flags.dest, headers, staleIfError, sourceKey, s3: ofS3, placing: { times: flags.times } })
  if (reason !== undefined) throw await failure('usage', { reason })
  const s3 = /^s3:\/\//i.test(source) ? await (await import('./s3-flags.ts')).s3Access(flags, api.url, process.env) : undefined
  const hub = isHubSource(source) ? await (await import('./hub-flags.ts')).hubAccess(flags.rules ?? [], api.url, process.env) : {}
  const endpoint = hub.endpoint && (await (await import('../cache/cache-address.ts')).upstreamBehind(hub.endpoint, api))
  return {
    headers,
    fresh: fresh || undefined,
    staleIfError,
    sourceKey,
    s3,
    hub: unlessEmpty({ ...hub, endpoint: endpoint || hub.endpoint }),
  }
}

/** Keeps an order's keys for S3 from expiring while this command runs. */
export async function keepKeys({ s3 }: SourceFields, flags: SourceFlags, context: Context): Promise<void> {
  if (s3?.credentials !== undefined) (await import('./s3-flags.ts')).renewKeys(context, flags, process.env, s3.credentials)
}
