/**
 * Reads which groups the interfaces have joined. An interface that is made again with its old index, or that was in another network
 * namespace for a moment, looks unchanged. But it has lost its groups, and no socket is told.
 */
import { readFileSync } from 'node:fs'
import { endianness } from 'node:os'
import { ipBytes } from '../../../../system/network/ip-bytes.ts'
import type { NetworkInterface } from '../../../../system/network/interfaces.ts'

/** Whether Linux lists groups of the interface, and this one is not among them. */
export function hasLostGroup({ index, family }: NetworkInterface, group: string): boolean {
  let table: string
  try {
    table = readFileSync(family === 4 ? '/proc/net/igmp' : '/proc/net/igmp6', 'utf8')
  } catch {
    // Only Linux has these files.
    return false
  }
  // An entry begins with the interface's index. IPv4 has one for each interface, with its groups as numbers in the machine's byte order.
  const entries = table.split(/^(?=\d)/m).filter((entry) => Number.parseInt(entry, 10) === index)
  const bytes = Buffer.from(ipBytes(group)!)
  const wanted = (family === 4 && endianness() === 'LE' ? bytes.swap32() : bytes).toString('hex')
  return entries.length > 0 && !entries.join('').toLowerCase().includes(wanted)
}
