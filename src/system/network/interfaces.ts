/**
 * Lists this machine's network interfaces, with one entry per interface and address. Multicast always names the interface on which it joins
 * a group or sends. The system's default is right only on a machine with one interface and a default route.
 *
 * Node does not report changes, so they are polled. Addresses and indexes take one request to the system each, and are checked at each
 * poll. MTUs take a file for each interface, and are read less often. Interfaces that are down or have no carrier are not listed.
 *
 * Asking the system takes a file descriptor. While none is free, the last answer stands.
 */
import { readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { asPolycastError, type PolycastError } from '../errors.ts'
import { ipBytes } from './ip-bytes.ts'

/** One address of one interface. */
export interface NetworkInterface {
  /** As the system names it: `eth0`. */
  readonly name: string
  readonly family: 4 | 6
  /** Without a zone. */
  readonly address: string
  readonly netmask: string
  /** Length of the subnet's prefix, bits. */
  readonly prefixBits: number
  /** The subnet's broadcast address; undefined for IPv6 and for subnets of one or two addresses. */
  readonly broadcast: string | undefined
  /** The largest packet, IP header included; undefined where the system does not tell. */
  readonly mtu: number | undefined
  /** The kernel's index. An interface that is made again gets a new one, and the old one's sockets are of no use. Known only on Linux. */
  readonly index?: number
  readonly isLoopback: boolean
  /** True if the address is not valid beyond its link: fe80::/10, 169.254.0.0/16, and `GUEST_BEHIND_NAT`. */
  readonly isLinkLocal: boolean
  /** Index of the interface, for IPv6; 0 otherwise. */
  readonly scopeId: number
}

/** The difference between two polls. A changed address appears as both removed and added. */
export interface InterfaceChange {
  readonly added: readonly NetworkInterface[]
  readonly removed: readonly NetworkInterface[]
  readonly all: readonly NetworkInterface[]
}

export interface WatchOptions {
  /** Time between two polls. */
  readonly pollMs: number
  /** Replacements for tests. `list` returns the interfaces, and `glance` returns a text that changes with their addresses or indexes. */
  readonly list?: () => NetworkInterface[]
  readonly glance?: () => string
}

/** VirtualBox and QEMU give this address to the only guest of a NAT network, so many machines have it. */
export const GUEST_BEHIND_NAT = '10.0.2.15'

/** An interface's address without the MTU and the index, which have to be read from files. */
export type InterfaceAddress = Omit<NetworkInterface, 'mtu' | 'index'>

type Details = Pick<NetworkInterface, 'mtu' | 'index'>
type SystemInterfaces = ReturnType<typeof networkInterfaces>

let lastAnswer: SystemInterfaces | undefined
let lastDetails: ReadonlyMap<string, Details> = new Map()
let isFailing = false
let onFailure: ((error: PolycastError) => void) | undefined

/** Sets this thread's listener for failures to list the interfaces. It is called once for failures in a row. */
export function onListingFailure(listener: (error: PolycastError) => void): void {
  onFailure = listener
}

/** All addresses of all interfaces that are up, by name, IPv4 first. */
export function listInterfaces(): NetworkInterface[] {
  const details = new Map<string, Details>()
  const indexes = new Map(readIndexes())
  const all = listAddresses().map((address) => {
    const { name } = address
    const last = lastDetails.get(name)
    // An address with a label, such as eth0:1, is listed under that label.
    if (!details.has(name)) details.set(name, { mtu: mtuOf(name) ?? last?.mtu, index: indexes.get(name.split(':')[0]!) ?? last?.index })
    return { ...address, ...details.get(name)! }
  })
  lastDetails = details
  return all
}

/** Like `listInterfaces`, but without MTUs and indexes, so it reads no files. */
export function listAddresses(): InterfaceAddress[] {
  const found: InterfaceAddress[] = []
  for (const [name, addresses] of Object.entries(askSystem())) {
    for (const { address, netmask, family, internal, cidr, scopeid } of addresses ?? []) {
      const prefixBits = cidr === null ? prefixOf(netmask) : Number(cidr.slice(cidr.lastIndexOf('/') + 1))
      const isV4 = family === 'IPv4'
      found.push({
        name,
        family: isV4 ? 4 : 6,
        address: address.replace(/%.*$/, ''),
        netmask,
        prefixBits,
        broadcast: isV4 && prefixBits <= 30 ? broadcastOf(address, prefixBits) : undefined,
        isLoopback: internal,
        isLinkLocal: isV4 ? address.startsWith('169.254.') || address === GUEST_BEHIND_NAT : /^fe[89ab]/i.test(address),
        scopeId: scopeid ?? 0,
      })
    }
  }
  return found.toSorted((a, b) => a.name.localeCompare(b.name) || a.family - b.family)
}

/** The interface of the IPv4 default route with the lowest metric. Works only on Linux. */
export function readDefaultInterface(): string | undefined {
  const routes = (read('/proc/net/route') ?? '').split('\n').map((line) => line.split('\t'))
  const defaults = routes.filter((fields) => fields[1] === '00000000' && fields[7] === '00000000')
  return defaults.toSorted((a, b) => Number(a[6]) - Number(b[6]))[0]?.[0]
}

/** The MTUs are read again at every fifth poll, even if no address has changed. */
const LOOKS_PER_MTU = 5

/** Calls back with each change. The returned function stops the polling. Never keeps the process alive. */
export function watchInterfaces(options: WatchOptions, onChange: (change: InterfaceChange) => void): () => void {
  const { pollMs, list = listInterfaces, glance = () => JSON.stringify([askSystem(), readIndexes()]) } = options
  let glimpsed = glance()
  let known = new Map(list().map((one) => [keyOf(one), one]))
  let looks = 0
  const timer = setInterval(() => {
    const glimpse = glance()
    if (glimpse === glimpsed && ++looks % LOOKS_PER_MTU !== 0) return
    glimpsed = glimpse
    const all = list()
    const current = new Map(all.map((one) => [keyOf(one), one]))
    const added = all.filter((one) => !known.has(keyOf(one)))
    const removed = [...known].filter(([key]) => !current.has(key)).map(([, one]) => one)
    known = current
    if (added.length > 0 || removed.length > 0) onChange({ added, removed, all })
  }, pollMs)
  timer.unref()
  return () => clearInterval(timer)
}

/** A key that changes when the interface is made again, and when its name, address, netmask or MTU changes. */
export function keyOf({ name, family, address, prefixBits, mtu, index, scopeId }: NetworkInterface): string {
  return `${name} ${family} ${address}/${prefixBits} ${mtu ?? ''} ${index ?? scopeId}`
}

/**
 * The interface as an argument for socket calls. IPv6 needs the name: a numeric zone or a global address would silently select the default
 * interface.
 */
export function interfaceArgument({ family, address, name, scopeId }: NetworkInterface): string {
  if (family === 4) return address
  return process.platform === 'win32' ? `::%${scopeId}` : `::%${name}`
}

/** Appends the interface's zone, which a link-local address needs. */
export function zoned(address: string, { name, scopeId }: NetworkInterface): string {
  return `${address}%${process.platform === 'win32' ? String(scopeId) : name}`
}

/** Whether an address is in the interface's subnet. For an address with a zone, the zone alone decides. */
export function isInSubnet(
  address: string,
  { name, address: own, prefixBits, scopeId }: Pick<InterfaceAddress, 'name' | 'address' | 'prefixBits' | 'scopeId'>,
): boolean {
  const [bare = '', zone] = address.split('%')
  if (zone !== undefined) return zone === name || zone === String(scopeId)
  const a = ipBytes(bare)
  const b = ipBytes(own)
  if (a === undefined || b === undefined || a.length !== b.length) return false
  for (let bit = 0; bit < prefixBits; bit += 8) {
    const mask = prefixBits - bit >= 8 ? 0xff : (0xff << (8 - (prefixBits - bit))) & 0xff
    if (((a[bit / 8]! ^ b[bit / 8]!) & mask) !== 0) return false
  }
  return true
}

/** Throws only if this thread has never had an answer. */
function askSystem(): SystemInterfaces {
  try {
    lastAnswer = networkInterfaces()
    isFailing = false
  } catch (error) {
    if (lastAnswer === undefined) throw asPolycastError(error)
    if (!isFailing) onFailure?.(asPolycastError(error))
    isFailing = true
  }
  return lastAnswer
}

function broadcastOf(address: string, prefixBits: number): string {
  const bytes = ipBytes(address)!
  for (let bit = prefixBits; bit < 32; bit++) bytes[bit >> 3]! |= 0x80 >> (bit & 7)
  return bytes.join('.')
}

function prefixOf(netmask: string): number {
  const bytes = ipBytes(netmask) ?? new Uint8Array(0)
  return bytes.reduce((sum, byte) => sum + byte.toString(2).replaceAll('0', '').length, 0)
}

/**
 * Reads and trims an attribute of an interface from Linux's /sys/class/net. Returns undefined on other systems, and if /sys belongs to
 * another network namespace. In that case it shows other interfaces, perhaps with the same names.
 */
export function linkAttribute(name: string, what: string): string | undefined {
  const mac = askSystem()[name]?.[0]?.mac
  return mac !== undefined && read(`/sys/class/net/${name}/address`) === mac ? read(`/sys/class/net/${name}/${what}`) : undefined
}

/** Only Linux reports the MTU. On other systems the beacons find out which size gets through. */
function mtuOf(name: string): number | undefined {
  const mtu = Number(linkAttribute(name, 'mtu') ?? read(`/proc/sys/net/ipv6/conf/${name}/mtu`))
  return mtu > 0 ? mtu : undefined
}

/** Names and indexes. Each interface that is up has joined 224.0.0.1, so /proc/net/igmp has them all, and always of this namespace. */
function readIndexes(): [name: string, index: number][] {
  return [...(read('/proc/net/igmp') ?? '').matchAll(/^(\d+)\t([^\s:]+)/gm)].map(([, index, name]) => [name!, Number(index)])
}

function read(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8').trim()
  } catch {
    // The file exists only on Linux, and not for every interface.
    return undefined
  }
}
