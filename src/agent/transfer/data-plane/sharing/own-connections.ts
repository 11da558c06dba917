/**
 * Counts the bytes of all TCP connections of this process, as the kernel has sent and received them. Links, lanes, splices and downloads
 * from sources live in many threads, but share one table of descriptors. The threads' own counts would be off by the sockets' buffers.
 */
import { fromCLibrary } from '../../../../system/native/c-library.ts'
import { ipText } from '../../../../system/network/ip-bytes.ts'
import { tcpBytes, type TcpBytes } from '../meters/tcp-totals.ts'
import { listSystemFolder, type Bytes } from './interface-counters.ts'

/** The bytes that one connection has moved, and the addresses of its ends. */
export interface Moved extends Bytes {
  readonly local: string
  readonly remote: string
}

/** `aheadBytes` have arrived behind a lost packet, and have been counted already. */
type Totals = TcpBytes & { readonly ends: string; readonly aheadBytes: number }

/** AF_INET, and the size of `struct sockaddr_in6`. Both families have the port in bytes 2 and 3. */
const IPV4 = 2
const ADDRESS_BYTES = 28

export class OwnConnections {
  /** By descriptor. `ends` tells a connection from an earlier one that had its descriptor. */
  #last: ReadonlyMap<number, Totals> = new Map()

  /** The connections that have moved bytes since the last call. It takes a system call for each descriptor. Empty without koffi. */
  read(): Moved[] {
    const calls = addressCalls()
    if (calls === undefined) return []
    const current = new Map<number, Totals>()
    // Threads hand a connection to each other by a second descriptor, so one may be listed twice, or under a new number.
    const earlier = new Map(Array.from(this.#last.values(), (totals) => [totals.ends, totals]))
    const moved = new Map<string, Moved>()
    for (const descriptor of listSystemFolder('/proc/self/fd').map(Number)) {
      const totals = tcpBytes(descriptor)
      if (totals === undefined) continue
      const last = this.#last.get(descriptor)
      if (last?.up === totals.up && last.packetsIn === totals.packetsIn && last.down === totals.down) {
        current.set(descriptor, last)
        continue
      }
      const [local, remote] = [calls.local(descriptor), calls.remote(descriptor)]
      if (local === undefined || remote === undefined) continue
      const ends = `${local.address} ${local.port} ${remote.address} ${remote.port}`
      const before = earlier.get(ends)
      const { down, aheadBytes } = arrivedSince(before, totals)
      current.set(descriptor, { ...totals, ends, aheadBytes })
      moved.set(ends, { local: local.address, remote: remote.address, up: Math.max(0, totals.up - (before?.up ?? 0)), down })
    }
    this.#last = current
    return [...moved.values()]
  }
}

/**
 * The bytes that have arrived between two readings. The interface counts each packet at once, but TCP counts the packets behind a lost one
 * only after the loss is repaired. On a lossy path the difference would look like foreign traffic.
 */
export function arrivedSince(before: Omit<Totals, 'ends'> | undefined, now: TcpBytes): { down: number; aheadBytes: number } {
  if (before === undefined) return { down: now.down, aheadBytes: 0 }
  const bytesOf = (key: 'packetsIn' | 'outOfOrderPackets'): number => ((now[key] - before[key]) >>> 0) * now.packetBytes
  const counted = Math.max(0, now.down - before.down) + bytesOf('outOfOrderPackets')
  const aheadBytes = before.aheadBytes + bytesOf('outOfOrderPackets')
  const countedTwice = Math.min(aheadBytes, Math.max(0, counted - bytesOf('packetsIn')))
  return { down: counted - countedTwice, aheadBytes: aheadBytes - countedTwice }
}

/** The ends of a connection; undefined if the descriptor is not connected. */
const addressCalls = fromCLibrary((program) => {
  const bytes = Buffer.alloc(ADDRESS_BYTES)
  const length = Buffer.alloc(4)
  const bind = (name: string) => {
    const call = program.func(name, 'int', ['int', 'void *', 'void *'])
    return (descriptor: number) => {
      length.writeUInt32LE(ADDRESS_BYTES)
      if (call(descriptor, bytes, length) !== 0) return undefined
      return { address: ipText(bytes.readUInt16LE() === IPV4 ? bytes.subarray(4, 8) : bytes.subarray(8, 24)), port: bytes.readUInt16BE(2) }
    }
  }
  return { local: bind('getsockname'), remote: bind('getpeername') }
})
