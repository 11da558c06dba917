/**
 * Reads all datagrams that wait at a socket, many per system call. The kernel may also merge datagrams of one sender and size into one
 * message (generic receive offload). This class never waits: it reads between `begin` and `end`, and Node's event loop reads at other
 * times.
 *
 * Each datagram comes with the kernel's arrival time. So a caller that reads rarely can still tell the time on the path from the time in
 * the socket.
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
} from '../../../../system/sockets/system-calls.ts'

/** Limit for the messages of one call. */
const MESSAGES = 64
/** Room for one message: the largest possible, because it may be merged. Memory that no message has touched costs nothing. */
const SLOT_BYTES = 65_536
/** Room for control data: the arrival time, the datagram size, the drop count, and anything else enabled on the socket. */
const CONTROL_BYTES = 128
/** Calls before the event loop gets its turn. */
const MAX_CALLS = 16
/** Caps a datagram's waiting time, ms, in case the clock was set in the meantime. */
const MAX_WAIT_MS = 1000

/**
 * Receives datagrams that came together, and their arrival time on the clock of `performance.now()`. All but the last are `datagramBytes`
 * long. The bytes are reused after the call.
 */
export type DatagramListener = (bytes: Uint8Array, datagramBytes: number, arrivedAt: number) => void

export class BundleReader {
  /** Datagrams that the socket dropped before the last one that was read. */
  drops = 0
  /** Between `begin` and `end`. */
  isReading = false
  /** More datagrams may be waiting after the last `read`. */
  hasMore = false
  readonly #calls: SystemCalls
  readonly #handle: SocketHandle
  readonly #onDatagrams: DatagramListener
  readonly #area: MessageArea
  /** For the current message: the size of all its datagrams but the last, and its arrival time. */
  #datagramBytes = 0
  #arrivedAt = 0
  #isClosed = false

  constructor(calls: SystemCalls, handle: SocketHandle, onDatagrams: DatagramListener) {
    this.#calls = calls
    this.#handle = handle
    this.#onDatagrams = onDatagrams
    this.#area = messageArea(calls, MESSAGES, CONTROL_BYTES, MESSAGES * SLOT_BYTES)
    for (let index = 0; index < MESSAGES; index++) setPiece(this.#area, index, this.#area.dataAt + index * SLOT_BYTES, SLOT_BYTES)
  }

  /** Stops the event loop's reading, because it could not split the messages that the kernel merges. */
  begin(): void {
    this.isReading = true
    this.#handle.recvStop()
    this.#calls.setOption(this.#handle.fd, UDP.level, UDP.gather, 1)
    this.#calls.setOption(this.#handle.fd, SOCKET.level, SOCKET.arrival, 1)
    this.#calls.setOption(this.#handle.fd, SOCKET.level, SOCKET.drops, 1)
  }

  /** Lets the event loop read again, datagram by datagram. */
  end(): void {
    // Drain the socket first. Merged messages can be split only while the option is on.
    for (let time = 0; time < 4 && this.read() > 0; time++);
    this.isReading = false
    if (this.#isClosed) return
    this.#calls.setOption(this.#handle.fd, UDP.level, UDP.gather, 0)
    this.#calls.setOption(this.#handle.fd, SOCKET.level, SOCKET.arrival, 0)
    this.#calls.setOption(this.#handle.fd, SOCKET.level, SOCKET.drops, 0)
    this.#handle.recvStart()
  }

  /** Called before the socket is closed, because its descriptor may soon belong to another file. */
  close(): void {
    this.#isClosed = true
  }

  /** Reads the waiting datagrams and returns their number. */
  read(): number {
    const { view, address, dataAt } = this.#area
    const { buffer } = view
    let count = 0
    this.hasMore = false
    for (let call = 0; call < MAX_CALLS && !this.#isClosed; call++) {
      // Reset the control lengths, which the previous call overwrote.
      for (let index = 0; index < MESSAGES; index++) view.setUint32(index * MESSAGE.bytes + MESSAGE.controlBytes, CONTROL_BYTES, true)
      const messages = this.#calls.recvmmsg(this.#handle.fd, address, MESSAGES, DONT_WAIT, 0)
      if (messages < 0) {
        // Any error but EAGAIN is a signal, or belongs to an earlier send and is cleared by being reported. So try again.
        this.hasMore = this.#calls.errno() !== constants.errno.EAGAIN
        if (!this.hasMore) break
        continue
      }
      // Read the clocks in this order. If the process stalls between them, datagrams then seem late, which is common anyway, and never
      // early.
      const realMs = this.#calls.realTimeMs()
      const now = performance.now()
      const clockMs = realMs - now
      for (let index = 0; index < messages; index++) {
        const from = dataAt + index * SLOT_BYTES
        const end = from + view.getUint32(index * MESSAGE.bytes + MESSAGE.length, true)
        this.#readControl(index, end - from, now, clockMs)
        if (end === from) continue
        count += Math.ceil((end - from) / this.#datagramBytes)
        this.#onDatagrams(new Uint8Array(buffer, from, end - from), this.#datagramBytes, this.#arrivedAt)
      }
      this.hasMore = messages === MESSAGES
      if (!this.hasMore) break
    }
    return count
  }

  /** Reads a message's control data: the size of its datagrams if it was merged, its arrival time, and the drop count. */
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
