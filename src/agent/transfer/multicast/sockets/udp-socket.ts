/**
 * A UDP socket with the extras that multicast needs: traffic counters, the count of datagrams dropped because they were not read in time,
 * the real buffer size, and readable errors. `group-socket.ts` and `link-socket.ts` decide its address and groups. A session's socket sends
 * and reads in batches if the system supports that.
 */
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { formatAddress } from '../../../../system/network/addresses.ts'
import { ipBytes } from '../../../../system/network/ip-bytes.ts'
import { type PolycastError } from '../../../../system/errors.ts'
import { fromErrno } from '../../../../system/errno.ts'
import { BundleReader, type DatagramListener } from './bundle-reader.ts'
import { BundleSender } from './bundle-sender.ts'
import { ImpairedPath, impairmentFrom, type Impairment } from './impairment.ts'
import { handleOf, systemCalls } from '../../../../system/sockets/system-calls.ts'

/** Receives one datagram and its sender. The listener owns `bytes`. */
export type PacketListener = (bytes: Buffer, from: { readonly address: string; readonly port: number }) => void

/** Turns on batching, either for sending by `queue` or for reading by `read`. */
export type BulkOptions =
  /** The usual and largest size of the datagrams sent. */
  | { readonly sendBytes: number }
  /** Receives the datagrams that `read` finds. */
  | { readonly onDatagrams: DatagramListener }

/** Without batching, no datagram is added while more than this many wait for the system. */
const MAX_QUEUED_DATAGRAMS = 8

/** The traffic of a socket since it was opened. */
export interface SocketCounters {
  sentPackets: number
  sentBytes: number
  receivedPackets: number
  receivedBytes: number
  /** Datagrams that the system did not take. */
  sendErrors: number
}

export interface UdpSocketOptions {
  readonly family: 4 | 6
  /** The address that it is bound to. */
  readonly address: string
  /** 0 takes any free one. */
  readonly port: number
  /** Whether several sockets may bind to the address. Each gets every datagram of a group, but only one gets a unicast datagram. */
  readonly isShared: boolean
  /** For errors: the group, and the interface by name. */
  readonly group: string
  readonly interface: string
  readonly onPacket: PacketListener
  /** The requested size; the system may grant less. Undefined keeps the system's default. */
  readonly receiveBufferBytes?: number
  readonly sendBufferBytes?: number
  /** By default it is read from the environment. */
  readonly impairment?: Impairment
  readonly bulk?: BulkOptions
  /** Called once the socket is bound, before anything is received. If it throws, opening fails with that error. */
  readonly prepare?: (socket: Socket) => void
}

/** The largest receive buffer that this machine grants a program, bytes; undefined if it does not report that. */
export function maxReceiveBufferBytes(): number | undefined {
  try {
    return Number(readFileSync('/proc/sys/net/core/rmem_max', 'utf8'))
  } catch {
    // Only Linux has this file.
    return undefined
  }
}

/** The inodes claimed by this thread's sockets for reading drop counts, so that two sockets with one address are told apart. */
const claimedInodes: Set<string> = new Set()

interface Outgoing {
  readonly bytes: Uint8Array
  readonly port: number | undefined
  readonly address: string | undefined
}

export class UdpSocket {
  readonly counters: SocketCounters = { sentPackets: 0, sentBytes: 0, receivedPackets: 0, receivedBytes: 0, sendErrors: 0 }
  readonly #options: UdpSocketOptions
  readonly #socket: Socket
  readonly #in: ImpairedPath<{ readonly bytes: Buffer; readonly from: RemoteInfo }> | undefined
  readonly #out: ImpairedPath<Outgoing> | undefined
  #sender: BundleSender | undefined
  #reader: BundleReader | undefined
  #port = 0
  #receiveBufferBytes = 0
  /** The raw error. It is worded only on demand, because every datagram fails while an interface is down. */
  #lastError: Error | undefined
  #lastErrorAt = -Infinity
  #inode: string | undefined
  #firstDrops = 0
  #isClosed = false

  /**
   * Opens and binds a socket. Rejects with `address-in-use`, `multicast-interface-gone`, `multicast-too-many-groups`, `multicast-no-route`
   * or `multicast-unusable`.
   */
  static async open(options: UdpSocketOptions): Promise<UdpSocket> {
    const socket = new UdpSocket(options)
    await socket.#bind()
    return socket
  }

