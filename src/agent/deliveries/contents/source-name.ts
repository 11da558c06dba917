/**
 * Parses the source that a user names: a content id, a URL, or (for sending) a path.
 *
 * Credentials in a URL (`https://user:password@host/`) become a header at once. The URL is logged, recorded and sent to other nodes, so it
 * must never hold them.
 */
import { isAbsolute, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { fail } from '../../base/errors.ts'
import type { HubAccess } from '../../transfer/sources/hub/hub-access.ts'
import type { S3Access } from '../../transfer/sources/s3/access.ts'
import { unsignedUrl } from './source-key.ts'

/** A parsed URL, with the headers for its source. */
export interface UrlSource {
  readonly kind: 'url'
  readonly url: string
  readonly headers: Record<string, string>
  /** The key of the source, if the order names one. Otherwise `keyOf` derives it. */
  readonly key?: string | undefined
  /** For an `s3://` URL: the order's settings for its store. */
  readonly s3?: S3Access
  /** For an `hf://` URL: the order's settings. Its token is among the headers. */
  readonly hub?: Omit<HubAccess, 'token'>
}

/** A parsed source. */
export type SourceName = { readonly kind: 'id'; readonly id: string } | UrlSource | { readonly kind: 'path'; readonly path: string }

/** The source of an order without its secrets, as it may be written to disk. */
export type RecordedSource =
  | { kind: 'path'; path: string }
  | {
      kind: 'url'
      url: string
      /** The order had headers or keys. */
      hasHeaders: boolean
      /** The key of the source, if the order names one. */
      key?: string
      s3?: Omit<S3Access, 'credentials'>
      hub?: Omit<HubAccess, 'token'>
    }
  | { kind: 'id'; id: string }

const MAX_URL_CHARACTERS = 8192
const BAD_LOGIN = 'it is not a URL with its user and password; in those, write # as %23, / as %2F and ? as %3F'
const MAX_HEADERS = 64
const MAX_HEADER_CHARACTERS = 16 * 1024

/** Parses the source of a get: a URL, a content id, or an id prefix of at least 8 hex digits. Errors: usage, source-unsupported. */
export function parseGetSource(
  text: string,
  headers: Record<string, string> = {},
  key?: string,
  s3?: S3Access,
  hub?: HubAccess,
): SourceName {
  if (hub !== undefined && !isHub(text)) throw fail('usage', { reason: 'The field hub is only for an hf:// source.' })
  if (isHub(text)) return parseHub(text, headers, hub)
  if (isContentId(text)) return { kind: 'id', id: text.toLowerCase() }
  if (isS3(text)) return parseS3(text, headers, key, s3)
  if (hasScheme(text)) return parseUrl(text, headers, key)
  throw fail('source-unsupported', { url: printable(text), reason: 'it is neither a URL nor a content id' })
}

/**
 * Parses the source of a send: a URL, an absolute path or a content id. A file with a name like an id is given as `./…`, and so arrives
 * here as a path. Errors: usage, source-unsupported.
 */
export function parseSendSource(
  text: string,
  headers: Record<string, string> = {},
  key?: string,
  s3?: S3Access,
  hub?: HubAccess,
): SourceName {
  if (isAbsolute(text)) return { kind: 'path', path: resolve(text) }
  if (isContentId(text) || hasScheme(text)) return parseGetSource(text, headers, key, s3, hub)
  throw fail('source-unsupported', { url: printable(text), reason: 'it is neither a URL nor a content id, and a path must be absolute' })
}

/** The key of a URL. URLs with the same key are one source. */
export function keyOf({ url, key }: Pick<UrlSource, 'url' | 'key'>): string {
  return key ?? unsignedUrl(url)
}

/** A source as it may be written down. */
export function withoutHeaders(source: SourceName): RecordedSource {
  if (source.kind !== 'url') return source
  const { kind, url, headers, key, hub } = source
  const { credentials, ...s3 } = source.s3 ?? {}
  const hasHeaders = Object.keys(headers).length > 0 || credentials !== undefined
  return { kind, url, hasHeaders, ...(key === undefined ? {} : { key }), ...(source.s3 === undefined ? {} : { s3 }), ...(hub && { hub }) }
}

/** The key by which a URL's owner is chosen. All revisions of a hub's repository have one owner, which has their common files. */
export function ownerKeyOf(source: Pick<UrlSource, 'url' | 'key'>): string {
  return isHub(source.url) ? source.url.split('@', 1)[0]! : keyOf(source)
}

export function isHub(url: string): boolean {
  return /^hf:\/\//i.test(url)
}

/** Whether a URL names a directory. Undefined for a path in a hub's repository: only the hub can tell. */
export function isTreeUrl(url: string): boolean | undefined {
  if (!isHub(url)) return isS3Prefix(url)
  return /^hf:\/\/(?:(?:models|datasets|spaces)\/)?[^/]+\/[^/]+$|\/$/i.test(url) ? true : undefined
}

export function isS3(url: string): boolean {
  return /^s3:\/\//i.test(url)
}

/** Whether a URL names all objects below a prefix, which are one directory: `s3://bucket/prefix/`, or `s3://bucket`. */
export function isS3Prefix(url: string): boolean {
  return isS3(url) && (url.endsWith('/') || !url.includes('/', 's3://'.length))
}

/** Whether the text can be a content id or a prefix of one. */
export function isContentId(text: string): boolean {
  return /^[0-9a-f]{8,64}$/i.test(text)
}

/** A source as it may be shown and logged: without the query, which may hold a signature. */
export function loggable(source: string): string {
  const query = source.indexOf('?')
  return query < 0 || !hasScheme(source) ? source : `${source.slice(0, query)}?…`
}

function parseUrl(text: string, given: Record<string, string>, key: string | undefined): SourceName {
  if (text.length > MAX_URL_CHARACTERS)
    throw fail('source-unsupported', { url: printable(text), reason: `it is longer than ${MAX_URL_CHARACTERS} characters` })
  let url: URL
  try {
    url = new URL(text)
  } catch (error) {
    throw fail('source-unsupported', { url: printable(text), reason: text.includes('@') ? BAD_LOGIN : 'it is not a URL' }, error)
  }
  // In `user:p@ss#1@host` the parser takes a part of the password for the host.
  if (url.username !== '' && url.hash.includes('@')) throw fail('source-unsupported', { url: printable(text), reason: BAD_LOGIN })
  if (url.protocol === 'file:') return { kind: 'path', path: filePath(url) }
  const headers = checkHeaders(given)
  if (url.username !== '' || url.password !== '') {
    const credentials = `${decoded(url.username)}:${decoded(url.password)}`
    headers['authorization'] ??= `Basic ${Buffer.from(credentials, 'utf8').toString('base64')}`
    url.username = ''
    url.password = ''
  }
  url.hash = ''
  return { kind: 'url', url: url.href, headers, ...(key === undefined ? {} : { key }) }
}

/** The key stays as it was written. It is checked when the source is opened. */
function parseS3(text: string, headers: Record<string, string>, key: string | undefined, s3: S3Access | undefined): SourceName {
  const path = text.slice('s3://'.length)
  // A secret key may hold slashes, and must not get into a log as the key of an object.
  if (/^[^/]*[:@]/.test(path))
    throw fail('source-unsupported', { url: 's3://…', reason: 'it is not s3://BUCKET/KEY: keys and endpoint are not part of the URL' })
  if (Object.keys(headers).length > 0) throw fail('usage', { reason: 'Headers are not sent to S3: its requests are signed with keys.' })
  return { kind: 'url', url: `s3://${path}`, headers: {}, ...(key === undefined ? {} : { key }), ...(s3 === undefined ? {} : { s3 }) }
}

/** The URL stays as it was written. It is checked when the source is opened. */
function parseHub(text: string, given: Record<string, string>, { token, ...hub }: HubAccess = {}): SourceName {
  const path = text.slice('hf://'.length)
  if (/^[^/]*[:@]/.test(path))
    throw fail('source-unsupported', { url: 'hf://…', reason: 'it is not hf://OWNER/NAME; a token belongs in HF_TOKEN' })
  // The endpoint is recorded with the order.
  if (/[@?]/.test(hub.endpoint ?? ''))
    throw fail('usage', { reason: 'HF_ENDPOINT cannot have a user or a query; a token belongs in HF_TOKEN.' })
  const headers = checkHeaders({ ...(token === undefined ? {} : { authorization: `Bearer ${token}` }), ...given })
  return { kind: 'url', url: `hf://${path}`, headers, ...(Object.keys(hub).length === 0 ? {} : { hub }) }
}

/** Percent-decoded where that is possible, else as it stands: a password may hold a bare `%`. */
function decoded(text: string): string {
  return text.replaceAll(/(?:%[0-9a-f]{2})+/gi, (escapes) => Buffer.from(escapes.replaceAll('%', ''), 'hex').toString('utf8'))
}

function filePath(url: URL): string {
  try {
    return fileURLToPath(url)
  } catch (error) {
    throw fail('source-unsupported', { url: printable(url.href), reason: 'a file: URL names an absolute path of this machine' }, error)
  }
}

function checkHeaders(given: Record<string, string>): Record<string, string> {
  const headers: Record<string, string> = {}
  const entries = Object.entries(given)
  if (entries.length > MAX_HEADERS) throw fail('usage', { reason: `More than ${MAX_HEADERS} headers for a source.` })
  for (const [name, value] of entries) {
    // The value stays out of the message: it may be the secret.
    if (!/^[A-Za-z0-9!#$%&'*+.^_`|~-]+$/.test(name) || /[\0\r\n]/.test(value) || value.length > MAX_HEADER_CHARACTERS) {
      throw fail('usage', { reason: `The header "${printable(name)}" is not one that HTTP allows.` })
    }
    headers[name.toLowerCase()] = value
  }
  return headers
}

function hasScheme(text: string): boolean {
  return /^[a-z][a-z0-9+.-]*:\/\//i.test(text)
}

function printable(text: string): string {
  // A password may hold a bare slash or `@`, which is often the reason why its URL is refused.
  const begin = text.indexOf('//') + 2
  const bare = begin < 2 ? text : text.slice(0, begin) + text.slice(Math.max(begin, text.lastIndexOf('@') + 1))
  return bare.slice(0, 200).replaceAll(/\p{Cc}/gu, '?')
}
