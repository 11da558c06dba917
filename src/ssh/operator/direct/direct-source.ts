/**
 * The source of the direct way. It is listed and cut as by an agent, so it has the same content id, and its files have the same ids in a
 * record. Hosts cannot compute those, so a file that is sent or compared gets a second hash. A small source is kept in memory, so all hosts
 * get one version of it.
 */
import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { open, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import { fromErrno } from '../../../system/errno.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { pathAmong, sourcesByName } from '../../../outputs/source-choice.ts'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import { attributesFor, choiceOf, sparing } from '../../../agent/deliveries/orders/sending/order-choice.ts'
import { placingWithSource } from '../../../agent/deliveries/orders/sending/source-terms.ts'
import { blake3 } from '../../../agent/transfer/data-plane/blake3.ts'
import { rangeIdsOf } from '../../../agent/transfer/store/range-id.ts'
import { UploadSource } from '../../../agent/transfer/data-plane/uploads/upload-source.ts'
import type { Manifest } from '../../../core/content/manifest.ts'
import { toHex } from '../../../core/lib/bytes.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { Entries, type PlannedEntry } from '../../../outputs/phases/planned-entries.ts'
import type { FileAttributes, Placing } from '../../../outputs/placing.ts'
import { NeedsAgent } from './needs-agent.ts'

/** The most files of a source. The plan of each host is in this machine's memory, at about 1 kB for a file. */
export const MAX_DIRECT_FILES = 50_000
const MAX_HELD_BYTES = 64 * 1024 * 1024
const READ_BYTES = 1024 * 1024
const HASHED_AT_ONCE_BYTES = 256 * 1024
/** Holes in smaller files are not worth keeping. */
const MIN_SPARSE_BYTES = 16 * 1024 * 1024

/** The ids that an agent gives the source, and the ranges of its files. */
export interface SourceIds {
  readonly contentId: string
  readonly rangeId: (offset: number, bytes: number) => string
  readonly manifest: Manifest
}

export interface FileDigest {
  /** In hex, by the algorithm of a host's tool. */
  readonly hash: string
  /** As agents record it. */
  readonly checksum: number
}

export class DirectSource {
  readonly entries: Entries
  /** Each entry, decoded once for all hosts. */
  readonly planned: readonly PlannedEntry[]
  readonly indexes: ReadonlyMap<string, number>
  readonly attributes: FileAttributes
  /** The order's placing, with the rules of the source's ignore file. */
  readonly placing: Placing
  readonly totalBytes: number
  readonly warnings: readonly string[]
  /** Resolves once the source has been read. Errors: path-not-readable, cancelled; `NeedsAgent` if the source has changed. */
  readonly ids: Promise<SourceIds>
  readonly #listed: UploadSource
  readonly #sources: ReadonlyMap<string, string> | undefined
  /** By the algorithm and the index of the file. */
  readonly #digests = new Map<string, Promise<FileDigest>>()
  readonly #held: Buffer | undefined

  private constructor(listed: UploadSource, order: SendOrder, placing: Placing) {
    this.attributes = attributesFor(order, listed.attributes)
    this.entries = new Entries(listed.totalBytes, listed.tree, this.attributes)
    this.planned = Array.from({ length: this.entries.count }, (_, index) => this.entries.at(index))
    this.indexes = new Map(this.planned.map(({ entry, index }) => [entry.path, index]))
    this.placing = placing
    this.totalBytes = listed.totalBytes
    this.warnings = listed.warnings
    this.#listed = listed
    this.#sources = sourcesByName(listed.path, order)
    this.#held = listed.totalBytes > MAX_HELD_BYTES ? undefined : Buffer.allocUnsafeSlow(listed.totalBytes)
    this.ids = this.#cut().catch(orNeedsAgent)
    // The hosts that need the ids report their failure.
    this.ids.catch(() => undefined)
  }

  /** Aborting the signal ends the reading. Errors: those of `choiceOf` and of `UploadSource.open`; `NeedsAgent`. */
  static async open(order: SendOrder, isTree: boolean, signal: AbortSignal): Promise<DirectSource> {
    const [path, placing = {}] = [order.source, placingWithSource(order)]
    const choice = await choiceOf(order, { kind: 'path', path }, isTree, undefined)
    const options = { hasTimes: placing.times === true, choice, allow: order.allow, maxFiles: MAX_DIRECT_FILES, signal }
    const listed = await UploadSource.open(path, options).catch(orNeedsAgent)
    return new DirectSource(listed, order, sparing({ placing, choice }).placing ?? placing)
  }

  get isTree(): boolean {
    return this.entries.kindAt(0) === 'directory'
  }

  /** Whether all of it is in memory. */
  get isHeld(): boolean {
    return this.#held !== undefined
  }

  /** Whether a large file has holes. An agent keeps them, and a shell would fill them. */
  async isSparse(): Promise<boolean> {
    for (const { entry } of this.planned.filter((one) => one.entry.bytes >= MIN_SPARSE_BYTES)) {
      const found = await stat(nativePath(this.#pathOf(entry.path))).catch(() => undefined) // The reading reports the error.
      if (found?.isFile() === true && 512 * found.blocks < found.size / 2) return true
    }
    return false
  }

  /** Yields a range of a file. Errors: path-not-readable; `NeedsAgent` if the source has changed. */
  async *read(file: PlannedEntry, from: number, to: number): AsyncGenerator<Buffer, void> {
    if (this.#held !== undefined) return yield await this.ids.then(() => this.#held!.subarray(file.offset + from, file.offset + to))
    const path = this.#pathOf(file.entry.path)
    try {
      await using handle = await open(nativePath(path), constants.O_RDONLY | constants.O_NONBLOCK)
      for (let at = from; at < to;) {
        const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafeSlow(Math.min(READ_BYTES, to - at)), { position: at })
        if (bytesRead === 0) throw fail('path-changed', { path })
        at += bytesRead
        yield buffer.subarray(0, bytesRead)
      }
    } catch (error) {
      orNeedsAgent(fromErrno(error, { doing: 'read-path', path }))
    }
  }

  /** The digests of some files, by their indexes. Errors: as `read`. */
  async digestsOf(files: readonly PlannedEntry[], algorithm: string): Promise<Map<number, FileDigest>> {
    const digests = new Map<number, FileDigest>()
    let pauseAt = 0
    for (const file of files) {
      // A source in memory would be hashed in one go, while the links wait for their first batches.
      if (file.offset >= pauseAt) pauseAt = await setImmediate(file.offset + HASHED_AT_ONCE_BYTES)
      const key = `${algorithm} ${file.index}`
      if (!this.#digests.has(key)) this.#digests.set(key, this.digestOf(file, algorithm, file.entry.bytes))
      digests.set(file.index, await this.#digests.get(key)!)
    }
    return digests
  }

  /** Rejects with `NeedsAgent` unless the files that were read again are the ones that the ids are of. */
  async requireUnchanged(): Promise<void> {
    await this.ids.then(() => this.#held ?? this.#listed.requireUnchanged()).catch(orNeedsAgent)
  }

  /** The digest of a file's first `bytes`. Errors: as `read`. */
  async digestOf(file: PlannedEntry, algorithm: string, bytes: number): Promise<FileDigest> {
    const hash = createHash(algorithm)
    let checksum = 0
    for await (const piece of this.read(file, 0, bytes)) {
      hash.update(piece)
      if (piece.length > 0) checksum = crc32(piece, checksum)
    }
    return { hash: hash.digest('hex'), checksum }
  }

  #pathOf(entryPath: string): string {
    return this.#sources === undefined ? join(this.#listed.path, entryPath) : pathAmong(this.#sources, entryPath)
  }

  async #cut(): Promise<SourceIds> {
    const manifest = await this.#listed.manifest((end, part) => this.#held?.set(part, end - part.length))
    const [idOf, known] = [rangeIdsOf(manifest, blake3), new Map<number, string>()]
    // All hosts ask for the same ranges. Only an empty file can begin where another one does.
    const rangeId = (offset: number, bytes: number): string =>
      bytes === 0 ? idOf(offset, 0) : (known.get(offset) ?? known.set(offset, idOf(offset, bytes)).get(offset)!)
    return { contentId: toHex(manifest.contentId()!), rangeId, manifest }
  }
}

/** An agent keeps a copy of a source that is being changed, or waits for its next version. It also takes directories of any size. */
function orNeedsAgent(error: unknown): never {
  if (isPolycastError(error, 'too-many-files')) throw new NeedsAgent(`the source has more than ${MAX_DIRECT_FILES} files`)
  const isChanged = isPolycastError(error, 'path-changed') || isPolycastError(error, 'path-not-found')
  throw isChanged ? new NeedsAgent('the source has changed while it was read', error) : error
}
