/**
 * The frames on the standard input and output of a host's process (docs/specs/23-ssh.md §3).
 *
 *     frame = type:u8 channel:u32 length:u32 payload
 *
 * The type bytes never occur in UTF-8. So the text that the host's shell prints after a crash is never taken for a frame.
 */

export const FRAME = { message: 0xf8, ping: 0xf9, open: 0xfa, data: 0xfb, credit: 0xfc, close: 0xfd } as const

export interface Frame {
  readonly type: (typeof FRAME)[keyof typeof FRAME]
  readonly channel: number
  readonly payload: Buffer
}

const HEAD_BYTES = 9
export const MAX_PAYLOAD_BYTES: number = 4 * 1024 * 1024

export function frameHead({ type, channel, payload }: Frame): Buffer {
  const head = Buffer.allocUnsafe(HEAD_BYTES)
  head.writeUInt32BE(payload.length, head.writeUInt32BE(channel, head.writeUInt8(type)))
  return head
}

export class FrameDecoder {
  #pieces: Buffer[] = []
  #missingBytes = 1

  /**
   * Returns the frames that `piece` completes. If they are followed by bytes that are not a frame, those are returned as `rest`, and the
   * decoder must not be used again.
   */
  take(piece: Buffer): { frames: Frame[]; rest?: Buffer } {
    const frames: Frame[] = []
    this.#pieces.push(piece)
    if ((this.#missingBytes -= piece.length) > 0) return { frames }
    for (let bytes = this.#pieces.length === 1 ? piece : Buffer.concat(this.#pieces); ;) {
      const [type = FRAME.ping] = bytes
      const end = HEAD_BYTES + (bytes.length < HEAD_BYTES ? 0 : bytes.readUInt32BE(5))
      if (type < FRAME.message || type > FRAME.close || end > HEAD_BYTES + MAX_PAYLOAD_BYTES) return { frames, rest: bytes }
      if (bytes.length < end) {
        this.#pieces = bytes.length === 0 ? [] : [bytes]
        this.#missingBytes = bytes.length === 0 ? 1 : end - bytes.length
        return { frames }
      }
      frames.push({ type: type as Frame['type'], channel: bytes.readUInt32BE(1), payload: bytes.subarray(HEAD_BYTES, end) })
      bytes = bytes.subarray(end)
    }
  }
}
