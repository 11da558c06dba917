/** The three places from which an ingest takes its blocks: files of this machine, a download in the store's file, and a stream's memory. */
import type { ManifestAuthor } from '../../../../core/content/index.ts'
import { fail } from '../../../../system/errors.ts'
import { rethrow } from '../../../../system/errno.ts'
import { onAbort } from '../../../../system/waiting.ts'
import { cancelledBy } from '../../sources/cancel.ts'
import type { Download } from '../../sources/ranges/download-target.ts'
import { requireSteady } from '../../sources/steady-file.ts'
import type { WritableFile } from '../../store/disk/file-ranges.ts'
import { readableFile } from '../../store/disk/files.ts'
import { placedBytes, placedRanges, type Placement } from '../../store/placed/placement.ts'
import { checkChunks, chunksOf, inMemory, type ByteSource } from '../../store/verification.ts'
import { SlabQueue } from '../buffers/slab-queue.ts'
import { MIN_LANE_CONTENT_BYTES, type HeldLanes } from '../lanes/content-lanes.ts'
import { GuessQueue } from '../lanes/guess-queue.ts'
import { laneFailure } from '../lanes/lane-pool.ts'
import type { Session } from '../sessions/session.ts'
import { DigestCheck } from './digest-check.ts'
import type { Origin, Reading } from './ingest-stream.ts'
import { BlockIngest, type BlockInput } from './block-ingest.ts'

/** If a directory's files are shorter than this on average, it is read as one stream, because its listing has read most of them already. */
const MIN_AVERAGE_FILE_BYTES = 1024 * 1024

/**
 * Whether the cutters should read a content's files themselves. A directory that is short or in use is read as a stream instead.
 * Its small files then come from the listing, so they are free to change while the large ones are read.
 */
export function suitsFiles(totalBytes: number | undefined, { files, tree, isInUse }: Origin): boolean {
  if (totalBytes === undefined || files.count === 0 || isInUse === true) return false
  return tree === undefined || totalBytes >= Math.max(MIN_LANE_CONTENT_BYTES, files.count * MIN_AVERAGE_FILE_BYTES)
}

/** Ingests the files of a placement, which are open. The store gets a copy unless the content is placed in them. */
export function ingestFiles(reading: Reading, placement: Placement, author: ManifestAuthor, session: Session): Promise<void> {
  const { stored } = session
  const { tree = new Uint8Array(0) } = reading.origin!
  return holding(reading, session, stored.placedAt === undefined, async (input, copy) => {
    await stored.writeTree(tree)
    const rangesOf: BlockInput['rangesOf'] = (offset, bytes) => placedRanges(stored.path, placement, offset, bytes)
    const ingest = new BlockIngest({ ...input, isDownload: false, rangesOf, copy }, author, session)
    ingest.readable(input.totalBytes)
    await ingest.run()
    await requireUnchanged(reading.origin!, placedBytes(inMemory(tree), placement), placement, author, input.abort.signal)
  })
}

/** Ingests a source that lanes download into the store's file. */
export function ingestDownload(reading: Reading, download: Download, author: ManifestAuthor, session: Session): Promise<void> {
  return holding(reading, session, true, async (input, file) => {
    const held = input.holdLanes()
    const { fd, path } = file!
    const rangesOf: BlockInput['rangesOf'] = (position, bytes) => [{ path, fd, position, bytes }]
    const guesses = new GuessQueue()
    const guessing = { averageBytes: author.manifest.averageBytes, onGuessed: guesses.add.bind(guesses) }
    const ingest = new BlockIngest({ ...input, isDownload: true, guesses, rangesOf, copy: undefined }, author, session)
    await Promise.all(held.lanes.map(({ remote }) => remote.call('loadRanges')))
    const readers = held.lanes.map((lane) => lane.part('ranges'))
    const onPrefix = (bytes: number): void => ingest.readable(bytes)
    const downloaded = download({ fd, path, readers, onPrefix, guessing, signal: input.abort.signal }).then(
      () => ingest.readable(input.totalBytes),
      (error: unknown) => input.abort.abort(laneFailure(error)),
    )
    input.holdUntil(downloaded)
    await ingest.run()
    await downloaded
    input.abort.signal.throwIfAborted()
  })
}

