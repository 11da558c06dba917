/**
 * The tracker's side of updates (docs/specs/13-differences.md §9): it keeps the versions that slow receivers get, and makes one difference
 * for each older version that they have. A difference is a content of its own, which the receivers relay while it is being made.
 */
import { bytesIn, samplesOf, slicesOf, type Pair } from '../../../../core/differences/changed-parts.ts'
import type { Range } from '../../../../core/differences/difference-format.ts'
import type { NoDifference } from '../../../../core/lib/difference-terms.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { isSameSecret } from '../../../credentials/keys/same-secret.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { pause, within } from '../../../../system/waiting.ts'
import type { PublishedContent } from '../../../transfer/data-plane/data-plane.ts'
import type { Sample } from '../../../transfer/data-plane/version-operations.ts'
import { canAffordDifferences } from '../../../transfer/differences/difference-threads.ts'
import { aliveFrame, pieceFrame, sliceFrame } from '../../../transfer/differences/update-frames.ts'
import type { Comparison } from '../../../transfer/store/versions/compare-versions.ts'
import type { UpdateParams, UpdateResult } from './update-messages.ts'
import type { UpdateParts } from './update-parts.ts'
import { versionBytes } from './version-bytes.ts'

/** All that is known about an update from one version to another. */
interface Update {
  readonly ids: Pair<string>
  readonly comparison: Promise<Comparison | undefined>
  sample?: Promise<Sample>
  published?: Promise<PublishedContent>
  /** By the rate and priority of an order that sends the difference now: when a receiver last asked for it. */
  readonly askedAt: Map<string, number>
}

/** The time to begin a difference, and the rate at which a slow core makes one. */
const MAKING = { startMs: 300, bytesPerSec: 20_000_000 }
const MIN_LIKENESS = 0.1
/** A difference that cannot be judged by samples is tried if making it takes less than this share of the time of the chunks. */
const TRYING_SHARE = 0.25
/** A difference that is this share of the changed chunks is given up. */
const MAX_SHARE = 0.95
/** Updates that are remembered. The difference of an older one is removed. */
const MAX_UPDATES = 64
/** A difference that has no new bytes gets a sign of life this often, so that its transfer does not count as stalled. */
const ALIVE_MS = 10_000
/** How often it is checked whether a difference is still being sent. */
const LOOK_MS = 2000

export class UpdateMaker {
  readonly #parts: UpdateParts
  readonly #onSent: (swarmId: string, bytes: number) => void
  readonly #updates: Map<string, Update> = new Map()
  /** The versions that are being kept, by content id. */
  readonly #keeping: Map<string, Promise<void>> = new Map()

  /** `onSent` is told of the bytes of differences that this node has sent in the place of a swarm's chunks. */
  constructor(parts: UpdateParts, onSent: (swarmId: string, bytes: number) => void) {
    this.#parts = parts
    this.#onSent = onSent
  }

