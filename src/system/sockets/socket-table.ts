/**
 * Asks Linux about one socket of this network namespace. An exact lookup by sock_diag(7) takes microseconds. Without koffi, or on a kernel
 * without that module, the tables of proc_net(5) are read instead, which takes milliseconds on a busy machine.
 *
 *   request = nlmsghdr:16 family:1 protocol:1 0:2 states:4 id
 *   answer  = nlmsghdr:16 family:1 state:1 _:2 id _:12 uid:4 inode:4
 *   id      = own-port:2 other-port:2 own-address:16 other-address:16 interface:4 cookie:8
 */
import { closeSync, openSync, readFileSync, readSync } from 'node:fs'
import { endianness } from 'node:os'
import { nativeCalls } from '../native/native-calls.ts'
import { ipBytes, ipText } from '../network/ip-bytes.ts'

/** One end of a connection. */
export interface End {
  readonly address: string
  readonly port: number
}

/** A socket as the kernel lists it. */
export interface ListedSocket {
  readonly uid: number
  /** No program holds a socket that it has closed, or has not yet accepted. The kernel may then show it as root's. */
  readonly isHeld: boolean
  /** False for a socket that listens. */
  readonly isConnected: boolean
}

type Protocol = 'tcp' | 'udp'

/** Each row of /proc/net/tcp is padded to this length. */
const ROW_BYTES = 150

/** `unknown` is the answer of a system that lists no sockets at all. */
export type FoundSocket = ListedSocket | 'missing' | 'unknown'

/** The socket that gets the packets from `other` to `own`: a connected one, or else one that listens there. */
export function findSocket(protocol: Protocol, own: End, other: End): FoundSocket {
  if (process.platform !== 'linux') return 'unknown'
  const [ownBytes, otherBytes] = [bytesOf(own.address), bytesOf(other.address)]
  if (ownBytes === undefined || ownBytes.length !== otherBytes?.length) return 'missing'
  const found = askKernel()?.(protocol, { ...own, bytes: ownBytes }, { ...other, bytes: otherBytes })
  if (found !== undefined) return found
  const tables = [tableOf(protocol), tableOf(`${protocol}6`)]
  const text = tables.join('\n')
  // The caller's own socket is always there, so tables without any row tell nothing.
  if (!tables.includes(undefined) && !/^\s*\d+:/m.test(text)) return 'unknown'
  return findInTable(text, own, other) ?? 'missing'
}

/**
 * The IPv4 socket that listens at an end, if it is found at once. Listeners come first in the table, so this reads a few rows. It is for
 * commands, which would take longer to load koffi.
 */
