/**
 * Restricts the API to programs and to the dashboard, and keeps other pages out. Outside a secured cluster, it answers this machine alone.
 *
 * A page of any site can make a browser send requests here: with that site's Origin or, after DNS rebinding, with that site's name as the
 * Host. So the Host must be a loopback address or `localhost`, and an Origin must be exactly the host that was asked. Where every caller
 * needs a token, any Host is allowed, because no other page has a token.
 */
import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import { TLSSocket } from 'node:tls'
import { isFromHere } from '../network/addresses.ts'
import { fail } from '../errors.ts'

/** Refuses a request that breaks these rules. Errors: request-refused. */
export function checkCaller(request: IncomingMessage, hasTokens: boolean = false): void {
  const { host, origin } = request.headers
  const isSealed = request.socket instanceof TLSSocket
  if (hasTokens && !isSealed && !isFromHere(request.socket))
    throw fail('request-refused', { reason: 'it comes from another machine in plain text: use https:// instead of http://' })
  if (host === undefined) throw fail('request-refused', { reason: 'it has no Host header' })
  if (!hasTokens && !isLoopbackHost(host))
    throw fail('request-refused', { reason: 'its Host header is not a loopback address of this machine' })
  if (origin !== undefined && origin !== `${isSealed ? 'https' : 'http'}://${host}`)
    throw fail('request-refused', { reason: 'it comes from a page of another origin' })
  const site = request.headers['sec-fetch-site']
  if (site === 'cross-site' || site === 'same-site') throw fail('request-refused', { reason: 'it comes from a page of another site' })
}

/** Whether a Host header, with or without a port, means this machine's loopback. */
export function isLoopbackHost(host: string): boolean {
  const match = /^(?:\[(?<v6>[0-9a-f:.]+)\]|(?<name>[^:[\]]+))(?::\d{1,5})?$/i.exec(host)
  if (match === null) return false
  const v6 = match.groups?.['v6']
  if (v6 !== undefined) return isIP(v6) === 6 && /^(?:0*:)*:?0*1$/.test(v6)
  const name = match.groups?.['name']?.toLowerCase() ?? ''
  return name === 'localhost' || (isIP(name) === 4 && name.startsWith('127.'))
}
