/**
 * From a source into the store: the stream is cut into chunks, each is hashed, written, and offered to the swarm at once, long
 * before the source has ended.
 *
 * A source that announces a short length is read whole first. Its content id is then known from the start, and a receiver that already has
 * it needs nothing. All other sources begin as growing contents, whose pages this node signs with a key made for them. Growing contents are
 * cut in blocks (`block-ingest.ts`).
 */
import { averageChunkBytes, buildSealed, type Manifest, type ManifestAuthor } from '../../../../core/content/index.ts'
import { toHex } from '../../../../core/lib/bytes.ts'
import { fail } from '../../../../system/errors.ts'
import type { StoredContent, Store } from '../../store/contract.ts'
import { KeptBytes } from '../../store/placed/kept-bytes.ts'
import { openSource } from '../../store/placed/placed-source.ts'
import { readUpTo } from '../../sources/read-up-to.ts'
import { blake3 } from '../blake3.ts'
import { newAuthor } from '../content-heads.ts'
import type { Session } from '../sessions/session.ts'
import { isWhole } from '../sessions/swarm-sessions.ts'
import { DigestCheck } from './digest-check.ts'
import type { IngestStream, Reading } from './ingest-stream.ts'
import { ingestDownload, ingestFiles, ingestStream, suitsFiles } from './block-inputs.ts'
import { streamChunker } from './stream-chunker.ts'

export interface Ingested {
  readonly session: Session
  /** Settles with the content once all of it is in the store and sealed. */
  readonly sealed: Promise<{ contentId: string; totalBytes: number }>
}

/** Begins to give a content to others, in the swarm of that id. */
type Begin = (stored: StoredContent, swarmId: string) => Session

/** A source of up to this length is read whole before other nodes hear of it. */
export const WHOLE_BYTES: number = 1024 * 1024

/**
 * Reads a stream into the store.
 *
 * @param begin makes the session of the content; called once, before the first chunk of a growing content, after the last one
 *   of a small one
 */
export async function ingest(stream: Reading, store: Store, begin: Begin): Promise<Ingested> {
  const { totalBytes, known } = stream
  if (known !== undefined) return ingestKnown(stream, known, store, begin)
  if (totalBytes !== undefined && totalBytes <= WHOLE_BYTES && stream.download === undefined) return ingestWhole(stream, store, begin)
  return ingestGrowing(stream, store, begin)
}

async function ingestWhole(stream: Reading, store: Store, begin: Begin): Promise<Ingested> {
  const bytes = await readUpTo(stream.meter.measure(stream.chunks))
  const digest = DigestCheck.of(stream)
  digest?.update(bytes)
  digest?.require()
  const averageBytes = averageChunkBytes(bytes.length)
  const entries = cut(bytes, averageBytes)
  const { mediaType, treeBytes } = stream
  const manifest: Manifest = buildSealed(entries, { averageBytes, mediaType, treeBytes, hash: blake3 })
  if (digest !== undefined) stream.onVerified?.({ contentId: toHex(manifest.contentId()!), bytes })
  const stored = await store.create(manifest, { name: stream.name, isForImages: stream.isForImages, sentFrom: stream.sentFrom })
  return completeAtOnce(stored, manifest, begin, async () => {
    // The bytes may lie in a delivered file that has been edited. The write brings them back into the store.
    if (bytes.length > 0) await stored.write(0, entries.lengths.length, [bytes])
  })
}

async function ingestKnown(
  { name, origin, sentFrom }: Reading,
  { manifest, source, kept }: NonNullable<IngestStream['known']>,
  store: Store,
  begin: Begin,
): Promise<Ingested> {
  const letGo = (): void => {
    source.placement.letGo()
    void kept?.giveWay()
  }
  const stored = await store.create(manifest, { name, source, sentFrom }).catch((error: unknown) => {
    letGo()
    throw error
  })
  const isNew = stored.manifest === manifest
  if (!isNew) letGo()
  return completeAtOnce(stored, manifest, begin, async () => {
    // Another transfer has begun the same content just now, so the directory has to be read as a stream.
    if (!isNew) throw fail('path-changed', { path: source.path })
    stored.location.keepAside(kept)
    await stored.writeTree(origin!.tree!)
    stored.noteWritten(0, manifest.knownChunks)
  })
}

/** Has `fill` bring all chunks of a sealed content, unless it is complete already, and begins its session. */
async function completeAtOnce(stored: StoredContent, manifest: Manifest, begin: Begin, fill: () => Promise<void>): Promise<Ingested> {
  const release = stored.hold('a publication')
  try {
    if (!(await isWhole(stored))) {
      await stored.manifestGrew()
      await fill()
      await stored.finish()
    }
    const contentId = toHex(manifest.swarmId)
    return { session: begin(stored, contentId), sealed: Promise.resolve({ contentId, totalBytes: manifest.knownBytes }) }
  } finally {
    release()
  }
}

async function ingestGrowing(stream: Reading, store: Store, begin: Begin): Promise<Ingested> {
  const { totalBytes, mediaType, treeBytes, origin, download } = stream
  const author = newAuthor({ averageBytes: averageChunkBytes(totalBytes), mediaType, treeBytes, expectedBytes: totalBytes })
  const isInFiles = origin !== undefined && suitsFiles(totalBytes, origin)
  const opened = origin !== undefined && (isInFiles || !origin.isKept) ? await openSource(origin.path, origin.files) : undefined
  const source = origin?.isKept === true ? undefined : opened
  // The store closes the files that a content is placed in.
  const close = (): void => (source === undefined ? opened?.placement.letGo() : undefined)
  const kept = source && (await KeptBytes.of(source.placement, store))
  const stored = await store
    .create(author.manifest, { name: stream.name, source, isForImages: stream.isForImages, sentFrom: stream.sentFrom })
    .catch((error: unknown) => {
      opened?.placement.letGo()
      throw error
    })
  const session = begin(stored, stored.id)
  stored.location.keepAside(kept)
  const stopUsing = session.use()
  const read = (): Promise<void> => {
    if (download !== undefined) return ingestDownload(stream, download, author, session)
    return isInFiles && opened !== undefined
      ? ingestFiles(stream, opened.placement, author, session)
      : ingestStream(stream, author, session)
  }
  const sealed = seal(read().finally(close), author, session)
    .then((end) => {
      if (origin?.isKept === false && source === undefined) stored.location.leaveAt(origin.path, origin.files)
      return end
    })
    .finally(stopUsing)
  // Callers that wait get the error. If nobody waits, the session has still been failed.
  sealed.catch(() => undefined)
  return { session, sealed }
}

/** Ends the manifest once the source is read, or fails the session. */
async function seal(read: Promise<void>, author: ManifestAuthor, session: Session): Ingested['sealed'] {
  try {
    await read
    const { contentId } = author.finish()
    await session.stored.manifestGrew()
    session.manifestGrew()
    await session.completed()
    return { contentId: Buffer.from(contentId).toString('hex'), totalBytes: author.manifest.knownBytes }
  } catch (error) {
    session.fail(error)
    throw error
  }
}

function cut(bytes: Uint8Array, averageBytes: number): { lengths: number[]; hashes: Uint8Array } {
  const chunker = streamChunker(averageBytes)
  const lengths = [...chunker.push(bytes), ...chunker.finish()]
  let offset = 0
  const hashes = lengths.map((length) => blake3(bytes.subarray(offset, (offset += length))))
  return { lengths, hashes: Buffer.concat(hashes) }
}
