/** The parts of chains in the data plane's thread. It writes this node's own, and follows those of others. */
import { MAX_CHUNK_FACTOR } from '../../../../core/content/chunk-size.ts'
import type { ManifestAuthor } from '../../../../core/content/index.ts'
import { LIVE_MEDIA_TYPE } from '../../../../core/content/limits.ts'
import { copyBytes } from '../../../../core/lib/bytes.ts'
import { MAX_BATCH_BYTES } from '../../../../core/live/batch.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { StoredContent } from '../../store/contract.ts'
import { handOver } from '../../../../system/threads/thread-port.ts'
import { blake3 } from '../blake3.ts'
import type { Ticket } from '../plane-types.ts'
import { discard } from '../buffers/discard.ts'
import { newAuthor } from '../content-heads.ts'
import type { Session } from '../sessions/session.ts'
import type { TransferParts } from '../sessions/fetching.ts'
import { ownPass } from '../links/swarm-passes.ts'

interface OpenPart {
  readonly author: ManifestAuthor
  readonly stored: StoredContent
  /** A part that nobody follows has none, and so costs no timers. */
  session?: Session
  stopUsing?: () => void
}

export class LiveParts {
  readonly #host: TransferParts
  readonly #open: Map<string, OpenPart> = new Map()
  readonly #followed: Map<number, Promise<Session>> = new Map()

  constructor(host: TransferParts) {
    this.#host = host
  }

  /** Whether any part is open. Only this thread has the key that signs it. */
  get isBusy(): boolean {
    return this.#open.size > 0
  }

  /** Begins a part, pinned in the store, and gives its id. Errors: no-space, quota-exceeded. */
  async open(name: string): Promise<string> {
    const averageBytes = MAX_BATCH_BYTES / MAX_CHUNK_FACTOR
    const author = newAuthor({ averageBytes, mediaType: LIVE_MEDIA_TYPE, treeBytes: 0, expectedBytes: undefined })
    const stored = await this.#host.store().create(author.manifest, { name })
    await this.#host.store().pin(stored.id)
    this.#open.set(stored.id, { author, stored })
    return stored.id
  }

  async append(id: string, chunks: readonly Uint8Array[]): Promise<void> {
    const part = this.#open.get(id)
    if (part === undefined) throw fail('content-not-found', { id, where: 'here' })
    const { author, stored } = part
    const first = author.manifest.knownChunks
    for (const chunk of chunks) author.append(chunk.length, blake3(chunk))
    while (author.pendingChunks > 0) author.flush()
    const saving = stored.manifestGrew()
    part.session?.manifestGrew()
    await saving
    await stored.write(first, chunks.length, chunks)
    for (const chunk of chunks) discard(chunk)
    part.session?.appended(first, chunks.length)
  }

