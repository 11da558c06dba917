/**
 * Reads the files of a hub. The caller checks their digests, because the CDN has ETags of its own. Each request begins at the hub, so a
 * retry gets a new link to the CDN.
 */
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { createHttpSource, type HttpSourceOptions } from '../http-source.ts'
import type { OpenObjects } from '../kinds/listed-source.ts'
import { encodePath } from '../s3/signature.ts'

export const hubFiles: OpenObjects = (listing, http) => (index) => {
  const { key, bytes } = listing.files[index]!
  const file = { url: listing.at + encodePath(key), location: `${listing.location}/${key}`, bytes }
  return {
    url: () => file.url,
    version: { totalBytes: bytes },
    stream: (offset, signal) => Promise.resolve({ offset, chunks: readHubFile(file, offset, http, signal) }),
  }
}

/** The bytes from `offset` on. Errors: hub-refused, source-…, cancelled. */
export async function* readHubFile(
  { url, location, bytes }: { url: string; location: string; bytes: number },
  offset: number,
  http: HttpSourceOptions,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const otherLength = (sent: number | string): Error =>
    fail('source-failed', { url: location, reason: `it has ${bytes} bytes in the listing, and the hub sends ${sent}` })
  const source = createHttpSource(new URL(url), { ...http, renewUrl: () => Promise.resolve(url) })
  try {
    const { totalBytes = bytes, chunks } = await source.openPart({ signal, offset })
    if (totalBytes !== bytes) throw otherLength(totalBytes)
    let at = offset
    for await (const part of chunks) {
      at += part.length
      if (at > bytes) throw otherLength('more')
      yield part
    }
    if (at < bytes) throw otherLength(at)
  } catch (error) {
    if (!isPolycastError(error, 'source-forbidden')) throw error
    const hint = 'Check that the token is still valid, and that the agent may reach the CDN of the hub.'
    throw fail('hub-refused', { url: location, reason: `HTTP ${error.params['status']} for the file`, hint }, error)
  }
}
