/** Answers a GET with a blob or its ranges (RFC 9110 §14), for the mirror and the cache. */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { planBody, type BodyPlan } from '../../../../system/serving/byte-answer.ts'
import { parseRanges } from '../../../../system/serving/range-header.ts'
import { writeBytes } from '../write-bytes.ts'
import { checked } from './passing-blob.ts'
import { ResumingBlob, type ReadableBlob, type ResumingOptions } from './resuming-blob.ts'

export interface BlobAnswer extends ResumingOptions {
  readonly plan: BodyPlan
  /** The headers of the blob, without those of the plan. */
  readonly headers: OutgoingHttpHeaders
  /** For a client that checks no digest itself: a whole body ends only if it has this one. */
  readonly digest?: string
}

/** Undefined if the request's ranges lie outside the blob. A range that is meant for another version gives the whole blob. */
export function planAnswer(
  { range, 'if-range': condition }: IncomingMessage['headers'],
  { etag, 'last-modified': date }: OutgoingHttpHeaders,
  totalBytes: number | undefined,
): BodyPlan | undefined {
  const isSame = condition === undefined || condition === date || (condition === etag && !etag.startsWith('W/'))
  const ranges = isSame && totalBytes !== undefined ? parseRanges(range, totalBytes) : undefined
  return ranges?.length === 0 ? undefined : planBody(totalBytes, ranges)
}

/**
 * Writes the head once the first bytes are there, then the body, and releases the blob. Returns the time of the first byte.
 * Errors: source-…, digest-mismatch, cancelled.
 */
export async function serveBlob(response: ServerResponse, opened: ReadableBlob, answer: BlobAnswer, left: AbortSignal): Promise<number> {
  const { plan, headers, digest, name } = answer
  const blob = new ResumingBlob(opened, answer, left)
  let firstAt: number | undefined
  const begin = (): number => {
    if (firstAt === undefined) response.writeHead(plan.status, { ...headers, ...plan.headers })
    return (firstAt ??= performance.now())
  }
  try {
    for (const { first, last, before } of plan.parts) {
      const pieces = blob.read(first, last + 1)
      let isBegun = false
      for await (const piece of digest !== undefined && plan.status === 200 ? checked(pieces, name, digest, last + 1) : pieces) {
        const begunAt = begin()
        if (!(isBegun || (await writeBytes(response, before))) || !(await writeBytes(response, piece))) return begunAt
        isBegun = true
      }
    }
    const begunAt = begin()
    response.end(plan.after)
    return begunAt
  } finally {
    blob.release()
  }
}
