/** Locations of sources as text: how to show them safely, and how to name a content after them. */

export const DEFAULT_MEDIA_TYPE = 'application/octet-stream'

/** Longest name taken from a source, in UTF-8 bytes. It is the limit of file systems for one path component. */
const MAX_NAME_BYTES = 255

/**
 * Formats a URL without possible credentials. User, password and fragment are cut. A query becomes `?…`, because signed URLs carry their
 * key there.
 */
export function showUrl(url: URL): string {
  return `${url.protocol}//${url.host}${url.pathname}${url.search === '' ? '' : '?…'}`
}

/** The fragment of the URL of an object of S3. It is sent to no server, and says that the bytes are wanted as they are stored. */
export const AS_STORED = '#stored'

/** Makes one safe path component of a name that came from outside; undefined where nothing of it is left. */
export function safeName(name: string): string | undefined {
  const component = name
    .replaceAll(/\p{Cc}/gu, '')
    .split(/[/\\]/)
    .at(-1)!
    .trim()
  if (component === '' || component === '.' || component === '..') return undefined
  let bytes = 0
  let end = 0
  for (const character of component) {
    bytes += Buffer.byteLength(character)
    if (bytes > MAX_NAME_BYTES) break
    end += character.length
  }
  return component.slice(0, end)
}

/** The last component of a URL's path, decoded, or its host name. */
export function nameFromUrl(url: URL): string {
  const component = url.pathname.split('/').findLast((part) => part !== '') ?? ''
  return safeName(decodePercent(component)) ?? safeName(url.hostname) ?? 'content'
}

/**
 * The `filename` of a Content-Disposition header (RFC 6266), preferring `filename*`. Undefined without a usable one.
 * Like curl, it accepts common breaches of the grammar: raw UTF-8, unquoted blanks, single quotes, whole paths.
 */
export function nameFromDisposition(header: string | undefined): string | undefined {
  const values = new Map<string, string>()
  for (const { groups } of `;${headerText(header ?? '')}`.matchAll(PARAMETER)) {
    values.set(groups!['name']!.toLowerCase(), unquoted(groups!['value']!.trim()))
  }
  const extended = decodeExtended(values.get('filename*'))
  return (extended === undefined ? undefined : safeName(extended)) ?? safeName(values.get('filename') ?? '')
}

const PARAMETER = /;\s*(?<name>[^\s=;"]+)\s*=\s*(?<value>"(?:[^"\\]|\\.)*"|'[^';]*'(?=\s*(?:;|$))|[^;]*)/g

function unquoted(value: string): string {
  if (value.startsWith("'") && value.endsWith("'")) return value.slice(1, -1)
  // Servers escape only these two characters. Other backslashes belong to a path.
  return value.startsWith('"') ? value.replaceAll(/^"|"$/g, '').replaceAll(/\\(["\\])/g, '$1') : value
}

/** Decodes a value like `utf-8'en'%e2%82%ac` (RFC 8187 §3.2). Undefined for any other form. */
function decodeExtended(value: string | undefined): string | undefined {
  const groups = /^(?<charset>utf-8|iso-8859-1)'[^']*'(?<text>.*)$/i.exec(value ?? '')?.groups
  if (groups === undefined) return undefined
  const bytes = groups['text']!.replaceAll(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  return groups['charset']!.toLowerCase() === 'utf-8' ? fromUtf8(bytes) : bytes
}

/** Decodes a header, which Node gives with one character per byte. Nearly all servers mean UTF-8, some old ones Latin-1. */
function headerText(header: string): string {
  return fromUtf8(header) ?? header
}

/** Decodes a string of one character per byte as UTF-8. Undefined if it is invalid. */
function fromUtf8(bytes: string): string | undefined {
  try {
    return UTF8.decode(Buffer.from(bytes, 'latin1'))
  } catch {
    return undefined // TypeError: not UTF-8
  }
}

const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** The URL of a Location header, with its non-ASCII bytes preserved. Null if it is not a URL. */
export function redirectTarget(header: string, from: URL): URL | null {
  const ascii = header.replaceAll(/[\u0080-\u00ff]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`)
  return URL.parse(ascii, from.href)
}

/** The media type of a Content-Type header, in lower case and without parameters. */
export function mediaTypeFrom(header: string | undefined): string {
  const type = (header ?? '').split(';')[0]!.trim().toLowerCase()
  return /^[\w.+-]{1,100}\/[\w.+-]{1,100}$/.test(type) ? type : DEFAULT_MEDIA_TYPE
}

/** Decodes percent-encoding where it is valid, and else takes the text as it is. */
export function decodePercent(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text // URIError: not an encoding
  }
}

/** A host without the brackets of an IPv6 address. */
export function bareHost(host: string): string {
  return host.replace(/^\[(.*)\]$/, '$1')
}

export function portOf(url: URL): number {
  return url.port === '' ? (DEFAULT_PORTS[url.protocol] ?? 80) : Number(url.port)
}

const DEFAULT_PORTS: Readonly<Record<string, number>> = { 'https:': 443, 'ftp:': 21 }
