/** Converts IP addresses between text and the 4 or 16 bytes that gossip carries. */
import { isIP } from 'node:net'
import ipaddr from 'ipaddr.js'

/** The bytes of an address; undefined if the text is not one. A zone (`%eth0`) is dropped. */
export function ipBytes(text: string): Uint8Array | undefined {
  const address = text.replace(/%.*$/, '')
  // The library also takes short, octal and hexadecimal forms, such as `127.1`. To Node those are names.
  if (isIP(address) === 0) return undefined
  // The library would read `::127.0.0.1` as `::ffff:127.0.0.1`, which is another address.
  return Uint8Array.from(ipaddr.parse(address.replace(/^::(?=\d+\.)/, '::0:')).toByteArray())
}

/** The text of an address of 4 or 16 bytes (RFC 5952). An IPv4 address that is mapped into IPv6 is written as IPv4. */
export function ipText(bytes: Uint8Array): string {
  // This runs for every packet of gossip, and the library takes four times as long.
  if (bytes.length === 4) return bytes.join('.')
  const address = new ipaddr.IPv6([...bytes])
  return (address.isIPv4MappedAddress() ? address.toIPv4Address() : address).toString()
}
