/**
 * Encrypts the frames of a link that has left TLS (docs/specs/02-swarm.md §2). Each frame is one record of `RecordCipher`:
 *
 *     frame = u32 body length | encrypted (u8 type | u8 0 | u16 channel | body) | tag of 16 bytes
 *
 * The tag covers the length too, because AES-GCM authenticates the length of its input. A frame with a sealed run (`sealed-runs.ts`) has
 * the top bit of its length set. Only its beginning is a record of the link, and its length counts both tags:
 *
 *     frame = u32 body length | encrypted (u8 type | u8 0 | u16 channel | preamble of data | key) | tag | the run's own record
 */
import type { Socket } from 'node:net'
import { DATA_PREAMBLE_BYTES, FRAME_HEADER_BYTES } from '../../../../core/swarm/frames.ts'
import { Slab } from '../buffers/slabs.ts'
import { KEY_BYTES, RecordCipher, TAG_BYTES } from '../../../../system/native/record-cipher.ts'
import { RECORD_AT } from './sealed-runs.ts'

/** The first bytes of a frame, which stay readable. */
const LENGTH_BYTES = 4
/** The bit of a frame's first byte that marks a sealed run, and the bytes of that frame before the run's record. */
export const SEALED_BIT = 0x80
const FRONT_BYTES = FRAME_HEADER_BYTES + DATA_PREAMBLE_BYTES + RECORD_AT

/** One end of a link. It must be freed. */
export class FrameCipher {
  readonly #sender: RecordCipher
  readonly #receiver: RecordCipher
  /** Holds the encrypted runs that the kernel has not taken yet. A link without any has no slab. */
  #slab: Slab | undefined
  #usedBytes = 0

  constructor(sendingKey: Uint8Array, receivingKey: Uint8Array) {
    this.#sender = new RecordCipher(sendingKey, 'sender')
    this.#receiver = new RecordCipher(receivingKey, 'receiver')
  }

  /** Returns the next frame in its encrypted form. */
  seal(frame: Uint8Array): Uint8Array {
    return this.#sealInto(Buffer.allocUnsafe(frame.length + TAG_BYTES), frame)
  }

  /** Encrypts and writes the next frame, which comes in two parts. `onWritten` is called once the kernel has it, or at the end. */
  write(socket: Socket, head: Uint8Array, payload: Uint8Array, onWritten: () => void): void {
    const bytes = head.length + payload.length + TAG_BYTES
    const slab = this.#slabFor(bytes)
    const target = slab.buffer.subarray(this.#usedBytes, (this.#usedBytes += bytes))
    let isHeld = true
    const release = (): void => {
      if (!isHeld) return
      isHeld = false
      slab.release()
      if (slab === this.#slab && slab.isExclusive) this.#dropSlab()
    }
    slab.retain()
    socket.write(this.#sealInto(target, head, payload), () => {
      release()
      onWritten()
    })
    // If the kernel has taken it all, the next link's frame gets the same memory, which is still in the processor's cache.
    if (socket.writableLength === 0) release()
  }

  /** Like `write`, for a sealed run. The length in `head` is that of the sealed form. */
  writeSealed(socket: Socket, head: Uint8Array, sealed: Uint8Array, onWritten: () => void): void {
    const front = this.#sealInto(Buffer.allocUnsafe(FRONT_BYTES), head, sealed.subarray(0, KEY_BYTES))
    front[0]! |= SEALED_BIT
    socket.cork()
    socket.write(front)
    socket.write(sealed.subarray(RECORD_AT), onWritten)
    socket.uncork()
  }

  /**
   * Decrypts the next frame in place, but not a sealed run in it. `frame` ends with its tag. If this returns false, the bytes were changed
   * and must not be used.
   */
  open(frame: Uint8Array): boolean {
    if (frame[0]! < SEALED_BIT) return this.#receiver.open(frame.subarray(LENGTH_BYTES))
    return frame.length >= FRONT_BYTES && this.#receiver.open(frame.subarray(LENGTH_BYTES, FRONT_BYTES))
  }

  free(): void {
    this.#sender.free()
    this.#receiver.free()
  }

  #sealInto(target: Uint8Array, head: Uint8Array, rest?: Uint8Array): Uint8Array {
    for (let at = 0; at < LENGTH_BYTES; at++) target[at] = head[at]!
    this.#sender.seal(head.subarray(LENGTH_BYTES), target.subarray(LENGTH_BYTES), rest)
    return target
  }

  #slabFor(bytes: number): Slab {
    if (this.#slab !== undefined && this.#usedBytes + bytes > this.#slab.buffer.length) this.#dropSlab()
    return (this.#slab ??= Slab.take(bytes))
  }

  #dropSlab(): void {
    this.#slab!.release()
    this.#slab = undefined
    this.#usedBytes = 0
  }
}
