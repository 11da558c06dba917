/**
 * Lets the reading of a URL go on from the bytes that an unfinished reading has left in the cluster (docs/specs/17-records.md §6).
 *
 * A source's record names its partial contents, and the version that they were read from. The next reader fetches the fullest of them
 * from a member, verified by the manifest of the first reader. The data plane uses it only if the source still has that version.
 * Nothing here fails an order: without parts the source is read from its beginning.
 */
import { z } from 'zod'
import { asPolycastError, isPolycastError } from '../../../../system/errors.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { pause } from '../../../../system/waiting.ts'
import { bytes, hex, ticket } from '../../../cluster/calls/call-fields.ts'
import type { Caller, Ticket } from '../../../transfer/data-plane/data-plane.ts'
import { MIN_RANGED_BYTES } from '../../../transfer/sources/ranges/download-plan.ts'
import type { Publication, ContentPublisher } from '../content-publisher.ts'
import { firstAnswer } from '../read-once/member-search.ts'
import type { SourceIdentity, SourceRecords, Unfinished } from './source-records.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import type { Node } from '../../../cluster/node/node.ts'

interface Parts extends Pick<Node, 'dataPlane' | 'calls' | 'clock' | 'log' | 'isSecured' | 'closing'> {
  readonly publisher: ContentPublisher
  readonly records: SourceRecords
}

/** The most parts that are recorded for a source. Each reading that breaks off leaves one, which may be shorter than the part before. */
const MAX_PARTS = 3
/** The members all hold about the same amount of a part, so the search ends once this many holders are found. */
const ENOUGH_HOLDERS = 8
const CALL_TIMEOUT_MS = 2000
const SEARCH_MS = 5000
/** A part is taken as it is when no byte of it has come for this long. */
const STALL_MS = 3000
const LOOK_MS = 100
/** Readings with wrong bytes that are remembered. */
const MAX_WRONG = 256

/** `content.part`: which of these contents has the member most of? With `lend` it tracks that content, and gives a ticket for it. */
const partParams = z.object({ ids: z.array(hex).max(MAX_PARTS).readonly(), lend: z.optional(z.boolean()) })
const partResult = z.object({ id: hex, haveBytes: bytes, ticket: z.optional(ticket) })
const CONTENT_PART = nodeCall('content.part', partParams, partResult.nullable())
type PartParams = z.infer<typeof partParams>
type PartResult = z.infer<typeof partResult>

export class UrlParts {
  readonly #parts: Parts
  /** The growing ids of readings that failed their digest. The next order may arrive before their records are removed. */
  readonly #wrong = new Map<string, true>()

