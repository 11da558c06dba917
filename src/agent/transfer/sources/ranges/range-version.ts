/** Asks for a range of one version of an object, and checks that an answer is that range of that version. */
import { rangeOf } from '../http-identity.ts'
import type { AnswerHead } from './answer-head.ts'

/** The version that all ranges have to be of. It has no validator if the caller checks the digest of the whole. */
export interface RangeVersion {
  readonly totalBytes: number
  /** A strong one. */
  readonly etag?: string
  /** A strong one, unless there is an ETag. */
  readonly lastModified?: string
}

/** The headers of a request for the bytes from `offset` to before `end`. */
export function rangeHeaders({ etag, lastModified }: RangeVersion, offset: number, end: number): Record<string, string> {
  const condition = etag ?? lastModified
  return { range: `bytes=${offset}-${end - 1}`, ...(condition === undefined ? {} : { 'if-range': condition }) }
}

/**
 * The length of an answer's body, if that holds bytes of the version from `offset` on; else undefined. A range may end before it was asked
 * to (RFC 9110 §15.3.7). The answer has to repeat the validator, because a server may ignore If-Range.
 */
export function bodyBytesOf(
  { status, headers }: Pick<AnswerHead, 'status' | 'headers'>,
  { totalBytes, etag, lastModified }: RangeVersion,
  offset: number,
  end: number,
): number | undefined {
  const isSame = etag === undefined ? lastModified === undefined || headers['last-modified'] === lastModified : headers.etag === etag
  if (!isSame || headers['transfer-encoding'] !== undefined || !/^\d{1,16}$/.test(headers['content-length'] ?? '')) return undefined
  const bytes = Number(headers['content-length'])
  const range = status === 200 ? { first: 0, last: bytes - 1, total: bytes } : status === 206 ? rangeOf(headers) : undefined
  const isRange = range?.first === offset && range.last === offset + bytes - 1 && range.total === totalBytes
  return isRange && bytes > 0 && offset + bytes <= end ? bytes : undefined
}