  /** Makes the chunks that were appended so far survive a power cut. A part that was removed needs nothing. Errors: no-space. */
  async sync(id: string): Promise<void> {
    await (await this.#find(id))?.sync()
  }

  /** Ends a part. It is sealed and synced, unless an append has failed. */
  async close(id: string): Promise<void> {
    const part = this.#open.get(id)
    if (part === undefined) return
    this.#open.delete(id)
    const { author, stored, session, stopUsing } = part
    try {
      if (stored.have.count < author.manifest.knownChunks) return session?.end('its last chunks could not be written')
      author.finish()
      await stored.manifestGrew()
      session?.manifestGrew()
      await stored.finish()
    } finally {
      stopUsing?.()
    }
  }

  /** Begins the swarm of a part that is open or sealed here; undefined for any other. */
  share(id: string): Ticket | undefined {
    const part = this.#open.get(id)
    const stored = this.#host.store().find(id)
    if (stored === undefined || (part === undefined && !stored.isComplete)) return undefined
    const session = this.#host.sessions.open(stored, true, [])
    if (part !== undefined && part.session === undefined) {
      part.session = session
      part.stopUsing = session.use()
    }
    const header = Buffer.from(stored.manifest.headerBytes!).toString('base64')
    const { address, passes } = this.#host
    return { swarmId: id, trackers: [address()], name: stored.info().name, header, pass: passes && ownPass(passes.nodeKey, id) }
  }

  async follow(followId: number, ticket: Ticket, fromChunk: number, onChunk: (chunk: number, bytes: Uint8Array) => void): Promise<void> {
    const joining = this.#host.fetching.join(ticket, {}, new AbortController().signal)
    this.#followed.set(followId, joining)
    try {
      const session = await joining
      session.handle({ type: 'skip', toChunk: fromChunk })
      await session.follow((chunk, view) => {
        const bytes = copyBytes(view)
        onChunk(chunk, handOver(bytes, [bytes.buffer]))
      })
    } finally {
      this.#followed.delete(followId)
    }
  }

  /** Skips to a chunk. Infinity ends the following. */
  async move(followId: number, fromChunk: number): Promise<void> {
    const session = await this.#followed.get(followId)
    if (fromChunk === Infinity) session?.end('this node no longer follows it')
    else session?.handle({ type: 'skip', toChunk: fromChunk })
  }

  /** Verified chunks from the disk: the first one, and those that follow it within `maxBytes`. None where the first one is not there. */
  async read(id: string, firstChunk: number, maxBytes: number): Promise<Uint8Array[]> {
    const stored = await this.#find(id)
    if (stored === undefined || !stored.have.has(firstChunk)) return []
    const { manifest, have } = stored
    let count = 1
    while (have.has(firstChunk + count) && manifest.rangeBytes(firstChunk, count + 1) <= maxBytes) count++
    const offset = manifest.chunkOffset(firstChunk)
    const at = (index: number): number => manifest.chunkOffset(firstChunk + index) - offset
    try {
      const bytes = await stored.readBytes(offset, at(count), true)
      return Array.from({ length: count }, (_, index) => copyBytes(bytes.subarray(at(index), at(index + 1))))
    } catch (error) {
      if (!isPolycastError(error, 'content-incomplete') && !isPolycastError(error, 'content-not-found')) throw error
      // One of them is damaged, and the first one may be good.
      return count === 1 ? [] : this.read(id, firstChunk, 0)
    }
  }

  /** The signed segments that cover a range of chunks, each with the chunk behind it. Fewer where entries have come as pages. */
  segments(id: string, firstChunk: number, endChunk: number): { readonly bytes: Uint8Array; readonly end: number }[] {
    const segments =
      this.#host
        .store()
        .find(id)
        ?.manifest.signedFrom(firstChunk, endChunk - firstChunk) ?? []
    return segments.filter((_, index) => index === 0 || segments[index - 1]!.end < endChunk)
  }

  /** How much of a part is here, from its first chunk on and without a gap; undefined where the store does not know it. */
  async measure(id: string): Promise<{ chunks: number; bytes: number } | undefined> {
    const stored = await this.#find(id)
    if (stored === undefined) return undefined
    const chunks = Math.min(stored.have.nextClear(0), stored.manifest.knownChunks)
    return { chunks, bytes: stored.manifest.chunkOffset(chunks) }
  }

  /** Removes a part, if it is there. */
  async remove(id: string): Promise<void> {
    this.#open.delete(id)
    const store = this.#host.store()
    // Ids of followed parts come from other nodes, and must not name anything else.
    if (store.find(id)?.info().mediaType === LIVE_MEDIA_TYPE) await store.remove(id, { force: true })
  }

  /** Removes all parts but these: the others are left from an earlier run. */
  async keepOnly(ids: readonly string[]): Promise<void> {
    const store = this.#host.store()
    const kept = new Set(ids.map((id) => store.find(id)))
    for (const { id, mediaType } of store.contents()) if (mediaType === LIVE_MEDIA_TYPE && !kept.has(store.find(id))) await this.remove(id)
  }

  /** Counts all files of retained values against the store's quota. See `Store.setOtherBytes`. Errors: quota-exceeded. */
  countValues(bytes: number, isReserving: boolean): Promise<void> {
    return this.#host.store().setOtherBytes(bytes, isReserving)
  }

  async #find(id: string): Promise<StoredContent | undefined> {
    const stored = this.#host.store().find(id)
    try {
      await stored?.recovered()
    } catch (error) {
      if (isPolycastError(error, 'content-damaged')) return undefined
      throw error
    }
    return stored
  }
}