  constructor(parts: Parts) {
    this.#parts = parts
    parts.calls.handle(CONTENT_PART, (params, from) => this.#serve(params, from))
  }

  /** Whether any of the parts comes from a reading on this node that failed its digest. */
  hasWrong(unfinished: Unfinished | undefined): boolean {
    return unfinished?.parts.some((id) => this.#wrong.has(id)) === true
  }

  /** Fetches the fullest part, unless this node has it. `protect` gets each id by which those bytes are known here. Never rejects. */
  async gather({ parts: ids }: Unfinished, protect: (id: string) => Promise<void>): Promise<void> {
    try {
      const holder = await this.#fullestHolder(ids)
      if (holder === undefined) return
      // The holder's own transfer may stall or be cancelled meanwhile, which ends the swarm there.
      for (let before = -1; ;) {
        const haveBytes = (await this.#fullestHere(ids))?.haveBytes ?? 0
        if (haveBytes >= holder.haveBytes || haveBytes === before) return
        before = haveBytes
        const lent = await this.#ask(holder.name, { ids, lend: true })
        if (lent?.ticket === undefined || !ids.includes(lent.ticket.swarmId)) return
        await protect(lent.ticket.swarmId)
        await this.#fetch(lent.ticket, lent.haveBytes, protect)
      }
    } catch (error) {
      this.#parts.log.info({ reason: asPolycastError(error).message }, 'the bytes of an unfinished reading were not fetched')
    }
  }

  /**
   * Keeps the record of a source's parts up to date until a reading has ended. If there is no reading, no parts are needed. Never rejects.
   */
  async follow(source: SourceIdentity, before: Unfinished | undefined, reading: Publication | undefined): Promise<void> {
    const { dataPlane, records, log } = this.#parts
    try {
      const { version, ticket: { swarmId = '' } = {} } = reading ?? {}
      reading?.sealed.catch(
        (error: unknown) => isPolycastError(error, 'digest-mismatch') && remember(this.#wrong, swarmId, true, MAX_WRONG),
      )
      const totalBytes = version === undefined ? 0 : ((await dataPlane.content(swarmId))?.totalBytes ?? 0)
      if (reading !== undefined && version !== undefined && totalBytes >= MIN_RANGED_BYTES) {
        const former = before?.version === version ? before.parts : []
        await records.keepUnfinished(source, { version, parts: [swarmId, ...former].slice(0, MAX_PARTS) })
        if (await isContinuable(reading)) return
      } else if (before === undefined) return
      await records.keepUnfinished(source, undefined)
      await reading?.sealed.catch(() => undefined) // Its orders report the failure.
      await this.discard(before)
    } catch (error) {
      log.debug({ reason: asPolycastError(error).message }, 'the parts of a source are not remembered')
    }
  }

  /** Removes this node's parts, as far as nobody uses them. Never rejects. */
  async discard(unfinished: Unfinished | undefined): Promise<void> {
    const { dataPlane } = this.#parts
    for (const id of unfinished?.parts ?? []) {
      try {
        if ((await dataPlane.content(id))?.state === 'partial') await dataPlane.remove(id)
      } catch {
        // The store removes an unused partial content by itself in the end.
      }
    }
  }

  async #fullestHolder(ids: readonly string[]): Promise<(PartResult & { readonly name: string }) | undefined> {
    const { calls, clock, closing } = this.#parts
    const holders: (PartResult & { readonly name: string })[] = []
    const until = clock.now() + SEARCH_MS
    await firstAnswer(calls.live(), closing, async ({ name }) => {
      // A member may be gone, or of a version without this call.
      const part = await this.#ask(name, { ids }).catch(() => null)
      if (part !== null) holders.push({ ...part, name })
      return holders.length >= ENOUGH_HOLDERS || clock.now() > until ? 'enough' : undefined
    })
    return holders.toSorted((a, b) => b.haveBytes - a.haveBytes)[0]
  }

  #ask(name: string, params: PartParams): Promise<PartResult | null> {
    const { calls, closing } = this.#parts
    return calls.call({ name }, CONTENT_PART, params, { timeoutMs: CALL_TIMEOUT_MS, signal: closing })
  }

  /** Fetches a content until `wantedBytes` of it are here, or no more come. */
  async #fetch(lent: Ticket, wantedBytes: number, protect: (id: string) => Promise<void>): Promise<void> {
    const { dataPlane, clock, closing } = this.#parts
    const transfer = dataPlane.fetch(lent)
    let last = { haveBytes: 0, at: clock.now() }
    let isOver = false
    transfer.onProgress(({ haveBytes }, isHeldUpHere) => {
      if (haveBytes > last.haveBytes || isHeldUpHere) last = { haveBytes, at: clock.now() }
    })
    const ended = transfer.done
      .then(({ contentId }) => protect(contentId))
      .catch(() => undefined) // The bytes that have come are kept.
      .then(() => (isOver = true))
    const isComing = (): boolean => !isOver && !closing.aborted && last.haveBytes < wantedBytes && clock.now() - last.at < STALL_MS
    while (isComing()) await pause(clock, LOOK_MS, closing)
    transfer.cancel()
    await ended
  }

  async #serve({ ids, lend }: PartParams, { hasSeedRole }: Caller): Promise<PartResult | null> {
    const { dataPlane, publisher, isSecured } = this.#parts
    // In a secured cluster only seeds are told of parts: the content may be private, and only seeds read sources for others.
    const part = isSecured && hasSeedRole !== true ? undefined : await this.#fullestHere(ids)
    if (part === undefined) return null
    const { id, haveBytes, name } = part
    if (lend !== true) return { id, haveBytes }
    await dataPlane.track(id)
    return { id, haveBytes, ticket: publisher.ticket({ swarmId: id, name }) }
  }

  async #fullestHere(ids: readonly string[]): Promise<{ id: string; haveBytes: number; name: string } | undefined> {
    const found = await Promise.all(
      ids.map(async (id) => {
        const info = await this.#parts.dataPlane.content(id)
        return info === undefined || info.haveBytes === 0 || info.isForImages === true ? [] : [{ ...info, id }]
      }),
    )
    return found.flat().toSorted((a, b) => b.haveBytes - a.haveBytes)[0]
  }
}

/** Resolves with true when a reading breaks off; with false when it has ended well, or once its bytes are wrong or not of one version. */
function isContinuable({ sealed, otherVersion }: Publication): Promise<boolean> {
  return Promise.race(otherVersion === undefined ? [sealed] : [otherVersion, sealed]).then(
    () => false,
    (error: unknown) => !isPolycastError(error, 'digest-mismatch'),
  )
}