/** Ingests a source that comes in order. Its bytes stay in memory until their chunks are in the manifest. */
export function ingestStream(reading: Reading, author: ManifestAuthor, session: Session): Promise<void> {
  const { stored } = session
  const isPlaced = stored.placedAt !== undefined
  return holding(reading, session, !isPlaced, async (input, copy) => {
    const { signal } = input.abort
    const queue = new SlabQueue()
    let readBytes = 0
    const stream: BlockInput['stream'] = {
      read: (buffer, position) => queue.peek(buffer, position - readBytes + queue.bytes),
      isUrgent: reading.isUrgent === true,
    }
    const rangesOf: BlockInput['rangesOf'] = (position, bytes) => [{ path: input.name, position, bytes }]
    const ingest = new BlockIngest({ ...input, stream, isDownload: false, digest: undefined, rangesOf, copy }, author, session)
    const feed = async (): Promise<void> => {
      const digest = DigestCheck.of(reading)
      for await (const part of input.meter.measure(reading.chunks)) {
        signal.throwIfAborted()
        digest?.update(part)
        queue.skip(author.manifest.knownBytes - readBytes + queue.bytes)
        queue.push(part)
        ingest.readable((readBytes += part.length))
        await ingest.wanted()
      }
      digest?.require()
      ingest.end()
    }
    if (isPlaced) await stored.writeTree(reading.origin!.tree ?? new Uint8Array(0))
    feed().catch((error: unknown) => input.abort.abort(error))
    await ingest.run().finally(() => queue.skip(queue.bytes))
  })
}

type CommonInput = Omit<BlockInput, 'isDownload' | 'rangesOf' | 'copy'>

/** Holds the store's file and the lanes, if needed, while `work` runs. Its signal aborts with the reading or the session. */
async function holding(
  { name, totalBytes = Infinity, digest, meter, signal }: Reading,
  session: Session,
  isWriting: boolean,
  work: (input: CommonInput, file: WritableFile | undefined) => Promise<void>,
): Promise<void> {
  const abort = new AbortController()
  const writing = isWriting ? await session.stored.shareWriting(() => undefined) : undefined
  const writers: Promise<unknown>[] = []
  const unlisten = [signal, session.ended].map((end) => onAbort(end, () => abort.abort(cancelledBy(end))))
  let held: HeldLanes | undefined
  meter.answered()
  try {
    if (isWriting && writing === undefined) throw fail('cancelled', { reason: 'the content was removed' })
    const holdLanes = (): HeldLanes => (held ??= session.lanes.content.hold())
    const holdUntil = (writer: Promise<unknown>): void => void writers.push(writer)
    await work({ name, totalBytes, digest, meter, abort, holdLanes, holdUntil }, writing?.file)
  } catch (error) {
    abort.abort(laneFailure(error))
    throw abort.signal.reason
  } finally {
    meter.ended()
    for (const stop of unlisten) stop()
    // A lane answers in order. So after this answer it has left the file, or its thread has ended.
    const left = (held?.lanes ?? []).map(({ remote }) => remote.call('answer'))
    void Promise.allSettled([...writers, ...left]).then(() => {
      writing?.release()
      held?.release()
    })
  }
}

/** Throws `path-changed` if a file was rewritten while it was read. The manifest's hashes tell whether a second read gives the same. */
async function requireUnchanged(
  { files, marks }: Origin,
  bytes: ByteSource,
  placement: Placement,
  { manifest }: ManifestAuthor,
  signal: AbortSignal,
): Promise<void> {
  for (const [placed, index] of files.nonEmpty().entries()) {
    const file = { ...files.at(index), marks: marks[index] }
    signal.throwIfAborted()
    const isSameAgain = async (): Promise<boolean> => {
      const range = chunksOf(manifest, file.offset, file.bytes)
      let isSame = true
      const onChecked = (_chunk: number, isGood: boolean): void => void (isSame &&= isGood)
      return (await checkChunks(manifest, [bytes], [range], onChecked, () => !isSame || signal.aborted)) && isSame
    }
    await requireSteady(readableFile(placement.fdOf(placed)!), file, isSameAgain).catch(rethrow('read-path', file.path))
  }
}
