/** Recognises a LAN by the hardware address of its router, which Linux shows in /proc/net (proc_net(5)). */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { endianness } from 'node:os'

/** Routers that back each other up share an address that other networks have too: VRRP and CARP, HSRP, GLBP, FortiGate's clusters. */
const SHARED_PREFIXES = ['00:00:5e', '00:00:0c', '00:07:b4', '00:09:0f:09', '00:50:56']
/** This bit of the first byte is set in an address that software has chosen. */
const LOCALLY_ADMINISTERED = 2

export interface LanMark {
  /** A hash of the address; empty if there is no router, or it is not known. */
  readonly mark: string
  /** Whether a manufacturer has assigned the address to this router alone. */
  readonly isUnique: boolean
}

export async function lanMark(): Promise<LanMark> {
  // Only Linux has these files. On other systems, members are grouped by their public address alone.
  const [routes = '', neighbours = ''] = await Promise.all(
    ['route', 'arp'].map((name) => readFile(`/proc/net/${name}`, 'utf8').catch(() => '')),
  )
  return lanMarkIn(routes, neighbours)
}

export function lanMarkIn(routes: string, neighbours: string): LanMark {
  const [route] = rowsOf(routes)
    .filter(([, destination, gateway]) => destination === '00000000' && gateway !== '00000000')
    .toSorted((a, b) => Number(a[6]) - Number(b[6]))
  const bytes = Buffer.from(route?.[2] ?? '', 'hex')
  const router = (endianness() === 'LE' ? bytes.toReversed() : bytes).join('.')
  const hardware = rowsOf(neighbours).find((row) => row[0] === router && row[5] === route?.[0])?.[3] ?? ''
  if (/^[0:]*$/.test(hardware)) return { mark: '', isUnique: false }
  const isShared = (parseInt(hardware, 16) & LOCALLY_ADMINISTERED) !== 0 || SHARED_PREFIXES.some((prefix) => hardware.startsWith(prefix))
  return { mark: createHash('sha256').update(hardware).digest('hex').slice(0, 12), isUnique: !isShared }
}

function rowsOf(table: string): string[][] {
  return table
    .split('\n')
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
}
