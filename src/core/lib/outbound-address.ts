/**
 * The swarm address of an outbound member, which nobody outside its site can dial (docs/specs/22-outbound.md §5).
 *
 * Its IP address would not distinguish it from other members, since every site has 192.168.1.10. So the address is made of its name.
 */

const SUFFIX = '.outbound:1'

export function outboundAddress(name: string): string {
  return name + SUFFIX
}

export function isOutboundAddress(address: string): boolean {
  return address.endsWith(SUFFIX)
}

/** The name in an outbound member's address; undefined for any other address. */
export function outboundName(address: string): string | undefined {
  return isOutboundAddress(address) ? address.slice(0, -SUFFIX.length) : undefined
}
