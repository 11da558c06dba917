/** The flags of `get` and `send` about the source of a URL. */
import type { GetOrder } from '../agent/deliveries/gets.ts'
import { readHeaders } from './headers.ts'

export interface SourceFlags {
  readonly header?: readonly string[]
  readonly fresh?: boolean
  readonly staleIfError?: boolean
  readonly sourceKey?: string
}

/** What an order says of its source. Errors: usage, path-not-found, path-not-readable. */
export async function sourceFields(flags: SourceFlags): Promise<Pick<GetOrder, 'headers' | 'fresh' | 'staleIfError' | 'sourceKey'>> {
  const { header, fresh, staleIfError, sourceKey } = flags
  const headers = await readHeaders(header)
  return {
    ...(headers === undefined ? {} : { headers }),
    ...(fresh === true ? { fresh } : {}),
    ...(staleIfError === undefined ? {} : { staleIfError }),
    ...(sourceKey === undefined ? {} : { sourceKey }),
  }
}
