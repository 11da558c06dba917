/** Lists of hosts in the form of `no_proxy`: names, addresses and networks, each with an optional port, between commas or blanks. */
import { BlockList, isIP } from 'node:net'
import { bareHost } from '../location.ts'

/** Whether a list has a host, which is a name or an address without brackets. */
export function isListed(host: string, port: number, list: string): boolean {
  const entries = list.toLowerCase().split(/[\s,]+/)
  return entries.some((entry) => {
    const groups = /^(?<name>\[[^\]]+\]|[^:]+):(?<port>\d+)$/.exec(entry)?.groups
    if (groups !== undefined && groups['port'] !== String(port)) return false
    return isMeant(host.replace(/\.$/, ''), bareHost(groups?.['name'] ?? entry))
  })
}

/** Whether an entry matches a host. An address matches itself or its network. A name matches itself or a parent domain. */
function isMeant(host: string, entry: string): boolean {
  if (entry === '*') return true
  const family = isIP(host)
  if (family === 0) {
    const domain = entry.replace(/^\*?\./, '').replace(/\.$/, '')
    return domain !== '' && (host === domain || host.endsWith(`.${domain}`))
  }
  const groups = /^(?<network>[^/]+)(?:\/(?<bits>\d{1,3}))?$/.exec(entry)?.groups
  if (groups === undefined || isIP(groups['network']!) !== family) return false
  const most = family === 4 ? 32 : 128
  const bits = Number(groups['bits'] ?? most)
  if (bits > most) return false
  const network = new BlockList()
  network.addSubnet(groups['network']!, bits, family === 4 ? 'ipv4' : 'ipv6')
  return network.check(host, family === 4 ? 'ipv4' : 'ipv6')
}
