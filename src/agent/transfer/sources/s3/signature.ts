/**
 * AWS's signature version 4, in the query of a GET ("Authenticating Requests: Using Query Parameters", Amazon S3 API Reference).
 *
 * Every request to a store is signed this way, never by headers. Such a URL expires, and another node can use it without the secret key.
 */
import { createHash, createHmac } from 'node:crypto'
import { fail } from '../../../../system/errors.ts'
import type { DayKey, S3Credentials } from './access.ts'

export type Query = Readonly<Record<string, string>>

/** The parameters that some requests share, and a signature for each. */
export interface Signatures {
  readonly query: Query
  readonly signatures: readonly string[]
}

/** Keys that one node has another sign at a time: a call may have 1 MiB, and JSON may take 6 bytes for each of a key's 1,024. */
export const MAX_SIGNED_KEYS = 160

export interface SigningTerms {
  readonly region: string
  /** Milliseconds since 1970. */
  readonly now: number
  /** How long signatures hold from now on. */
  readonly lifetimeMs: number
  /** `s3` unless given. */
  readonly service?: string
}

const ALGORITHM = 'AWS4-HMAC-SHA256'
/** The longest lifetime that AWS accepts. */
const MAX_LIFETIME_SEC = 7 * 86_400

/** Signs any number of requests with the same keys and the same time. */
export class Signer {
  /** The parameters that each of its requests has beside `X-Amz-Signature`. */
  readonly query: Query
  readonly #key: Buffer
  /** The lines that each string to sign begins with. */
  readonly #head: string

  /** Errors: usage, for credentials without a key. */
  constructor({ accessKeyId, secretAccessKey, dayKey, sessionToken }: S3Credentials, terms: SigningTerms) {
    const { now, lifetimeMs, service = 's3' } = terms
    const day = secretAccessKey === undefined ? dayKey : dayKeyOf(secretAccessKey, terms)
    if (day === undefined) throw fail('usage', { reason: 'Credentials for S3 need a secretAccessKey or a dayKey.' })
    const time = timeText(day.at)
    const scope = `${time.slice(0, 8)}/${day.region}/${service}/aws4_request`
    this.#key = Buffer.from(day.key, 'hex')
    this.#head = `${ALGORITHM}\n${time}\n${scope}\n`
    this.query = {
      'X-Amz-Algorithm': ALGORITHM,
      'X-Amz-Credential': `${accessKeyId}/${scope}`,
      'X-Amz-Date': time,
      'X-Amz-Expires': String(Math.min(MAX_LIFETIME_SEC, Math.ceil((Math.max(0, now - day.at) + lifetimeMs) / 1000))),
      ...(sessionToken === undefined ? {} : { 'X-Amz-Security-Token': sessionToken }),
      'X-Amz-SignedHeaders': 'host',
    }
  }

  /** The signature of a GET, in hex. The path is encoded already. S3 takes no hash of a body. */
  sign(host: string, path: string, query: Query = {}, bodyHash: string = 'UNSIGNED-PAYLOAD'): string {
    const request = ['GET', path, queryText({ ...query, ...this.query }), `host:${host}`, '', 'host', bodyHash].join('\n')
    return hmac(this.#key, this.#head + createHash('sha256').update(request).digest('hex')).toString('hex')
  }
}

/** The signing key of the day of `now`. */
export function dayKeyOf(secretAccessKey: string, { region, now, service = 's3' }: Omit<SigningTerms, 'lifetimeMs'>): DayKey {
  const key = [timeText(now).slice(0, 8), region, service, 'aws4_request'].reduce(hmac, Buffer.from(`AWS4${secretAccessKey}`))
  return { key: key.toString('hex'), region, at: now }
}

/** A query in the form that is signed: encoded, and sorted by name. */
export function queryText(query: Query): string {
  return Object.entries(query)
    .map(([name, value]) => [encode(name), encode(value)] as const)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => `${name}=${value}`)
    .join('&')
}

/** A path in the form that is signed: all but its slashes is encoded. */
export function encodePath(path: string): string {
  return encode(path).replaceAll('%2F', '/')
}

/** Encodes all but letters, digits and `-._~`. */
function encode(text: string): string {
  return encodeURIComponent(text).replaceAll(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)
}

/** `20130524T000000Z` */
function timeText(at: number): string {
  return new Date(at).toISOString().replaceAll(/[-:]|\.\d+/g, '')
}

function hmac(key: Buffer, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest()
}
