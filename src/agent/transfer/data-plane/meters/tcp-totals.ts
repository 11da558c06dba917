/** The kernel's totals of a connection: TCP_INFO of tcp(7). Node has no call for it, so they are unknown where koffi is missing. */
import { systemCalls } from '../../../../system/sockets/system-calls.ts'
import type { TcpFacts } from './transfer-facts.ts'

/** IPPROTO_TCP and TCP_INFO. */
const LEVEL = 6
const OPTION = 11
/** TCP_CONGESTION. */
const ALGORITHM_OPTION = 13
/** Offsets in `struct tcp_info` of linux/tcp.h, which has these fields since Linux 4.10. Times are in microseconds. */
const AT = {
  unacked: 24,
  rtt: 68,
  sndCwnd: 80,
  advMss: 84,
  totalRetrans: 100,
  bytesAcked: 120,
  bytesReceived: 128,
  notSentBytes: 144,
  minRtt: 148,
  dataSegsIn: 152,
  dataSegsOut: 156,
  deliveryRate: 160,
  busyTime: 168,
  rwndLimited: 176,
  sndbufLimited: 184,
  end: 192,
} as const
/** The offsets of fields that came with Linux 4.19. */
const BYTES_SENT_AT = 200
const DSACK_DUPS_AT = 216
/** The offset of a field that came with Linux 5.4. */
const OUT_OF_ORDER_AT = 224

/**
 * Reads a connection's totals. Counts of packets wrap at 2³².
 * Returns undefined if the totals are unavailable, as they are for a closed socket, whose descriptor is -1.
 */
export function tcpTotals(descriptor: number): Required<TcpFacts> | undefined {
  const info = infoOf(descriptor)
  return info && totalsOf(info)
}

export interface SendingState extends Required<TcpFacts> {
  /** Whether data waits for the congestion window. Linux lets a third of that empty before it sends a large segment. */
  readonly isWindowFull: boolean
}

export function sendingState(descriptor: number): SendingState | undefined {
  const info = infoOf(descriptor)
  if (info === undefined) return undefined
  const field = (at: number): number => info.getUint32(at, true)
  return { ...totalsOf(info), isWindowFull: field(AT.notSentBytes) > 0 && 3 * field(AT.unacked) >= 2 * field(AT.sndCwnd) }
}

/** Whether the connection's congestion control is BBR, which random loss does not slow down. */
export function ignoresLoss(descriptor: number): boolean {
  return new TextDecoder().decode(systemCalls()?.getOption(descriptor, LEVEL, ALGORITHM_OPTION)).startsWith('bbr')
}

function totalsOf(info: DataView): Required<TcpFacts> {
  return {
    packets: info.getUint32(AT.dataSegsOut, true),
    resentPackets: info.getUint32(AT.totalRetrans, true),
    busyMs: Number(info.getBigUint64(AT.busyTime, true) - info.getBigUint64(AT.rwndLimited, true)) / 1000,
    minRttMs: info.getUint32(AT.minRtt, true) / 1000,
    rttMs: info.getUint32(AT.rtt, true) / 1000,
    sendBufferMs: Number(info.getBigUint64(AT.sndbufLimited, true)) / 1000,
    receiveWindowMs: Number(info.getBigUint64(AT.rwndLimited, true)) / 1000,
  }
}

/** The rate at which the last packets were delivered, bytes/s. A time in which the sender had too little to send does not lower it. */
export function deliveryRate(descriptor: number): number | undefined {
  const info = infoOf(descriptor)
  return info && Number(info.getBigUint64(AT.deliveryRate, true))
}

/** The packets that the other side's kernel has not acknowledged yet. */
export function packetsUnderWay(descriptor: number): number | undefined {
  return infoOf(descriptor)?.getUint32(AT.unacked, true)
}

/** The payload that a connection has sent, and that it has received in order. */
export interface TcpBytes {
  /** Before Linux 4.19, only acknowledged bytes count as sent. */
  readonly up: number
  readonly down: number
  /** The received packets with data, and those of them that came behind a lost one. Both counts wrap at 2³². */
  readonly packetsIn: number
  readonly outOfOrderPackets: number
  /** The payload of a full packet. */
  readonly packetBytes: number
}

export function tcpBytes(descriptor: number): TcpBytes | undefined {
  const info = infoOf(descriptor)
  if (info === undefined) return undefined
  const sentAt = info.byteLength > BYTES_SENT_AT ? BYTES_SENT_AT : AT.bytesAcked
  return {
    up: Number(info.getBigUint64(sentAt, true)),
    down: Number(info.getBigUint64(AT.bytesReceived, true)),
    packetsIn: info.getUint32(AT.dataSegsIn, true),
    outOfOrderPackets: info.byteLength > OUT_OF_ORDER_AT ? info.getUint32(OUT_OF_ORDER_AT, true) : 0,
    packetBytes: info.getUint32(AT.advMss, true),
  }
}

/** The signs of congestion. Packets that have arrived twice were not lost: a busy receiver has only acknowledged them late. */
export function tcpCongestion(descriptor: number): { rttMs: number; minRttMs: number; lostPackets: number } | undefined {
  const info = infoOf(descriptor)
  if (info === undefined) return undefined
  const duplicates = info.byteLength > DSACK_DUPS_AT ? info.getUint32(DSACK_DUPS_AT, true) : 0
  const lostPackets = info.getUint32(AT.totalRetrans, true) - duplicates
  return { rttMs: info.getUint32(AT.rtt, true) / 1000, minRttMs: info.getUint32(AT.minRtt, true) / 1000, lostPackets }
}

function infoOf(descriptor: number): DataView | undefined {
  const info = descriptor < 0 ? undefined : systemCalls()?.getOption(descriptor, LEVEL, OPTION)
  return info === undefined || info.byteLength < AT.end ? undefined : info
}
