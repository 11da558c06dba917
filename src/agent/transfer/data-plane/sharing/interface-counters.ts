/** Linux's counters of interfaces and of multicast, in this process's network namespace. Other systems have none. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import type { Direction } from '../../../../core/sharing/sharing-machine.ts'

export type Bytes = Readonly<Record<Direction, number>>

export interface Counters {
  readonly bytes: Bytes
  readonly packets: Bytes
}

/** The counters of each interface. /proc/net/dev has eight columns for receiving and eight for sending, each led by bytes and packets. */
export function interfaceCounters(text: string = readSystemFile('/proc/net/dev')): Map<string, Counters> {
  const counters = new Map<string, Counters>()
  for (const [, name, ...columns] of text.matchAll(/^ *([^\s:]+): *(\d{1,20}) +(\d{1,20})(?: +\d+){6} +(\d{1,20}) +(\d{1,20})/gm)) {
    const [down = 0, downPackets = 0, up = 0, upPackets = 0] = columns.map(Number)
    counters.set(name!, { bytes: { up, down }, packets: { up: upPackets, down: downPackets } })
  }
  return counters
}

/**
 * Sums the multicast bytes of IPv4 and IPv6.
 * `netstat` has a line of names above a line of values, and `snmp6` has one name and value on each line.
 */
export function multicastBytes(
  netstat: string = readSystemFile('/proc/net/netstat'),
  snmp6: string = readSystemFile('/proc/net/snmp6'),
): Bytes {
  const [names = [], values = []] = Array.from(netstat.matchAll(/^IpExt: .*/gm), ([line]) => line.split(' '))
  const sum = (name: string): number =>
    (Number(values[names.indexOf(name)]) || 0) + Number(new RegExp(`^Ip6${name}\\s+(\\d+)`, 'm').exec(snmp6)?.[1] ?? 0)
  return { up: sum('OutMcastOctets'), down: sum('InMcastOctets') }
}

/**
 * The network cards below a bridge, a bond or a VLAN, or the interface itself if it is a card.
 * Only the cards' counters include the traffic of guests.
 */
export function cardsOf(name: string, folder: string = '/sys/class/net'): string[] {
  if (existsSync(`${folder}/${name}/device`)) return [name]
  const lower = listSystemFolder(`${folder}/${name}`).flatMap((entry) => /^lower_(.+)/.exec(entry)?.[1] ?? [])
  return [...new Set(lower.flatMap((below) => cardsOf(below, folder)))]
}

/** The names in a folder of /proc or /sys; empty if it cannot be read. */
export function listSystemFolder(path: string): string[] {
  try {
    return readdirSync(path)
  } catch {
    // The system has no such folder, or the process has no free descriptor. Transfers then go on without the figures.
    return []
  }
}

function readSystemFile(path: string): string {
  try {
    return readFileSync(path, 'latin1')
  } catch {
    // The system has no such file, or the process has no free descriptor. Transfers then go on without the figures.
    return ''
  }
}
