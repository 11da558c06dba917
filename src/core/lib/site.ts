/**
 * The rules that say which site a node is at. A site is the machines that share a line to all others.
 *
 * A seed names the site of an outbound member (`outboundSiteOf`). That name then takes the place of the member's zone (`zoneOf`). Two nodes
 * are at one site if `siteOf` gives the same for both. A tracker may also merge subnets by its measurements, but only for its own swarm.
 */
import { toHex } from './bytes.ts'
import { isOutboundAddress } from './outbound-address.ts'
import { hashText } from './text-hash.ts'

/** The tag by which a limited member's rights name its site. */
const SITE_TAG = 'site'

/** The facts from which a seed names an outbound member's site. */
export interface SiteEvidence {
  /** The site that the member names itself, and the mark of its router. Either may be empty. */
  readonly claimed: string
  readonly lan: string
  /** The public address from which its link comes. */
  readonly seenAddress: string
  /** The tags in a limited member's rights; undefined for a full member. */
  readonly givenTags: Readonly<Record<string, string>> | undefined
}

/** The site of the node at `host:port`: its zone if it has one, and otherwise its IPv4 /24 or its IPv6 /64. */
export function siteOf(address: string, zone: string): string {
  if (zone !== '') return `zone ${zone}`
  // The address of an outbound member is its name, which may look like an IP address.
  if (isOutboundAddress(address)) return 'outbound'
  const host = address.slice(0, address.lastIndexOf(':'))
  return (/^\d+\.\d+\.\d+\./.exec(host) ?? /^\[(?:[\da-f]+:){0,4}/i.exec(host))?.[0] ?? ''
}

/** The zone that counts for a member's site. An outbound member whose site has no name yet is a site by itself. */
export function zoneOf(name: string, zone: string, outbound: { readonly site: string } | undefined): string {
  return outbound === undefined ? zone : outbound.site || name
}

/** The name that a seed gives to an outbound member's site. */
export function outboundSiteOf({ claimed, lan, seenAddress, givenTags }: SiteEvidence): string {
  if (givenTags === undefined) return claimed || siteBehind(lan, seenAddress)
  // A limited member is told of the others at its site. It could name any site, so the address of its link always counts too.
  return givenTags[SITE_TAG] ?? siteBehind(claimed || lan, seenAddress)
}

/**
 * Members belong to the same site if they have the same router and the same public address. With IPv6 each member has a public address of
 * its own, so only the prefix is compared.
 */
function siteBehind(lan: string, seenAddress: string): string {
  const text = lan !== '' && seenAddress.includes(':') ? `${lan} ${seenAddress.split(':', 3).join()}` : `${lan} ${seenAddress}`
  return toHex(new Uint8Array(Uint32Array.of(hashText(text), hashText(text, 1)).buffer, 0, 6))
}
