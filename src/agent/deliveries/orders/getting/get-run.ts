/** One running get. It brings the content into the store, and writes it to the requested path. */
import { constants } from 'node:fs'
import { dirname } from 'node:path'
import type { Priority } from '../../../../core/lib/priority.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import type { DataPlane, TransferProgress } from '../../../transfer/data-plane/data-plane.ts'
import { NO_PROGRESS } from '../../../transfer/data-plane/plane-types.ts'
import { asPolycastError, fail, isPolycastError, serialiseError, type PolycastError } from '../../../../system/errors.ts'
import { errnoOf, fromErrno } from '../../../../system/errno.ts'
import { Standstill } from '../../../../system/time/standstill.ts'
import { Throttle } from '../../../../system/time/throttle.ts'
import type { Acquired, ContentFetcher } from '../../contents/content-fetcher.ts'
import type { ServiceLog } from '../../../cluster/calls/member-calls.ts'
import type { GetRecord } from '../ledger/ledger-records.ts'
import type { Ledger } from '../ledger/ledger.ts'
import type { GetEvent, GetInfo, GetResult } from '../delivery-info.ts'
import { wireBytesOf } from '../wire-bytes.ts'
import type { YieldWatch, YieldWatches } from '../yield-watches.ts'
import type { Transfers } from '../../contents/transfers.ts'
import { digestOfBytes } from '../../contents/digest.ts'
import type { Digest } from '../../contents/digest.ts'
import type { SignUrl } from '../../contents/content-locator.ts'
import type { ContentPublisher } from '../../contents/content-publisher.ts'
import { loggable } from '../../contents/source-name.ts'
import type { SourceName } from '../../contents/source-name.ts'
import type { SteadyTime } from '../../../../system/time/steady-time.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'
import { findHung } from '../../../../system/mounts/hung-disks.ts'
import { untilDiskAnswers } from '../receiving/disk-waits.ts'
import { hungDiskText } from '../../../../core/delivery/receipt.ts'
import { noteRights, WITH_CREDENTIALS } from '../../contents/source-rights.ts'

const PROGRESS_MS = 100
/** The most fetches of a content that keeps disappearing before it can be written. */
const MAX_FETCHES = 5

export interface GetParts {
  readonly dataPlane: DataPlane
  readonly ledger: Ledger
  readonly clock: Clock
  readonly time: SteadyTime
  readonly log: ServiceLog
  readonly defaultPriority: () => Priority
  readonly publisher: ContentPublisher
  readonly fetcher: ContentFetcher
  readonly transfers: Transfers
  readonly yields: YieldWatches
}

/** A get under way. */
export class RunningGet implements Get {
  readonly done: Promise<GetResult>
  readonly #parts: GetParts
  readonly #record: GetRecord
  readonly #source: SourceName
  readonly #digest: Digest | undefined
  readonly #abort = new AbortController()
  readonly #listeners = new Set<(event: GetEvent) => void>()
  readonly #throttle: Throttle
  readonly #standstill: Standstill
  readonly #yields: YieldWatch
  /** The work that remains after the transfer, worded to complete the sentence "It waits for …". */
  #lastWork: string | undefined
  /** When it was ordered, by the steady time. */
  readonly #since: number
  readonly #signUrl: SignUrl | undefined
  #progress: TransferProgress = NO_PROGRESS
  /** Aborts when the content of the last fetch is no longer needed. */
  #keeping = new AbortController()
  /** The swarm's id. `#foundId` is set once a provider has named it, and `#arrivingId` once it has reported progress. */
  #foundId: string | undefined
  #arrivingId: string | undefined
  #isInterrupted = false
  #last: GetEvent | undefined
  #cancelReason = ''

