/**
 * Parses the URL of an order. Its credentials (`https://user:password@host/`) become a header at once. The URL is logged, recorded and sent
 * to other nodes, so it must never hold them.
 */
import { fail } from '../../../../system/errors.ts'
import type { HubAccess } from '../hub/hub-access.ts'
import type { S3Access } from '../s3/access.ts'

/** A parsed URL, with the headers for its source. */
export interface UrlSource {
  readonly kind: 'url'
  readonly url: string
  readonly headers: Record<string, string>
  /** The key of the source, if the order names one. Otherwise `keyOf` derives it. */
  readonly key?: string
  /** For an `s3://` URL: the order's settings for its store. */
  readonly s3?: S3Access
  /** For an `hf://` URL: the order's settings. Its token is among the headers. */
  readonly hub?: Omit<HubAccess, 'token'>
  /** A member has named the source, so it and its redirects may lead only to public addresses and to the hosts of this list. */
  readonly memberSources?: string
}

/** The fields that an order gives beside its URL. */
export interface UrlFields extends Pick<UrlSource, 'headers' | 'key'> {
  readonly s3: S3Access | undefined
  readonly hub: HubAccess | undefined
}

const MAX_URL_CHARACTERS = 8192
const BAD_LOGIN = 'it is not a URL with its user and password; in those, write # as %23, / as %2F and ? as %3F'
const MAX_HEADERS = 64
const MAX_HEADER_CHARACTERS = 16 * 1024

/** Parses a URL with a host. Errors: usage, source-unsupported. */
export function parseUrl(text: string, { headers: given, key }: UrlFields): UrlSource {
  const url = checkedUrl(text)
  const headers = checkHeaders(given)
  if (url.username !== '' || url.password !== '') {
    const credentials = `${decoded(url.username)}:${decoded(url.password)}`
    headers['authorization'] ??= `Basic ${Buffer.from(credentials, 'utf8').toString('base64')}`
    url.username = ''
    url.password = ''
  }
  url.hash = ''
  return { kind: 'url', url: url.href, headers, key }
}

/** Errors: source-unsupported. */
export function checkedUrl(text: string): URL {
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
  return url
}

/** The headers with their names in lower case. Errors: usage. */
export function checkHeaders(given: Record<string, string>): Record<string, string> {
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

/** A text that was refused as a URL, as it may be shown. */
export function printable(text: string): string {
  // A password may hold a bare slash or `@`, which is often the reason why its URL is refused.
  const begin = text.indexOf('//') + 2
  const bare = begin < 2 ? text : text.slice(0, begin) + text.slice(Math.max(begin, text.lastIndexOf('@') + 1))
  return bare
    .replace(/\?.+/s, '?…')
    .slice(0, 200)
    .replaceAll(/\p{Cc}/gu, '?')
}

/** Percent-decoded where that is possible, else as it stands: a password may hold a bare `%`. */
function decoded(text: string): string {
  return text.replaceAll(/(?:%[0-9a-f]{2})+/gi, (escapes) => Buffer.from(escapes.replaceAll('%', ''), 'hex').toString('utf8'))
}
