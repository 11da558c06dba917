/** Which version of a content an HTTP answer belongs to, and whether two answers belong to the same. */
import { hash } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { parseJson } from '../../../core/lib/unknown-values.ts'
import { isFixedDate } from './fixed-dates.ts'
import type { Validator } from './source.ts'

/** The properties of the whole content, from an answer's headers. Kept as the validator of a partial content. */
export interface Identity {
  readonly kind: 'http'
  /** With its quotes, and `W/` before them where it is weak. */
  readonly etag?: string
  readonly lastModified?: string
  /** True when Last-Modified is old enough that a second change within its second is impossible (RFC 9110 §8.8.2.2). */
  readonly isDateStrong: boolean
  /** The content coding that the bytes are stored in, where the server names one. */
  readonly coding?: string
  readonly totalBytes: number | undefined
  /** A hash of the path to which redirects have led, if there were any. */
  readonly redirectedTo?: string
  /** See `withDateBelieved`. */
  readonly isDateBelieved?: true
}

const HASH = /[0-9a-f]{32}/i

/** Reads the identity off an answer: a 200, or a 206 whose Content-Range tells the whole length. */
export function identify(status: number, headers: IncomingHttpHeaders): Identity {
  const etag = headers.etag
  const lastModified = headers['last-modified']
  const coding = headers['content-encoding']
  const age = Date.parse(headers.date ?? '') - Date.parse(lastModified ?? '')
  return {
    kind: 'http',
    etag,
    lastModified,
    isDateStrong: age >= 1000,
    coding: coding === undefined || coding === 'identity' ? undefined : coding,
    totalBytes: status === 206 ? rangeOf(headers)?.total : contentLength(headers),
  }
}

/** The value of `redirectedTo`. Hosts and queries are left out, because mirrors and signatures change them for one file. */
export function redirectOf(asked: URL, answered: URL): Pick<Identity, 'redirectedTo'> {
  return answered.pathname === asked.pathname ? {} : { redirectedTo: hash('sha256', answered.pathname).slice(0, 16) }
}

/**
 * Whether a redirect now leads to another file. Validators compare the versions of one file only (RFC 9110 §8.8.1), and two builds may have
 * the same date and length. An ETag that holds a hash is still believed.
 */
export function isRedirectedElsewhere(held: Identity | undefined, found: Pick<Identity, 'redirectedTo'> | undefined): boolean {
  return held?.redirectedTo !== undefined && held.redirectedTo !== found?.redirectedTo && !HASH.test(held.etag ?? '')
}

/** Whether an answer of an object store shows signs that the store has unpacked the object. S3 itself names a strong ETag and a length. */
export function mayBeUnpacked(status: number, headers: IncomingHttpHeaders): boolean {
  const { etag = '', coding, totalBytes } = identify(status, headers)
  if (status !== 200 || coding !== undefined) return false
  return headers['x-goog-stored-content-encoding'] === 'gzip' || !isStrong(etag) || totalBytes === undefined
}

/** Whether a later request can ask for the rest of exactly this version. */
export function hasStrongValidator(identity: Identity): boolean {
  return ifRangeOf(identity) !== undefined
}

/** The value of If-Range for this version: a strong ETag, or a strong date where there is no ETag at all (RFC 9110 §13.1.5). */
export function ifRangeOf({ etag, lastModified, isDateStrong }: Identity): string | undefined {
  if (etag !== undefined) return isStrong(etag) ? etag : undefined
  return isDateStrong ? lastModified : undefined
}

/**
 * Whether a later answer with the same identity has the same bytes. A weak ETag does not promise that (RFC 9110 §8.8.1).
 * Nor does a recent date, which misses a second change within the same second.
 */
function tellsVersions(identity: Identity): boolean {
  return hasStrongEtag(identity) || identity.isDateStrong
}

/** Whether a later order may rely on a held identity. An ETag that is made of the date and the length proves no more than they do. */
function isSettled(held: Identity): boolean {
  return (held.isDateStrong || hasOwnEtag(held)) && !restsOnFixedDate(held)
}

/** Whether only a fixed date and the length tell this version from others, so that another build may have the same identity. */
export function restsOnFixedDate(identity: Identity | undefined): boolean {
  if (identity === undefined || identity.isDateBelieved === true) return false
  return isFixedDate(Date.parse(identity.lastModified ?? '')) && !hasOwnEtag(identity)
}

/**
 * Whether there is a strong ETag that the server has not derived from the date. nginx, Apache, Caddy and Werkzeug write the length beside
 * the date. IIS writes the date alone, lighttpd a decimal checksum of both, and Starlette their MD5.
 */
