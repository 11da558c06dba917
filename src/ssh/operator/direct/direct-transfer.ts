/**
 * Sends the files of a plan into their stages, in batches. Each batch takes up to a second, after which the host may still change its way.
 * The first batch shows whether the link is slow. From then on, a large file that replaces another one may go as its changed blocks.
 */
import type { DifferenceMode, NoDifference } from '../../../core/lib/difference-terms.ts'
import type { Step } from '../../../outputs/job.ts'
import type { SendingPace } from '../../shared/sending-pace.ts'
import { BlockUpdate, PROBE_BYTES, type UpdateParts } from './blocks/block-update.ts'
import { BLOCK_TOOLS } from './blocks/host-blocks.ts'
import { gzipFactsOf } from './blocks/newer-file.ts'
import { Batches } from './direct-batches.ts'
import type { DirectSource } from './direct-source.ts'
import type { DirectStage } from './direct-stage.ts'
import { msOf, type Answer, type HostShell } from './host-shell.ts'
import { MIN_COMPARED_BYTES } from './kept-parts.ts'
import { failureIn } from './shell-errors.ts'

/** A batch that a host has taken. */
export interface SentBatch {
  /** The bytes of files that the host has gained with it, and its length on the link. The gain is negative if a wrong file was removed. */
  readonly bytes: number
  readonly wireBytes: number
  readonly isCompressed: boolean
  readonly ms: number
  /** It has taken so long that round trips do not distort its rate. */
  readonly isTelling: boolean
  /** Set for a batch of changed blocks: those of its `bytes` that came from the host's older version. */
  readonly reusedBytes?: number
  /** Set if the next file is compared with an older version: the rate, in bytes per millisecond, for which that was decided. */
  readonly comparedAtRate?: number
  /** See `comparableBytesOf`. Unchanged if it is absent. */
  readonly comparableBytes?: number
  /** The bytes of the files that have proved unrelated to their older versions since the last batch. */
  readonly unlikeBytes?: number
}

export interface TransferSettings {
  readonly source: DirectSource
  readonly pace: SendingPace
  /** That of the host's tool for hashes. */
  readonly algorithm: string
  readonly differences: DifferenceMode
  /** The level that saves most time at the rate of the moment; 0 for no compression. */
  readonly gzipLevel: () => number
  /** Is told why a file travels whole, although a comparison would have paid. */
  readonly onWhole: (reason: NoDifference) => void
}

const KIB = 1024
const FIRST_BATCH_BYTES = 256 * KIB
const MIN_BATCH_BYTES = 16 * KIB
/** A short batch may pass a slow link in one burst, so the next one is at most this many times as long. */
const MAX_GROWTH = 6
/** The first batches are short, because they are lost if the host changes its way. */
const BATCH_MS = { first: 250, later: 1000 }
/** A batch costs two round trips, so it lasts at least this many. */
const ROUND_TRIPS_PER_BATCH = 16
const MIN_TELLING = { ms: 150, roundTrips: 6 }
/** The bytes that ssh may still hold when the last piece has left, and the least rate at which they arrive, in bytes per millisecond. */
const BUFFERED_BYTES = 4 * KIB * KIB
const MIN_LINK_RATE = 2
/** A comparison takes about this long. Its rates are in bytes per millisecond: of any bytes, and of those that are packed again. */
export const COMPARING = { ms: 700, roundTrips: 12, rate: 15_000, unpackedRate: 12_000 } as const
/** A batch takes this long beside its bytes and its round trips, for the programs that it starts. */
const STARTING_MS = 30
/** In each millisecond that a file would travel, the search for a sample may read these bytes. That takes about 2 % of the time. */
const SAMPLED_BYTES_PER_MS = 3000

/** Yields each batch once the host has it. Rejects with an `OutputFailure`. Errors: ssh-lost, those of the source. */
export function sendFiles(shell: HostShell, stage: DirectStage, settings: TransferSettings): AsyncGenerator<SentBatch, void> {
  return new Transfer(shell, stage, settings).run()
}

/** The lacking bytes of the files that can be compared with an older version. Far fewer of them may have to travel. */
export function comparableBytesOf(shell: HostShell, stage: DirectStage, differences: DifferenceMode): number {
  if (differences === 'off' || !BLOCK_TOOLS.every((tool) => shell.tools.has(tool))) return 0
  return stage.lacking.reduce((sum, { file, from }) => (isComparable(stage, file) ? sum + file.entry.bytes - from : sum), 0)
}

function isComparable(stage: DirectStage, file: Step): boolean {
  return file.entry.bytes >= MIN_COMPARED_BYTES && (stage.olderOf(file)?.bytes ?? 0) >= MIN_COMPARED_BYTES
}

class Transfer {
  readonly #shell: HostShell
  readonly #stage: DirectStage
  readonly #settings: TransferSettings
  readonly #batches: Batches
  /** The files that were compared, or are not worth it. */
  readonly #decided = new Set<Step>()
  /** The bytes of files that the last batch has carried in a millisecond, without its fixed costs. */
  #rate: number
  /** Those of the files that are not decided yet. */
  #comparableBytes: number
  #unlikeBytes = 0

  constructor(shell: HostShell, stage: DirectStage, settings: TransferSettings) {
    this.#shell = shell
    this.#stage = stage
    this.#settings = settings
    this.#batches = new Batches(shell, stage, settings.source, (file) => this.#mayCompare(file, 0))
    this.#rate = settings.differences === 'always' ? 0 : Infinity
    this.#comparableBytes = comparableBytesOf(shell, stage, settings.differences)
  }

