/**
 * The two forms of an `hf://` source. Users write that of huggingface_hub (utils/_hf_uris.py), in which only the revision is
 * percent-encoded. Between nodes it is a URL with all that chooses the bytes, so that it has an owner and versions as any URL has.
 *
 *   user:  hf://[models/|datasets/|spaces/]OWNER/NAME[@REVISION][/PATH]
 *   nodes: hf://KIND/OWNER/NAME@REVISION/[PATH]?at=ENDPOINT {&include=PATTERN} {&exclude=PATTERN} [&empty=1]
 */
import { fail } from '../../../../system/errors.ts'
import { decodePercent } from '../location.ts'
import type { HubAccess } from './hub-access.ts'

export interface HubLocation {
  readonly kind: 'models' | 'datasets' | 'spaces'
  /** `OWNER/NAME` */
  readonly repository: string
  readonly revision: string
  /** Empty for the whole repository. A slash at its end says that it is a folder. */
  readonly path: string
}

export interface HubSource extends HubLocation {
  /** Without a slash at its end. */
  readonly endpoint: string
  readonly include: readonly string[]
  readonly exclude: readonly string[]
  readonly allowsEmpty: boolean
}

const DEFAULT_ENDPOINT = 'https://huggingface.co'
const DEFAULT_REVISION = 'main'
/** The limit of `content.open`. */
const MAX_URL_CHARACTERS = 8192
const FORM = 'hf://[datasets/]OWNER/NAME[@REVISION][/PATH]'
const NAME = String.raw`\w[\w.-]{0,95}`
/** The refs of pull requests and of conversions are the only revisions whose slashes need no encoding. */
const REVISION = String.raw`refs/(?:pr/\d+|convert/[\w.-]+)|[^/]+`
const LOCATION = new RegExp(`^(${NAME}/${NAME})(?:@(${REVISION}))?(?:/(.*))?$`, 's')

/** Parses the user's form. Errors: source-unsupported. */
export function parseHubLocation(url: string): HubLocation {
  const [, kind = 'models', rest = ''] = /^[hH][fF]:\/\/(?:(models|datasets|spaces)\/)?(.*)$/s.exec(url) ?? []
  const [, repository, encoded = DEFAULT_REVISION, path = ''] = LOCATION.exec(rest) ?? []
  const revision = decodePercent(encoded)
  const names = [...revision.split('/'), ...(path === '' ? [] : path.replace(/\/$/, '').split('/'))]
  if (repository === undefined || names.some((name) => /^\.{0,2}$|[\p{Cc}\p{Surrogate}]/u.test(name)))
    throw unsupported(url, `it is not ${FORM}`)
  return { kind: kind as HubLocation['kind'], repository, revision, path }
}

/** The user's form of a location. */
export function showHubLocation({ kind, repository, revision, path }: HubLocation): string {
  const at = revision === DEFAULT_REVISION ? '' : `@${revision.startsWith('refs/') ? revision : encodeURIComponent(revision)}`
  return `hf://${kind === 'models' ? '' : `${kind}/`}${repository}${at}${path === '' ? '' : `/${path}`}`
}

/** The name of the content: that of the file, the folder or the repository. */
export function hubNameOf({ repository, path }: HubLocation): string {
  return `${repository}/${path}`.split('/').findLast((name) => name !== '')!
}

/** The form between nodes. Errors: usage, rules-unusable. */
export function formatHubUrl({ kind, repository, revision, path }: HubLocation, access: HubAccess, allowsEmpty: boolean): string {
  const query = new URLSearchParams({ at: endpointOf(access.endpoint ?? DEFAULT_ENDPOINT) })
  // The order of patterns means nothing, so it must not make two sources of one.
  for (const name of ['include', 'exclude'] as const) for (const pattern of new Set(access[name]?.toSorted())) query.append(name, pattern)
  if (allowsEmpty) query.set('empty', '1')
  const url = `hf://${kind}/${repository}@${encodeURIComponent(revision)}/${encodeURIComponent(path)}?${query.toString()}`
  if (url.length <= MAX_URL_CHARACTERS) return url
  throw fail('rules-unusable', { where: 'the order', reason: `with its hf:// URL they have more than ${MAX_URL_CHARACTERS} characters` })
}

/** Parses the form between nodes. Errors: source-unsupported, usage. */
export function parseHubUrl(url: string): HubSource {
  const [, head, path = '', search] = /^([^?]*\/)([^/?]*)\?(.*)$/.exec(url) ?? []
  const query = new URLSearchParams(search)
  const at = query.get('at')
  if (head === undefined || at === null) throw unsupported(url, 'it is not a valid internal URL of a hub')
  const choice = { include: query.getAll('include'), exclude: query.getAll('exclude'), allowsEmpty: query.has('empty') }
  return { ...parseHubLocation(head + decodePercent(path)), endpoint: endpointOf(at), ...choice }
}

function endpointOf(text: string): string {
  const url = URL.parse(text)
  if (url !== null && /^https?:$/.test(url.protocol) && url.username + url.password + url.search + url.hash === '')
    return `${url.origin}${url.pathname.replace(/\/+$/, '')}`
  // The text stays out of the message: it may hold a password.
  throw fail('usage', { reason: 'HF_ENDPOINT has to be a URL such as https://hub.example.com, without a user or a query.' })
}

function unsupported(url: string, reason: string): Error {
  return fail('source-unsupported', {
    url: url
      .replace(/\?.*/s, '?…')
      .slice(0, 200)
      .replaceAll(/\p{Cc}/gu, '?'),
    reason,
  })
}
