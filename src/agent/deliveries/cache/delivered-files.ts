/**
 * Finds a file of the hub among the contents of this node, by its SHA-256. A model that was sent here is then not downloaded again.
 *
 * A content names no SHA-256 of its files, so a file of the same length is compared by the key of its blob, and then hashed. The key
 * proves that the upstream gives these bytes to the client. The hash has to come before the first byte, because the file may be a private
 * one that only resembles the wanted one.
 */
import { createHash } from 'node:crypto'
import { Tree, TREE_MEDIA_TYPE, treeLength } from '../../../core/content/tree.ts'
import { isWireError } from '../../../core/wire/wire-error.ts'
import { remember } from '../../../core/lib/remember.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { within } from '../../../system/waiting.ts'
import type { DataPlane } from '../../transfer/data-plane/data-plane.ts'
import { keyOfBytes } from '../contents/blobs/blob-key.ts'
import type { ReadableBlob } from '../contents/blobs/resuming-blob.ts'
import { piecesOf, type ReadPiece } from '../contents/pieces.ts'
import { MAX_SMALL_BYTES, type NamedFile } from './file-naming.ts'

type ContentInfo = Awaited<ReturnType<DataPlane['contents']>>[number]

/** The most contents that are searched, the most recently used first, and the most files that are compared for one request. */
const MAX_CONTENTS = 256
const MAX_COMPARED = 256
/** A directory with a longer tree is no model, and is not searched. */
const MAX_TREE_BYTES = 1024 * 1024
const MAX_HASHES = 4096
/** The wait for the hash, ms. The hub's client gives up after 10 s, so the upstream gives the bytes from then until the hash is known. */
const HASH_WAIT_MS = 3000

export class DeliveredFiles {
  readonly #dataPlane: Pick<DataPlane, 'contents' | 'read'>
  readonly #clock: Clock
  /** For each directory, the offsets and lengths of its large files. */
  readonly #layouts = new Map<string, readonly (readonly [offset: number, bytes: number])[]>()
  /** By content and offset. */
  readonly #digests = new Map<string, Promise<string | undefined>>()

  constructor(dataPlane: Pick<DataPlane, 'contents' | 'read'>, clock: Clock) {
    this.#dataPlane = dataPlane
    this.#clock = clock
  }

  /** Undefined if no content has the file. `readKey` asks the upstream for the key, and `direct` reads the file there. Never rejects. */
  async open(file: NamedFile, readKey: () => Promise<string>, direct: ReadableBlob): Promise<ReadableBlob | undefined> {
    // A failure only means that the file has to be downloaded.
    const found = await this.#find(file, readKey).catch(() => undefined)
    if (found === undefined) return undefined
    let isSame: boolean | undefined
    await within(
      this.#clock,
      HASH_WAIT_MS,
      this.#digestOf(found, file.totalBytes).then((digest) => (isSame = digest === file.digest)),
    )
    if (isSame === false) return undefined
    const blob = { totalBytes: file.totalBytes, from: direct.from, isVerified: isSame, release: direct.release, read }
    async function* read(at: number, to: number, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
      for await (const piece of isSame === true ? [] : direct.read(at, to, signal)) {
        at += piece.length
        yield piece
        if (isSame === true) break
      }
      if (isSame !== true) return
      blob.from = 'disk'
      yield* piecesOf(found!.read, at, to)
    }
    return blob
  }

  async #find({ digest, totalBytes }: NamedFile, readKey: () => Promise<string>): Promise<{ name: string; read: ReadPiece } | undefined> {
    // Blobs are known by their digests already.
    const mayHaveIt = ({ state, haveBytes, isForImages }: ContentInfo): boolean =>
      state === 'complete' && haveBytes >= totalBytes && isForImages !== true
    const contents = (await this.#dataPlane.contents()).filter(mayHaveIt)
    let key: string | undefined
    let compared = 0
    for (const content of contents.toSorted((a, b) => b.usedAt - a.usedAt).slice(0, MAX_CONTENTS)) {
      // A content whose files were changed or removed cannot be read.
      for (const [offset, bytes] of await this.#layoutOf(content).catch(() => [])) {
        if (bytes !== totalBytes || ++compared > MAX_COMPARED) continue
        const read: ReadPiece = (at, length) => this.#dataPlane.read(content.id, offset + at, length)
        key ??= await readKey()
        if (key === (await keyOfBytes(read, digest, totalBytes).catch(() => ''))) return { name: `${content.id} ${offset}`, read }
      }
    }
    return undefined
  }

  async #layoutOf({ id, mediaType, haveBytes }: ContentInfo): Promise<readonly (readonly [offset: number, bytes: number])[]> {
    if (mediaType !== TREE_MEDIA_TYPE) return [[0, haveBytes]]
    const known = this.#layouts.get(id)
    if (known !== undefined) return known
    const head = await this.#dataPlane.read(id, 0, Math.min(haveBytes, MAX_TREE_BYTES))
    const tree = Tree.read(head.subarray(0, treeLength(head) ?? 0))
    const files = isWireError(tree) ? [] : [...tree].map(({ bytes }, index) => [tree.offsetAt(index), bytes] as const)
    const layout = files.filter(([, bytes]) => bytes > MAX_SMALL_BYTES)
    remember(this.#layouts, id, layout, MAX_CONTENTS)
    return layout
  }

  /** Undefined if the bytes cannot be read. */
  #digestOf({ name, read }: { name: string; read: ReadPiece }, totalBytes: number): Promise<string | undefined> {
    const hashing = async (): Promise<string> => {
      const hash = createHash('sha256')
      for await (const piece of piecesOf(read, 0, totalBytes)) hash.update(piece)
      return `sha256:${hash.digest('hex')}`
    }
    const digest = this.#digests.get(name) ?? hashing().catch(() => void this.#digests.delete(name))
    remember(this.#digests, name, digest, MAX_HASHES)
    return digest
  }
}
