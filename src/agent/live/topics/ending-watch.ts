/** Finds out what one subscriber has lost in the epochs that are no longer listed, and watches each until that is certain. */
import { beginning, lossesAtEnd, UNKNOWN_LOSS, type Loss } from '../../../core/live/losses.ts'
import { chainOf, type Position } from '../../../core/live/position.ts'
import type { ChainHost } from '../chains/chain.ts'
import type { Head } from '../chains/chain-messages.ts'
import { RESTART_MS } from '../chains/replica.ts'
import type { EndingObserver, Endings } from './endings.ts'
import type { Source } from './topic-api.ts'
import type { Sighting } from './topic-tables.ts'

/** The subscription that a watch belongs to. */
export interface Watcher {
  readonly position: Position
  /** `RESTART_MS` if it has chosen no time. */
  readonly patienceMs: number | undefined
  wants(topic: string): boolean
  /** The topic is empty if it is not known. */
  lost(source: Source, losses: readonly Loss[]): void
  /** A publisher is down, and is waited for. */
  down(source: Source): void
  /** Asks for a call of `review`. */
  reviewSoon(): void
}

export class EndingWatch implements EndingObserver {
  /** Whether the node has dropped endings that the position has not heard of. Nobody can tell what was lost in those. */
  readonly isOutdated: boolean
  readonly #host: ChainHost
  readonly #endings: Endings
  readonly #watcher: Watcher
  /** An epoch of each chain, and since when it is in doubt. Both maps are made at their first use, to save memory. */
  #doubts: Map<string, { readonly epoch: string; readonly since: number }> | undefined
  /** The chains in which this connection has gone on to another epoch, with the epoch that it began in. */
  #passed: Map<string, string | undefined> | undefined

  constructor(host: ChainHost, endings: Endings, watcher: Watcher) {
    this.#host = host
    this.#endings = endings
    this.#watcher = watcher
    const { position } = watcher
    this.isOutdated = this.#heardAt < endings.forgottenBefore
    for (const { epoch, isClosed } of position.marks()) if (!isClosed) this.#doubt(epoch)
    for (const { epoch, at, topic } of endings.all()) if (at >= position.since! && this.#wants(topic)) this.#doubt(epoch)
    endings.observers.add(this)
  }

  stop(): void {
    this.#endings.observers.delete(this)
  }

  /** The next sequence number in a listed chain, by the position. Tells the losses in its earlier epochs. */
  begin(source: Source, head: Pick<Head, 'epoch' | 'before'>): number | undefined {
    const { position } = this.#watcher
    const mark = position.of(head.epoch)
    const { losses, seq } = beginning(head, { mark, ending: this.#endings.of(head.epoch), since: position.since! })
    if (mark?.epoch !== head.epoch) this.#pass(source, losses)
    return seq
  }

  /** Tells the losses that are certain by now. Returns whether any chain is still in doubt. */
  review(): boolean {
    for (const [chain, { epoch, since }] of this.#doubts ?? []) if (this.#settle(epoch, since)) this.#doubts!.delete(chain)
    return this.#endings.catchUp(this.#watcher.position.since!) || (this.#doubts?.size ?? 0) > 0
  }

  /** Moves the position's `heardAt` towards the node's milestone, but not past an ending that is in doubt. True if it has moved. */
  advance(): boolean {
    let heardAt = this.#endings.milestoneAt
    if (heardAt <= this.#heardAt) return false
    for (const { epoch } of this.#doubts?.values() ?? []) heardAt = Math.min(heardAt, this.#endings.of(epoch)?.notedAt ?? Infinity)
    if (heardAt <= this.#heardAt) return false
    this.#watcher.position.heardAt = heardAt
    return true
  }

  changed({ epoch, topic }: Sighting): void {
    const isWanted = this.#wants(topic)
    if (isWanted) this.#doubt(epoch)
    if (isWanted || this.#heardAt < this.#endings.milestoneAt) this.#watcher.reviewSoon()
  }

  missedRemovals(): void {
    this.#watcher.reviewSoon()
  }

  /** The position is past this epoch already. Its loss is told without the epoch, which would move a client's position back. */
  cameLate(ending: Sighting): void {
    const { epoch, at, lastSeq } = ending
    const isSkipped = this.#passed?.has(chainOf(epoch)) === true && this.#passed.get(chainOf(epoch)) !== epoch
    if (isSkipped && at >= this.#watcher.position.since! && lastSeq !== 0) this.#watcher.lost(ending, [UNKNOWN_LOSS])
  }

  dropped(ending: Sighting): void {
    const { position } = this.#watcher
    const { epoch } = ending
    if (this.#endings.listed(epoch) !== undefined) return
    if (this.#doubts?.delete(chainOf(epoch)) === true)
      this.#watcher.lost(ending, lossesAtEnd({ mark: position.of(epoch), ending, since: position.since! }))
    this.#passed?.delete(chainOf(epoch))
    position.delete(epoch)
  }

  get #heardAt(): number {
    const { heardAt = 0, since } = this.#watcher.position
    return Math.max(heardAt, since!)
  }

  #wants(topic: string): boolean {
    return topic === '' || this.#watcher.wants(topic)
  }

  #doubt(epoch: string): void {
    if (this.#endings.listed(epoch) === undefined) (this.#doubts ??= new Map()).set(chainOf(epoch), { epoch, since: this.#host.time.now() })
  }

  #pass(source: Source, losses: readonly Loss[]): void {
    const chain = chainOf(source.epoch)
    this.#passed ??= new Map()
    if (!this.#passed.has(chain)) this.#passed.set(chain, this.#watcher.position.of(source.epoch)?.epoch)
    this.#watcher.lost(source, losses)
  }

  #settle(epoch: string, doubtedAt: number): boolean {
    const { directory, time } = this.#host
    const { position, patienceMs = RESTART_MS } = this.#watcher
    const ending = this.#endings.of(epoch)
    if (this.#endings.listed(epoch) !== undefined || (ending !== undefined && !this.#wants(ending.topic))) return true
    const losses = lossesAtEnd({ mark: position.of(epoch), ending, since: position.since! })
    if (losses.length === 0) return true
    // An epoch is only a hash. Without a note of it, nobody can be asked, and only an agent that has just started may still hear of it.
    if (ending === undefined && time.now() - this.#endings.startedAt < RESTART_MS) return false
    const source = { topic: ending?.topic ?? '', publisher: ending?.publisher ?? '', epoch }
    if (ending?.state === 'unlisted') {
      if (directory.isUp(ending.publisher)) {
        this.#endings.ask(ending)
        return false
      }
      if (time.now() - doubtedAt < patienceMs) {
        if (time.now() > doubtedAt + QUIET_MS) this.#watcher.down(source)
        return false
      }
    }
    this.#pass(source, losses)
    return true
  }
}

/** A subscriber is told that it waits once this time has passed. */
export const QUIET_MS = 2000
