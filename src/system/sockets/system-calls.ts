/**
 * System calls that Node does not offer, for sockets that carry tens of thousands of datagrams a second. One call sends or receives many
 * (sendmmsg(2), recvmmsg(2), udp(7)). They are made through koffi, an optional dependency. If it or the calls are missing, Node's own API
 * is used, datagram by datagram (docs/decisions/0005-system-calls.md).
 *
 * The structures are laid out by hand, for 64-bit little-endian Linux. glibc and musl agree on them there.
 */
import type { Socket } from 'node:dgram'
import type * as Koffi from 'koffi'
import { fromCLibrary } from '../native/c-library.ts'

/** The calls. A negative result is a failure, which `errno` explains. Addresses are those of `NativeMemory`. */
export interface SystemCalls {
  /** @returns how many messages were taken, or −1. */
  sendmmsg(descriptor: number, messages: number, count: number, flags: number): number
  /** @returns how many messages came, or −1. */
  recvmmsg(descriptor: number, messages: number, count: number, flags: number, timeout: number): number
  /** Sets a socket option, and returns whether that worked. */
  setOption(descriptor: number, level: number, option: number, value: number): boolean
  /** The value of an option, valid until the next call; undefined if the system refuses. */
  getOption(descriptor: number, level: number, option: number): DataView | undefined
  /** The errno of the last call. It must be read at once. */
  errno(): number
  /** The clock of the kernel's arrival times, in fractional ms since 1970. */
  realTimeMs(): number
  memory(bytes: number): NativeMemory
}

/** Bytes with a fixed address. The system gets the address, so keep a reference for as long as it may use it. */
export interface NativeMemory {
  readonly bytes: Buffer
  readonly view: DataView
  readonly address: number
}

/** MSG_DONTWAIT, the flag that keeps both calls from blocking. */
export const DONT_WAIT = 0x40

/** The size of `struct mmsghdr`, and the offsets of its fields. */
export const MESSAGE = { bytes: 64, vector: 16, vectorCount: 24, control: 32, controlBytes: 40, length: 56 } as const
/** `struct iovec`: an address and a length, 8 bytes each. */
export const VECTOR_BYTES = 16
/** `struct cmsghdr` before its data: length, level, type. */
export const CONTROL_HEADER_BYTES = 16

/** UDP_SEGMENT and UDP_GRO, udp(7): one message is many datagrams of one size. */
export const UDP = { level: 17, segment: 103, gather: 104 } as const
/**
 * SO_TIMESTAMPNS and SO_RXQ_OVFL, socket(7). The first adds each message's arrival time, as a `struct timespec`. The second adds the
 * socket's 32-bit drop count, once it has dropped any.
 */
export const SOCKET = { level: 1, arrival: 35, drops: 40 } as const

/** Message headers laid out in memory. Each has one piece and room for control data, and the area has room for the payloads. */
export interface MessageArea extends NativeMemory {
  /** The offset of the pieces' descriptors, `VECTOR_BYTES` each: an address and a length. */
  readonly vectorsAt: number
  readonly controlsAt: number
  readonly dataAt: number
}

/** Lays out `count` messages. The caller still has to set their pieces and control lengths. */
export function messageArea(calls: SystemCalls, count: number, controlBytes: number, dataBytes: number): MessageArea {
  const vectorsAt = count * MESSAGE.bytes
  const controlsAt = vectorsAt + count * VECTOR_BYTES
  const dataAt = controlsAt + count * controlBytes
  const memory = calls.memory(dataAt + dataBytes)
  const { view, address } = memory
  for (let index = 0; index < count; index++) {
    const message = index * MESSAGE.bytes
    setWord(view, message + MESSAGE.vector, address + vectorsAt + index * VECTOR_BYTES)
    setWord(view, message + MESSAGE.vectorCount, 1)
    setWord(view, message + MESSAGE.control, address + controlsAt + index * controlBytes)
  }
  return { ...memory, vectorsAt, controlsAt, dataAt }
}