  async *run(): AsyncGenerator<SentBatch, void> {
    const [shell, batches, { pace, gzipLevel, differences }] = [this.#shell, this.#batches, this.#settings]
    const begunAt = performance.now()
    for (let wanted = Math.min(FIRST_BATCH_BYTES, Math.max(MIN_BATCH_BYTES, pace.bytesPerSec / 2)); !batches.isOver;) {
      const maxBytes = this.#isComparisonDue ? yield* this.#update() : Infinity
      if (maxBytes === 0) continue
      const level = shell.tools.has('gzip') ? gzipLevel() : 0
      const isCompressed = level > 0 && (await batches.isCompressible(wanted))
      const { script, bytes, wireBytes, body } = await batches.next(Math.min(wanted, maxBytes), isCompressed ? level : 0)
      const { ms } = await this.#feed(script, body, wireBytes)
      const { roundTripMs } = shell.remote
      const isTelling = ms >= Math.max(MIN_TELLING.ms, MIN_TELLING.roundTrips * roundTripMs)
      if (differences === 'auto' && (isTelling || 2 * bytes > wanted))
        this.#rate = bytes / Math.max(0, ms - STARTING_MS - MIN_TELLING.roundTrips * roundTripMs)
      yield {
        bytes,
        wireBytes,
        isCompressed,
        ms,
        isTelling,
        comparedAtRate: this.#isComparisonDue ? this.#rate : undefined,
        comparableBytes: this.#comparableBytes,
        unlikeBytes: this.#unlikeBytes,
      }
      this.#unlikeBytes = 0
      const sinceMs = performance.now() - begunAt
      const batchMs = Math.max(BATCH_MS.first, Math.min(BATCH_MS.later, sinceMs / 2), ROUND_TRIPS_PER_BATCH * roundTripMs)
      // The end of a file makes a short batch, which says little about the link.
      wanted = Math.ceil(Math.max(MIN_BATCH_BYTES, Math.min(MAX_GROWTH * wanted, Math.max(bytes, wanted / 2) * (batchMs / ms))))
    }
  }

  get #isComparisonDue(): boolean {
    const next = this.#batches.upcoming
    return next !== undefined && this.#mayCompare(next.file, next.from)
  }

  /** Whether the rest of a file would take longer than a comparison. `unpackedBytes` is given once it is known to be gzip. */
  #mayCompare(file: Step, from: number, unpackedBytes?: number): boolean {
    const { entry } = file
    if (this.#decided.has(file) || !isComparable(this.#stage, file)) return false
    const workMs = unpackedBytes === undefined ? entry.bytes / COMPARING.rate : unpackedBytes / COMPARING.unpackedRate
    return (entry.bytes - from) / this.#rate > COMPARING.ms + COMPARING.roundTrips * this.#shell.remote.roundTripMs + workMs
  }

  /** Tries to send the next file as its changed blocks. Returns the most bytes that the next plain batch may have. */
  async *#update(): AsyncGenerator<SentBatch, number> {
    const { source, algorithm, gzipLevel, onWhole } = this.#settings
    const { file, from } = this.#batches.upcoming!
    const facts = await gzipFactsOf(source, file)
    if (facts !== undefined && !this.#mayCompare(file, from, facts.plainBytes)) return Infinity
    if (facts !== undefined && from < PROBE_BYTES) return PROBE_BYTES - from
    this.#decided.add(file)
    this.#comparableBytes = Math.max(0, this.#comparableBytes - file.entry.bytes)
    const feed: UpdateParts['feed'] = (script, body, writtenBytes) => this.#feed(script, [body], body.length, writtenBytes)
    const update = new BlockUpdate({ shell: this.#shell, stage: this.#stage, source, algorithm, feed, gzipLevel }, file)
    const sending = update.send(from, facts, (SAMPLED_BYTES_PER_MS * file.entry.bytes) / this.#rate)
    let [next, gained, reused] = [await sending.next(), from, 0]
    for (; next.done !== true; next = await sending.next()) {
      const { bytes, newBytes, wireBytes, ms } = next.value
      gained += bytes
      reused += bytes - newBytes
      yield { bytes, wireBytes, isCompressed: wireBytes < newBytes, ms, isTelling: false, reusedBytes: bytes - newBytes }
    }
    const end = next.value
    this.#batches.moveTo(end.is === 'done' ? file.entry.bytes : end.is === 'lost' ? 0 : from)
    if (end.is !== 'done') onWhole(end.reason)
    if (end.is === 'kept' && end.reason === 'unlike') this.#unlikeBytes += file.entry.bytes
    if (end.is === 'lost') yield { bytes: -gained, wireBytes: 0, isCompressed: false, ms: 1, isTelling: false, reusedBytes: -reused }
    return 0
  }

  async #feed(
    script: string,
    body: AsyncIterable<Buffer> | readonly Buffer[],
    wireBytes: number,
    writtenBytes = 0,
  ): Promise<{ answer: Answer; ms: number }> {
    const startedAt = performance.now()
    const slackMs = Math.min(wireBytes, BUFFERED_BYTES) / MIN_LINK_RATE + msOf({ bytes: writtenBytes })
    const answer = await this.#shell.feed('the transfer', script, this.#settings.pace.pieces(body), slackMs)
    if (answer.code !== 0) throw failureIn(answer, this.#stage.shownPath)
    return { answer, ms: performance.now() - startedAt }
  }
}
