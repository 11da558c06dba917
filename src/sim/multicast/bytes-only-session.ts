/**
 * Multicast sessions whose symbols are one byte long. The simulator models which packets arrive, not their contents.
 *
 * Each block is filled with a byte of its own, and so is its parity. A decoded block can therefore still be checked against the one that
 * was sent. On the wire each symbol counts at its full size, and `ScaledRate` reports that size to the rate control.
 */
import { assert } from '../../core/lib/assert.ts'
import { DATA_HEADER_BYTES } from '../../core/multicast/packets/data-packet.ts'
import type { ErasureCode, RateControl, ReceiverReport, SessionCipher } from '../../core/multicast/packets/session-types.ts'

/** Bytes of a symbol as the machines see it. */
export const TINY_SYMBOL_BYTES = 1
/** Bytes of a data packet as the machines see it. */
export const TINY_DATAGRAM_BYTES: number = DATA_HEADER_BYTES + TINY_SYMBOL_BYTES
/** The bytes that AEAD adds to a control packet. */
const SEAL_BYTES = 16

function byteOf(block: number): number {
  return 1 + ((block * 151) % 255)
}

/** The payload of a block for a session of `maxPayloadBytes`. */
export function payloadOf(block: number, bytes: number): Uint8Array {
  return new Uint8Array(bytes).fill(byteOf(block))
}

export function isPayloadOf(block: number, payload: Uint8Array, bytes: number): boolean {
  const byte = byteOf(block)
  return payload.length === bytes && payload.every((each) => each === byte)
}

/** Encrypts nothing, but makes control packets as long as a real cipher would. */
export const PLAIN_CIPHER: SessionCipher = {
  blockOverheadBytes: 0,
  controlOverheadBytes: SEAL_BYTES,
  sealBlock: (_block, payload) => payload.slice(),
  openBlock: (_block, sealed) => sealed,
  sealControl: (_senderId, _counter, _header, payload) => {
    const sealed = new Uint8Array(payload.length + SEAL_BYTES)
    sealed.set(payload)
    return sealed
  },
  openControl: (_senderId, _counter, _header, sealed) => sealed.subarray(0, sealed.length - SEAL_BYTES),
  tagData: () => NO_TAG,
}
const NO_TAG = [0, 0] as const

/**
 * A fake erasure code. It works because all symbols of a block hold the block's byte, except the last, which holds the padding's length.
 */
export const TINY_CODE: ErasureCode = {
  maxSymbols: 256,
  encode: (source, _k, _symbolBytes, _firstParity, count, parity) => {
    parity.fill(source[0]!, 0, count)
  },
  decode: (source, k, _symbolBytes, missing, parity, parityRows) => {
    assert(new Set(parityRows).size === missing.length && parity.length >= missing.length, 'a parity symbol for each that is missing')
    for (const index of missing) source[index] = index === k - 1 ? 0 : parity[0]!
  },
}

/** Wraps a rate control, and scales the tiny packets up to their real size for it. */
export class ScaledRate implements RateControl {
  readonly #rate: RateControl
  readonly #datagramBytes: number

  constructor(rate: RateControl, datagramBytes: number) {
    this.#rate = rate
    this.#datagramBytes = datagramBytes
  }

  get rateBytesPerSec(): number {
    return this.#rate.rateBytesPerSec
  }

  get isStarting(): boolean {
    return this.#rate.isStarting
  }

  get proactiveShare(): number {
    return this.#rate.proactiveShare
  }

  isSlow(receiver: number): boolean {
    return this.#rate.isSlow(receiver)
  }

  takeSlow(): number[] {
    return this.#rate.takeSlow()
  }

  report(report: ReceiverReport, now: number): void {
    const receivedBytesPerSec = (report.receivedBytesPerSec * this.#datagramBytes) / TINY_DATAGRAM_BYTES
    this.#rate.report({ ...report, receivedBytesPerSec }, now)
  }

  sent(bytes: number, now: number): void {
    this.#rate.sent(bytes === TINY_DATAGRAM_BYTES ? this.#datagramBytes : bytes, now)
  }

  handleTimeout(now: number): void {
    this.#rate.handleTimeout(now)
  }

  nextDeadline(): number {
    return this.#rate.nextDeadline()
  }
}
