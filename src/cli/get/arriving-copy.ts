/**
 * Copies the content of a get to its output while it arrives at the agent.
 *
 * An id stands for one sequence of bytes, also the growing id of a source that is still being read. So the bytes that were copied early
 * belong to the get's result if the agent resolves their id to the result's. Otherwise the get has moved to another reading or version,
 * and the target decides what becomes of them.
 */
import type { ContentInfo } from '../../agent/transfer/store/content-info.ts'
import type { ApiClient } from '../client/api-client.ts'
import { ApiSource, type Brought, type FetchAgain } from './api-source.ts'

/** Reads the first bytes of a content. A piece is valid until the next one is asked for. */
export type ReadPrefix = (length: number) => AsyncIterable<Uint8Array>

/** Where a copy goes. */
export interface CopyTarget {
  readonly writtenBytes: number
  /** Whether no byte should wait for more to come. */
  readonly isEager: boolean
  /** Whether the target will get an arriving content in a cheaper way than by a copy. */
  canDoWithout?(content: ContentInfo): Promise<boolean>
  /** Prepares for another content. If it resolves with true, the written bytes are a prefix of that content. Else it takes no bytes. */
  switchTo(content: Pick<ContentInfo, 'name' | 'mediaType' | 'totalBytes'>, readPrefix: ReadPrefix): Promise<boolean>
  /** Resolves with false if the target has given up, and has dropped its bytes. */
  append(piece: Uint8Array): Promise<boolean>
}

export class ArrivingCopy {
  readonly #api: ApiClient
  readonly #target: CopyTarget
  /** The content that the target's bytes are a prefix of. */
  #copiedId: string | undefined
  /** The id that is being followed. It stays set if there is nothing more to try for it. */
  #followedId: string | undefined
  #abort = new AbortController()
  #copying: Promise<void> = Promise.resolve()

  constructor(api: ApiClient, target: CopyTarget) {
    this.#api = api
    this.#target = target
  }

  /** Copies a content as it arrives, instead of any other one. Call it at each progress, so that a broken copy goes on. */
  follow(idOrPrefix: string): void {
    if (idOrPrefix === this.#followedId) return
    const stopped = this.stop()
    const { signal } = (this.#abort = new AbortController())
    this.#followedId = idOrPrefix
    this.#copying = stopped
      .then(() => this.#copyEarly(idOrPrefix, signal))
      .catch(() => {
        // The get reports a failure of the transfer, and `finish` meets any other one again.
        if (!signal.aborted) this.#followedId = undefined
      })
  }

  /** Ends the early copy. Resolves once it writes no more. */
  stop(): Promise<void> {
    this.#abort.abort()
    return this.#copying
  }

  /** Copies the rest, once the agent has all of the content. Resolves with false if the target does not take this content. */
  async finish(content: Brought & { readonly name: string }, signal: AbortSignal, fetchAgain?: FetchAgain): Promise<boolean> {
    // A new request is cheaper than the running one: the agent would hash the chunks again, since their transfer has ended.
    await this.stop()
    const target = this.#target
    const source = await ApiSource.open(this.#api, content, signal)
    const readPrefix: ReadPrefix = (length) => source.readPieces(0, Math.min(length, content.totalBytes))
    if (!(await this.#isCopyOf(content.contentId, signal)) && !(await target.switchTo(content, readPrefix))) return false
    return this.#append(source.readRest(target.writtenBytes, fetchAgain))
  }

  async #append(pieces: AsyncIterable<Uint8Array>): Promise<boolean> {
    for await (const piece of pieces) {
      if (await this.#target.append(piece)) continue
      this.#copiedId = undefined
      return false
    }
    return true
  }

  async #isCopyOf(contentId: string, signal: AbortSignal): Promise<boolean> {
    if (this.#copiedId === undefined) return false
    if (this.#copiedId === contentId) return true
    // The agent may have dropped that content, which proves nothing.
    const info = await this.#lookUp(this.#copiedId, signal).catch(() => undefined)
    return info?.id === contentId
  }

  async #copyEarly(idOrPrefix: string, signal: AbortSignal): Promise<void> {
    const target = this.#target
    const info = await this.#lookUp(idOrPrefix, signal)
    if (!(await this.#isCopyOf(info.id, signal))) {
      this.#copiedId = undefined
      if ((await target.canDoWithout?.(info)) === true) return
      if (!(await target.switchTo(info, (length) => this.#read(info, 0, length, signal)))) return
      this.#copiedId = info.id
    }
    await this.#append(this.#read(info, target.writtenBytes, Infinity, signal))
  }

  #lookUp(id: string, signal: AbortSignal): Promise<ContentInfo> {
    return this.#api.json('GET /v1/contents/{id}', { path: { id }, signal })
  }

  /** Yields the bytes from one offset up to another, or to the content's end, as they arrive. */
  async *#read({ id, totalBytes }: ContentInfo, from: number, to: number, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    if (from >= Math.min(to, totalBytes ?? Infinity)) return
    // A content of unknown length can only be read from its beginning.
    let at = totalBytes === undefined ? 0 : from
    const headers: Record<string, string> = at === 0 ? {} : { range: `bytes=${at}-` }
    for await (const piece of this.#api.pieces(id, { headers, signal }, this.#target.isEager)) {
      if (at + piece.length > from) yield piece.subarray(Math.max(0, from - at), Math.min(piece.length, to - at))
      at += piece.length
      if (at >= to) return
    }
  }
}
