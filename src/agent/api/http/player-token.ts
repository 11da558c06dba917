/** The token of an encoder or a player that cannot set a header: in the URL, or as the password of a Basic login. */

/**
 * Removes the token from the URL, so that no later step sees it. A login without a password has the token as its name. Beside a bearer
 * token there is none, since the parameter may be a proxy's.
 */
export function takePlayerToken(url: URL, authorization: string | undefined): string | undefined {
  const inUrl = url.searchParams.get('token')
  url.searchParams.delete('token')
  if (/^bearer /i.test(authorization ?? '')) return undefined
  if (inUrl) return inUrl
  const login = /^basic +(\S+) *$/i.exec(authorization ?? '')?.[1]
  const [name, password] = Buffer.from(login ?? '', 'base64')
    .toString()
    .split(':')
  return password || name || undefined
}

/** Adds the token to each address of an M3U list, because players do not pass it on. */
export function withPlayerToken(list: string, token: string | undefined): string {
  return token === undefined ? list : list.replace(/^[^#\n].*$/gm, (address) => `${address}?token=${encodeURIComponent(token)}`)
}
