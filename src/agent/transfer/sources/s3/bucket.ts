/** Locates a bucket: parses `s3://` URLs, and makes the http(s) URLs of a bucket's objects and listings. */
import { isIP } from 'node:net'
import { fail } from '../../../../system/errors.ts'
import { safeName } from '../location.ts'
import type { S3Access } from './access.ts'
import { encodePath, queryText, type Query, type Signer } from './signature.ts'

/** One object or, if the key is empty or ends with a slash, all objects with that prefix. */
export interface S3Location {
  readonly bucket: string
  readonly key: string
}

/** The parameters that sign one request; none for an anonymous one. */
export type Signed = Query

export const DEFAULT_REGION = 'us-east-1'
const MAX_KEY_BYTES = 1024

/** Reads `s3://bucket/key` as AWS's command line does: the key is taken as it stands, with `%`, `?` and `#`. Errors: source-unsupported. */
export function parseS3Url(url: string): S3Location {
  const [bucket = '', ...names] = url.slice('s3://'.length).split('/')
  const key = names.join('/')
  const refuse = (reason: string): Error => fail('source-unsupported', { url: url.slice(0, 200), reason })
  if (!/^[a-z0-9][\w.-]{0,254}$/i.test(bucket)) throw refuse('it is not s3://BUCKET/KEY with the name of a bucket')
  if (Buffer.byteLength(key) > MAX_KEY_BYTES) throw refuse(`a key has at most ${MAX_KEY_BYTES} bytes`)
  if (/\p{Surrogate}/u.test(key)) throw refuse('a key is text in UTF-8')
  if (isDots(key)) throw refuse(`no URL can name the key "${key}"`)
  return { bucket, key }
}

/** The name of a content: the last name in its key, else its bucket. */
export function nameOf({ bucket, key }: S3Location): string {
  return safeName(key.replace(/\/+$/, '')) ?? bucket
}

/** Whether a text can be a region. It becomes part of a host's name. */
export function isRegion(text: string): boolean {
  return /^[\w-]{1,64}$/.test(text)
}

/** The URL of a bucket, with a slash at its end. Errors: usage. */
export function bucketUrl(bucket: string, access: S3Access): string {
  const { endpoint, region = DEFAULT_REGION, pathStyle } = access
  if (!isRegion(region)) throw fail('usage', { reason: `"${region.slice(0, 100)}" is not an S3 region such as eu-west-1.` })
  const url = endpointUrl(endpoint ?? amazonHost(bucket, region, access))
  const path = url.pathname.replace(/\/*$/, '/')
  // Amazon's certificates cover one label before the endpoint, and other stores often have no such names at all.
  const isInPath = pathStyle ?? (endpoint !== undefined || !/^[a-z0-9-]{3,63}$/.test(bucket))
  const isAddress = isIP(url.hostname) !== 0 || url.hostname.startsWith('[')
  return isInPath || isAddress ? `${url.origin}${path}${bucket}/` : `${url.protocol}//${bucket.toLowerCase()}.${url.host}${path}`
}

function amazonHost(bucket: string, region: string, { fips, dualStack }: S3Access): string {
  const isChina = region.startsWith('cn-')
  if (bucket.endsWith('--x-s3'))
    throw fail('usage', { reason: `${bucket} is a directory bucket (S3 Express One Zone), which is not supported.` })
  if (fips === true && isChina) throw fail('usage', { reason: `Amazon has no endpoint for FIPS in ${region}: unset use_fips_endpoint.` })
  return `s3${fips === true ? '-fips' : ''}${dualStack === true ? '.dualstack' : ''}.${region}.amazonaws.com${isChina ? '.cn' : ''}`
}

/** An endpoint as a URL; one without a scheme is https. Errors: usage. */
export function endpointUrl(endpoint: string): URL {
  const url = URL.parse(endpoint.includes('://') ? endpoint : `https://${endpoint}`)
  if (url !== null && /^https?:$/.test(url.protocol) && url.href === `${url.origin}${url.pathname}`) return url
  // The text stays out of the message: it may hold a password.
  throw fail('usage', { reason: 'The endpoint of S3 is not a URL such as https://s3.example.com:9000, without a user or a query.' })
}

/** The requests to one bucket. */
export class Bucket {
  readonly #url: URL

  constructor(url: string) {
    this.#url = new URL(url)
  }

  objectUrl(key: string, signed: Signed): string {
    // Parsers of URLs and proxies would resolve `.` and `..` between slashes. S3 decodes %2F before it checks the signature.
    const path = key.split('/').some(isDots) ? encodePath(key).replaceAll('/', '%2F') : encodePath(key)
    const query = queryText(signed)
    return `${this.#url.href}${path}${query === '' ? '' : `?${query}`}`
  }

  /** One page of the keys that begin with a prefix; `token` leads to any but the first. */
  pageUrl(prefix: string, token: string | undefined, signed: Signed): string {
    return `${this.#url.href}?${queryText({ ...signed, ...pageQuery(prefix, token) })}`
  }

  signObject(signer: Signer, key: string): string {
    return signer.sign(this.#url.host, this.#url.pathname + encodePath(key))
  }

  signPage(signer: Signer, prefix: string, token: string | undefined): string {
    return signer.sign(this.#url.host, this.#url.pathname, pageQuery(prefix, token))
  }
}

/** The parameters of a signer with one of its signatures. */
export function signedBy(query: Query, signature: string | undefined): Signed {
  return signature === undefined ? {} : { ...query, 'X-Amz-Signature': signature }
}

/** Keys come percent-encoded, because XML cannot hold every character of a key. */
function pageQuery(prefix: string, token: string | undefined): Query {
  return { 'list-type': '2', 'encoding-type': 'url', prefix, ...(token === undefined ? {} : { 'continuation-token': token }) }
}

export function isDots(name: string): boolean {
  return name === '.' || name === '..'
}
