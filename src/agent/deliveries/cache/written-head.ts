/** An upstream's answer without its body, as members tell each other of it and keep it on disk. */
import { z } from 'zod'
import type { Inferred } from '../../schemas/inferred.ts'
import { bytes } from '../../cluster/calls/call-fields.ts'
import { answeredHeaders } from './cache-headers.ts'
import { fileHeaders } from './hub.ts'
import type { Answer, UpstreamAnswer } from './upstream-client.ts'

/** The most bytes of a body in one call. A call has up to 1 MiB, and carries them in base64. */
export const PIECE_BYTES: number = 512 * 1024
export const piece = z.base64().max(2 * PIECE_BYTES)
export const httpUrl = z.string().refine((text) => /^https?:/.test(text) && URL.canParse(text))

const headers = z.record(z.string(), z.union([z.string(), z.array(z.string())]))

export type WrittenHead = Inferred<typeof writtenHead>
export const writtenHead = z.object({
  /** The URL that has answered, without its query, which may be a signature. */
  url: httpUrl,
  status: z.int().min(200).max(999),
  headers,
  hubHeaders: headers,
  next: httpUrl.optional(),
})

/** A `NamedFile`. */
export const namedFile = z.object({
  digest: z.string().regex(/^(?:sha256|blake3):[0-9a-f]{64}$/),
  version: z.optional(z.string()),
  totalBytes: bytes,
})

export function writeHead({ answer, hubHeaders, next }: UpstreamAnswer): WrittenHead {
  const { url, status } = answer
  const { location: _location, ...given } = answer.headers
  return { url: url.origin + url.pathname, status, headers: answeredHeaders(given), hubHeaders: fileHeaders(hubHeaders), next: next?.href }
}

/** The answer that a head stands for. */
export function readHead(head: WrittenHead, body: Answer['body'], discard: () => void = () => undefined): UpstreamAnswer {
  const { url, status, hubHeaders, next } = head
  const answer = { url: new URL(url), status, headers: head.headers as Answer['headers'], body, discard }
  return { answer, hubHeaders: hubHeaders as Answer['headers'], next: next === undefined ? undefined : new URL(next) }
}
