/** A content that an agent holds, read through its API. The command line writes files from it. */
import type { OutputSource } from '../../outputs/output-source.ts'
import { findTreeBytes, TREE_MEDIA_TYPE } from '../../outputs/tree-bytes.ts'
import type { ApiClient } from '../client/api-client.ts'
import { Failure, failure } from '../client/failure.ts'

/** The content that a get brought. */
export interface Brought {
  readonly contentId: string
  readonly totalBytes: number
  readonly mediaType: string
}

/** Has the agent fetch a content again after a read of it has failed. Throws if that cannot help. */
export type FetchAgain = (error: unknown) => Promise<void>

/** The ways to bring a file that has the whole content to a new path. */
type WholeCopies = Pick<OutputSource, 'cloneTo' | 'giveTo'>

/** A content for `writeOutput`; every read fails once `signal` aborts. */
export class ApiSource implements OutputSource {
  readonly id: string
  readonly totalBytes: number
  readonly treeBytes: number
  readonly #api: ApiClient
  readonly #signal: AbortSignal
  readonly #copies: WholeCopies | undefined

  private constructor(api: ApiClient, { contentId, totalBytes }: Brought, treeBytes: number, signal: AbortSignal, copies?: WholeCopies) {
    this.id = contentId
    this.totalBytes = totalBytes
    this.treeBytes = treeBytes
    this.#api = api
    this.#signal = signal
    this.#copies = copies
  }

  static async open(api: ApiClient, content: Brought, signal: AbortSignal, copies?: WholeCopies): Promise<ApiSource> {
    if (content.mediaType !== TREE_MEDIA_TYPE) return new ApiSource(api, content, 0, signal, copies)
    const treeBytes = await findTreeBytes(new ApiSource(api, content, 0, signal), content.totalBytes)
    return new ApiSource(api, content, treeBytes, signal)
  }

  async readBytes(offset: number, length: number): Promise<Uint8Array> {
    const bytes = Buffer.allocUnsafe(length)
    let at = 0
    for await (const piece of this.readPieces(offset, length)) {
      bytes.set(piece, at)
      at += piece.length
    }
    return bytes
  }

  async *readPieces(offset: number, length: number): AsyncGenerator<Uint8Array, void> {
    if (length === 0) return
    const headers = { range: `bytes=${offset}-${offset + length - 1}` }
    let left = length
    let reason = 'its answer has the wrong length'
    try {
      for await (const piece of this.#api.pieces(this.id, { headers, signal: this.#signal })) {
        left -= piece.length
        if (left < 0) break
        yield piece
      }
    } catch (error) {
      if (error instanceof Failure || this.#signal.aborted) throw error
      reason = error instanceof Error ? error.message : String(error)
    }
    if (left !== 0) throw await failure('api-unreachable', { url: this.#api.url, reason })
  }

  /** Yields the bytes from an offset to the end, for an output that cannot take bytes back. It goes on where a read has broken off. */
  async *readRest(offset: number, fetchAgain: FetchAgain | undefined): AsyncGenerator<Uint8Array, void> {
    for (let at = offset; at < this.totalBytes;) {
      try {
        for await (const piece of this.readPieces(at, this.totalBytes - at)) {
          at += piece.length
          yield piece
        }
      } catch (error) {
        if (fetchAgain === undefined || this.#signal.aborted) throw error
        await fetchAgain(error)
      }
    }
  }

  /** The API gives bytes but no chunk hashes, so ranges have no id. */
  rangeId(): undefined {
    return undefined
  }

  cloneTo(path: string): Promise<boolean> {
    return this.#copies?.cloneTo(path) ?? Promise.resolve(false)
  }

  giveTo(...args: Parameters<OutputSource['giveTo']>): Promise<boolean> {
    return this.#copies?.giveTo(...args) ?? Promise.resolve(false)
  }
}
