/**
 * A prefix of S3 as one node names it to its owner. The text is a URL, so that a prefix has an owner, versions and shared readings as any
 * URL has.
 *
 *   s3://BUCKET/PREFIX?at=URL [&times=1] [&holder=HASH] [&polycast-signer=MEMBER&polycast-grant=ID]
 *
 * With rules, or if the prefix may be empty, `at` is called `from`, and `choice` holds the deflated JSON of that choice.
 *
 * Like a signature, the signer and the grant are left out of the source's key (source-key.ts).
 */
import { createHash } from 'node:crypto'
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { z } from 'zod'
import { fail } from '../../../../system/errors.ts'
import { MAX_IGNORE_FILE_BYTES, type SourceChoice } from '../../../../outputs/source-choice.ts'
import { decodePercent } from '../../../transfer/sources/location.ts'
import { encodePath, queryText } from '../../../transfer/sources/s3/signature.ts'
import { loggable } from '../source-name.ts'

export interface PrefixUrl {
  readonly bucket: string
  readonly prefix: string
  /** The http(s) URL of the bucket. */
  readonly at: string
  readonly hasTimes: boolean
  readonly choice?: SourceChoice
  /** In a secured cluster, `holderOf` the access key. Other keys may list the same objects without the right to read them. */
  readonly holder?: string
  /** The member that signs the requests, and its id for this order. Missing for an anonymous order. */
  readonly grant?: { readonly signer: string; readonly id: string }
}

/** The most characters of a choice in a URL. The whole URL may have 8,192. */
const MAX_CHOICE_CHARACTERS = 4096

const choiceFields = z.object({ rules: z.optional(z.array(z.string())), allowsEmpty: z.optional(z.literal(true)) })

/** Errors: rules-unusable. */
export function formatPrefixUrl({ bucket, prefix, at, hasTimes, choice, holder, grant }: PrefixUrl): string {
  const query = {
    ...(choice === undefined ? { at } : { from: at, choice: packed(choice) }),
    ...(hasTimes && { times: '1' }),
    ...(holder !== undefined && { holder }),
    ...(grant === undefined ? {} : { 'polycast-signer': grant.signer, 'polycast-grant': grant.id }),
  }
  return `s3://${bucket}/${encodePath(prefix)}?${queryText(query)}`
}

/** Errors: source-unsupported. */
export function parsePrefixUrl(url: string): PrefixUrl {
  const [, bucket, prefix = '', search] = /^s3:\/\/([\w.-]+)\/((?:[^?]*\/)?)\?(.*)$/.exec(url) ?? []
  const query = new URLSearchParams(search)
  const choice = unpacked(query.get('choice'))
  const [at, holder, signer, id] = [choice === undefined ? 'at' : 'from', 'holder', 'polycast-signer', 'polycast-grant'].map(
    (name) => query.get(name) ?? undefined,
  )
  const grant = signer === undefined || id === undefined ? undefined : { signer, id }
  const isBucket = at !== undefined && /^https?:\/\/[^?#]+\/$/.test(at) && URL.canParse(at)
  if (bucket === undefined || !isBucket || (holder !== undefined && grant === undefined))
    throw fail('source-unsupported', { url: loggable(url), reason: 'it is not a valid internal URL of an S3 prefix' })
  return { bucket, prefix: decodePercent(prefix), at, hasTimes: query.has('times'), choice, holder, grant }
}

function packed({ rules, allowsEmpty }: SourceChoice): string {
  const text = deflateRawSync(JSON.stringify({ rules, allowsEmpty })).toString('base64url')
  if (text.length <= MAX_CHOICE_CHARACTERS) return text
  throw fail('rules-unusable', { where: 'the order', reason: `there are too many for an S3 prefix; move some to its .polycastignore` })
}

function unpacked(text: string | null): SourceChoice | undefined {
  if (text === null) return undefined
  try {
    return choiceFields.parse(
      JSON.parse(inflateRawSync(Buffer.from(text, 'base64url'), { maxOutputLength: MAX_IGNORE_FILE_BYTES }).toString()),
    )
  } catch {
    return undefined // The URL is then refused, because it lacks `at`.
  }
}

/** A hash that stands for an access key, which itself must not be written to disk. */
export function holderOf(accessKeyId: string): string {
  return createHash('sha256').update(accessKeyId).digest('hex').slice(0, 32)
}