  /** Resolves when no version is being kept. */
  async settle(): Promise<void> {
    await Promise.all(this.#keeping.values())
  }

  /** Answers `content.difference`. The caller must have the ticket of the newer version, and the manifest of the older one. */
  async serve(params: UpdateParams, caller: string): Promise<UpdateResult> {
    const { publisher, versions, mode, log } = this.#parts
    const { swarmId, older, bytesPerSec = 0 } = params
    const { pass = '' } = publisher.ticket({ swarmId, name: '' })
    if (pass !== '' && !isSameSecret(params.pass ?? '', pass)) throw fail('content-not-found', { id: swarmId, where: 'here' })
    if (mode() === 'off') return none('sender-off')
    if (!canAffordDifferences()) return none('failed')
    const isProved = older !== undefined && (await versions.call('isProved', older, caller))
    if (isProved) await versions.call('readAtOnce', swarmId)
    const keeping = this.#sealedId(swarmId).then((id) => (this.#keep(id, isProved ? older.id : undefined, bytesPerSec), id))
    // The receivers hear of a source that fails from its transfer.
    const sealing = keeping.catch(() => undefined)
    const newerId = isProved ? await sealing : undefined
    if (!isProved || newerId === undefined) return none(isProved ? 'failed' : 'not-kept')
    const update = this.#updateOf({ older: older.id, newer: newerId })
    return this.#answer(update, params).catch((error: unknown) => {
      this.#updates.delete(keyOf(update.ids))
      log.info({ content: newerId, reason: asPolycastError(error).message }, 'a difference cannot be made')
      return none('failed')
    })
  }

  async #answer(update: Update, params: UpdateParams): Promise<UpdateResult> {
    const { dataPlane } = this.#parts
    const comparison = await update.comparison
    if (comparison === undefined) throw fail('content-not-found', { id: update.ids.newer, where: 'here' })
    const { changedBytes } = comparison
    const reason = update.published === undefined ? await this.#whyNot(update, comparison, params.bytesPerSec) : undefined
    if (reason !== undefined) return none(reason)
    const publishing = (update.published ??= this.#publish(update, comparison))
    const { ticket } = await publishing
    if ((await dataPlane.content(ticket.swarmId)) === undefined) {
      // It was evicted.
      if (update.published === publishing) update.published = undefined
      return this.#answer(update, params)
    }
    void this.#whileSent(update, ticket.swarmId, params)
    return { state: 'made', ticket, changedBytes }
  }

  async #whyNot(update: Update, comparison: Comparison, bytesPerSec: number | undefined): Promise<NoDifference | undefined> {
    const { changedBytes, older, newer } = comparison
    if (changedBytes === 0) return 'small-change'
    if (older.ranges.length === 0) return 'unlike'
    if (bytesPerSec === undefined) return undefined
    const makingMs = MAKING.startMs + (1000 * bytesIn(newer.ranges)) / MAKING.bytesPerSec
    const plainMs = (1000 * changedBytes) / bytesPerSec
    if (plainMs <= makingMs) return 'small-change'
    const sample = await (update.sample ??= this.#parts.versions.call('sample', update.ids, samplesOf(comparison)))
    // An archive can be sampled only at its start, and a log may have lost just that. On a slow link, trying costs little.
    const isWorthTrying = samplesOf(comparison).length === 1 && newer.archives.length > 0 && TRYING_SHARE * plainMs > makingMs
    return sample.likeness < MIN_LIKENESS && !isWorthTrying
      ? 'unlike'
      : sample.packedShare * plainMs <= makingMs
        ? 'small-change'
        : undefined
  }

  async #publish(update: Update, comparison: Comparison): Promise<PublishedContent> {
    const { publisher, known, isSecured } = this.#parts
    const published = await publisher.made(this.#frames(update, comparison), { name: `difference to ${update.ids.newer.slice(0, 16)}` })
    // No member may fetch it by its id. If it is not sealed, it has none.
    published.sealed
      .then(({ contentId }) => (isSecured ? known.record({ t: 'given', contentId, to: '' }) : undefined))
      .catch(() => undefined)
    return published
  }

  /** A difference that cannot be finished ends early. Its receivers use what they have, and fetch the rest as chunks. */
  async *#frames(update: Update, comparison: Comparison): AsyncGenerator<Uint8Array, void, undefined> {
    const { threads, clock, log, closing } = this.#parts
    const { ids } = update
    const ended = new AbortController()
    const terms = { maxBytes: MAX_SHARE * comparison.changedBytes, isAny: true, signal: AbortSignal.any([closing, ended.signal]) }
    try {
      for (const slice of slicesOf(comparison)) {
        yield sliceFrame(slice)
        const pieces = (await threads()).make(this.#read(ids.older, slice.older), this.#read(ids.newer, slice.newer), terms)
        for (let coming = pieces.next(); ;) {
          const next = await within(clock, ALIVE_MS, coming)
          if (next?.done === true) break
          if (next !== undefined) (coming = pieces.next()).catch(() => undefined) // The error is thrown when it is awaited.
          yield next === undefined ? aliveFrame() : pieceFrame(next.value)
        }
      }
    } catch (error) {
      const { code, message } = asPolycastError(error)
      // Other faults may have passed when the next receiver asks.
      if (code !== 'difference-impossible') update.published = undefined
      log.info({ content: ids.newer, reason: message }, 'a difference was given up')
    } finally {
      ended.abort()
    }
  }

  #read(id: string, ranges: readonly Range[]): AsyncIterable<Uint8Array> {
    return versionBytes(this.#parts.versions, id, ranges, () => {
      throw fail('content-not-found', { id, where: 'here any more' })
    })
  }

  /** Applies an order's rate and priority to a difference, and counts its bytes, for as long as members fetch it. Never rejects. */
  async #whileSent({ askedAt }: Update, id: string, { swarmId, rateBytesPerSec, priority }: UpdateParams): Promise<void> {
    const { dataPlane, clock, closing } = this.#parts
    const key = [swarmId, rateBytesPerSec, priority].join()
    const [isHeld, isCounted] = [askedAt.has(key), askedAt.keys().some((other) => other.startsWith(swarmId))]
    askedAt.set(key, clock.now())
    if (isHeld) return
    let [countedBytes, isFetched] = [0, false]
    const endDelivery = dataPlane.beginDelivery(id, rateBytesPerSec, false, priority)
    const unwatch = dataPlane.watchSwarm(id, ({ sentBytes, peers }) => {
      if (!isCounted) this.#onSent(swarmId, sentBytes - countedBytes)
      countedBytes = sentBytes
      isFetched ||= peers.some(({ isComplete }) => !isComplete)
    })
    const isOver = (): boolean => !isFetched && clock.now() - askedAt.get(key)! > 2 * LOOK_MS
    while (!closing.aborted && !isOver()) {
      isFetched = false
      await pause(clock, LOOK_MS, closing)
    }
    askedAt.delete(key)
    unwatch()
    endDelivery()
  }

  #updateOf(ids: Pair<string>): Update {
    const { versions, dataPlane } = this.#parts
    const update: Update = this.#updates.get(keyOf(ids)) ?? { ids, comparison: versions.call('compare', ids), askedAt: new Map() }
    remember(this.#updates, keyOf(ids), update, MAX_UPDATES, (oldest) => {
      // A difference that is in use stays until it is evicted.
      oldest.published?.then(({ ticket }) => dataPlane.remove(ticket.swarmId)).catch(() => undefined)
    })
    return update
  }

  /** The content id of a swarm of this node, once its source is read. */
  async #sealedId(swarmId: string): Promise<string> {
    const { publisher } = this.#parts
    const end = (await publisher.running(swarmId)?.sealed) ?? publisher.endOf(swarmId)
    if (end instanceof Error) throw end
    return end?.contentId ?? swarmId
  }

  #keep(id: string, olderId: string | undefined, bytesPerSec: number): void {
    const { versions, log } = this.#parts
    if (this.#keeping.has(id)) return
    const keeping = versions.call('keep', id, olderId, bytesPerSec).catch((error: unknown) => {
      log.info({ content: id, reason: asPolycastError(error).message }, 'a version was not kept for differences')
    })
    this.#keeping.set(
      id,
      keeping.finally(() => this.#keeping.delete(id)),
    )
  }
}

function keyOf({ older, newer }: Pair<string>): string {
  return `${older} ${newer}`
}

function none(reason: NoDifference): UpdateResult {
  return { state: 'none', reason }
}
