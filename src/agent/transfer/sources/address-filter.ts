/**
 * Decides which addresses an agent may connect to for a source. A user who may order a fetch makes the agent send requests. Without a
 * filter, that user could read services that only the agent's machine can reach (server-side request forgery).
 *
 * The check runs after name resolution, on the very addresses that are connected to, and again for each redirect. So a name that resolves
 * differently the second time gains nothing.
 */
import type { LookupAddress } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { BlockList, isIP } from 'node:net'
import { isLoopback, isUnspecified } from '../../base/addresses.ts'
import { bareHost } from './location.ts'

/** Decides on one resolved address (IPv4 or IPv6, as text). */
export type AllowAddress = (address: string) => boolean

/** Raised by a lookup all of whose addresses were refused. */
export class AddressRefusedError extends Error {
  override readonly name: string = 'AddressRefusedError'
  readonly address: string

  constructor(address: string) {
    super(`the address ${address} is not allowed as a source`)
    this.address = address
  }
}

// Addresses at which clouds serve a machine's credentials without authentication: link-local ones, and some others.
const METADATA_4 = [
  { address: '169.254.0.0', bits: 16 },
  { address: '100.100.100.200', bits: 32 }, // Alibaba
  { address: '192.0.0.192', bits: 32 }, // Oracle
  { address: '168.63.129.16', bits: 32 }, // Azure
]
const METADATA_6 = [
  { address: 'fe80::', bits: 10 },
  { address: 'fd00:ec2::', bits: 32 }, // Amazon: metadata, and the credentials of pods
  { address: 'fd20:ce::254', bits: 128 }, // Google
  { address: 'fd00:c1::a9fe:a9fe', bits: 128 }, // Oracle
  { address: 'fd00:42::42', bits: 128 }, // Scaleway
]
/** Translators reach IPv4 addresses under this prefix (RFC 6052 §2.1). */
const NAT64_PREFIX = '64:ff9b::'

const METADATA = new BlockList()
for (const { address, bits } of METADATA_4) {
  METADATA.addSubnet(address, bits, 'ipv4')
  METADATA.addSubnet(`${NAT64_PREFIX}${address}`, 96 + bits, 'ipv6')
}
for (const { address, bits } of METADATA_6) METADATA.addSubnet(address, bits, 'ipv6')

/** The default: everything but link-local addresses and the metadata services of clouds. */
export function allowAllButMetadata(address: string): boolean {
  const family = isIP(address)
  return family !== 0 && !METADATA.check(address, family === 4 ? 'ipv4' : 'ipv6')
}

/** Whether a connection to this address stays on this machine without naming it. Linux takes 0.0.0.0 and :: for loopback. */
export function leadsToLoopback(address: string): boolean {
  return isLoopback(address) || isUnspecified(address)
}

/** The filter for a source that another machine has named. Services on loopback are meant for this machine alone. */
export function allowForOthers(address: string): boolean {
  return allowAllButMetadata(address) && !leadsToLoopback(address)
}

/** Throws AddressRefusedError if a URL's host is a refused IP address. A proxy would connect to it without any check. */
export function refuseLiteral(url: URL, allow: AllowAddress): void {
  const host = bareHost(url.hostname)
  if (isIP(host) !== 0 && !allow(host)) throw new AddressRefusedError(host)
}

/**
 * Resolves a host to its allowed addresses, in the system's order. Rejects with AddressRefusedError if none is allowed, or with the error
 * of the lookup.
 */
export async function allowedAddresses(host: string, allow: AllowAddress): Promise<LookupAddress[]> {
  const family = isIP(host)
  const found = family === 0 ? await lookup(host, { all: true }) : [{ address: host, family }]
  const allowed = found.filter(({ address }) => allow(address))
  if (allowed.length === 0) throw new AddressRefusedError(found[0]?.address ?? host)
  return allowed
}
