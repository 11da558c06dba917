/** Classifies, formats and parses addresses that are given as text. */

import { BlockList, isIP, isIPv4, type Socket } from 'node:net'

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4')
LOOPBACK.addAddress('::1', 'ipv6')
LOOPBACK.addSubnet('::ffff:127.0.0.0', 104, 'ipv6')

/** As `isIP`, but a host name is not matched against Node's pattern for IPv6, which takes 10 to 20 ms to compile. */
export function familyOf(text: string): number {
  if (text.includes(':')) return isIP(text)
  return isIPv4(text) ? 4 : 0
}

/** True for an IP address that only this machine reaches; false for host names. */
export function isLoopback(address: string): boolean {
  const family = familyOf(address)
  return family !== 0 && LOOPBACK.check(address, family === 4 ? 'ipv4' : 'ipv6')
}

/** Whether a connection never leaves this machine. */
export function isFromHere({ remoteAddress = '', localAddress }: Pick<Socket, 'remoteAddress' | 'localAddress'>): boolean {
  return remoteAddress === localAddress || isLoopback(remoteAddress)
}

/** True for 0.0.0.0 and ::, every address of the machine. */
export function isUnspecified(address: string): boolean {
  return familyOf(address) !== 0 && /^(0\.0\.0\.0|[0:]+(ffff:(0\.0\.0\.0|0+:0+))?)$/i.test(address)
}

/** `127.0.0.1:7946`, or `[::1]:7946`. */
export function formatAddress(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Splits `host`, `host:port`, `[v6]:port` or a bare IPv6 address; undefined if it is none of them. Ports begin with 1. */
export function parseAddress(text: string, defaultPort: number): { host: string; port: number } | undefined {
  const address = splitAddress(text, defaultPort)
  return address?.port === 0 ? undefined : address
}

/** Parses an address to listen at. The port is required, and 0 means any free port. */
export function parseListenAddress(text: string): { host: string; port: number } | undefined {
  const address = splitAddress(text, -1)
  return address?.port === -1 ? undefined : address
}

function splitAddress(text: string, defaultPort: number): { host: string; port: number } | undefined {
  const match = /^(?:\[(?<v6>[0-9A-Fa-f:.]+)\]|(?<host>[^\s:[\]/@]+))(?::(?<port>\d{1,5}))?$/.exec(text)
  if (match === null) return /^[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*$/.test(text) ? { host: text, port: defaultPort } : undefined
  const host = match.groups?.['v6'] ?? match.groups?.['host'] ?? ''
  const port = match.groups?.['port'] === undefined ? defaultPort : Number(match.groups['port'])
  return port <= 65_535 ? { host, port } : undefined
}

const HOST_NAME = /^(?=.{1,253}$)[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?(?:\.[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?)*$/

/** Whether a text is a DNS name as certificates carry them, without wildcards. */
export function isHostName(text: string): boolean {
  return HOST_NAME.test(text)
}

/** The most further names of a node's API. */
export const MAX_API_ALIASES = 16

/** The option by which a TLS client names the host, for load balancers that choose by it. An address is no server name (RFC 6066 §3). */
export function serverNameOf(host: string): { servername?: string } {
  return familyOf(host) === 0 ? { servername: host.replace(/\.$/, '') } : {}
}
