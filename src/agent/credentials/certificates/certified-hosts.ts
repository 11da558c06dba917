/**
 * The host names and addresses in a member's certificate. Callers of the HTTP API compare them with the host that they dialled, and then
 * send their token. So a plain member gets only hosts that lead to itself, or it could pass for another member or for a seed.
 */
import type { X509Certificate } from 'node:crypto'
import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { ipBytes, ipText } from '../../../system/network/ip-bytes.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { within } from '../../../system/waiting.ts'
import { isHostName, isLoopback, MAX_API_ALIASES } from '../../../system/network/addresses.ts'

/** A member waits 5 s for the answer to its renewal. */
const LOOKUP_MS = 1500

/** Returns the addresses of a host name; none if it is unknown. */
export type Resolve = (name: string) => Promise<readonly string[]>

/** The facts by which a seed judges the hosts that a member asks for. */
export interface Evidence {
  /** The address that the member's connection comes from. */
  readonly address: string
  /** The names of other machines, and the names and addresses of seeds. */
  readonly taken: readonly string[]
}

/** The names and addresses of a certificate, each in the form of `normalHost`. */
export function hostsOf({ subjectAltName = '' }: X509Certificate): string[] {
  return [...subjectAltName.matchAll(/(?:^|, )(?:DNS|IP Address):([^,]+)/g)].map(([, host = '']) => normalHost(host))
}

/** A name in lower case, or the shortest form of an address. */
export function normalHost(host: string): string {
  const bytes = isIP(host) === 0 ? undefined : ipBytes(host)
  return bytes === undefined ? host.toLowerCase() : ipText(bytes)
}

/** A connection that comes from a seed's address has passed a proxy or NAT there, so the address is not the member's. */
export function isOwnAddress(address: string, seedHosts: readonly string[]): boolean {
  return isLoopback(address) || !seedHosts.includes(normalHost(address))
}

/** Selects the hosts that a plain member may have: the address of its connection, and names that resolve to it and to no seed. */
export async function provenHosts(wished: readonly string[], evidence: Evidence, resolve: Resolve = resolveInTime): Promise<string[]> {
  const address = normalHost(evidence.address)
  const taken = new Set(evidence.taken.map(normalHost))
  const isProven = async (host: string): Promise<boolean> => {
    if (isIP(host) !== 0) return host === address && isOwnAddress(address, [...taken])
    if (!isHostName(host) || taken.has(host)) return false
    const found = (await resolve(host)).map(normalHost)
    return found.includes(address) && !found.some((one) => taken.has(one))
  }
  const hosts = wished.slice(0, 1 + MAX_API_ALIASES).map(normalHost)
  const verdicts = await Promise.all(hosts.map(isProven))
  return hosts.filter((_host, index) => verdicts[index])
}

async function resolveInTime(name: string): Promise<string[]> {
  // A name that cannot be resolved proves nothing. The member logs that it lacks the name, and asks again.
  const resolving = lookup(name, { all: true }).catch(() => [])
  return ((await within(awakeClock, LOOKUP_MS, resolving)) ?? []).map(({ address }) => address)
}
