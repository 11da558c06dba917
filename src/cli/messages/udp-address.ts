/**
 * Reads the address of a UDP input or output, as ffmpeg and VLC write it.
 *
 *     address = ("udp" | "rtp") "://" [[source] "@"] [host] ":" port ["/"] ["?" parameters]
 */
import { BlockList, isIP } from 'node:net'
import { PACKET_BYTES } from '../../core/live/ts-packets.ts'

export interface UdpAddress {
  readonly host: string
  readonly port: number
  readonly family: 'ipv4' | 'ipv6'
  readonly isGroup: boolean
  /** The address of the interface for a group. */
  readonly local: string | undefined
  readonly ttl: number
  /** The only senders to listen to; empty for all. */
  readonly sources: readonly string[]
  readonly blocked: readonly string[]
}

/** The size of the datagrams of an output. */
export const DATAGRAM_BYTES: number = 7 * PACKET_BYTES

const PARAMETERS = { input: ['localaddr', 'sources', 'block'], output: ['localaddr', 'ttl'] }
/** These tune ffmpeg's own sockets and buffers, so nothing depends on them here. Any other name may be a misspelt filter. */
const TUNING = new Set(['buffer_size', 'fifo_size', 'overrun_nonfatal', 'reuse', 'reuse_socket'])
const ADDRESS = /^\w+:\/\/(?:(?<source>[^@/?]*)@)?(?<host>\[[^\]]+\]|[\d.]*):(?<port>\d{1,5})\/?(?:\?(?<query>.*))?$/

/** Returns the address, or a sentence about its fault. */
export function parseUdpAddress(address: string, use: 'input' | 'output'): UdpAddress | string {
  const { source = '', host: given = '', port: digits, query } = ADDRESS.exec(address)?.groups ?? {}
  const options = new URLSearchParams(query)
  const listOf = (name: string): string[] =>
    (use === 'input' ? options.getAll(name) : []).flatMap((list) => list.split(',').map(unbracketed))
  const sources = [...new Set([...(source === '' ? [] : [unbracketed(source)]), ...listOf('sources')])]
  const blocked = listOf('block')
  const host = unbracketed(given) || (isIP(sources[0] ?? '') === 6 ? '::' : '0.0.0.0')
  const [port, ttl] = [Number(digits), Number(options.get('ttl') ?? 1)]
  if (isIP(host) === 0 || !(port > 0 && port < 65_536) || !(Number.isInteger(ttl) && ttl >= 0 && ttl < 256))
    return `${address} is not an address such as udp://239.1.1.1:5000.`
  if (use === 'output' && source !== '') return `${address} names a sender, which only an input can.`
  const wrong = [...sources, ...blocked].find((sender) => isIP(sender) !== isIP(host))
  if (wrong !== undefined) return `The sender "${wrong}" in ${address} is not an IPv${isIP(host)} address.`
  const [family, local] = [isIP(host) === 6 ? ('ipv6' as const) : ('ipv4' as const), options.get('localaddr') ?? undefined]
  const isGroup = /^(?:22[4-9]\.|23\d\.|ff)/i.test(host)
  return ignoredIn(options, use) ?? { host, port, family, isGroup, local, ttl, sources, blocked }
}

/** Makes the test of a datagram's sender. The kernel filters only groups, and only those that no other socket has joined. */
export function senderFilter({ sources, blocked, family }: UdpAddress): (sender: string) => boolean {
  if (sources.length + blocked.length === 0) return () => true
  const [wanted, unwanted] = [new BlockList(), new BlockList()]
  for (const sender of sources) wanted.addAddress(withoutZone(sender), family)
  for (const sender of blocked) unwanted.addAddress(withoutZone(sender), family)
  let known: string | undefined
  return (sender) => {
    if (sender === known) return true
    const plain = withoutZone(sender)
    const isWanted = (sources.length === 0 || wanted.check(plain, family)) && !unwanted.check(plain, family)
    if (isWanted) known = sender
    return isWanted
  }
}

/** A sentence about the parameters that would have no effect, although the user may rely on them. */
function ignoredIn(options: URLSearchParams, use: 'input' | 'output'): string | undefined {
  const isHarmless = (name: string): boolean =>
    TUNING.has(name) || name === 'ttl' || (name === 'pkt_size' && (use === 'input' || Number(options.get(name)) === DATAGRAM_BYTES))
  const ignored = [...new Set(options.keys())].filter((name) => !PARAMETERS[use].includes(name) && !isHarmless(name))
  if (ignored.length === 0) return undefined
  return `These parameters have no effect here: ${ignored.join(', ')}. A UDP ${use} takes ${PARAMETERS[use].join(', ')}.`
}

function unbracketed(host: string): string {
  return host.replace(/^\[(.*)\]$/, '$1')
}

function withoutZone(address: string): string {
  return address.split('%')[0]!
}
