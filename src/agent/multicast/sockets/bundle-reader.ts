/**
 * Reads all that waits at a socket, many datagrams per system call; and several of one sender and size the kernel may hand over as one message
 * (generic receive offload). Waiting for something to come is the matter of Node's event loop: between `begin` and `end` this reads, else that does.
 *
 * With each datagram goes when the system got it: who reads rarely still knows how long it was on the way, and how long it has waited here.
 */
import { constants } from 'node:os'
import {
  CONTROL_HEADER_BYTES,
  DONT_WAIT,
  MESSAGE,
  SOCKET,
  UDP,
  messageArea,
  setPiece,
  timeMs,
  type MessageArea,
  type SocketHandle,
  type SystemCalls,
} from './system-calls.ts'

/** Messages of one call, at the most. */
const MESSAGES = 64
/** Room of a message: the longest that there can be, as it may have been put together. Memory that no message has reached is not taken. */
const SLOT_BYTES = 65_536
/** Room for control data: when a message came, the size of its datagrams, drops, and what else somebody has asked the socket for. */
const CONTROL_BYTES = 128
/** Calls before the event loop gets its turn. */
const MAX_CALLS = 16
/** No datagram has waited for longer, ms, whatever clocks say that were set meanwhile. */
const MAX_WAIT_MS = 1000

/** A datagram, and when it came by `performance.now()`. The bytes are used again when this returns. */
export type DatagramListener = (bytes: Buffer, arrivedAt: number) => void

export class BundleReader {
  /** Datagrams that the socket dropped before the last one that was read. */
  drops = 0
  /** Between `begin` and `end`. */
  isReading = false
  /** More may wait than the last `read` took. */
  hasMore = false
  readonly #calls: SystemCalls
  readonly #handle: SocketHandle
  readonly #onDatagram: DatagramListener
  readonly #area: MessageArea
  /** Of each message, its first datagram as it was last: most are as long as the one before, and a view costs more than the rest of reading. */
  readonly #views: Buffer[] = []
  /** Of the present message: the size of its datagrams but the last, and when it came. */
  #datagramBytes = 0
  #arrivedAt = 0
  #isClosed = false

  constructor(calls: SystemCalls, handle: SocketHandle, onDatagram: DatagramListener) {
    this.#calls = calls
    this.#handle = handle
    this.#onDatagram = onDatagram
    this.#area = messageArea(calls, MESSAGES, CONTROL_BYTES, MESSAGES * SLOT_BYTES)
    for (let index = 0; index < MESSAGES; index++) setPiece(this.#area, index, this.#area.dataAt + index * SLOT_BYTES, SLOT_BYTES)
  }

  /** From here on the event loop reads nothing: it could not tell apart what the kernel has put together. */
  begin(): void {
    this.isReading = true
    this.#handle.recvStop()
    this.#calls.setOption(this.#handle.fd, UDP.level, UDP.gather, 1)
    this.#calls.setOption(this.#handle.fd, SOCKET.level, SOCKET.arrival, 1)
    this.#calls.setOption(this.#handle.fd, SOCKET.level, SOCKET.drops, 1)
  }

  /** From here on the event loop reads, datagram by datagram. */
  end(): void {
    // What was put together can be told apart only as long as that is on.
    for (let time = 0; time < 4 && this.read() > 0; time++);
    this.isReading = false
    if (this.#isClosed) return
    this.#calls.setOption(this.#handle.fd, UDP.level, UDP.gather, 0)
    this.#calls.setOption(this.#handle.fd, SOCKET.level, SOCKET.arrival, 0)
    this.#calls.setOption(this.#handle.fd, SOCKET.level, SOCKET.drops, 0)
    this.#handle.recvStart()
  }

  /** The socket is about to be closed: its descriptor may soon be another's. */
  close(): void {
    this.#isClosed = true
  }

  /** Reads what waits; how many datagrams there were. */
  read(): number {
    const { view, address, dataAt } = this.#area
    let count = 0
    this.hasMore = false
    for (let call = 0; call < MAX_CALLS && !this.#isClosed; call++) {
      // What the call before wrote there.
      for (let index = 0; index < MESSAGES; index++) view.setUint32(index * MESSAGE.bytes + MESSAGE.controlBytes, CONTROL_BYTES, true)
      const messages = this.#calls.recvmmsg(this.#handle.fd, address, MESSAGES, DONT_WAIT, 0)
      if (messages < 0) {
        // Errors are those of what was sent before, and over once they are told; a signal is none.
        this.hasMore = this.#calls.errno() !== constants.errno.EAGAIN
        if (!this.hasMore) break
        continue
      }
      // In this order: where the process is held up between both, datagrams seem to have come later, which often happens to them, and never earlier.
      const realMs = this.#calls.realTimeMs()
      const now = performance.now()
      const clockMs = realMs - now
      for (let index = 0; index < messages; index++) {
        const from = dataAt + index * SLOT_BYTES
        const end = from + view.getUint32(index * MESSAGE.bytes + MESSAGE.length, true)
        this.#readControl(index, end - from, now, clockMs)
        const size = this.#datagramBytes
        for (let at = from; at < end; at += size, count++) {
          this.#onDatagram(this.#view(at === from ? index : -1, at, Math.min(size, end - at)), this.#arrivedAt)
        }
      }
      this.hasMore = messages === MESSAGES
      if (!this.hasMore) break
    }
    return count
  }

  /** @param message whose first datagram it is, or −1 */
  #view(message: number, at: number, length: number): Buffer {
    const known = this.#views[message]
    if (known !== undefined && known.length === length) return known
    const view = this.#area.bytes.subarray(at, at + length)
    if (message >= 0) this.#views[message] = view
    return view
  }

  /** What the system says of a message: of how large datagrams it was put together, if it was, and when it came. */
  #readControl(index: number, bytes: number, now: number, clockMs: number): void {
    const { view, controlsAt } = this.#area
    this.#datagramBytes = bytes
    this.#arrivedAt = now
    let at = controlsAt + index * CONTROL_BYTES
    const end = at + view.getUint32(index * MESSAGE.bytes + MESSAGE.controlBytes, true)
    while (at + CONTROL_HEADER_BYTES < end) {
      const length = view.getUint32(at, true)
      const level = view.getInt32(at + 8, true)
      const type = view.getInt32(at + 12, true)
      const dataAt = at + CONTROL_HEADER_BYTES
      if (level === UDP.level && type === UDP.gather) this.#datagramBytes = Math.max(1, view.getInt32(dataAt, true))
      if (level === SOCKET.level && type === SOCKET.arrival) {
        this.#arrivedAt = Math.min(now, Math.max(timeMs(view, dataAt) - clockMs, now - MAX_WAIT_MS))
      }
      if (level === SOCKET.level && type === SOCKET.drops) this.drops = view.getUint32(dataAt, true)
      if (length < CONTROL_HEADER_BYTES) break
      at += (length + 7) & ~7
    }
  }
}