function hasOwnEtag(identity: Identity): boolean {
  const { etag = '', lastModified, totalBytes = NaN } = identity
  if (!hasStrongEtag(identity) || lastModified === undefined) return hasStrongEtag(identity)
  if (HASH.test(etag)) return !etag.includes(hash('md5', `${Date.parse(lastModified) / 1000}.0-${totalBytes}`))
  return !/^"(?:\d{6,}|[0-9a-f]+:[0-9a-f]+)"$/i.test(etag) && ![10, 16, 36].some((radix) => etag.includes(totalBytes.toString(radix)))
}

/** Whether an answer is the held version: its validators are the same, and at least one of them tells versions apart. */
export function isVersion(held: Identity, found: Identity, isPartial: boolean): boolean {
  return isSettled(held) && whatChanged(held, found, isPartial) === undefined
}

/**
 * The request headers that make a server answer briefly if it still has the held version. With an ETag this is If-None-Match.
 * With only a date, the last byte is requested on condition that the date is exactly the same (If-Range, RFC 9110 §13.1.5).
 * If-Modified-Since would miss a restored older file, because many servers report every older file as unchanged.
 */
export function conditionOf(held: Identity): Record<string, string> {
  const { etag, lastModified, totalBytes } = held
  if (!isSettled(held)) return {}
  if (etag !== undefined) return { 'if-none-match': etag }
  return lastModified === undefined || !totalBytes ? {} : { range: `bytes=${totalBytes - 1}-`, 'if-range': lastModified }
}

/** Whether an equal ETag means equal bytes. */
export function hasStrongEtag({ etag }: Identity): boolean {
  return etag !== undefined && isStrong(etag)
}

function isStrong(etag: string): boolean {
  return !etag.startsWith('W/')
}

/**
 * Describes how the second answer's content differs from the first's, or returns undefined. A partial answer (206) may omit headers that
 * the first one had. A whole answer that omits them counts as different.
 */
export function whatChanged(first: Identity, second: Identity, isPartial: boolean): string | undefined {
  const differs = (a: unknown, b: unknown): boolean => a !== b && !(isPartial && b === undefined)
  if (differs(first.etag, second.etag)) return `its ETag was ${first.etag ?? 'missing'} and is ${second.etag ?? 'missing'} now`
  if (differs(first.lastModified, second.lastModified)) {
    return `it was last modified ${first.lastModified ?? 'at no known time'} and is now ${second.lastModified ?? 'at no known time'}`
  }
  if (differs(first.coding, second.coding))
    return `it was encoded as ${first.coding ?? 'itself'} and is as ${second.coding ?? 'itself'} now`
  return whatLengthChanged(first, second)
}

/** Describes a difference in length, which proves different bytes regardless of the validators. */
export function whatLengthChanged(first: Identity, second: Identity): string | undefined {
  if (first.totalBytes !== undefined && second.totalBytes !== undefined && first.totalBytes !== second.totalBytes) {
    return `it had ${first.totalBytes} bytes and has ${second.totalBytes} now`
  }
  return undefined
}

/** The longest validator that is kept, in characters. Real validators are shorter. */
const MAX_VERSION_CHARACTERS = 2048

/** The validator of an identity. Undefined if it does not tell versions apart. */
export function versionText(identity: Identity): Validator | undefined {
  const text = JSON.stringify(identity)
  return tellsVersions(identity) && text.length <= MAX_VERSION_CHARACTERS ? text : undefined
}

/** Parses a saved validator. Undefined if it is not an HTTP one. */
export function parseValidator(validator: Validator): Identity | undefined {
  const value = parseJson(validator) as Partial<Identity> | null | undefined
  return value?.kind === 'http' ? (value as Identity) : undefined
}

/** First byte, last byte and whole length of a Content-Range (RFC 9110 §14.4); the length is undefined where it is not told. */
export function rangeOf(headers: IncomingHttpHeaders): { first: number; last: number; total: number | undefined } | undefined {
  const [, first, last, total] = /^bytes\s+(\d{1,16})-(\d{1,16})\/(\d{1,16}|\*)$/i.exec(headers['content-range'] ?? '') ?? []
  if (first === undefined) return undefined
  return { first: Number(first), last: Number(last), total: total === '*' ? undefined : Number(total) }
}

function contentLength(headers: IncomingHttpHeaders): number | undefined {
  const header = headers['content-length']
  // With chunked encoding, Content-Length means nothing (RFC 9112 §6.3).
  return header === undefined || headers['transfer-encoding'] !== undefined ? undefined : Number(header)
}
