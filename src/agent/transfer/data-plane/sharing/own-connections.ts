/**
 * Counts the bytes of all TCP connections of this process, as the kernel has sent and received them. Links, lanes, splices and downloads
 * from sources live in many threads, but share one table of descriptors. The threads' own counts would be off by the sockets' buffers.
 */
import { fromCLibrary } from '../../../base/files/c-library.ts'
import { ipText } from '../../../base/ip-bytes.ts'
import { tcpBytes } from '../meters/tcp-totals.ts'
import { listSystemFolder, type Bytes } from './interface-counters.ts'

/** The bytes that one connection has moved, and the addresses of its ends. */
export interface Moved extends Bytes {
  readonly local: string
  readonly remote: string
}

/** AF_INET, and the size of `struct sockaddr_in6`. Both families have the port in bytes 2 and 3. */
const IPV4 = 2
const ADDRESS_BYTES = 28

export class OwnConnections {
  /** By descriptor. `ends` tells a connection from an earlier one that had its descriptor. */
  #last: ReadonlyMap<number, Bytes & { readonly ends: string }> = new Map()

  /** The connections that have moved bytes since the last call. It takes a system call for each descriptor. Empty without koffi. */
  read(): Moved[] {
    const calls = addressCalls()
    if (calls === undefined) return []
    const current = new Map<number, Bytes & { readonly ends: string }>()
    // Threads hand a connection to each other by a second descriptor, so one may be listed twice, or under a new number.
    const earlier = new Map(Array.from(this.#last.values(), (totals) => [totals.ends, totals]))
    const moved = new Map<string, Moved>()
    for (const descriptor of listSystemFolder('/proc/self/fd').map(Number)) {
      const totals = tcpBytes(descriptor)
      if (totals === undefined) continue
      const last = this.#last.get(descriptor)
      if (last?.up === totals.up && last.down === totals.down) {
        current.set(descriptor, last)
        continue
      }
      const [local, remote] = [calls.local(descriptor), calls.remote(descriptor)]
      if (local === undefined || remote === undefined) continue
      const ends = `${local.address} ${local.port} ${remote.address} ${remote.port}`
      const { up = 0, down = 0 } = earlier.get(ends) ?? {}
      current.set(descriptor, { ...totals, ends })
      moved.set(ends, {
        local: local.address,
        remote: remote.address,
        up: Math.max(0, totals.up - up),
        down: Math.max(0, totals.down - down),
      })
    }
    this.#last = current
    return [...moved.values()]
  }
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
