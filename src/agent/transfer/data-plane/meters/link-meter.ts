/** Measures the sending side of one transfer's links, by peer. A link may be older than the transfer, so differences are added up. */
import { descriptorOf } from '../../../../system/sockets/system-calls.ts'
import type { DetachedConnection, Link } from '../links/link.ts'
import { tcpTotals } from './tcp-totals.ts'
import type { LinkFacts, TcpFacts } from './transfer-facts.ts'

/** Peers that one transfer measures. Later ones are not measured. */
const MAX_MEASURED_PEERS = 256
/** Links in the facts: those with the most bytes. */
const MAX_LISTED_LINKS = 32

type MeasuredLink = Pick<Link, 'name' | 'socket' | 'acknowledgedBytes' | 'busyMs' | 'isSending'>
type Connection = Pick<DetachedConnection, 'fd'>

/** `tcp.rttMs` adds up each reading of the round trip, times the packets since the reading before. */
type Sum = { sentBytes: number; busyMs: number; readonly tcp: Record<keyof TcpFacts, number> }

export class LinkMeter {
  readonly #last: WeakMap<MeasuredLink, { readonly bytes: number; readonly busyMs: number }> = new WeakMap()
  /** Not by descriptor, because a new connection may get the number of a closed one. */
  readonly #lastTcp: WeakMap<MeasuredLink | Connection, Required<TcpFacts>> = new WeakMap()
  readonly #sums: Map<string, Sum> = new Map()
  readonly #tcpTotals: typeof tcpTotals

  constructor(readTcp: typeof tcpTotals = tcpTotals) {
    this.#tcpTotals = readTcp
  }

  /** Counts a link, and the connections of its lanes, from the first call on. Each later call adds the difference to the call before. */
  read(link: MeasuredLink, lanes: readonly Connection[]): void {
    const last = this.#last.get(link)
    if (last?.bytes === link.acknowledgedBytes && !link.isSending) return
    this.#last.set(link, { bytes: link.acknowledgedBytes, busyMs: link.busyMs })
    // A link that has carried no chunks has no totals worth a system call.
    const isUnused = link.acknowledgedBytes === 0 && !link.isSending
    const steps = isUnused ? [] : [this.#step(link, descriptorOf(link.socket)), ...lanes.map((lane) => this.#step(lane, lane.fd))].flat()
    const sum = last === undefined ? undefined : this.#sumOf(link.name)
    if (last === undefined || sum === undefined) return
    const busyMs = link.busyMs - last.busyMs
    sum.sentBytes += link.acknowledgedBytes - last.bytes
    sum.busyMs += busyMs
    const { tcp } = sum
    for (const { packets, resentPackets, minRttMs, rttMs } of steps) {
      tcp.packets += packets
      tcp.resentPackets += resentPackets
      tcp.minRttMs = Math.min(tcp.minRttMs, minRttMs)
      tcp.rttMs += packets * rttMs
    }
    // Connections are busy in turns or at the same time. So their times add up, but only to the time that the link had bytes under way.
    const longest = (key: keyof TcpFacts): number => Math.max(0, ...steps.map((step) => step[key]))
    const addedMs = steps.reduce((ms, step) => ms + step.busyMs, 0)
    tcp.busyMs += Math.max(longest('busyMs'), Math.min(addedMs, busyMs))
    tcp.sendBufferMs += longest('sendBufferMs')
    tcp.receiveWindowMs += longest('receiveWindowMs')
  }

  /** `received` has the bytes that came from each peer. */
  facts(received: ReadonlyMap<string, { readonly receivedBytes: number }>): LinkFacts[] {
    const links = [...new Set([...received.keys(), ...this.#sums.keys()])].map((peer): LinkFacts => {
      const { tcp, ...sent } = this.#sums.get(peer) ?? emptySum()
      const kernel = tcp.packets === 0 ? {} : { tcp: { ...tcp, rttMs: tcp.rttMs / tcp.packets } }
      return { peer, receivedBytes: received.get(peer)?.receivedBytes ?? 0, ...sent, ...kernel }
    })
    return links.toSorted((a, b) => b.sentBytes + b.receivedBytes - a.sentBytes - a.receivedBytes).slice(0, MAX_LISTED_LINKS)
  }

  /** The growth of a connection's totals since its last reading, with its round trips. Empty if the kernel does not tell them. */
  #step(connection: MeasuredLink | Connection, descriptor: number): Required<TcpFacts>[] {
    const tcp = this.#tcpTotals(descriptor)
    if (tcp === undefined) return []
    const last = this.#lastTcp.get(connection)
    this.#lastTcp.set(connection, tcp)
    const grown = (key: keyof TcpFacts): number => tcp[key] - (last?.[key] ?? 0)
    const step = {
      ...tcp,
      packets: grown('packets') >>> 0,
      resentPackets: grown('resentPackets') >>> 0,
      busyMs: Math.max(0, grown('busyMs')),
      sendBufferMs: grown('sendBufferMs'),
      receiveWindowMs: grown('receiveWindowMs'),
    }
    return [step]
  }

  #sumOf(peer: string): Sum | undefined {
    if (!this.#sums.has(peer) && this.#sums.size < MAX_MEASURED_PEERS) this.#sums.set(peer, emptySum())
    return this.#sums.get(peer)
  }
}

function emptySum(): Sum {
  const tcp = { packets: 0, resentPackets: 0, busyMs: 0, rttMs: 0, sendBufferMs: 0, receiveWindowMs: 0, minRttMs: Infinity }
  return { sentBytes: 0, busyMs: 0, tcp }
}