  private constructor(options: UdpSocketOptions) {
    this.#options = options
    const { family, isShared } = options
    this.#socket = createSocket({
      type: family === 4 ? 'udp4' : 'udp6',
      reuseAddr: isShared,
      ipv6Only: family === 6,
      // Destinations are always addresses. Looking them up as names would add a tenth to the cost of a datagram.
      lookup: (address, _options, callback) => callback(null, address, family),
    })
    const impairment = options.impairment ?? impairmentFrom(process.env, `${options.interface} ${options.address}`)
    if (impairment !== undefined) {
      this.#in = new ImpairedPath(impairment, 'in', ({ bytes, from }) => this.#receive(bytes, from))
      this.#out = new ImpairedPath(impairment, 'out', (outgoing) => this.#send(outgoing))
    }
  }

  get port(): number {
    return this.#port
  }

  /** The granted size, bytes. Linux includes its own overhead, and so reports twice the requested size. */
  get receiveBufferBytes(): number {
    return this.#receiveBufferBytes
  }

  /** The error of the last datagram that the system refused. */
  get lastError(): PolycastError | undefined {
    return this.#lastError === undefined ? undefined : this.explain(this.#lastError)
  }

  /** How long ago that was, ms; Infinity for never. */
  get lastErrorAgoMs(): number {
    return performance.now() - this.#lastErrorAt
  }

  /** For joining and leaving groups. */
  get raw(): Socket {
    return this.#socket
  }

  /** Sends to an address, or to the connected peer. Errors are counted and kept in `lastError`. */
  send(bytes: Uint8Array, port?: number, address?: string): void {
    if (this.#isClosed) return
    if (this.#out === undefined) this.#send({ bytes, port, address })
    // The caller may use its buffer again.
    else this.#out.push({ bytes: Uint8Array.from(bytes), port, address }, bytes.length)
  }

  /** Whether `queue` may be called before the next `flush`. */
  get hasRoom(): boolean {
    return this.#sender?.hasRoom ?? (this.#isClosed || this.#socket.getSendQueueCount() <= MAX_QUEUED_DATAGRAMS)
  }

  /** Sends to the connected peer, with the next `flush` at the latest. */
  queue(bytes: Uint8Array): void {
    if (this.#sender === undefined) return this.send(bytes)
    this.#sender.add(bytes)
    this.counters.sentPackets++
    this.counters.sentBytes += bytes.length
  }

  /** Limits the bytes that go to the system as one message. */
  limitBundles(bytes: number): void {
    this.#sender?.limitBundles(bytes)
  }

  /** Sends the queued datagrams. Returns false if the system had no room for all of them. */
  flush(): boolean {
    return this.#isClosed || (this.#sender?.flush() ?? this.hasRoom)
  }

  /** Switches from `onPacket` to explicit calls of `read`. Returns false if this socket cannot do that. */
  beginReading(): boolean {
    if (this.#reader === undefined || this.#isClosed) return false
    this.#reader.begin()
    return true
  }

  /** Passes the waiting datagrams to `bulk.onDatagrams`, and returns their number. */
  read(): number {
    return this.#isClosed ? 0 : (this.#reader?.read() ?? 0)
  }

  /** Whether more datagrams may be waiting after the last `read`. */
  get hasMore(): boolean {
    return this.#reader?.hasMore === true
  }

  /** Switches back to `onPacket`. */
  endReading(): void {
    if (!this.#isClosed) this.#reader?.end()
  }

  /** Sets the size of the send buffer. The system may grant less. */
  setSendBuffer(bytes: number): void {
    try {
      if (!this.#isClosed) this.#socket.setSendBufferSize(Math.round(bytes))
    } catch {
      // Some systems refuse a size beyond their limit. The old size then stays.
    }
  }

  /** Connects the socket to one address, which makes sending faster. It then receives only from there. */
  connect(port: number, address: string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#socket.connect(port, address, ((error?: Error) =>
        error === undefined ? resolve() : reject(this.explain(error))) as () => void)
    })
  }

  /** Datagrams dropped since the socket was opened because they were not read in time; undefined if the system does not report that. */
  drops(): number | undefined {
    if (this.#reader?.isReading === true) return this.#reader.drops
    if (this.#inode === undefined) return undefined
    const line = this.#lines().find(({ inode }) => inode === this.#inode)
    return line === undefined ? undefined : line.drops - this.#firstDrops
  }

  explain(error: unknown): PolycastError {
    const { group, interface: name, address } = this.#options
    return fromErrno(error, { doing: 'multicast', group, interface: name, address: formatAddress(address, this.#options.port) })
  }

  close(): void {
    if (this.#isClosed) return
    this.#sender?.flush()
    this.#reader?.close()
    this.#isClosed = true
    if (this.#inode !== undefined) claimedInodes.delete(this.#inode)
    this.#in?.close()
    this.#out?.close()
    this.#socket.close()
  }

  #bind(): Promise<void> {
    const socket = this.#socket
    const { address, port, prepare } = this.#options
    return new Promise((resolve, reject) => {
      const failed = (error: unknown): void => {
        this.close()
        reject(this.explain(error))
      }
      socket.once('error', failed)
      socket.bind({ port, address, exclusive: true }, () => {
        socket.removeListener('error', failed)
        // Later errors are replies to earlier datagrams, such as "port unreachable". They do not end this socket.
        socket.on('error', (error) => this.#failed(error))
        try {
          this.#port = socket.address().port
          this.#growBuffers()
          prepare?.(socket)
          this.#openBulk()
        } catch (error) {
          return failed(error)
        }
        this.#claimInode()
        socket.on('message', (bytes, from) => {
          if (this.#in === undefined) this.#receive(bytes, from)
          else this.#in.push({ bytes, from }, bytes.length)
        })
        resolve()
      })
    })
  }

  /** Sets up batching. An impaired socket gets none, because the model handles datagrams one by one. */
  #openBulk(): void {
    const { bulk } = this.#options
    if (bulk === undefined || this.#in !== undefined) return
    const calls = systemCalls()
    const handle = handleOf(this.#socket)
    if (calls === undefined || handle === undefined) return
    if ('onDatagrams' in bulk) {
      this.#reader = new BundleReader(calls, handle, (bytes, datagramBytes, arrivedAt) => {
        this.#count(bytes, Math.ceil(bytes.length / datagramBytes))
        bulk.onDatagrams(bytes, datagramBytes, arrivedAt)
      })
      return
    }
    const onError = (error: Error, datagrams: number): void => {
      this.counters.sendErrors += datagrams
      this.#failed(error)
    }
    this.#sender = new BundleSender({ calls, handle, datagramBytes: bulk.sendBytes, onError })
  }

  #receive(bytes: Buffer, from: RemoteInfo): void {
    this.#count(bytes, 1)
    this.#options.onPacket(bytes, from)
  }

  #count(bytes: Uint8Array, packets: number): void {
    this.counters.receivedPackets += packets
    this.counters.receivedBytes += bytes.length
  }

  #send({ bytes, port, address }: Outgoing): void {
    if (this.#isClosed) return
    this.counters.sentPackets++
    this.counters.sentBytes += bytes.length
    if (port === undefined) this.#socket.send(bytes, this.#sent)
    else this.#socket.send(bytes, port, address, this.#sent)
  }

  /** One function for all datagrams: a closure for each would cost more than the rest of sending. */
  readonly #sent = (error: Error | null): void => {
    if (error === null || this.#isClosed) return
    this.counters.sendErrors++
    this.#failed(error)
  }

  #failed(error: Error): void {
    this.#lastError = error
    this.#lastErrorAt = performance.now()
  }

  #growBuffers(): void {
    const { receiveBufferBytes, sendBufferBytes } = this.#options
    try {
      if (receiveBufferBytes !== undefined) this.#socket.setRecvBufferSize(receiveBufferBytes)
      if (sendBufferBytes !== undefined) this.#socket.setSendBufferSize(sendBufferBytes)
    } catch {
      // Some systems refuse a size beyond their limit, while Linux caps it. Either way the real size is read back below.
    }
    this.#receiveBufferBytes = this.#socket.getRecvBufferSize()
  }

  // ---- drop counts, which Node does not report ----

  /** Finds this socket in the system's table: it has this address, belongs to this process, and is not claimed by another `UdpSocket`. */
  #claimInode(): void {
    const candidates = this.#lines().filter(({ inode }) => !claimedInodes.has(inode))
    if (candidates.length === 0) return
    const own = candidates.length === 1 ? new Set(candidates.map(({ inode }) => inode)) : inodesOfProcess()
    // Take the newest. The others may be older sockets of another thread with the same address.
    const line = candidates.findLast(({ inode }) => own.has(inode))
    if (line === undefined) return
    this.#inode = line.inode
    this.#firstDrops = line.drops
    claimedInodes.add(line.inode)
  }

  #lines(): { readonly inode: string; readonly drops: number }[] {
    const wanted = localAddress(this.#options.address, this.#port)
    try {
      const text = readFileSync(this.#options.family === 4 ? '/proc/net/udp' : '/proc/net/udp6', 'utf8')
      return text.split('\n').flatMap((line) => {
        const columns = line.trim().split(/\s+/)
        const inode = columns[9]
        const drops = Number(columns.at(-1))
        return columns[1] === wanted && inode !== undefined ? [{ inode, drops }] : []
      })
    } catch {
      // Only Linux has these files.
      return []
    }
  }
}

/** An address and port as /proc/net/udp writes them: hexadecimal, with the bytes of each 32-bit word reversed. */
function localAddress(address: string, port: number): string {
  const words = Buffer.from(ipBytes(address) ?? []).swap32()
  return `${words.toString('hex')}:${port.toString(16).padStart(4, '0')}`.toUpperCase()
}

function inodesOfProcess(): Set<string> {
  const inodes = new Set<string>()
  for (const fd of readdirSync('/proc/self/fd')) {
    try {
      const inode = /^socket:\[(?<inode>\d+)\]$/.exec(readlinkSync(`/proc/self/fd/${fd}`))?.groups?.['inode']
      if (inode !== undefined) inodes.add(inode)
    } catch {
      // It was closed meanwhile.
    }
  }
  return inodes
}
