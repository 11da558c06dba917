/** The operations on the contents of this node's store. Each public method is also one of `DataPlane`, in the main thread. */
import { MIN_ENTRY_BYTES, TREE_HEAD_BYTES } from '../../../core/content/tree.ts'
import { maxEntriesInMemory, requireMemoryFor } from '../../../system/memory/directory-memory.ts'
import { unlessAborted } from '../../../system/waiting.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import type { Store, StoredContent } from '../store/contract.ts'
import { readEntryCount } from './entry-count.ts'
import { requireRoom } from '../store/space/free-space.ts'
import type { SwarmDetail, SwarmUnderWay, Ticket } from './plane-types.ts'
import type { ContentInfo } from '../store/content-info.ts'
import type { TransferParts } from './sessions/fetching.ts'
import { OutputMemory } from './buffers/output-memory.ts'
import { manifestOf } from './content-heads.ts'
import type { LanePool } from './lanes/lane-pool.ts'
import type { OutputRequest, OutputResult } from './output-request.ts'
import { pieceEnds, readPiece, type PieceRequest } from './piece-reading.ts'
import { collectLists } from './publishing/list-garbage.ts'
import type { TransferWaits } from './meters/transfer-waits.ts'
import type { TransferFacts } from './meters/transfer-facts.ts'
import { Forwarder } from '../../../system/threads/forwarder.ts'

type StoreOperationsHost = TransferParts & { readonly waits: TransferWaits; readonly lanes: LanePool }

/** While a content is read, the machine's files that hold it are checked for changes this often. */
const RECHECK_MS = 1000

/** The operations that the store does alone. */
type OfStore = Pick<Store, 'contents' | 'pin' | 'unpin' | 'setImageBase' | 'remove' | 'gc' | 'verify' | 'checkQuota' | 'checkGrowth'>

export class StoreOperations extends Forwarder<OfStore> {
  readonly #host: StoreOperationsHost
  readonly #checkedAt: WeakMap<StoredContent, number> = new WeakMap()
  readonly #memory: OutputMemory

  constructor(host: StoreOperationsHost) {
    super(async (method, ...args) => Reflect.apply(host.store()[method], host.store(), args))
    this.#host = host
    this.#memory = new OutputMemory(host)
  }

