/**
 * Finds and replaces the links to files in the indexes of pip (PEP 503, PEP 691) and npm.
 *
 * Only the places that these formats define count as links. The cache serves the files that indexes link to, and the authors of packages
 * control much of the other text.
 */
import { JsonCursor } from './json-cursor.ts'

/** Gives the new address for a link. `isFile` is false for a link to another index. Undefined leaves the link as it is. */
export type Relink = (url: URL, isFile: boolean) => string | undefined

const DISTRIBUTION = /\.(?:whl|egg|zip|tgz|tbz|txz|tar(?:\.(?:gz|bz2|xz|lz|lzma|zst))?)$/i
/** An attribute's value may hold `>`, as the one of data-requires-python often does. */
const TAG = /<(a|base)\s(?:"[^"]{0,8192}"|'[^']{0,8192}'|[^"'<>]){1,8192}>/gi
const ATTRIBUTE = /([^\s=<>"']+)\s*=\s*("[^"]*"|'[^']*'|[^\s>]+)/g
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }
/** A page is searched in pieces of at most this length. A longer tag is not treated as a link. */
const PAGE_PIECE_BYTES = 256 * 1024
const LAST_TAG = /^[^]+(?=<(?:a|base)\s)/i

/** A link to a file in a document, with the offsets of its string. */
interface FoundLink {
  readonly text: string
  readonly start: number
  readonly end: number
}

/** Yields a page with its links replaced, piece by piece. */
export function* relinkPage(page: Buffer, pageUrl: URL, relink: Relink): Generator<Uint8Array, void> {
  let base = pageUrl
  const relinkTag = (tag: string, name: string): string =>
    tag.replaceAll(ATTRIBUTE, (attribute: string, key: string, value: string) => {
      const url = key.toLowerCase() === 'href' ? linkTo(attributeText(value), base) : undefined
      if (url === undefined) return attribute
      const isBase = name.toLowerCase() === 'base'
      if (isBase) base = url
      const isFile = DISTRIBUTION.test(url.pathname)
      const address = isBase || !(isFile || url.pathname.endsWith('/')) ? undefined : relink(url, isFile)
      return address === undefined ? attribute : `${key}="${address.replaceAll('&', '&amp;').replaceAll('"', '%22')}"`
    })
  for (let at = 0; at < page.length;) {
    // Latin-1 maps each byte to one character, so the page keeps its bytes in any encoding.
    let text = page.toString('latin1', at, at + PAGE_PIECE_BYTES)
    // The last tag may be cut off, or only its first letters may be there. It is left to the next piece.
    if (at + text.length < page.length) text = LAST_TAG.exec(text)?.[0] ?? text.slice(0, -'<base'.length)
    at += text.length
    yield Buffer.from(text.replaceAll(TAG, relinkTag), 'latin1')
  }
}

/** Yields an index of pip or npm with its links replaced, piece by piece. All other bytes stay as they are. */
export function* relinkDocument(document: Buffer, documentUrl: URL, relink: Relink): Generator<Uint8Array, void> {
  let at = 0
  for (const { text, start, end } of linksIn(document)) {
    const url = linkTo(text, documentUrl)
    const address = url && relink(url, true)
    if (address === undefined) continue
    yield document.subarray(at, start)
    yield Buffer.from(JSON.stringify(address))
    at = end
  }
  yield document.subarray(at)
}

function* linksIn(document: Buffer): Generator<FoundLink, void> {
  // The field that marks an index of pip may come after its files, and a text that is not exactly one JSON value must stay unchanged. So a
  // first pass reads the whole document.
  const first = new JsonCursor(document)
  let isOfPip = false
  for (const key of first.keys()) if (key === 'meta') for (const name of first.keys()) isOfPip ||= name === 'api-version'
  if (!first.isAtEnd) return
  const json = new JsonCursor(document)
  function* linkAt(wanted: string): Generator<FoundLink, void> {
    for (const key of json.keys()) {
      const link = key === wanted ? json.text() : undefined
      if (link !== undefined) yield { ...link, end: json.at }
    }
  }
  for (const key of json.keys()) {
    if (key === 'files' && isOfPip) for (const _ of json.items()) yield* linkAt('url')
    // npm has a document for all versions of a package, and one for each.
    if (key === 'dist') yield* linkAt('tarball')
    if (key === 'versions') for (const _ of json.keys()) for (const name of json.keys()) if (name === 'dist') yield* linkAt('tarball')
  }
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
