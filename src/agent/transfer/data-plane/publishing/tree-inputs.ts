/** Opens directories for publishing, and surveys destinations. A thread does the work on their files (`tree-reader.ts`). */
import { join } from 'node:path'
import { averageChunkBytes, buildSealed, toHex, type Manifest } from '../../../../core/content/index.ts'
import { TREE_MEDIA_TYPE } from '../../../../core/content/tree.ts'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import { asPolycastError, type PolycastError } from '../../../../system/errors.ts'
import type { Reservation } from '../../../../system/memory/reservation.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import { throwIfCancelled } from '../../sources/cancel.ts'
import type { Store } from '../../store/contract.ts'
import { KeptBytes } from '../../store/placed/kept-bytes.ts'
import { placedBytes } from '../../store/placed/placement.ts'
import { placeSource } from '../../store/placed/placed-source.ts'
import { PresentChunks } from '../../store/placed/present-chunks.ts'
import { lend, type Remote } from '../../../../system/threads/thread-port.ts'
import { inMemory } from '../../store/verification.ts'
import { blake3 } from '../blake3.ts'
import { discard } from '../buffers/discard.ts'
import { readingBytes } from '../buffers/memory-needs.ts'
import type { PublishInput } from '../plane-types.ts'
import { newLaneId } from '../lanes/content-lanes.ts'
import type { FileThreads } from '../lanes/file-threads.ts'
import { laneFailure } from '../lanes/lane-pool.ts'
import { isWhole } from '../sessions/swarm-sessions.ts'
import type { IngestStream } from './ingest-stream.ts'
import { WHOLE_BYTES } from './ingest.ts'
import { collectLists } from './list-garbage.ts'
import type { OpenedInput } from './opened-input.ts'
import type { ListedTree, TreeReader, TreeRequest } from './tree-reader.ts'

export interface TreeInputsHost {
  readonly threads: FileThreads
  readonly store: () => Store
  readonly log: LogFunction
  readonly maxFiles: number
  readonly options: { readonly threads: number }
}

interface OpenTree {
  readonly id: number
  readonly reader: Remote<TreeReader>
  readonly listed: Omit<ListedTree, 'files'>
  readonly files: FileList
}

const TREE_PART_BYTES = 1024 * 1024

export class TreeInputs {
  readonly #host: TreeInputsHost
  /** Counts the files that all threads hold open. */
  #openFiles: Int32Array = newCounter()
  /** The number of files in the directory that was listed last. */
  #lastCount = 0

  constructor(host: TreeInputsHost) {
    this.#host = host
  }

