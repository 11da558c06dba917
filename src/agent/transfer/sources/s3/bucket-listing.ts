/** The objects below a prefix, page by page (ListObjectsV2, Amazon S3 API Reference). */
import { fail } from '../../../../system/errors.ts'
import { createHttpSource, openConnections, type HttpSourceOptions } from '../http-source.ts'
import { decodePercent } from '../location.ts'
import { readUpTo } from '../read-up-to.ts'
import { elements, textIn } from './xml.ts'

export interface ListedObject {
  readonly key: string
  readonly bytes: number
  /** The ETag without quotes; empty if the store names none. */
  readonly etag: string
  /** Milliseconds since 1970; 0 where the store names none. */
  readonly modifiedAt: number
  /** Set if the object's storage class allows reading it only while it is restored. */
  readonly isInArchiveClass?: true
}

export interface Page {
  readonly objects: readonly ListedObject[]
  /** Leads to the next page; undefined on the last one. */
  readonly token: string | undefined
}

export interface ListingRequest {
  /** `s3://bucket/prefix/`, for error messages. */
  readonly location: string
  readonly pageUrl: (token: string | undefined) => Promise<string>
  readonly http: HttpSourceOptions
  readonly signal: AbortSignal
}

/** A page of 1,000 of the longest keys has 4 MB. */
const MAX_PAGE_BYTES = 16 * 1024 * 1024
/** A store may give empty pages where many objects were deleted. More than this many in a row count as an endless listing. */
const MAX_EMPTY_PAGES = 1000
const MAX_TOKEN_CHARACTERS = 8192

/** Yields the objects, with only one page in memory at a time. Errors: source-…, cancelled. */
export async function* listObjects({ location, pageUrl, http, signal }: ListingRequest): AsyncGenerator<ListedObject, void> {
  const broken = (reason: string): Error => fail('source-failed', { url: location, reason: `its listing ${reason}` })
  const connections = openConnections(http)
  try {
    let emptyPages = 0
    let token: string | undefined
    do {
      const { chunks } = await createHttpSource(new URL(await pageUrl(token)), { ...http, connections }).open({ signal })
      const body = await readUpTo(chunks, MAX_PAGE_BYTES)
      if (body.length > MAX_PAGE_BYTES) throw broken(`has a page of more than ${MAX_PAGE_BYTES} bytes`)
      const page = parsePage(body.toString())
      if (typeof page === 'string') throw broken(page)
      emptyPages = page.objects.length === 0 ? emptyPages + 1 : 0
      if (emptyPages > MAX_EMPTY_PAGES || (token !== undefined && page.token === token)) throw broken('does not come to an end')
      yield* page.objects
      token = page.token
    } while (token !== undefined)
  } finally {
    connections.close()
  }
}

/** Parses a page, or returns the problem as a string. An incomplete listing must never pass for a whole one. */
export function parsePage(xml: string): Page | string {
  if (!xml.trimEnd().endsWith('</ListBucketResult>')) return 'is not a listing of S3: check the endpoint and the path style'
  const isEncoded = textIn(xml, 'EncodingType') === 'url'
  const objects: ListedObject[] = []
  for (const element of elements(xml, 'Contents')) {
    const key = textIn(element, 'Key')
    const size = textIn(element, 'Size') ?? ''
    if (key === undefined || !/^\d{1,15}$/.test(size)) return 'has an object without a key or a size'
    objects.push({
      // Amazon writes a space as a plus sign.
      key: isEncoded ? decodePercent(key.replaceAll('+', ' ')) : key,
      bytes: Number(size),
      etag: bareEtag(textIn(element, 'ETag') ?? ''),
      modifiedAt: Math.max(0, Date.parse(textIn(element, 'LastModified') ?? '') || 0),
      isInArchiveClass: /^(?:GLACIER|DEEP_ARCHIVE)$/.test(textIn(element, 'StorageClass') ?? '') ? true : undefined,
    })
  }
  if (textIn(xml, 'IsTruncated') !== 'true') return { objects, token: undefined }
  const token = textIn(xml, 'NextContinuationToken') ?? ''
  if (token === '' || token.length > MAX_TOKEN_CHARACTERS) return 'is cut short without a way to the rest: the store lacks ListObjectsV2'
  return { objects, token }
}

/** An ETag without quotes and `W/`, so that those of listings and of headers can be compared. */
export function bareEtag(etag: string): string {
  return etag.replace(/^W\//, '').replaceAll('"', '')
}