  constructor(parts: GetParts, record: GetRecord, source: SourceName, digest: Digest | undefined, since: number, signUrl?: SignUrl) {
    this.#parts = parts
    this.#record = record
    this.#source = source
    this.#digest = digest
    this.#since = since
    this.#signUrl = signUrl
    this.#throttle = new Throttle(parts.clock, PROGRESS_MS, () => {
      const { totalBytes, savedBytes: _savedBytes, ...progress } = this.#progress
      const { notice } = this.#standstill
      const arriving = this.#arrivingId === undefined ? {} : { arrivingId: this.#arrivingId }
      this.#tell({
        event: 'progress',
        id: record.id,
        ...arriving,
        ...progress,
        ...this.#yields.shown,
        notice: notice || undefined,
        totalBytes,
      })
    })
    this.#standstill = new Standstill({
      clock: parts.clock,
      explain: () => this.#explain(),
      onChange: (isNew) => {
        if (isNew) parts.log.info({ get: record.id, reason: this.#standstill.notice }, 'a get makes no progress')
        this.#throttle.poke()
      },
    })
    this.#yields = parts.yields.watch({
      state: () => {
        const swarmId = this.#arrivingId
        return swarmId === undefined ? undefined : { swarmId, tracker: parts.transfers.ticketOf(swarmId)?.trackers[0], receivers: [] }
      },
      onChange: () => this.#throttle.poke(),
    })
    this.#standstill.moved()
    this.done = this.#run()
  }

  get id(): string {
    return this.#record.id
  }

  get followers(): number {
    return this.#listeners.size
  }

  info(): GetInfo {
    const { haveBytes, totalBytes } = this.#progress
    const { notice } = this.#standstill
    return {
      ...infoOf(this.#record),
      ...(this.#record.ended === undefined ? { haveBytes, ...this.#yields.shown, notice: notice || undefined, totalBytes } : {}),
    }
  }

  follow(listener: (event: GetEvent) => void): () => void {
    listener({ event: 'started', get: this.info() })
    // A get that has ended meanwhile reports only its end.
    if (this.#last !== undefined) listener(this.#last)
    else this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  cancel(reason: string): void {
    this.#cancelReason = reason
    this.#abort.abort()
  }

  interrupt(): void {
    this.#isInterrupted = true
    this.#abort.abort()
  }

  async #run(): Promise<GetResult> {
    const { time, log } = this.#parts
    const startedAt = time.now()
    try {
      const result = await this.#bring(startedAt)
      await this.#end(false, result, undefined)
      this.#tell({ event: 'done', get: this.info(), result })
      return result
    } catch (raw) {
      const wasCancelled = this.#abort.signal.aborted && isPolycastError(raw, 'cancelled')
      const cause = wasCancelled ? fail('cancelled', { reason: this.#cancelReason }) : asPolycastError(raw)
      const error = this.#isInterrupted ? fail('shutting-down', {}, raw) : cause
      if (!this.#isInterrupted) {
        await this.#end(wasCancelled, undefined, error)
        log.warn(
          { logCode: 'get-failed', get: this.id, source: loggable(sourceText(this.#record)), code: error.code, reason: error.message },
          'a get failed',
        )
        if (error.code === 'internal') log.error({ logCode: 'polycast-fault', get: this.id, err: raw }, 'a get met a fault of Polycast')
      }
      this.#tell({ event: 'error', error: serialiseError(error), get: this.info() })
      throw error
    } finally {
      this.#standstill.stop()
      this.#yields.close()
      this.#throttle.close()
      this.#keeping.abort()
    }
  }

  async #explain(): Promise<string | undefined> {
    this.#yields.poke()
    const hungDisk = await this.#hungDisk()
    if (hungDisk !== undefined) return `No progress: waiting for ${hungDiskText(hungDisk)}.`
    const opening = this.#source.kind === 'id' ? 'a member that has the content' : 'the source, which has not answered'
    const wait =
      this.#lastWork ?? (await this.#parts.dataPlane.waitOf(this.#foundId ?? '')) ?? (this.#foundId === undefined ? opening : undefined)
    return wait && `No progress: waiting for ${wait}.`
  }

  async #end(isCancelled: boolean, result: GetResult | undefined, error: ReturnType<typeof fail> | undefined): Promise<void> {
    const { ledger, clock, log } = this.#parts
    const end = {
      at: clock.now(),
      isCancelled,
      result,
      error: error && serialiseError(error),
    }
    this.#record.ended = end
    ledger.record({ t: 'get-ended', id: this.id, ...end }).catch((failed: unknown) => {
      log.error(
        { logCode: 'ledger-not-written', get: this.id, reason: asPolycastError(failed).message },
        'the ledger cannot be written; a restart would repeat a get',
      )
    })
  }

  /** The content's bytes may lie in a delivered file. If somebody edits that before they are written out, they are fetched again. */
  async #bring(startedAt: number): Promise<GetResult> {
    const { output } = this.#record
    await this.#untilDiskAnswers()
    if (output !== undefined) await checkOutput(output)
    for (let fetch = 1; ; fetch++) {
      try {
        return await this.#bringOnce(startedAt)
      } catch (error) {
        if (!isLostHere(asPolycastError(error)) || fetch === MAX_FETCHES) throw error
      }
    }
  }

  async #bringOnce(startedAt: number): Promise<GetResult> {
    const { dataPlane, ledger, clock, time } = this.#parts
    const { output, modes, allow = [] } = this.#record
    const acquired = await this.#acquireChecked()
    const { info } = acquired
    if (modes?.isPrivate === true) noteRights(ledger, info.id, WITH_CREDENTIALS)
    const rights = this.#source.kind === 'id' ? ledger.rightsOf(info.id) : undefined
    const { mode, ...privacy } = rights ?? {}
    await this.#untilDiskAnswers()
    const overwrite = output !== undefined && (await this.#mayOverwrite(output))
    if (this.#abort.signal.aborted) throw fail('cancelled', { reason: 'before it was written' })
    this.#lastWork = `the disk of ${output}`
    // From here on the get cannot be cancelled. A client that cancels now is told that the output is there.
    const attributes = mode === undefined ? {} : { attributes: { mode, modifiedAtMs: clock.now() } }
    const request = { overwrite, isGet: true, placing: { ...modes, ...privacy, allow }, ...attributes } as const
    const written = output === undefined ? undefined : await dataPlane.output(info.id, output, request)
    const warnings = [...(acquired.warnings ?? []), ...(written?.files?.warnings ?? [])]
    return {
      contentId: info.id,
      name: info.name,
      mediaType: info.mediaType,
      totalBytes: info.totalBytes ?? info.haveBytes,
      receivedBytes: acquired.receivedBytes,
      ...wireBytesOf(acquired),
      reusedBytes: acquired.reusedBytes,
      from: acquired.from,
      rights,
      warnings: warnings.length === 0 ? undefined : warnings,
      ...(output === undefined || written === undefined ? {} : { path: output, method: written.method }),
      durationMs: time.now() - startedAt,
    }
  }

  /** Acquires the content and checks its digest. If a cached content of a URL does not match, the source is asked once for a new one. */
  async #acquireChecked(): Promise<Acquired> {
    const digest = this.#digest
    if (digest === undefined) return this.#acquire(this.#record.isFresh)
    const { ledger, publisher } = this.#parts
    const knownId = this.#source.kind === 'url' && !this.#record.isFresh ? ledger.contentOfDigest(digest.text) : undefined
    const known = knownId === undefined ? undefined : await publisher.complete(knownId)
    const stored = known && ({ info: known, receivedBytes: 0, reusedBytes: 0, from: 'store' } as const)
    if (stored !== undefined && (await this.#digestOf(stored, digest)) === digest.text) return stored
    const acquired = await this.#acquire(this.#record.isFresh)
    const actual = await this.#digestOf(acquired, digest)
    if (actual === digest.text) return acquired
    if (this.#source.kind === 'url' && !this.#record.isFresh && acquired.from !== 'source') {
      const again = await this.#acquire(true)
      if ((await this.#digestOf(again, digest)) === digest.text) return again
    }
    throw fail('digest-mismatch', { name: loggable(sourceText(this.#record)), actual, expected: digest.text })
  }

  async #digestOf({ info }: Acquired, digest: Digest): Promise<string> {
    const { ledger } = this.#parts
    if (ledger.contentOfDigest(hashedHere(digest.text)) === info.id) return digest.text
    this.#lastWork = 'the check of the digest'
    const read = (offset: number, length: number): Promise<Uint8Array> => this.#parts.dataPlane.read(info.id, offset, length)
    const actual = `${digest.algorithm}:${await digestOfBytes(read, info.totalBytes ?? info.haveBytes, digest.algorithm, this.#abort.signal)}`
    await Promise.all([actual, hashedHere(actual)].map((key) => ledger.record({ t: 'digest', digest: key, contentId: info.id })))
    return actual
  }

  #acquire(isFresh: boolean): Promise<Acquired> {
    this.#keeping.abort()
    this.#keeping = new AbortController()
    this.#lastWork = this.#foundId = this.#arrivingId = undefined
    return this.#parts.fetcher.acquire(this.#source, {
      isFresh,
      mayBeStale: this.#record.mayBeStale === true,
      allow: this.#record.allow,
      priority: this.#record.priority ?? this.#parts.defaultPriority(),
      since: this.#since,
      signUrl: this.#signUrl,
      signal: this.#abort.signal,
      keptUntil: this.#keeping.signal,
      onFound: (swarmId) => (this.#foundId = swarmId),
      onProgress: (progress, swarmId) => {
        if (progress.haveBytes !== this.#progress.haveBytes) this.#standstill.moved()
        this.#yields.poke()
        this.#arrivingId = swarmId
        this.#progress = progress
        this.#throttle.poke()
      },
    })
  }

  async #hungDisk(): Promise<string | undefined> {
    const { output } = this.#record
    return output === undefined ? undefined : (await findHung(output))?.point
  }

  #untilDiskAnswers(): Promise<void> {
    return untilDiskAnswers(() => this.#hungDisk(), this.#abort.signal)
  }

  async #mayOverwrite(output: string): Promise<boolean> {
    if (this.#record.overwrite !== undefined) return this.#record.overwrite
    const there = await pooled.lstat(output).catch((error: unknown) => {
      if (errnoOf(error) === 'ENOENT') return undefined
      throw fromErrno(error, { doing: 'write-dest', path: output })
    })
    return there?.isDirectory() !== true
  }

  #tell(event: GetEvent): void {
    if (event.event === 'done' || event.event === 'error') this.#last = event
    for (const listener of [...this.#listeners]) listener(event)
  }
}

/** Whether this node had the content, and has lost some or all of it. */
function isLostHere({ code, params }: PolycastError): boolean {
  return code === 'content-incomplete' || code === 'content-damaged' || (code === 'content-not-found' && params['where'] === 'here')
}

/** Checks the output's directory, so that a predictable failure comes before the transfer. */
async function checkOutput(output: string): Promise<void> {
  const directory = dirname(output)
  try {
    if (!(await pooled.stat(directory)).isDirectory()) throw fail('dest-missing-directory', { path: directory, variant: 'not-a-directory' })
    await pooled.access(directory, constants.W_OK | constants.X_OK)
  } catch (error) {
    throw fromErrno(error, { doing: 'write-dest', path: output })
  }
}

/** The URL, path or content id of a source. */
export function sourceText({ source }: Pick<GetRecord, 'source'>): string {
  return source.kind === 'url' ? source.url : source.kind === 'path' ? source.path : source.id
}

/** A get as the API shows it. */
export function infoOf(record: GetRecord): GetInfo {
  const { ended } = record
  const bytes = ended?.result?.totalBytes
  return {
    id: record.id,
    state: ended === undefined ? 'running' : ended.isCancelled ? 'cancelled' : ended.result === undefined ? 'failed' : 'done',
    source: sourceText(record),
    output: record.output,
    digest: record.digest,
    priority: record.priority,
    createdAt: record.createdAt,
    endedAt: ended && ended.at,
    haveBytes: bytes ?? 0,
    totalBytes: bytes,
    result: ended?.result,
    error: ended?.error,
  }
}

/** A get under way or ended. */
export interface Get {
  readonly id: string
  info(): GetInfo
  /** Calls back with `started` and then with each later event. An ended get reports its end. The returned function unsubscribes. */
  follow(listener: (event: GetEvent) => void): () => void
  /** The number of listeners. */
  readonly followers: number
  /** Rejects with a PolycastError. */
  readonly done: Promise<GetResult>
  /** Cancels the get. Received chunks are kept. */
  cancel(reason: string): void
}

/** The ledger's key for a digest that this node has computed. The plain digest may stand for a blob that a peer has only named so. */
function hashedHere(digest: string): string {
  return `hashed ${digest}`
}