export function findListener(own: End): ListedSocket | undefined {
  if (process.platform !== 'linux' || bytesOf(own.address)?.length !== 4) return undefined
  const [row, port] = [Buffer.alloc(ROW_BYTES), portText(own.port)]
  let descriptor: number | undefined
  try {
    descriptor = openSync('/proc/net/tcp', 'r')
    while (readSync(descriptor, row) === ROW_BYTES) {
      const text = row.toString('latin1')
      if (!/ 0A |^ *sl /.test(text)) break
      const found = text.includes(port) ? findInTable(text, own, { address: own.address, port: 0 }) : undefined
      if (found !== undefined) return found
    }
  } catch {
    // The caller goes on with `findSocket`.
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
  return undefined
}

/** A table is empty without IPv6, and in some sandboxes. It is undefined after a passing failure, such as a lack of descriptors. */
function tableOf(name: string): string | undefined {
  try {
    return readFileSync(`/proc/net/${name}`, 'latin1')
  } catch (error) {
    return ['ENOENT', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '') ? '' : undefined
  }
}

/** As `findSocket`, in the text of the kernel's tables. */
export function findInTable(table: string, own: End, other: End): ListedSocket | undefined {
  const [exact, others] = [formsOf(own), formsOf(other)]
  const anywhere = [4, 16].map((length) => '00'.repeat(length) + portText(own.port))
  const rows = table
    .split('\n')
    .filter((line) => line.includes(portText(own.port)))
    .map((line) => {
      const [, from = '', to = '', , , , , uid, , inode] = line.trim().split(/\s+/)
      return { from, to, socket: { uid: Number(uid), isHeld: inode !== '0', isConnected: !to.endsWith(portText(0)) } }
    })
  const listening = rows.filter(({ socket }) => !socket.isConnected)
  const row =
    rows.find(({ from, to }) => exact.includes(from) && others.includes(to)) ??
    listening.find(({ from }) => exact.includes(from)) ??
    listening.find(({ from }) => anywhere.includes(from))
  return row?.socket
}

/** An IPv4 address that is mapped into IPv6 counts as IPv4. */
function bytesOf(address: string): Uint8Array | undefined {
  const bytes = ipBytes(address)
  return bytes?.length === 16 ? ipBytes(ipText(bytes)) : bytes
}

function portText(port: number): string {
  return `:${port.toString(16).padStart(4, '0').toUpperCase()}`
}

/** An end as the tables write it. An IPv4 address is mapped by its bytes, because Node takes 10 to 20 ms to parse its first IPv6 text. */
function formsOf({ address, port }: End): string[] {
  const plain = bytesOf(address)
  if (plain === undefined) return []
  const forms = plain.length === 4 ? [plain, Buffer.concat([Buffer.alloc(10), Buffer.of(255, 255), plain])] : [plain]
  return forms.map((bytes) => {
    const words = endianness() === 'LE' ? Buffer.from(bytes).swap32() : Buffer.from(bytes)
    return `${words.toString('hex').toUpperCase()}${portText(port)}`
  })
}

const AF_NETLINK = 16
const SOCK_DGRAM_CLOEXEC = 0x80002
const NETLINK_SOCK_DIAG = 4
const SOCK_DIAG_BY_FAMILY = 20
const NLM_F_REQUEST = 1
const NLM_F_DUMP = 0x300
const MSG_DONTWAIT = 0x40
const ENOENT = 2
const FAMILIES = { 4: 2, 16: 10 } as const
const PROTOCOLS = { tcp: 6, udp: 17 } as const
const REQUEST_BYTES = 72
const ANSWER_BYTES = 88

type RawEnd = End & { readonly bytes: Uint8Array }

/** The lookup returns undefined if the kernel does not answer. */
const askKernel = nativeCalls(
  (program) => {
    const open = program.func('socket', 'int', ['int', 'int', 'int'])
    const close = program.func('close', 'int', ['int'])
    const send = program.func('send', 'long', ['int', 'void *', 'size_t', 'int'])
    const receive = program.func('recv', 'long', ['int', 'void *', 'size_t', 'int'])
    /** The kernel has queued its answer when `send` returns. */
    const exchange = (request: Buffer): Buffer => {
      const answer = Buffer.alloc(ANSWER_BYTES)
      const descriptor = open(AF_NETLINK, SOCK_DGRAM_CLOEXEC, NETLINK_SOCK_DIAG) as number
      if (descriptor < 0) return answer
      send(descriptor, request, request.length, 0)
      receive(descriptor, answer, answer.length, MSG_DONTWAIT)
      close(descriptor)
      return answer
    }
    const hasModule: Partial<Record<Protocol, boolean>> = {}
    return (protocol: Protocol, own: RawEnd, other: RawEnd): ListedSocket | 'missing' | undefined => {
      // For UDP the kernel takes the ends of a packet, and for TCP those of the socket.
      const answer = exchange(protocol === 'udp' ? requestOf(protocol, other, own) : requestOf(protocol, own, other))
      if (answer.readUInt16LE(4) === SOCK_DIAG_BY_FAMILY)
        return { uid: answer.readUInt32LE(80), isHeld: answer.readUInt32LE(84) !== 0, isConnected: answer.readUInt16BE(22) !== 0 }
      if (!isEnoent(answer)) return undefined
      // A kernel without the protocol's module answers ENOENT too, but then also to a request for a list.
      hasModule[protocol] ??= !isEnoent(exchange(requestOf(protocol, own, other, NLM_F_DUMP)))
      return hasModule[protocol] ? 'missing' : undefined
    }
  },
  () => ['x64', 'arm64', 'riscv64', 'loong64'].includes(process.arch),
)

/** An error, and the end of a list, have their code after the header. */
function isEnoent(answer: Buffer): boolean {
  return answer.readInt32LE(16) === -ENOENT
}

/** The states are left at 0: an exact lookup ignores them, and a list is then empty. */
function requestOf(protocol: Protocol, first: RawEnd, second: RawEnd, flags = 0): Buffer {
  const request = Buffer.alloc(REQUEST_BYTES)
  request.writeUInt32LE(REQUEST_BYTES, 0)
  request.writeUInt16LE(SOCK_DIAG_BY_FAMILY, 4)
  request.writeUInt16LE(NLM_F_REQUEST | flags, 6)
  request.set([FAMILIES[first.bytes.length as 4 | 16], PROTOCOLS[protocol]], 16)
  request.writeUInt16BE(first.port, 24)
  request.writeUInt16BE(second.port, 26)
  request.set(first.bytes, 28)
  request.set(second.bytes, 44)
  // A cookie of all ones matches every socket.
  return request.fill(0xff, 64)
}
