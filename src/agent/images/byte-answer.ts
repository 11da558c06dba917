/** A body of bytes, the whole or ranges of it (RFC 9110 §14): what its head says, and its writing at the speed of the client. */
import { randomBytes } from 'node:crypto'
import type { ServerResponse } from 'node:http'
import { discardRead } from '../data-plane/discard.ts'
import type { ByteRange } from '../http/ranges.ts'

/** A range with what goes before it, where there are several. */
export interface BodyPart extends ByteRange {
  readonly before: Buffer
}

export interface BodyPlan {
  readonly status: 200 | 206
  readonly headers: Readonly<Record<string, string | number>>
  readonly parts: readonly BodyPart[]
  readonly after: Buffer
}

const TYPE = 'application/octet-stream'
const NOTHING = Buffer.alloc(0)

/** How `totalBytes` are answered; `ranges` as `parseRanges` gives them, at least one. */
export function planBody(totalBytes: number, ranges: readonly ByteRange[] | undefined): BodyPlan {
  const asked = (ranges ?? []).reduce((sum, { first, last }) => sum + last - first + 1, 0)
  // Whoever asks for more than there is gets the whole, as the RFC advises.
  if (ranges === undefined || (ranges.length > 1 && asked > totalBytes)) {
    const parts = totalBytes === 0 ? [] : [{ first: 0, last: totalBytes - 1, before: NOTHING }]
    return { status: 200, headers: { 'content-type': TYPE, 'content-length': totalBytes }, parts, after: NOTHING }
  }
  const [only, ...others] = ranges
  if (others.length === 0) {
    const { first, last } = only!
    const headers = { 'content-type': TYPE, 'content-length': last - first + 1, 'content-range': `bytes ${first}-${last}/${totalBytes}` }
    return { status: 206, headers, parts: [{ first, last, before: NOTHING }], after: NOTHING }
  }
  // In the order of the request: podman takes them so.
  const boundary = randomBytes(16).toString('hex')
  const parts = ranges.map(({ first, last }) => {
    const head = `\r\n--${boundary}\r\nContent-Type: ${TYPE}\r\nContent-Range: bytes ${first}-${last}/${totalBytes}\r\n\r\n`
    return { first, last, before: Buffer.from(head) }
  })
  const after = Buffer.from(`\r\n--${boundary}--\r\n`)
  const length = parts.reduce((sum, { before }) => sum + before.length, asked + after.length)
  return {
    status: 206,
    headers: { 'content-type': `multipart/byteranges; boundary=${boundary}`, 'content-length': length },
    parts,
    after,
  }
}

/** Writes bytes and waits while the client is behind. Resolves with false where it has left. Bytes that the data plane has read are freed afterwards. */
export async function writeBytes(response: ServerResponse, bytes: Uint8Array): Promise<boolean> {
  if (response.destroyed) return false
  if (bytes.length === 0 || response.write(bytes, () => discardRead(bytes))) return true
  await new Promise<void>((resolve) => {
    const go = (): void => {
      response.off('drain', go)
      response.off('close', go)
      resolve()
    }
    response.on('drain', go)
    response.on('close', go)
  })
  return !response.destroyed
}
