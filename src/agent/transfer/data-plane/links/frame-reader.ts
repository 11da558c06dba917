/**
 * Cuts the bytes of a connection into frames (docs/specs/02-swarm.md §2), without copying frames that lie whole in a slab.
 *
 * The socket reads into `space()`; `commit` then hands out every frame that is complete. A frame that does not fit the rest of
 * its slab is moved to the beginning of another one. Nothing is allocated for a length that its type does not allow. An encrypted
 * frame hides its type until it is whole, so until then it has the limit of the longest type.
 */
import { FRAME_HEADER_BYTES, FRAME_TYPES, maxBodyBytes } from '../../../../core/swarm/frames.ts'
import { wireError, type WireError } from '../../../../core/wire/wire-error.ts'
import { TAG_BYTES } from '../../../../system/native/record-cipher.ts'
import { SEALED_BIT, type FrameCipher } from './frame-cipher.ts'
import { Slab, SLAB_BYTES } from '../buffers/slabs.ts'

/** Takes a frame; `body` is valid during the call, or as long as the slab is retained. With `isSealed` it ends with a sealed run. */
export type FrameListener = (frameType: number, channel: number, body: Buffer, slab: Slab, isSealed: boolean) => void

/** With less room than this in a slab, the next read goes to a new one. */
const MIN_SPACE_BYTES = 16 * 1024
/** Replaces `MIN_SPACE_BYTES` for a frugal reader, whose usual buffer has twice this size. */
const FRUGAL_SPACE_BYTES = 1024
/**
 * After a frame of this length, a read ends `NEXT_BYTES` after the current frame. The next frame is probably long too, and its beginning
 * would have to be copied to another slab.
 */
const LONG_FRAME_BYTES = SLAB_BYTES / 2
const NEXT_BYTES = 4 * 1024

export class FrameReader {
  readonly #listener: FrameListener
  readonly #isFrugal: boolean
  readonly #cipher: Pick<FrameCipher, 'open'> | undefined
  #slab: Slab
  /** Where the first unread frame begins, and where the bytes end. */
  #begin = 0
  #end = 0
  #missingBytes = 0
  #isAfterLongFrame = false
  #isStopped = false

  /** A frugal reader holds little memory between frames. It is for links without chunks, of which a seed has thousands. */
  constructor(listener: FrameListener, isFrugal: boolean = false, cipher?: Pick<FrameCipher, 'open'>) {
    this.#cipher = cipher
    this.#listener = listener
    this.#isFrugal = isFrugal
    this.#slab = this.#take(0)
  }

  /** The bytes that the current frame still lacks; 0 if no frame has begun. */
  get missingBytes(): number {
    return this.#missingBytes
  }

  /** The length of `space()`. */
  get spaceBytes(): number {
    return Math.min(this.#slab.buffer.length - this.#end, this.#isAfterLongFrame ? this.#missingBytes + NEXT_BYTES : Infinity)
  }

  /** Where the next bytes of the connection go; never empty. */
  space(): Buffer {
    return this.#slab.buffer.subarray(this.#end, this.#end + this.spaceBytes)
  }

  /** Call after reading `count` bytes into `space()`. Hands out the frames that are now complete. */
  commit(count: number): WireError | undefined {
    this.#end += count
    this.#missingBytes = 0
    const cipher = this.#cipher
    let needed = 0
    while (this.#end - this.#begin >= FRAME_HEADER_BYTES) {
      const { buffer } = this.#slab
      const isSealed = cipher !== undefined && buffer[this.#begin]! >= SEALED_BIT
      const bodyBytes = buffer.readUInt32BE(this.#begin) - (isSealed ? SEALED_BIT * 2 ** 24 : 0)
      const body = this.#begin + FRAME_HEADER_BYTES
      const end = body + bodyBytes + (cipher === undefined || isSealed ? 0 : TAG_BYTES)
      const isWhole = end <= this.#end
      if (isWhole && cipher?.open(buffer.subarray(this.#begin, end)) === false)
        return wireError('disconnect', 'a frame that fails authentication')
      const frameType = isWhole || cipher === undefined ? buffer[this.#begin + 4]! : FRAME_TYPES.data
      if (bodyBytes > maxBodyBytes(frameType)) {
        return wireError(
          'disconnect',
          `a frame of type ${frameType} with ${bodyBytes} bytes, at most ${maxBodyBytes(frameType)} are allowed`,
        )
      }
      if (frameType === FRAME_TYPES.data) this.#isAfterLongFrame = bodyBytes >= LONG_FRAME_BYTES
      if (!isWhole) {
        needed = end - this.#begin
        this.#missingBytes = end - this.#end
        break
      }
      const channel = buffer.readUInt16BE(this.#begin + 6)
      this.#begin = end
      this.#listener(frameType, channel, buffer.subarray(body, body + bodyBytes), this.#slab, isSealed)
      if (this.#isStopped) return undefined
    }
    this.#makeRoom(needed)
    return undefined
  }

  /** Stops handing out frames. The slab is kept, because a socket that is being closed may still read into `space()`. */
  stop(): void {
    this.#isStopped = true
  }

  /** Gives the slab back, once nothing reads into it any more; no call may follow. */
  free(): void {
    this.#slab.release()
  }

  #take(bytes: number): Slab {
    return this.#isFrugal ? new Slab(Buffer.allocUnsafe(Math.max(bytes, 2 * FRUGAL_SPACE_BYTES)), () => undefined) : Slab.take(bytes)
  }

  #makeRoom(needed: number): void {
    const rest = this.#end - this.#begin
    const isTooLarge = this.#isFrugal && rest === 0 && this.#slab.buffer.length > 2 * FRUGAL_SPACE_BYTES
    if (rest === 0 && this.#slab.isExclusive && !isTooLarge) {
      this.#begin = 0
      this.#end = 0
      return
    }
    const capacity = this.#slab.buffer.length
    const minSpaceBytes = this.#isFrugal ? FRUGAL_SPACE_BYTES : MIN_SPACE_BYTES
    const fits = this.#begin + Math.max(needed, rest + 1) <= capacity && capacity - this.#end >= (needed > 0 ? 1 : minSpaceBytes)
    if (fits && !isTooLarge) return
    const next = this.#take(Math.max(needed, rest + minSpaceBytes))
    this.#slab.buffer.copy(next.buffer, 0, this.#begin, this.#end)
    this.#slab.release()
    this.#slab = next
    this.#begin = 0
    this.#end = rest
  }
}
