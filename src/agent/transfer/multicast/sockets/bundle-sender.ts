/**
 * Sends the datagrams of a connected socket in batches, with one system call for all that are due. Up to 16 datagrams of the same size form
 * one message, which the kernel or the network card splits (generic segmentation offload). On the wire they are ordinary datagrams.
 */
import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import {
  CONTROL_HEADER_BYTES,
  DONT_WAIT,
  MESSAGE,
  UDP,
  messageArea,
  setPiece,
  setWord,
  type MessageArea,
  type SocketHandle,
  type SystemCalls,
} from '../../../../system/sockets/system-calls.ts'

/** Limit for the datagrams of one call. */
const SLOTS = 64

/**
 * Limit for the datagrams of one message. More would save little, and would arrive all at once: with 44, receivers that read one by one
 * lost some. An interface with a low rate passes fewer in one piece, and splits larger messages.
 */
const MAX_IN_BUNDLE = 16

/** Limit for the total bytes of one message: the size of the largest UDP datagram over IPv4. */
const MAX_BUNDLE_BYTES = 65_507

/** Control data of a message: a header and the size of its datagrams, padded. */
const CONTROL_BYTES = 24

const { EAGAIN, EINTR, EINVAL, EIO, EMSGSIZE } = constants.errno

export interface BundleSenderOptions {
  readonly calls: SystemCalls
  /** The handle of a connected socket. It must stay open while this sender is used. */
  readonly handle: SocketHandle
  /** The usual and largest size of a datagram. Only datagrams of this size are bundled. */
  readonly datagramBytes: number
  /** Called when the system refuses a message, with the number of datagrams that are lost. */
  readonly onError: (error: Error, datagrams: number) => void
}

export class BundleSender {
  readonly #options: BundleSenderOptions
  readonly #area: MessageArea
  readonly #lengths: Uint16Array = new Uint16Array(SLOTS)
  /** The slot with which each message of a call begins. */
  readonly #starts: Uint16Array = new Uint16Array(SLOTS)
  /** The most datagrams of a message that the system takes, and that the caller wants. */
  #mostInBundle: number
  #wantedInBundle = Infinity
  /** The slots between these are taken. */
  #head = 0
  #end = 0

  constructor(options: BundleSenderOptions) {
    this.#options = options
    const { calls, datagramBytes } = options
    this.#mostInBundle = Math.max(1, Math.min(MAX_IN_BUNDLE, Math.floor(MAX_BUNDLE_BYTES / datagramBytes)))
    this.#area = messageArea(calls, SLOTS, CONTROL_BYTES, SLOTS * datagramBytes)
    const { view, controlsAt } = this.#area
    for (let slot = 0; slot < SLOTS; slot++) {
      const control = controlsAt + slot * CONTROL_BYTES
      setWord(view, control, CONTROL_HEADER_BYTES + 2)
      view.setInt32(control + 8, UDP.level, true)
      view.setInt32(control + 12, UDP.segment, true)
      view.setUint16(control + CONTROL_HEADER_BYTES, datagramBytes, true)
    }
  }

  /** Whether another datagram can be added before the next flush. */
  get hasRoom(): boolean {
    return this.#end < SLOTS
  }

  /** Limits the bytes of one message. It may always have two datagrams. */
  limitBundles(bytes: number): void {
    this.#wantedInBundle = Math.max(2, Math.floor(bytes / this.#options.datagramBytes))
  }

  /** Adds a copy. There must be room. */
  add(datagram: Uint8Array): void {
    this.#area.bytes.set(datagram, this.#area.dataAt + this.#end * this.#options.datagramBytes)
    this.#lengths[this.#end++] = datagram.length
  }

  /** Sends the added datagrams. Returns false if the system had no room for all of them. */
  flush(): boolean {
    while (this.#head < this.#end) {
      const { calls, handle } = this.#options
      const messages = this.#layOut()
      const sent = calls.sendmmsg(handle.fd, this.#area.address, messages, DONT_WAIT)
      if (sent < 0) {
        const errno = calls.errno()
        if (errno === EAGAIN) return false
        if (errno !== EINTR) this.#failed(errno, messages)
      } else this.#head = sent < messages ? this.#starts[sent]! : this.#end
    }
    this.#head = 0
    this.#end = 0
    return true
  }

  /** Lays out the pending datagrams as messages, and returns the number of messages. */
  #layOut(): number {
    const { view, dataAt } = this.#area
    const { datagramBytes } = this.#options
    const most = Math.min(this.#mostInBundle, this.#wantedInBundle)
    let messages = 0
    for (let slot = this.#head; slot < this.#end; messages++) {
      const isWhole = this.#lengths[slot] === datagramBytes
      let next = slot + 1
      while (isWhole && next < this.#end && next - slot < most && this.#lengths[next] === datagramBytes) next++
      const bytes = isWhole ? (next - slot) * datagramBytes : this.#lengths[slot]!
      setPiece(this.#area, messages, dataAt + slot * datagramBytes, bytes)
      setWord(view, messages * MESSAGE.bytes + MESSAGE.controlBytes, next - slot > 1 ? CONTROL_BYTES : 0)
      this.#starts[messages] = slot
      slot = next
    }
    return messages
  }

  /** The first message was refused. It is resent as single datagrams if that may help, and otherwise dropped. */
  #failed(errno: number, messages: number): void {
    const end = messages > 1 ? this.#starts[1]! : this.#end
    // An interface without checksum offload, or a path with a smaller MTU, refuses bundles.
    if (end - this.#head > 1 && (errno === EINVAL || errno === EIO || errno === EMSGSIZE)) {
      this.#mostInBundle = 1
      return
    }
    const code = getSystemErrorName(-errno)
    this.#options.onError(Object.assign(new Error(`sendmmsg ${code}`), { errno: -errno, code, syscall: 'sendmmsg' }), end - this.#head)
    this.#head = end
  }
}