  /**
   * Opens a directory. Returns undefined if it still has the version `held`. The thread is held until the signal aborts.
   * Errors: path-…, link-not-copied, source-empty, too-many-files, too-little-memory, disk-stalled, cancelled.
   */
  async open(
    input: Extract<PublishInput, { path: string }>,
    held: string | undefined,
    memory: Reservation,
    signal: AbortSignal,
  ): Promise<OpenedInput | undefined> {
    const { path, choice, allow, hasTimes = false, isKept = false, isFresh = false, orderedAt } = input
    const indexes = join(this.#host.store().directory, 'sent')
    // If the store keeps a copy, it needs all bytes, so unchanged files are read too.
    const request = {
      path,
      choice,
      allow,
      hasTimes,
      indexes,
      orderedAt,
      maxFiles: this.#host.maxFiles,
      openFiles: this.#openFiles,
      isFresh: isFresh || isKept,
    }
    let [tree] = await Promise.all([this.#list(request, memory, signal), collectLists(this.#lastCount)])
    this.#lastCount = tree.files.count
    if (held !== undefined && tree.listed.version === held) return undefined
    const known = await this.#place(path, tree)
    if (known === undefined && tree.listed.cut !== undefined) tree = await this.#list({ ...request, isFresh: true }, memory, signal)
    if (known === undefined)
      await memory.needOnly(tree.listed.memoryBytes + readingBytes(tree.listed.totalBytes, this.#host.options.threads))
    const { totalBytes, treeBytes, name, warnings, marks, version, isInUse } = tree.listed
    const origin = { path, isKept, isInUse, files: tree.files, marks, tree: tree.listed.tree }
    return {
      stream: { totalBytes, treeBytes, name, warnings, mediaType: TREE_MEDIA_TYPE, origin, known, chunks: partsOf(tree, signal) },
      location: path,
      version: () => version,
      onSealed: (contentId) => this.#remember(tree, contentId),
    }
  }

  /** The chunks of the files that are at a content's destination already. Errors: disk-stalled, cancelled. */
  async survey(dest: string, { expectedBytes = 0, averageBytes }: Manifest, signal: AbortSignal): Promise<PresentChunks | undefined> {
    const found = await this.#withReader((reader) =>
      unlessAborted(reader.call('survey', dest, expectedBytes, averageBytes, signal), signal),
    )
    return found && new PresentChunks(dest, found, this.#host.threads.runBatch)
  }

  /** `requireFinished` for a source that is one file. Errors: path-changed, path-not-readable, disk-stalled, cancelled. */
  requireFinished(file: FileList, orderedAt: number, signal: AbortSignal): Promise<void> {
    return this.#withReader((reader) => reader.call('requireFinished', file.toColumns(), orderedAt, signal))
  }

  #withReader<T>(work: (reader: Remote<TreeReader>) => Promise<T>): Promise<T> {
    return this.#host.threads.with(async (thread) => {
      await thread.remote.call('loadTrees')
      return work(thread.part('trees'))
    })
  }

  #list(request: TreeRequest, memory: Reservation, signal: AbortSignal): Promise<OpenTree> {
    const id = newLaneId()
    // The memory for reading the files is reserved too, so that a listing is rarely made in vain.
    const needMemory = lend((bytes: number) => memory.need(bytes + readingBytes(Infinity, 0)))
    const listing = new Promise<OpenTree>((resolve, reject) => {
      this.#withReader((reader) => {
        const onListed = ({ files, ...listed }: ListedTree): void => resolve({ id, reader, listed, files: new FileList(files) })
        return reader.call('open', id, request, onListed, signal, needMemory)
      }).catch((error: PolycastError) => {
        // A thread that was terminated has not subtracted its open files from the counter, so the count starts over.
        if (['disk-stalled', 'thread-stuck', 'lane-failed'].includes(error.code)) this.#openFiles = newCounter()
        reject(error)
      })
    })
    return unlessAborted(listing, signal)
  }

  /** The manifest and the placement of a directory whose chunks are known. Undefined if it has to be read after all. */
  async #place(path: string, { listed: { cut, totalBytes, treeBytes, tree }, files }: OpenTree): Promise<IngestStream['known']> {
    if (cut === undefined) return undefined
    const manifest = buildSealed(cut, { averageBytes: averageChunkBytes(totalBytes), mediaType: TREE_MEDIA_TYPE, treeBytes, hash: blake3 })
    const existing = this.#host.store().find(toHex(manifest.swarmId))
    if (existing !== undefined && !(await isWhole(existing))) return undefined
    const source = await placeSource(path, files, cut.changedFiles)
    if (source === undefined) return undefined
    const kept = existing === undefined ? await KeptBytes.of(source.placement, this.#host.store()) : undefined
    if ((await kept?.keepNewest(manifest, placedBytes(inMemory(tree), source.placement))) !== false) return { manifest, source, kept }
    // A file has changed again, so the directory is read as a stream. That takes the file from the listing, which reads it at one moment.
    source.placement.letGo()
    await kept?.giveWay()
    return undefined
  }

  async #remember({ id, reader, listed }: OpenTree, contentId: string): Promise<void> {
    try {
      const manifest = listed.totalBytes > WHOLE_BYTES ? this.#host.store().find(contentId)?.manifest : undefined
      if (manifest === undefined) return
      const { lengths, hashes } = manifest.entries(0, manifest.knownChunks)
      await reader.call('remember', id, { lengths, hashes: hashes.slice() })
    } catch (error) {
      this.#host.log('debug', 'the next version of a directory will be read whole', { error: asPolycastError(error).message })
    }
  }
}

function newCounter(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(4))
}

/** Yields the tree and then the bytes of the files. Each part is read while the part before it is cut. */
async function* partsOf({ id, reader, listed: { tree } }: OpenTree, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
  const read = (): Promise<Uint8Array | undefined> => {
    const part = unlessAborted(reader.call('next', id), signal).catch((error: unknown) => Promise.reject(laneFailure(error)))
    part.catch(() => undefined) // the next iteration, if any, awaits it
    return part
  }
  let next = read()
  for (let at = 0; at < tree.length; at += TREE_PART_BYTES) yield tree.subarray(at, at + TREE_PART_BYTES)
  for (let part; (part = await next) !== undefined; discard(part)) {
    next = read()
    yield part
  }
  throwIfCancelled(signal)
}
