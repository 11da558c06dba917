/**
 * Finds the files of a listing that this node has as blobs, such as those of a model that went through the cache. A caller's own hub could
 * name the digest of a gated file, so the source must also give the blob's key.
 */
import type { DataPlane, UrlInput } from '../../../transfer/data-plane/data-plane.ts'
import { createHttpSource, type HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import type { Listing } from '../../../transfer/sources/kinds/listed-source.ts'
import { kindOf } from '../../../transfer/sources/kinds/source-kinds.ts'
import type { KnownContents } from '../known-contents.ts'
import { keyOfBytes } from './blob-key.ts'
import { readBlobKey } from './source-blob-key.ts'

export interface ListedBlobsParts {
  readonly dataPlane: Pick<DataPlane, 'content' | 'read'>
  readonly known: Pick<KnownContents, 'contentOfDigest'>
  readonly http: HttpSourceOptions
  readonly closing: AbortSignal
}

/** Keys that are read at the same time. */
const MAX_READS = 8

/** The content id of each such file, by its index. Never rejects. */
export async function listedBlobs(parts: ListedBlobsParts, { url, headers }: UrlInput, listing: Listing): Promise<Map<number, string>> {
  const { dataPlane, known, closing } = parts
  const http = { ...parts.http, ...(headers && { headers }) }
  const objectAt = (await kindOf(url).objects!())(listing, http)
  const blobs = new Map<number, string>()
  const look = async (index: number): Promise<void> => {
    const { etag: digest, bytes } = listing.files[index]!
    const id = known.contentOfDigest(digest)
    const info = id === undefined ? undefined : await dataPlane.content(id)
    if (info?.state !== 'complete' || info.haveBytes !== bytes) return
    const own = await keyOfBytes((offset, length) => dataPlane.read(info.id, offset, length), digest, bytes)
    if (own === (await readBlobKey(createHttpSource(new URL(objectAt(index).url()), http), digest, bytes, closing)))
      blobs.set(index, info.id)
  }
  const indexes = listing.files.keys()
  const work = async (): Promise<void> => {
    // After a failure the file is read from its source, which then names the fault.
    for (const index of indexes) await look(index).catch(() => undefined)
  }
  await Promise.all(Array.from({ length: MAX_READS }, work))
  return blobs
}
