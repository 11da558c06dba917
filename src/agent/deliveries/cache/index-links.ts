/**
 * Finds and replaces the links to files in the indexes of pip (PEP 503, PEP 691) and npm.
 *
 * Only the places that these formats define count as links. The cache serves the files that indexes link to, and the authors of packages
 * control much of the other text.
 */
import { isRecord, parseJson } from '../../../core/lib/unknown-values.ts'

/** Gives the new address for a link. `isFile` is false for a link to another index. Undefined leaves the link as it is. */
export type Relink = (url: URL, isFile: boolean) => string | undefined

const DISTRIBUTION = /\.(?:whl|egg|zip|tgz|tbz|txz|tar(?:\.(?:gz|bz2|xz|lz|lzma|zst))?)$/i
/** An attribute's value may hold `>`, as the one of data-requires-python often does. */
const TAG = /<(a|base)\s(?:"[^"]{0,8192}"|'[^']{0,8192}'|[^"'<>]){1,8192}>/gi
const ATTRIBUTE = /([^\s=<>"']+)\s*=\s*("[^"]*"|'[^']*'|[^\s>]+)/g
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }

/** Replaces the links of a page, which is read with one character for each byte. */
export function relinkPage(page: string, pageUrl: URL, relink: Relink): string {
  let base = pageUrl
  return page.replaceAll(TAG, (tag: string, name: string) =>
    tag.replaceAll(ATTRIBUTE, (attribute: string, key: string, value: string) => {
      const url = key.toLowerCase() === 'href' ? linkTo(attributeText(value), base) : undefined
      if (url === undefined) return attribute
      const isBase = name.toLowerCase() === 'base'
      if (isBase) base = url
      const isFile = DISTRIBUTION.test(url.pathname)
      const address = isBase || !(isFile || url.pathname.endsWith('/')) ? undefined : relink(url, isFile)
      return address === undefined ? attribute : `${key}="${address.replaceAll('&', '&amp;').replaceAll('"', '%22')}"`
    }),
  )
}

/** Replaces the links in a parsed index of pip or npm. Returns whether it has changed. */
export function relinkDocument(document: unknown, documentUrl: URL, relink: Relink): boolean {
  if (!isRecord(document)) return false
  const { meta, files, versions } = document
  const ofPip = isRecord(meta) && 'api-version' in meta && Array.isArray(files) ? (files as unknown[]) : []
  // npm has a document for all versions of a package, and one for each.
  const ofNpm = [document, ...(isRecord(versions) ? Object.values(versions) : [])].map((one) => (isRecord(one) ? one['dist'] : undefined))
  const replace = (holder: unknown, key: string): boolean => {
    const link = isRecord(holder) ? holder[key] : undefined
    const url = typeof link === 'string' ? linkTo(link, documentUrl) : undefined
    const address = url && relink(url, true)
    return address !== undefined && Reflect.set(holder as object, key, address)
  }
  return [...ofPip.map((file) => replace(file, 'url')), ...ofNpm.map((dist) => replace(dist, 'tarball'))].includes(true)
}

/** Parses an index in JSON; undefined if it is none. */
export function parseDocument(bytes: Buffer): unknown {
  return parseJson(new TextDecoder().decode(bytes))
}

function linkTo(link: string, base: URL): URL | undefined {
  const url = URL.parse(link, base.href)
  return (url?.protocol === 'http:' || url?.protocol === 'https:') && url.username === '' && url.password === '' ? url : undefined
}

function attributeText(value: string): string {
  const text = Buffer.from(/^["']/.test(value) ? value.slice(1, -1) : value, 'latin1').toString()
  return text.replaceAll(/&(?:#(\d{1,5})|#x([0-9a-f]{1,4})|(amp|lt|gt|quot|apos));/gi, (_, decimal?: string, hex?: string, name?: string) =>
    name === undefined
      ? String.fromCodePoint(decimal === undefined ? Number.parseInt(hex!, 16) : Number(decimal))
      : ENTITIES[name.toLowerCase()]!,
  )
}
