/** An upstream of the cache, as the option `cache` names it. */
import { withoutTokens } from '../../../core/lib/secrets/token-like.ts'

export interface Upstream {
  /** In lower case. It is the first segment of the paths that clients ask for. */
  readonly name: string
  /** Its path ends with a slash. */
  readonly url: URL
  /** Only seeds may reach it. */
  readonly isViaSeeds?: boolean
  /** The logins that clients have for the cache's host are this upstream's. */
  readonly takesCredentials?: boolean
}

/** Parses NAME=URL. Returns the reason if it is invalid. */
export function parseUpstream(text: string): Upstream | string {
  const [, name, location] = /^\s*([a-z0-9][a-z0-9._-]{0,62})\s*=\s*(\S.*)$/is.exec(text) ?? []
  if (name === undefined) return 'it takes NAME=URL, such as pypi=https://pypi.org, with a name of letters, digits, dots and dashes'
  const url = /^https?:\/\/\S+$/i.test(location!.trim()) ? URL.parse(location!) : null
  if (url === null) return 'an upstream is a URL that begins with https:// or http://'
  if (url.username !== '' || url.password !== '') return 'an upstream has no user or password: each client sends its own'
  if (url.search !== '' || url.hash !== '') return 'an upstream has no query and no fragment'
  return { name: name.toLowerCase(), url: new URL(url.origin + url.pathname.replace(/\/*$/, '/')) }
}

/** Whether an option such as `cache-via-seeds` names an upstream. */
export function isNamed({ name }: Upstream, names: readonly string[]): boolean {
  return names.includes('*') || names.includes(name)
}

/** Whether the path of an upstream seems to hold a token. */
export function hasToken({ url }: Upstream): boolean {
  return withoutTokens(url.pathname) !== url.pathname
}