  /** Finds by content id, growing id, or a unique prefix of at least 8 hex digits. */
  async content(id: string): Promise<ContentInfo | undefined> {
    return (await this.#find(id))?.info()
  }

  /** The current transfers to or from other nodes. */
  async underWay(): Promise<SwarmUnderWay[]> {
    const { sessions, now } = this.#host
    return sessions.all().flatMap((session) => sessions.underWay.of(session, now()) ?? [])
  }

  /** Completes the sentence "It waits for …" about a swarm on this node. Undefined if it moves, is whole, or is unknown. Never rejects. */
  async waitOf(swarmId: string): Promise<string | undefined> {
    return this.#host.waits.of(swarmId)
  }

  /** This node's part in a swarm that runs, or in one of the last that have ended. */
  async swarmDetail(swarmId: string): Promise<SwarmDetail | undefined> {
    return this.#host.sessions.details.of(swarmId, this.#host.sessions.get(swarmId))
  }

  /** The measurements of the last transfers since this node started, and of the running ones. */
  async transferFacts(): Promise<TransferFacts[]> {
    return this.#host.sessions.meters.facts()
  }

  /** Makes this node a tracker of a content's swarm, so that others can fetch the chunks that it has, even if some are missing. */
  async track(swarmId: string): Promise<void> {
    const stored = await this.#find(swarmId)
    if (stored === undefined) throw fail('content-not-found', { id: swarmId, where: 'here' })
    await stored.recovered()
    const session = this.#host.sessions.open(stored, false, [], { swarmId })
    session.peers.becomeTracker()
    // If the session's transfer was cancelled, the session is about to end. A brief use prevents that.
    session.use()()
  }

  /**
   * Reads bytes of a content. They are verified first, unless they have just arrived.
   *
   * With `arriving` the call waits for chunks that are still on their way, and has them fetched next. That signal cancels the wait.
   * A read across the content's known end then returns fewer bytes. With `isEager` it waits only
   * for the first byte and returns as many as are here, which is none at the end.
   * The client adds `spare`, a buffer that it gets back with the bytes.
   *
   * Rejects with `content-incomplete`, or with the reason why no more chunks come.
   */
  async read(
    contentId: string,
    offset: number,
    length: number,
    arriving?: AbortSignal,
    isEager = false,
    spare?: Uint8Array,
  ): Promise<Uint8Array> {
    const joining = arriving === undefined ? undefined : this.#host.fetching.joining(contentId)
    if (joining !== undefined) await unlessAborted(joining, arriving)
    const stored = await (spare === undefined ? this.#find(contentId) : this.#findAgain(contentId))
    if (stored === undefined) throw fail('content-not-found', { id: contentId, where: 'here' })
    stored.touch()
    if (arriving === undefined) return this.#readPiece(contentId, stored, { offset, length, isChecked: false, spare })
    const session = this.#host.sessions.bringing(stored)
    const { state, haveBytes, totalBytes } = stored.info()
    if (session !== undefined) await session.arrivals.wait(offset, isEager ? 1 : length, arriving)
    else if (state !== 'complete') throw fail('content-incomplete', { id: contentId, have: haveBytes, total: totalBytes ?? 'unknown' })
    const { manifest, have } = stored
    const isCut = isEager && offset < manifest.knownBytes && session !== undefined
    const end = Math.min(offset + length, isCut ? manifest.chunkOffset(have.nextClear(manifest.chunkAt(offset))) : manifest.knownBytes)
    // Without a running session, this read is not part of the content's arrival.
    return this.#readPiece(contentId, stored, { offset, length: Math.max(0, end - offset), isChecked: session === undefined, spare })
  }

  /**
   * The ends of the next pieces from `offset` on that are cheapest to read, because no chunk lies in two of them. They cover only bytes
   * that are here, so there may be none.
   */
  async pieceEnds(contentId: string, offset: number): Promise<number[]> {
    const stored = this.#store.find(contentId)
    return stored === undefined ? [] : pieceEnds(stored, offset)
  }

  /** Rejects with `no-space` if a copy will not fit on the disk of a destination. The store checks its own disk itself. */
  async checkRoom({ swarmId, header, diskBytes = Infinity }: Ticket, dest: string): Promise<void> {
    const manifest = header === undefined ? undefined : manifestOf(Buffer.from(header, 'base64'), Buffer.from(swarmId, 'hex'))
    const totalBytes = manifest?.expectedBytes
    if (totalBytes === undefined) return
    const neededBytes = Math.min(totalBytes, diskBytes)
    await this.#store.stageRoom.giveWay(neededBytes)
    await requireRoom(dest, this.#store.directory, neededBytes)
  }

  /**
   * Rejects with `too-little-memory` if a content is a directory with too many files for this node. For one that is being fetched, it may
   * wait for the first chunk, and then also rejects if the fetch fails.
   */
  async checkMemory(swarmId: string, signal: AbortSignal): Promise<void> {
    const stored = await this.#joined(swarmId, signal)
    if (stored !== undefined) await this.#requireMemory(stored, signal)
  }

  /** Inspects the delivered files at a real path in advance, so that the fetch of an upcoming order does not have to. */
  async lookAhead(dest: string, orderId: string): Promise<void> {
    await collectLists(await this.#store.lookAhead(dest, orderId))
  }

  /**
   * Stages the files of a content that is being fetched, for an `output` with the same arguments. That pays only for a new directory or a
   * large file on another disk, with room and memory to spare; nothing is done otherwise. Resolves once an output has taken the files, or
   * the signal has had them removed.
   */
  async stageEarly(swarmId: string, dest: string, request: OutputRequest, signal: AbortSignal): Promise<void> {
    const stored = await this.#joined(swarmId, signal)
    if (stored === undefined) return
    await this.#requireMemory(stored, signal)
    const fetched = Promise.allSettled([this.#host.sessions.get(swarmId)?.completed(signal)])
    await this.#memory.forStage(stored, fetched, async () => (signal.aborted ? undefined : stored.stageEarly(dest, request, signal)))
  }

  /**
   * Writes a complete content to a path outside of the store: aside, then renamed. While another member writes to the same
   * destination, it waits and tells `onWait`. The signal ends only that wait, and one for memory.
   */
  async output(
    contentId: string,
    dest: string,
    ordered: OutputRequest,
    onWait?: (member: string) => void,
    signal?: AbortSignal,
  ): Promise<OutputResult> {
    const stored = this.#require(contentId)
    await this.#requireMemory(stored)
    const request = { ...ordered, onWait: (member: string) => (signal?.aborted === true ? signal.throwIfAborted() : onWait?.(member)) }
    return this.#memory.forOutput(stored, dest, request, () => this.#write(contentId, stored, dest, request), signal)
  }

  /**
   * Gives the store's copy of a complete file a second name that ends with `key`, for a program to rename. Returns its path, or undefined
   * if the store has no copy that it can do without. `endOffer` should follow.
   */
  async offerCopy(contentId: string, key: string): Promise<string | undefined> {
    return this.#require(contentId).offerCopy(key)
  }

  /** Ends an offer. If the store finds its copy at the real path `takenTo`, the content lies there from now on. Else it keeps a copy. */
  async endOffer(contentId: string, key: string, takenTo?: string): Promise<void> {
    return this.#require(contentId).endOffer(key, takenTo)
  }

  #require(contentId: string): StoredContent {
    const stored = this.#store.find(contentId)
    if (stored === undefined) throw fail('content-not-found', { id: contentId, where: 'here' })
    return stored
  }

  async #write(contentId: string, stored: StoredContent, dest: string, request: OutputRequest): Promise<OutputResult> {
    const begunAt = performance.now()
    const result = await stored.output(dest, request).catch((error: unknown) => {
      // The machine's files that held the content may have changed, and the store may have a second copy.
      const other = isPolycastError(error, 'content-damaged') ? this.#store.find(contentId) : stored
      if (other === undefined || other === stored) throw error
      return other.output(dest, request)
    })
    this.#host.sessions.meters.placed(stored.id, performance.now() - begunAt)
    return result
  }

  get #store(): Store {
    return this.#host.store()
  }

  /** The content of a fetch that may just have been ordered. Undefined after an abort, and if the fetch could not begin. */
  async #joined(swarmId: string, signal: AbortSignal): Promise<StoredContent | undefined> {
    // The fetch reports its own failure.
    await unlessAborted(Promise.resolve(this.#host.fetching.joining(swarmId)), signal).catch(() => undefined)
    return signal.aborted ? undefined : this.#store.find(swarmId)
  }

  /**
   * Checks that a directory's entries fit into memory.
   * Their number is in the content's first bytes, which are awaited if `arriving` is set.
   */
  async #requireMemory(stored: StoredContent, arriving?: AbortSignal): Promise<void> {
    if (stored.manifest.treeBytes <= MIN_ENTRY_BYTES * maxEntriesInMemory()) return
    if (arriving !== undefined) await this.#host.sessions.bringing(stored)?.arrivals.wait(0, TREE_HEAD_BYTES, arriving)
    requireMemoryFor(stored.info().name, await readEntryCount(stored))
  }

  /**
   * Like `#find`, but checks the files only every `RECHECK_MS`, for a series of long reads.
   * A check looks at every file of a directory, and the reads verify their chunks anyway.
   */
  async #findAgain(id: string): Promise<StoredContent | undefined> {
    const stored = this.#store.find(id)
    if (stored !== undefined && performance.now() - (this.#checkedAt.get(stored) ?? -Infinity) < RECHECK_MS) return stored
    const found = await this.#find(id)
    if (found !== undefined) this.#checkedAt.set(found, performance.now())
    return found
  }

  /** Reads a piece. If the machine's files that held the content have just changed, it falls back to a second copy in the store. */
  async #readPiece(id: string, stored: StoredContent, request: PieceRequest): Promise<Uint8Array> {
    try {
      return await readPiece(this.#host.lanes, stored, request)
    } catch (error) {
      const other = isPolycastError(error, 'content-incomplete') ? this.#store.find(id) : stored
      if (other === undefined || other === stored) throw error
      return readPiece(this.#host.lanes, other, { ...request, spare: undefined })
    }
  }

  /** Checks the machine's files that hold a content. If they have changed, the store may have a second copy. */
  async #find(id: string): Promise<StoredContent | undefined> {
    const stored = this.#store.find(id)
    return stored?.placedAt === undefined || (await stored.checkUnchanged()) ? stored : this.#store.find(id)
  }
}
