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
import { networkInterfaces } from 'node:os'
import { isLoopback, isUnspecified } from '../../../system/network/addresses.ts'
import { isListed } from './proxies/host-matching.ts'
import { bareHost, portOf } from './location.ts'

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

/** Networks that the internet does not route (RFC 6890), and prefixes that wrap an IPv4 address for a local translator or tunnel. */
const INTERNAL_4 = [
  { address: '0.0.0.0', bits: 8 },
  { address: '10.0.0.0', bits: 8 },
  { address: '100.64.0.0', bits: 10 },
  { address: '127.0.0.0', bits: 8 },
  { address: '172.16.0.0', bits: 12 },
  { address: '192.0.0.0', bits: 24 },
  { address: '192.168.0.0', bits: 16 },
  { address: '198.18.0.0', bits: 15 },
  { address: '224.0.0.0', bits: 3 },
]
const INTERNAL_6 = [
  { address: '::', bits: 96 },
  { address: '64:ff9b:1::', bits: 48 },
  { address: '2002::', bits: 16 },
  { address: 'fc00::', bits: 7 },
  { address: 'fec0::', bits: 10 },
  { address: 'ff00::', bits: 8 },
]
/** Names that only a local resolver knows: those without a dot, and those below domains that the internet does not have. */
const INTERNAL_NAME = /^[^.]*\.?$|\.(?:localhost|localdomain|local|internal|intranet|corp|home|lan|private|svc|arpa)\.?$/

const METADATA = networksOf(METADATA_4, METADATA_6)
const INTERNAL = networksOf(INTERNAL_4, INTERNAL_6)

/** The default: everything but link-local addresses and the metadata services of clouds. */
export function allowAllButMetadata(address: string): boolean {
  const family = isIP(address)
  return family !== 0 && !METADATA.check(address, family === 4 ? 'ipv4' : 'ipv6')
}

/** Whether a connection to this address stays on this machine without naming it. Linux takes 0.0.0.0 and :: for loopback. */
export function leadsToLoopback(address: string): boolean {
  return isLoopback(address) || isUnspecified(address)
}

/**
 * The filter for a server that a member has named. It allows public addresses, and the hosts in `listed` (option `member-sources`).
 * Services on loopback are meant for this machine alone.
 */
export function allowForMembers(server: URL, listed: string): AllowAddress {
  const isChosen = (host: string): boolean => isListed(host, portOf(server), listed)
  return (address) =>
    allowAllButMetadata(address) &&
    !leadsToLoopback(address) &&
    (isChosen(bareHost(server.hostname)) || isChosen(address) || isPublic(address))
}

/**
 * Checks a server that a member has named, before a proxy resolves its name. Rejects with AddressRefusedError if the name has a refused
 * address here. Behind a proxy the names of the internet often do not resolve, so an unknown name passes unless it is an internal one.
 */
export async function refuseBeforeProxy(server: URL, listed: string): Promise<void> {
  const host = bareHost(server.hostname)
  const found = await lookup(host, { all: true }).catch(() => [])
  const allow = allowForMembers(server, listed)
  const refused = found.find(({ address }) => !allow(address))
  if (refused !== undefined) throw new AddressRefusedError(refused.address)
  if (found.length === 0 && INTERNAL_NAME.test(host) && !isListed(host, portOf(server), listed)) throw new AddressRefusedError(host)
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

/** A network that this machine is attached to is internal even with public addresses, since no firewall may stand in between. */
function isPublic(address: string): boolean {
  const attached = new BlockList()
  for (const { address: own, cidr, family } of Object.values(networkInterfaces()).flatMap((all) => all ?? []))
    if (cidr !== null) attached.addSubnet(own, Number(cidr.split('/')[1]), family === 'IPv4' ? 'ipv4' : 'ipv6')
  return [INTERNAL, attached].every((networks) => !networks.check(address, isIP(address) === 4 ? 'ipv4' : 'ipv6'))
}

function networksOf(of4: typeof METADATA_4, of6: typeof METADATA_6): BlockList {
  const networks = new BlockList()
  for (const { address, bits } of of4) {
    networks.addSubnet(address, bits, 'ipv4')
    networks.addSubnet(`${NAT64_PREFIX}${address}`, 96 + bits, 'ipv6')
  }
  for (const { address, bits } of of6) networks.addSubnet(address, bits, 'ipv6')
  return networks
}
