/** An HTTP body of bytes, whole or in ranges (RFC 9110 §14): plans its status, headers and parts. */
import { randomBytes } from 'node:crypto'
import type { ByteRange } from './range-header.ts'

/** A range, with its part header in a multipart body. */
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

/** Plans the answer for a body of `totalBytes`. `ranges` come from `parseRanges`, and are at least one. */
export function planBody(totalBytes: number | undefined, ranges: readonly ByteRange[] | undefined): BodyPlan {
  // A body of unknown length is sent with chunked encoding.
  if (totalBytes === undefined)
    return { status: 200, headers: { 'content-type': TYPE }, parts: [{ first: 0, last: Infinity, before: NOTHING }], after: NOTHING }
  const asked = (ranges ?? []).reduce((sum, { first, last }) => sum + last - first + 1, 0)
  // If the ranges add up to more than the body, send the whole body, as the RFC advises.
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
  // Keep the order of the request, because podman expects it.
  const boundary = randomBytes(16).toString('hex')
  const parts = ranges.map(({ first, last }) => {
    const head = `\r\n--${boundary}\r\nContent-Type: ${TYPE}\r\nContent-Range: bytes ${first}-${last}/${totalBytes}\r\n\r\n`
    return { first, last, before: Buffer.from(head) }
  })
  const after = Buffer.from(`\r\n--${boundary}--\r\n`)
  const length = parts.reduce((sum, { before }) => sum + before.length, asked + after.length)
  const headers = { 'content-type': `multipart/byteranges; boundary=${boundary}`, 'content-length': length }
  return { status: 206, headers, parts, after }
}