/** Sets the offset and length of a message's piece. */
export function setPiece({ view, address, vectorsAt }: MessageArea, index: number, at: number, bytes: number): void {
  setWord(view, vectorsAt + index * VECTOR_BYTES, address + at)
  setWord(view, vectorsAt + index * VECTOR_BYTES + 8, bytes)
}

/** Writes a 64-bit address or size. It avoids allocating a bigint, because it runs for each message sent. */
export function setWord(view: DataView, at: number, value: number): void {
  view.setUint32(at, value % 2 ** 32, true)
  view.setUint32(at + 4, Math.floor(value / 2 ** 32), true)
}

/** CLOCK_REALTIME of clock_gettime(2), and the size of what it fills in. */
const REAL_TIME = 0
const TIME_BYTES = 16
/** A longer value of an option is cut off. */
const MAX_OPTION_BYTES = 256

/** A `struct timespec`: seconds and nanoseconds, 8 bytes each. */
export function timeMs(view: DataView, at: number): number {
  return (view.getUint32(at, true) + view.getUint32(at + 4, true) * 2 ** 32) * 1000 + view.getUint32(at + 8, true) / 1e6
}

/** The calls; undefined if they are not available. */
export const systemCalls: () => SystemCalls | undefined = fromCLibrary(callsOf)

function callsOf(program: ReturnType<typeof Koffi.load>, koffi: typeof Koffi): SystemCalls {
  const address = 'uintptr_t'
  const setsockopt = program.func('setsockopt', 'int', ['int', 'int', 'int', address, 'uint'])
  const getsockopt = program.func('getsockopt', 'int', ['int', 'int', 'int', address, address])
  const memory = (bytes: number): NativeMemory => {
    const buffer = new ArrayBuffer(bytes)
    return { bytes: Buffer.from(buffer), view: new DataView(buffer), address: Number(koffi.address(buffer)) }
  }
  const clock = program.func('clock_gettime', 'int', ['int', address])
  const word = memory(8)
  const time = memory(TIME_BYTES)
  const answer = memory(MAX_OPTION_BYTES)
  return {
    sendmmsg: program.func('sendmmsg', 'int', ['int', address, 'uint', 'int']) as SystemCalls['sendmmsg'],
    recvmmsg: program.func('recvmmsg', 'int', ['int', address, 'uint', 'int', address]) as SystemCalls['recvmmsg'],
    setOption: (descriptor, level, option, value) => {
      word.view.setInt32(0, value, true)
      return (setsockopt(descriptor, level, option, word.address, 4) as number) === 0
    },
    getOption: (descriptor, level, option) => {
      word.view.setInt32(0, MAX_OPTION_BYTES, true)
      const isGiven = (getsockopt(descriptor, level, option, answer.address, word.address) as number) === 0
      return isGiven ? new DataView(answer.view.buffer, 0, word.view.getInt32(0, true)) : undefined
    },
    errno: () => koffi.errno(),
    realTimeMs: () => {
      clock(REAL_TIME, time.address)
      return timeMs(time.view, 0)
    },
    memory,
  }
}

/** Node's internal handle of a bound socket. */
export interface SocketHandle {
  /** The descriptor, until the socket is closed. */
  readonly fd: number
  /** Start and stop the event loop's reading from the socket. */
  recvStart(): void
  recvStop(): void
}

/** Finds the handle, which Node's public API does not expose. Undefined if a later version of Node keeps it elsewhere. */
export function handleOf(socket: Socket): SocketHandle | undefined {
  const key = Object.getOwnPropertySymbols(socket).find(({ description }) => description === 'state symbol')
  const state = key === undefined ? undefined : (socket as unknown as Record<symbol, { handle?: Partial<SocketHandle> | null }>)[key]
  const handle = state?.handle ?? undefined
  if (handle === undefined || typeof handle.recvStart !== 'function' || typeof handle.recvStop !== 'function') return undefined
  return handle.fd !== undefined && handle.fd >= 0 ? (handle as SocketHandle) : undefined
}

/** The file descriptor of a connection; -1 once it is closed. Do not cache it: after a close, the number may belong to another file. */
export function descriptorOf(socket: object): number {
  return (socket as { readonly _handle?: { readonly fd?: number } | null })._handle?.fd ?? -1
}
