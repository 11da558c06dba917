/**
 * The kinds of source that a URL can name, one row each. No other code tells them apart. Every thread may load this table, so a row loads
 * its readers at their first use.
 */
import { basename } from 'node:path'
import { unlessEmpty } from '../../../../core/lib/json/optional-fields.ts'
import { fail } from '../../../../system/errors.ts'
import type { HttpSourceOptions } from '../http-source.ts'
import type { Lister, ListerHost, OpenObjects } from './listed-source.ts'
import { nameFromUrl } from '../location.ts'
import { checkHeaders, parseUrl, type UrlFields, type UrlSource } from './source-url.ts'
import type { VersionedSource } from '../source.ts'

/** A kind has either `open`, or `lister` and `objects`. */
export interface SourceKind {
  readonly schemes: readonly string[]
  /** The field of an order that has the settings for this kind. */
  readonly field?: 's3' | 'hub'
  /** Errors: usage, source-unsupported. */
  readonly parse: (text: string, fields: UrlFields) => UrlSource
  /** The name of the content until the source answers. */
  readonly nameOf: (url: string) => string
  /** Whether a URL names a directory. Undefined if only the source can tell. */
  readonly isTree: (url: string) => boolean | undefined
  /** URLs with the same result have the same owner. Default: the key of the source. */
  readonly ownerKeyOf?: (url: string) => string
  /** The node that was asked signs the requests, with its own keys if the order has none. */
  readonly usesAgentKeys?: true
  /** A listing names the hash of each file, and proves its caller's access. So orders with different headers share one reading. */
  readonly isProvedByListing?: true
  /** Makes the source of a single file, in the data plane's thread. */
  readonly open?: (url: string, options: HttpSourceOptions) => Promise<VersionedSource>
  /** Loads the part that lists a URL, in the main thread. It is called once for each agent. */
  readonly lister?: (host: ListerHost) => Promise<Lister>
  /** Loads the part that reads the objects of a listing, in the data plane's thread. */
  readonly objects?: () => Promise<OpenObjects>
}

/** The fields of a row whose URLs name one file on a host. */
const FILE_ON_HOST = { parse: parseUrl, nameOf: (url: string) => nameFromUrl(new URL(url)), isTree: () => false }

const KINDS: readonly SourceKind[] = [
  { ...FILE_ON_HOST, schemes: ['http', 'https'], open: async (url, http) => (await import('../http-source.ts')).createSource(url, http) },
  {
    ...FILE_ON_HOST,
    schemes: ['ftp', 'ftps'],
    open: async (url, options) => (await import('../ftp/ftp-source.ts')).createFtpSource(new URL(url), options),
  },
  {
    schemes: ['hf'],
    field: 'hub',
    parse: parseHub,
    // The revision follows the name of the repository, and may have slashes.
    nameOf: (url) => basename(url.replace(/^(hf:\/\/(?:[^/@]+\/){1,2}[^/@]+)@(?:refs\/(?:pr|convert)\/)?[^/]+/, '$1')),
    isTree: (url) => (/^hf:\/\/(?:(?:models|datasets|spaces)\/)?[^/]+\/[^/]+$|\/$/i.test(url) ? true : undefined),
    // All revisions of a repository have one owner, which has their common files.
    ownerKeyOf: (url) => url.split('@', 1)[0]!,
    isProvedByListing: true,
    lister: async (host) => (await import('../hub/hub-lister.ts')).hubLister(host),
    objects: async () => (await import('../hub/hub-file.ts')).hubFiles,
  },
  {
    schemes: ['s3'],
    field: 's3',
    parse: parseS3,
    nameOf: basename,
    isTree: (url) => url.endsWith('/') || !url.includes('/', 's3://'.length),
    usesAgentKeys: true,
    lister: (host) => host.s3(),
    objects: async () => (await import('../s3/prefix-objects.ts')).prefixObjects,
  },
]

/** The schemes of all kinds, without colons. */
export const SCHEMES: readonly string[] = KINDS.flatMap(({ schemes }) => schemes)

/** The kind of a URL. Any other text gets the row of http, which refuses to open it. */
export function kindOf(url: string): SourceKind {
  return findKind(url) ?? KINDS[0]!
}

/** Undefined if no kind has the scheme of this URL. */
export function findKind(url: string): SourceKind | undefined {
  const scheme = /^([^:/]+):\/\//.exec(url)?.[1]!.toLowerCase() ?? ''
  return KINDS.find(({ schemes }) => schemes.includes(scheme))
}

/** The key stays as it was written. It is checked when the source is opened. */
function parseS3(text: string, { headers, key, s3 }: UrlFields): UrlSource {
  const url = asWritten(text, 's3://', 'it is not s3://BUCKET/KEY: keys and endpoint are not part of the URL')
  if (Object.keys(headers).length > 0) throw fail('usage', { reason: 'Headers are not sent to S3: its requests are signed with keys.' })
  return { kind: 'url', url, headers: {}, key, s3 }
}

/** The URL stays as it was written. It is checked when the source is opened. */
function parseHub(text: string, { headers: given, hub: { token, ...hub } = {} }: UrlFields): UrlSource {
  const url = asWritten(text, 'hf://', 'it is not hf://OWNER/NAME; a token belongs in HF_TOKEN')
  // The endpoint is recorded with the order.
  if (/[@?]/.test(hub.endpoint ?? ''))
    throw fail('usage', { reason: 'HF_ENDPOINT cannot have a user or a query; a token belongs in HF_TOKEN.' })
  const headers = checkHeaders({ ...(token === undefined ? {} : { authorization: `Bearer ${token}` }), ...given })
  return { kind: 'url', url, headers, hub: unlessEmpty(hub) }
}

/** Refuses a URL with a login, and shows none of it: a secret may hold slashes, and would pass for a path. */
function asWritten(text: string, start: string, reason: string): string {
  const path = text.slice(start.length)
  if (/^[^/]*[:@]/.test(path)) throw fail('source-unsupported', { url: `${start}…`, reason })
  return start + path
}
