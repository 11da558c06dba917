/**
 * A prefix of S3 as one node names it to its owner. The text is a URL, so that a prefix has an owner, versions and shared readings as any
 * URL has.
 *
 *   s3://BUCKET/PREFIX?at=URL [&times=1] [&holder=HASH] [&polycast-signer=MEMBER&polycast-grant=ID]
 *
 * Like a signature, the signer and the grant are left out of the source's key (source-key.ts).
 */
import { createHash } from 'node:crypto'
import { fail } from '../base/errors.ts'
import { decodePercent } from '../sources/location.ts'
import { encodePath, queryText } from '../sources/s3/signature.ts'
import { loggable } from './source-name.ts'

export interface PrefixUrl {
  readonly bucket: string
  readonly prefix: string
  /** The http(s) URL of the bucket. */
  readonly at: string
  readonly hasTimes: boolean
  /** In a secured cluster, `holderOf` the access key. Other keys may list the same objects without the right to read them. */
  readonly holder?: string | undefined
  /** The member that signs the requests, and its id for this order. Missing for an anonymous order. */
  readonly grant?: { readonly signer: string; readonly id: string } | undefined
}

export function formatPrefixUrl({ bucket, prefix, at, hasTimes, holder, grant }: PrefixUrl): string {
  const query = {
    at,
    ...(hasTimes ? { times: '1' } : {}),
    ...(holder === undefined ? {} : { holder }),
    ...(grant === undefined ? {} : { 'polycast-signer': grant.signer, 'polycast-grant': grant.id }),
  }
  return `s3://${bucket}/${encodePath(prefix)}?${queryText(query)}`
}

/** Errors: source-unsupported. */
export function parsePrefixUrl(url: string): PrefixUrl {
  const [, bucket, prefix = '', search] = /^s3:\/\/([\w.-]+)\/((?:[^?]*\/)?)\?(.*)$/.exec(url) ?? []
  const query = new URLSearchParams(search)
  const [at, holder, signer, id] = ['at', 'holder', 'polycast-signer', 'polycast-grant'].map((name) => query.get(name) ?? undefined)
  const grant = signer === undefined || id === undefined ? undefined : { signer, id }
  const isBucket = at !== undefined && /^https?:\/\/[^?#]+\/$/.test(at) && URL.canParse(at)
  if (bucket === undefined || !isBucket || (holder !== undefined && grant === undefined))
    throw fail('source-unsupported', { url: loggable(url), reason: 'it is no prefix of S3 as nodes name it to each other' })
  return { bucket, prefix: decodePercent(prefix), at, hasTimes: query.has('times'), holder, grant }
}

/** A hash that stands for an access key, which itself must not be written to disk. */
export function holderOf(accessKeyId: string): string {
  return createHash('sha256').update(accessKeyId).digest('hex').slice(0, 32)
}
