/**
 * Explains in plain words why a store refused a request. S3 gives a code in the body of its answer ("Error responses", Amazon S3 API
 * Reference). The rest of that body may repeat the request with its token, so only code, message and region are taken.
 */
import type { IncomingHttpHeaders } from 'node:http'
import { formatDuration } from '../../../../core/lib/quantities.ts'
import { isPolycastError, type PolycastError } from '../../../../system/errors.ts'
import type { HttpAnswer } from '../http-request.ts'
import { TransientError } from '../network-failure.ts'
import { readUpTo } from '../read-up-to.ts'
import { isRegion } from './bucket.ts'
import { textIn } from './xml.ts'

export interface Refusal {
  /** The cause, with the store's code behind it. */
  readonly words: string
  /** The keys, the region or the clock of the request are at fault, whatever its status. */
  readonly isOfSigner: boolean
}

const MAX_BODY_BYTES = 64 * 1024
const MAX_MESSAGE_CHARACTERS = 200
/** S3 takes a signature from a clock that is ahead by up to this, ms. */
const MAX_AHEAD_MS = 15 * 60_000

const OF_KEYS: Readonly<Record<string, string>> = {
  SignatureDoesNotMatch: 'the secret key is wrong: it is not the one of this access key',
  InvalidAccessKeyId: 'the store does not know the access key, or its session token is missing',
  InvalidToken: 'the session token is not valid',
  InvalidTokenId: 'the session token is missing or not valid',
  ExpiredToken: 'the session token has expired',
}
const OF_OBJECTS: Readonly<Record<string, string>> = {
  NoSuchBucket: 'there is no such bucket',
  NoSuchKey: 'the bucket has no object with this key',
  InvalidObjectState: 'the object is archived, and has to be restored first',
  SlowDown: 'the store asks for fewer requests',
}
const OF_REGION =
  /^(?:PermanentRedirect|Authorization(?:HeaderMalformed|QueryParametersError)|IllegalLocationConstraintException|InvalidRegion)$/
const OF_REGION_ALONE = /^(?:PermanentRedirect|IllegalLocationConstraintException)$/
const OF_TIME = /^(?:AccessDenied|RequestTimeTooSkewed|RequestExpired)$/

/** Reads the body of an answer to a request for `url`; undefined where it is no error of S3. */
export async function readRefusal(answer: HttpAnswer, url: URL): Promise<Refusal | undefined> {
  try {
    const body = answer.body(() => new TransientError('it continues past its end'))
    return refusalIn((await readUpTo(body, MAX_BODY_BYTES)).toString(), answer.headers, url)
  } catch (error) {
    // The status alone still explains the failure.
    if (error instanceof TransientError) return undefined
    throw error
  }
}

export function refusalIn(body: string, headers: IncomingHttpHeaders, url: URL): Refusal | undefined {
  const code = textIn(body, 'Code') ?? ''
  if (!body.includes('<Error') || !/^[\w.]{1,64}$/.test(code)) return undefined
  const ofSigner =
    (Object.hasOwn(OF_KEYS, code) ? OF_KEYS[code] : undefined) ??
    (OF_REGION.test(code) ? wrongRegion(textIn(body, 'Region') ?? String(headers['x-amz-bucket-region'] ?? ''), url) : undefined) ??
    (OF_REGION_ALONE.test(code) ? 'the region is wrong, and the store does not name the right one' : undefined) ??
    (OF_TIME.test(code) ? wrongTime(Date.parse(headers.date ?? ''), url) : undefined)
  return { words: `${ofSigner ?? otherCause(code, body, url)} (${code})`, isOfSigner: ofSigner !== undefined }
}

/** The words of the refusal in a `source-forbidden` or `source-not-found`; its status where the store gave none. */
export function reasonOf({ params: { cause, status } }: PolycastError): string {
  return cause === undefined ? `it answered with HTTP ${status}` : String(cause).replace(/^: /, '')
}

/** The region that the words of a refusal name as the right one. */
export function rightRegionIn(words: string): string | undefined {
  return /the bucket is in the region ([\w-]+)/.exec(words)?.[1]
}

/** Whether the words of a refusal have a code that a wrong region causes. */
export function isAboutRegion(words: string): boolean {
  return [...words.matchAll(/\((\w+)\)/g)].some(([, code]) => OF_REGION.test(code!))
}

/** Whether an error is a store's refusal of an archived object. */
export function isArchived(error: unknown): boolean {
  return isPolycastError(error) && error.message.includes('(InvalidObjectState)')
}

function wrongRegion(region: string, url: URL): string | undefined {
  const signedFor = url.searchParams.get('X-Amz-Credential')?.split('/').at(-3)
  if (!isRegion(region) || region === signedFor) return undefined
  return `the region is wrong: the bucket is in the region ${region}${signedFor === undefined ? '' : `, not in ${signedFor}`}`
}

function wrongTime(storeTime: number, { searchParams }: URL): string | undefined {
  const signedAt = Date.parse((searchParams.get('X-Amz-Date') ?? '').replace(/^(....)(..)(..T..)(..)/, '$1-$2-$3:$4:'))
  const aheadMs = signedAt - storeTime
  if (aheadMs > MAX_AHEAD_MS) return `the clock of the machine that signed is ${formatDuration(aheadMs)} ahead of the store's`
  if (-aheadMs > 1000 * Number(searchParams.get('X-Amz-Expires')))
    return `the signature has expired, or the clock of the machine that signed is ${formatDuration(-aheadMs)} behind the store's`
  return undefined
}

function otherCause(code: string, body: string, { searchParams }: URL): string {
  if (Object.hasOwn(OF_OBJECTS, code)) return OF_OBJECTS[code]!
  const message = (textIn(body, 'Message') ?? '').split(/\p{Cc}/u, 1)[0]!.slice(0, MAX_MESSAGE_CHARACTERS)
  // A longer message says which policy refuses.
  if (code !== 'AccessDenied' || !/^(?:Access Denied\.?)?$/i.test(message)) return `the store says "${message}"`
  const isSigned = searchParams.keys().some((name) => /signature$/i.test(name))
  if (searchParams.has('list-type')) return isSigned ? 'these keys may not list it' : 'it may not be listed without keys'
  // S3 reveals that an object is missing only to callers that may list its bucket.
  return `${isSigned ? 'these keys may not read it' : 'it may not be read without keys'}, or it does not exist`
}
