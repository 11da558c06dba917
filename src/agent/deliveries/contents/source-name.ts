/** Parses the source that a user names: a content id, a URL, or (for sending) a path. */
import { isAbsolute, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { fail } from '../../../system/errors.ts'
import type { HubAccess } from '../../transfer/sources/hub/hub-access.ts'
import type { S3Access } from '../../transfer/sources/s3/access.ts'
import { kindOf } from '../../transfer/sources/kinds/source-kinds.ts'
import { checkedUrl, printable, type UrlSource } from '../../transfer/sources/kinds/source-url.ts'
import { unsignedUrl } from './source-key.ts'

export type { UrlSource }

/** A parsed source. */
export type SourceName = { readonly kind: 'id'; readonly id: string } | UrlSource | { readonly kind: 'path'; readonly path: string }

/** The source of an order without its secrets, as it may be written to disk. */
export type RecordedSource =
  | { kind: 'path'; path: string }
  | {
      kind: 'url'
      url: string
      /** The order had headers, keys or a query, which the record lacks. */
      hasHeaders: boolean
      /** The key of the source, if the order names one. */
      key?: string
      s3?: Omit<S3Access, 'credentials'>
      hub?: Omit<HubAccess, 'token'>
    }
  | { kind: 'id'; id: string }

/** Parses the source of a get: a URL, a content id, or an id prefix of at least 8 hex digits. Errors: usage, source-unsupported. */
export function parseGetSource(
  text: string,
  headers: Record<string, string> = {},
  key?: string,
  s3?: S3Access,
  hub?: HubAccess,
): SourceName {
  const { field, parse } = kindOf(text)
  if (hub !== undefined && field !== 'hub') throw fail('usage', { reason: 'The field hub is only for an hf:// source.' })
  if (isContentId(text)) return { kind: 'id', id: text.toLowerCase() }
  if (/^file:\/\//i.test(text)) return { kind: 'path', path: filePath(checkedUrl(text)) }
  if (hasScheme(text)) return parse(text, { headers, key, s3, hub })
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

/** Whether a URL has a query, which may hold a token under any name. The query of a listed source holds only Polycast's own settings. */
export function hasQuery(url: string): boolean {
  return url.includes('?') && kindOf(url).lister === undefined
}

/** A source as it may be written down. */
export function withoutHeaders(source: SourceName): RecordedSource {
  if (source.kind !== 'url') return source
  const { kind, headers, hub } = source
  const url = hasQuery(source.url) ? loggable(source.url) : source.url
  const { credentials, ...s3 } = source.s3 ?? {}
  const hasHeaders = Object.keys(headers).length > 0 || credentials !== undefined || hasQuery(source.url)
  // Only a source that can be read again needs its key, which may be another URL with a query.
  const key = hasHeaders ? undefined : source.key
  return { kind, url, hasHeaders, key, s3: source.s3 && s3, hub }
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

function filePath(url: URL): string {
  try {
    return fileURLToPath(url)
  } catch (error) {
    throw fail('source-unsupported', { url: printable(url.href), reason: 'a file: URL names an absolute path of this machine' }, error)
  }
}

function hasScheme(text: string): boolean {
  return /^[a-z][a-z0-9+.-]*:\/\//i.test(text)
}
